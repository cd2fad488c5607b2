/**
 * The entry point of a replica's worker thread: loads the replica's code, then waits for `begin` (thread-messages.ts).
 */

import { workerData } from 'node:worker_threads';
import { awaitBegin, loadStorage } from './replica-life.ts';
import type { StandbyThreadData } from './thread-messages.ts';

const { storage }: StandbyThreadData = workerData;
await loadStorage[storage]();
awaitBegin();
