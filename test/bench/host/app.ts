/** The app of the `host` benchmark. It has a module of its own, because `ownThread` imports it again. */

import type { JobData } from '../jobs/loads.ts';
import { importFrom } from '../jobs/ours.ts';
import { readRequest, WORKER } from './contracts.ts';

export const KEEP_MS = 3_600_000;

const { checkout, ownThread, directory } = readRequest();
const { defineApp, defineJob, runsOf } = await importFrom(checkout ?? '');

const mail = defineJob({
  name: 'mail',
  concurrency: WORKER.concurrency,
  keepMs: KEEP_MS,
  run: ({ data }) => (data as JobData).number,
});

export const app = defineApp({
  ...(ownThread && { ownThread: import.meta.url }),
  handlers: [mail],
  config: { ensemble: { dataDir: directory } },
});

export const mails = runsOf(app, mail);
