/** `work` in a pipeline's status. `JOBS=200000` sets the size of the large backlog. */

import { NonRetryableError } from '../../../../../core/events/results/failure.ts';
import { memoryStore, type OrderedStore } from '../../../../../core/events/store/ordered-store.ts';
import type { Clock } from '../../../../../core/hooks/steps.ts';
import { seededChance } from '../../../../../runtime/testing/seeded-chance.ts';
import { range } from '../../../../support/handler-rig.ts';
import { type PathOptions, PathRig } from '../../../../support/path-rig.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('runtime/pipelines/sink/work');
t.after.each(() => PathRig.closeAll());
const HOUR = 3_600_000;

/** An event's data says what its job does: it takes so many milliseconds, or fails. The model is what the jobs have seen. */
async function withJobs(kind: string, settings: PathOptions<unknown>['settings'] = {}) {
  const model = new Map<unknown, 'waiting' | 'delayed' | 'running' | 'failed' | 'done'>();
  const work = async (key: unknown, data: unknown, clock: Clock, signal: AbortSignal): Promise<void> => {
    model.set(key, data === 'fails' ? 'failed' : data === 'backs off' ? 'delayed' : 'running');
    if (typeof data === 'string') throw data === 'fails' ? new NonRetryableError(data) : new Error(data);
    await clock.wait(Number(data), signal).finally(() => model.set(key, signal.aborted ? 'waiting' : 'done'));
  };
  const rig = await PathRig.start({
    settings: {
      concurrency: 3,
      timeoutMs: 2 * HOUR,
      retry: { delayMs: HOUR, maxDelayMs: HOUR, jitter: 0 },
      ...settings,
    },
    topic: { partitions: 3 },
    declares: kind === 'tasks' ? { tasks: true, labels: true } : {},
    handler: (clock) =>
      kind === 'tasks'
        ? {
            handle: ({ data }) => ({ tasks: { job: { data } } }),
            runTask: ({ key, data }, { signal }) => work(key, data, clock, signal),
            onTask: ({ error }) => ({ labels: { problem: error?.message } }),
          }
        : { handle: ({ partitionkey, data }, { signal }) => work(partitionkey, data, clock, signal) },
  });
  return { rig, model };
}

/** How many records `act` reads from stores of keys. */
function readsOf(act: () => unknown): number {
  const stores: OrderedStore = Object.getPrototypeOf(memoryStore());
  const { get, keys } = stores;
  let reads = 0;
  stores.get = function (name) {
    reads += 1;
    return get.call(this, name);
  };
  stores.keys = function (names) {
    const found = keys.call(this, names);
    reads += 1 + found.length;
    return found;
  };
  try {
    act();
    return reads;
  } finally {
    Object.assign(stores, { get, keys });
  }
}

for (const kind of ['events', 'tasks']) {
  t(`at rest, the counts of ${kind} equal a model's, through pauses, reloads and kills`, async () => {
    for (let seed = 1; seed <= Number(process.env.SEEDS ?? 6); seed += 1) {
      const chance = seededChance(seed);
      const below = (max: number): number => Math.floor(chance() * max);
      const { rig, model } = await withJobs(kind, [{}, { priorities: true }, { limits: { perTenant: {} } }][seed % 3]);
      for (let round = 0; round < 20; round += 1) {
        const keys = range(below(12), (n) => `t${below(3)}/${round}-${n}`);
        const isLater = chance() < 0.2;
        const delay = isLater ? { notbefore: new Date(rig.clock.now() + HOUR).toISOString() } : {};
        for (const key of keys) model.set(key, isLater ? 'delayed' : 'waiting');
        await rig.publish(keys, { data: ['fails', 'backs off'][below(5)] ?? 500 + below(3000), ...delay });
        await rig.clock.advance(below(4000));
        if (round % 7 === 6) await rig.restart();
        else if (kind === 'events' && chance() < 0.1) await rig.reload();
        else if (kind === 'tasks')
          await rig.during(chance() < 0.3 ? rig.pipelines.pause('p', { only: 'tasks' }) : rig.pipelines.resume('p'));
        await rig.clock.advance(50);
        const { oldestWaitingMs, ...counts } = rig.status.work;
        const expected = Object.keys(counts).map((name) => [
          name,
          [...model.values()].filter((one) => one === name).length,
        ]);
        assert.equal(counts, Object.fromEntries(expected), `seed ${seed}, round ${round}`);
        assert.is(oldestWaitingMs === null, counts.waiting === 0);
      }
    }
  });

  t(`the wait of ${kind} includes the time before a restart, and unread ones count`, async () => {
    for (const priorities of [false, true]) {
      const { rig } = await withJobs(kind, { priorities });
      await rig.publish(range(1500, String), { data: HOUR });
      await rig.clock.advance(5000);
      await rig.restart(55_000);
      const { oldestWaitingMs, ...counts } = rig.status.work;
      assert.equal(counts, { waiting: 1497, delayed: 0, running: 3, failed: 0 });
      assert.is(Math.round((oldestWaitingMs ?? 0) / 1000), 60);
    }
  });

  t(`a status reads no more records for a long backlog of ${kind} than for a short one`, async () => {
    const reads: number[] = [];
    for (const jobs of [2000, Number(process.env.JOBS ?? 8000)]) {
      const { rig } = await withJobs(kind, { priorities: true });
      for (let from = 0; from < jobs; from += 2000)
        await rig.publish(
          range(2000, (n) => `t${n % 50}/${from + n}`),
          { data: HOUR },
        );
      await rig.clock.advance(3000);
      assert.is(rig.status.work.waiting, jobs - 3);
      reads.push(readsOf(() => rig.status));
    }
    const [short = 0, long = 0] = reads;
    if (process.env.JOBS) console.log(`${kind}: ${short} and ${long} reads`);
    assert.ok(short > 0 && long <= 1.5 * short, reads.join());
  });
}

t('delayed events count as waiting once they are due, also those that are still on disk', async () => {
  const { rig } = await withJobs('events');
  const after = (ms: number) => ({ data: HOUR, notbefore: new Date(rig.clock.now() + ms).toISOString() });
  await rig.publish(range(9000, String), after(5000));
  await rig.publish(['later'], after(HOUR));
  await rig.clock.advance(7000);
  assert.equal(rig.status.work, { waiting: 8997, delayed: 1, running: 3, failed: 0, oldestWaitingMs: 2000 });
});

t('open dead letters count beyond those in memory, after a restart, and until they are discarded', async () => {
  for (const settings of [{}, { deadLetter: { topic: 'lost' } }]) {
    const { rig } = await withJobs('events', settings);
    await rig.publish(range(1200, String), { data: 'fails' });
    const counts = [rig.status.work.failed];
    await rig.restart();
    counts.push(rig.status.work.failed);
    for (const options of [{ discards: true, limit: 100 }, { limit: 300 }, { discards: true }]) {
      await rig.during(rig.pipelines.redrive({ pipeline: 'p', ...options }));
      counts.push(rig.status.work.failed);
    }
    assert.equal(counts, [1200, 1200, 1100, 1100, 0]);
  }
});

t('a key counts as delayed while it has that label, and tasks report their time per call', async () => {
  const rig = await PathRig.start({
    declares: { tasks: true, labels: true },
    handler: (clock) => ({
      handle: () => ({ labels: { delayed: 'true' }, timers: { start: { afterMs: 5000 } } }),
      onTimer: () => ({ labels: null, tasks: { job: {} } }),
      runTask: (_, { signal }) => clock.wait(3000, signal),
      onTask: () => {},
    }),
  });
  await rig.publish(['a', 'b']);
  await rig.restart();
  assert.equal(rig.status.work, { waiting: 0, delayed: 2, running: 0, failed: 0, oldestWaitingMs: null });
  await rig.clock.advance(9000);
  assert.equal([rig.status.work.delayed, rig.status.work.running, rig.status.tasks?.callMs], [0, 1, 3000]);
});

t.run();
