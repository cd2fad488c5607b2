/**
 * What a replica's thread runs, joined to one file by `bundles.ts`. Without that file, `replica-thread.ts` does the same.
 */

import { workerData } from 'node:worker_threads';
import { awaitBegin, loadStorage, ownServices } from '../ensemble/replica/replica-life.ts';
import type { StandbyThreadData } from '../ensemble/replica/thread-messages.ts';

ownServices.set('/events/broker/partition-owners.js', () => import('../events/broker/partition-owners.ts'));

const { storage }: StandbyThreadData = workerData;
void loadStorage[storage]().then(awaitBegin);
