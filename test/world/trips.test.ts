/** A short job takes one trip, and whatever disturbs it hands it over (E198). Only the calls of its handler tell the two ways apart. */

import type { JobContext } from 'threadkeeper/workflow';
import { assert, suite } from '../support/suite.ts';
import { libraryOf } from './contracts.ts';
import type { Thread } from './machine/contracts.ts';
import { simulate } from './simulate.ts';

const t = suite('world/trips');
const RUN_MS = 15;
const DATA = { list: [1] };

type Deed = (context: JobContext, thread: Thread) => unknown;
type Shop = Awaited<ReturnType<typeof openShop>>;

/** The list gets the name of each method that the engine calls on a job's handler. */
function watchContract(thread: Thread): string[] {
  const { prototype } = thread.load<typeof import('../../plugins/job/handler.ts')>('plugins/job/handler.js').JobHandler;
  const calls: string[] = [];
  for (const name of ['handle', 'runTask', 'onTask'] as const) {
    const method = prototype[name];
    Reflect.set(prototype, name, function (this: unknown, ...args: unknown[]) {
      calls.push(name);
      return Reflect.apply(method, this, args);
    });
  }
  return calls;
}

async function openShop(thread: Thread, deedOf: (key: string) => Deed | undefined = () => undefined) {
  const { threadkeeper, workflow } = libraryOf(thread);
  const seen: string[] = [];
  const job = workflow.defineJob({
    name: 'mail',
    concurrency: 1,
    async run({ data }: { data: typeof DATA }, context) {
      seen.push(JSON.stringify(data));
      // Neither a handover nor the last record may store this.
      data.list.push(2);
      await thread.sleep(RUN_MS);
      return (await deedOf(context.key)?.(context, thread)) ?? 'sent';
    },
  });
  const app = threadkeeper.defineApp({ handlers: [job], signals: false });
  await app.start();
  // A new worker stores every start until it has searched its topic for cancels.
  await thread.sleep(1000);
  return { app, jobs: workflow.runsOf(app, job), seen };
}

async function startAndBegin({ jobs, seen }: Shop, key: string, thread: Thread): Promise<void> {
  await jobs.start(DATA, { key });
  while (seen.length === 0) await thread.sleep(1);
}

interface Case {
  readonly deed?: Deed;
  /** Comes while the job runs. */
  readonly strike?: (shop: Shop, key: string) => Promise<unknown>;
  readonly calls: string;
  readonly runs?: number;
  readonly status?: string;
}

const CASES: Record<string, Case> = {
  nothing: { calls: 'handle' },
  'a caller of result': { strike: ({ jobs }, key) => jobs.result(key), calls: 'handle' },
  'a throw': {
    deed: ({ attempt }) => (attempt === 1 ? Promise.reject(new Error('not yet')) : undefined),
    calls: 'handle runTask onTask',
    runs: 2,
  },
  'a chunk': { deed: ({ write }) => write('chunk'), calls: 'handle onTask' },
  'a checkpoint': { deed: ({ checkpoint }) => checkpoint(1), calls: 'handle onTask' },
  'a long call': { deed: (_, thread) => thread.sleep(1500), calls: 'handle onTask' },
  'a large result': { deed: () => 'x'.repeat(10_000), calls: 'handle onTask' },
  'another start': {
    strike: ({ jobs }, key) => jobs.start(DATA, { key }),
    calls: 'handle handle onTask runTask onTask',
    runs: 2,
  },
  'a cancel': { strike: ({ jobs }, key) => jobs.cancel(key), calls: 'handle handle onTask', status: 'cancelled' },
  'a pause': { strike: ({ jobs }) => jobs.pause().then(() => jobs.resume()), calls: 'handle onTask' },
};

t('a short job calls its handler once, unless something hands it over', async () => {
  const found = await simulate(async (thread) => {
    const calls = watchContract(thread);
    const shop = await openShop(thread, (key) => CASES[key]?.deed);
    const rows = [];
    for (const [key, { strike }] of Object.entries(CASES)) {
      await startAndBegin(shop, key, thread);
      await strike?.(shop, key);
      await thread.sleep(3000);
      const status = (await shop.jobs.get(key))?.status;
      const stored = JSON.stringify(await shop.app.stateOf('mail', key)).match(/\{"list":.*?\}/)?.[0];
      rows.push({ key, calls: calls.splice(0).join(' '), seen: shop.seen.splice(0), status, stored });
    }
    return rows;
  });
  const stored = JSON.stringify(DATA);
  const expected = Object.entries(CASES).map(([key, { calls, runs = 1, status = 'done' }]) => {
    return { key, calls, seen: Array(runs).fill(stored), status, stored };
  });
  assert.equal(found, expected);
});

t('a stop hands over the running job and the waiting one, and each runs once', async () => {
  const found = await simulate(async (thread) => {
    const calls = watchContract(thread);
    const first = await openShop(thread, () => () => thread.sleep(100));
    await Promise.all([startAndBegin(first, 'running', thread), first.jobs.start(DATA, { key: 'waiting' })]);
    await first.app.close();
    const second = await openShop(thread);
    const { done } = await second.jobs.counts();
    return { calls: calls.sort().join(' '), runs: [first.seen.length, second.seen.length], done };
  });
  assert.equal(found, { calls: 'handle handle onTask onTask runTask', runs: [1, 1], done: 2 });
});

t.run();
