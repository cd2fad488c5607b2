/** The thread of a continuous backup: checks, hashes and uploads take no time from the pipelines. */

import { type MessagePort, workerData } from 'node:worker_threads';
import { exposeControl } from '../../../kit/bus/control.ts';
import { readClaim } from './claim.ts';
import type { BackupPlan } from './continuous-backup.ts';
import { openLocation } from './open-location.ts';
import { BackupWriter } from './writer.ts';

const { settings, dataDir, env, port }: BackupPlan & { readonly port: MessagePort } = workerData;
const location = await openLocation({ ...settings, env });
const writer = new BackupWriter({ ...settings, location, dataDir, claim: readClaim(dataDir, settings.to) });
exposeControl(writer, port);
