/** The entry of the app's own thread. */

import { parentPort, workerData } from 'node:worker_threads';
import { exposeControl, openControl } from '../../../kit/bus/control.ts';
import { machineMs } from '../../../kit/clock.ts';
import { phases } from '../../../kit/plugin-phases.ts';
import { collectAtRest } from '../../../kit/resting-garbage.ts';
import { setWholeProcess } from '../../../kit/whole-process.ts';
import { apps } from '../define-app/definition.ts';
import type { MainCalls, Notice, ThreadData } from './messages.ts';
import { ThreadOwner } from './thread-owner.ts';
import { ThreadProcess } from './thread-process.ts';

const data: ThreadData = workerData;
if (data.release !== import.meta.packDigest)
  throw new Error('another release of Threadkeeper was installed while this process ran: restart the process');

// The module may read its options from the arguments, and a handler's `file` is compared with the program.
process.argv = [...data.argv];
phases.isOwnThread = true;
const { lastDeath } = data;
if (lastDeath !== null) phases.lastDeath = () => ({ cause: lastDeath.cause, agoMs: machineMs() - lastDeath.atMs });

const main = openControl<MainCalls>(data.mainCalls);
const notify = (notice: Notice): void => parentPort?.postMessage(notice);
setWholeProcess(new ThreadProcess(data.halt, main, notify));
const owner = new ThreadOwner(data, main, notify);
apps().ownThread = owner;
apps().testFolder = data.place.testDir ?? undefined;
process.on('unhandledRejection', (reason) => owner.warnOfRejection(reason));
collectAtRest(new AbortController().signal);
exposeControl(owner, data.threadCalls);
