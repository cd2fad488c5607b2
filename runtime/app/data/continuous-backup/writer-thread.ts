/** The thread of a continuous backup: checks, hashes and uploads take no time from the pipelines. */

import { parentPort, workerData } from 'node:worker_threads';
import { exposeControl, openControl } from '../../../kit/bus/control.ts';
import { readClaim } from './claim.ts';
import type { CredentialsSource, WriterData } from './continuous-backup.ts';
import { openLocation } from './open-location.ts';
import { BackupWriter } from './writer.ts';

const { settings, dataDir, env, port, credentialsPort }: WriterData = workerData;
const source = credentialsPort === null ? null : openControl<CredentialsSource>(credentialsPort);
const onStall = (message: string): void => parentPort?.postMessage(message);
// Not awaited at the top level, which the simulated threads of test/world cannot do. A rejection ends the thread with an error.
void openLocation({ ...settings, env, onStall, credentials: source && (() => source.call('get')) }).then((location) =>
  exposeControl(new BackupWriter({ ...settings, location, dataDir, claim: readClaim(dataDir, settings.to) }), port),
);
