/** The app of open-work.test.ts, on any build. As a program, it is the worker of the `Deploy` that its argument has as JSON. */

import { once } from 'node:events';
import { appendFileSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { entryFile } from '../support/releases.ts';

/** A line for each call of a job or a step, in the app's folder. */
export const CALLS_FILE = 'calls.log';
/** Of reports and orders. It is longer than a mail's backoff. */
export const KEEP_MS = 2 * 3_600_000;
const CALLS_BEFORE_KILL = 100;

export interface Deploy {
  /** A built checkout. */
  readonly root: string;
  /** Counts the deploys, from 1. */
  readonly number: number;
  readonly port: number;
  readonly child: { readonly name: string; readonly formerly?: string };
  /** The worker retries all failed mails, and is killed when the first of them have run. */
  readonly diesInRetry?: boolean;
  /** How far the worker's clock is ahead. */
  readonly aheadMs?: number;
  /** Default: a data directory. */
  readonly shared?: { readonly ensemble: object; readonly propagator: { use: string; options: object } };
}

/** A mail hangs or fails up to the deploy with this number. */
interface Mail {
  readonly hangsUntil?: number;
  readonly failsUntil?: number;
}

export async function appOf(deploy: Deploy, options: Parameters<typeof import('threadkeeper').defineApp>[0]) {
  const load = (entry: string) => import(pathToFileURL(entryFile(deploy.root, entry)).href);
  const { defineApp }: typeof import('threadkeeper') = await load('.');
  const { defineJob, defineWorkflow, runsOf }: typeof import('threadkeeper/workflow') = await load('./workflow');
  let calls = 0;
  const note = (what: string): void => {
    if (deploy.diesInRetry && ++calls > CALLS_BEFORE_KILL) process.kill(process.pid, 'SIGKILL');
    appendFileSync(CALLS_FILE, `${what}\n`);
  };
  const mail = defineJob({
    name: 'mail',
    concurrency: 10,
    retry: { attempts: 5, delayMs: 3_600_000, maxDelayMs: 3_600_000 },
    async run({ data, partitionkey }, { signal }) {
      const { hangsUntil = 0, failsUntil = 0 } = data as Mail;
      note(`mail ${partitionkey}`);
      if (deploy.number <= hangsUntil) await once(signal, 'abort').then(() => signal.throwIfAborted());
      if (deploy.number <= failsUntil) throw new Error('down');
      return deploy.number;
    },
  });
  const report = defineJob({ name: 'report', keepMs: KEEP_MS, run: ({ data }) => data });
  const childNamed = (name: string) =>
    defineWorkflow({ name, version: 1, run: async (_, { waitFor }) => (await waitFor('fetched')).data });
  const parcel = childNamed(deploy.child.name);
  const order = defineWorkflow({
    name: 'order',
    keepMs: KEEP_MS,
    version: 1,
    async run({ partitionkey: key = '' }, { step, child }) {
      await step('charge', () => note(`charge ${key}`), { undo: () => note(`refund ${key}`) });
      return await child('ship', parcel, null, { key });
    },
  });
  const app = defineApp({ handlers: [mail, report, order, parcel], connectTimeoutMs: 120_000, ...options });
  return {
    app,
    mails: runsOf(app, mail),
    reports: runsOf(app, report),
    orders: runsOf(app, order),
    children: (name = deploy.child.name) => runsOf(app, childNamed(name)),
  };
}

const [, program, json = ''] = process.argv;
if (program === import.meta.filename) {
  const deploy: Deploy = JSON.parse(json);
  const { now } = Date;
  Date.now = () => now() + (deploy.aheadMs ?? 0);
  const pipelines = [deploy.child, { name: 'mail', handler: { stopTimeoutMs: 500 } }];
  const ensemble = { ...deploy.shared?.ensemble, ui: { port: deploy.port } };
  const { app, mails } = await appOf(deploy, { config: { ...deploy.shared, ensemble, pipelines } });
  await app.start();
  console.log('working');
  if (deploy.diesInRetry) await mails.retry({});
}
