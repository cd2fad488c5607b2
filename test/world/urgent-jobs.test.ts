/** How many jobs begin before an urgent one (E233). That depends on how fast jobs run beside the reading, so it needs a simulated clock. */

import { assert, suite } from '../support/suite.ts';
import { libraryOf } from './contracts.ts';
import type { WorldClock } from './machine/clock.ts';
import type { Thread } from './machine/contracts.ts';
import { simulate } from './simulate.ts';
import { PORTS } from './sites/backends.ts';

const t = suite('world/urgent jobs', { timeoutMs: 300_000 });
const BACKLOG = 4000;
/** What the manual promises. */
const OVERTAKING_MAX = 256;

type Site = 'log' | 'kafka';

async function configOf(site: Site, thread: Thread): Promise<(process: Thread) => object | undefined> {
  if (site === 'log') return () => undefined;
  const ports = { clientPort: PORTS.ensemble, kafkaPort: PORTS.broker };
  const ensemble = { ...ports, replicas: 1, dataDir: '/servers', kafkaInitialRebalanceDelayMs: 0 };
  await libraryOf(thread).threadkeeper.start({ config: { ensemble }, log() {} });
  return ({ pid }) => ({
    ensemble: { connect: `127.0.0.1:${PORTS.ensemble}/app`, storeDir: `/stores/${pid}` },
    propagator: { use: 'kafka', options: { brokers: `127.0.0.1:${PORTS.broker}`, partitions: 2 } },
  });
}

/** A worker, and a second process that only adds jobs. `begun` has the data of each job that has begun. */
async function open(site: Site, thread: Thread, clock: WorldClock) {
  const configFor = await configOf(site, thread);
  const begun: unknown[] = [];
  const run = ({ data }: { data?: unknown }): void => {
    clock.nowMs += 0.1;
    begun.push(data);
  };
  const queueOn = async (process: Thread, isWorker: boolean) => {
    const { threadkeeper, workflow } = libraryOf(process);
    const job = workflow.defineJob({ name: 'mail', run });
    const config = configFor(process);
    const app = threadkeeper.defineApp({ handlers: isWorker ? [job] : [], signals: false, ...(config && { config }) });
    await app.start();
    return workflow.runsOf(app, job);
  };
  const worker = await queueOn(thread, true);
  await worker.result((await worker.start('first')).key);
  return { begun, worker, other: () => queueOn(thread.computer.spawn(), false) };
}

for (const [site, adder, backlog, urgent] of [
  ['log', 'the worker', undefined, 1],
  ['log', 'another process', undefined, 1],
  ['log', 'the worker', 5, undefined],
  ['kafka', 'another process', undefined, 1],
] as const)
  t(
    `on ${site}, a job with priority ${urgent ?? 3} from ${adder} overtakes a backlog with ${backlog ?? 3}`,
    async () => {
      const { before, at } = await simulate(async (thread, clock) => {
        const { begun, worker, other } = await open(site, thread, clock);
        const queue = adder === 'the worker' ? worker : await other();
        await queue.counts();
        await Promise.all(Array.from({ length: BACKLOG }, () => worker.start('usual', { priority: backlog })));
        while (begun.length < 100) await thread.sleep(1);
        await queue.start('urgent', { priority: urgent });
        const before = begun.length;
        while (!begun.includes('urgent')) await thread.sleep(10);
        return { before, at: begun.indexOf('urgent') };
      });
      assert.ok(before < BACKLOG / 2, `only ${BACKLOG - before} jobs were waiting`);
      assert.ok(at - before <= OVERTAKING_MAX, `${at - before} jobs began before it`);
    },
  );

t('urgent starts that never cease leave the free slots to the other jobs', async () => {
  const usual = await simulate(async (thread, clock) => {
    const { begun, worker } = await open('log', thread, clock);
    const count = (): number => begun.filter((data) => data === 'usual').length;
    const added = Promise.all(Array.from({ length: 1000 }, () => worker.start('usual')));
    for (let starts = 0; starts < 1000 && count() < 1000; starts += 1) await worker.start('urgent', { priority: 1 });
    await added;
    return count();
  });
  assert.is(usual, 1000);
});

t.run();
