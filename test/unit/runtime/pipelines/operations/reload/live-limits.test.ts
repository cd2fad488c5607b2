/** `concurrency` and `limits` change while calls run. */

import type { Clock } from '../../../../../../core/hooks/steps.ts';
import { seededChance } from '../../../../../../runtime/testing/seeded-chance.ts';
import { range } from '../../../../../support/handler-rig.ts';
import { type PathOptions, PathRig } from '../../../../../support/path-rig.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/pipelines/operations/reload/live-limits');
t.after.each(() => PathRig.closeAll());

/** Each event is a job that takes as many milliseconds as its data says. */
async function withJobs(kind: string, options: Partial<PathOptions<unknown>>, onStart = (_id: string): void => {}) {
  const [running, started, done] = [new Set<string>(), [] as string[], [] as string[]];
  const work = async (id: string, ms: unknown, clock: Clock, signal: AbortSignal): Promise<void> => {
    started.push(id);
    running.add(id);
    onStart(id);
    await clock.wait(Number(ms), signal);
    running.delete(id);
    done.push(id);
  };
  const rig = await PathRig.start({
    ...options,
    declares: kind === 'tasks' ? { tasks: true } : {},
    handler: (clock) =>
      kind === 'tasks'
        ? {
            handle: ({ id, data }) => ({ tasks: { [id]: { data } } }),
            runTask: ({ name, data }, { signal }) => work(name, data, clock, signal),
            onTask: () => {},
          }
        : { handle: ({ id, data }, { signal }) => work(id, data, clock, signal) },
  });
  return { rig, running, started, done };
}

for (const kind of ['events', 'tasks']) {
  t(`more ${kind} start at once after a raise, and none is interrupted after a cut`, async () => {
    const { rig, running, started, done } = await withJobs(kind, { settings: { concurrency: 1, batchMax: 1 } });
    await rig.publish(range(1300, String), { data: 20_000 });
    await rig.change({ concurrency: 1200 });
    assert.is(running.size, 1200);
    await rig.change({ concurrency: 2 });
    assert.is((rig.status.tasks ?? rig.status).running, 1200);
    await rig.clock.advance(20_000);
    assert.equal([done.length, running.size, started.length], [1200, 2, 1202]);
  });

  t(`a new rate of ${kind} applies at once, and gives no tokens back`, async () => {
    const { rig, started } = await withJobs(kind, { settings: { limits: { perSecond: 0.01, burst: 3 } } });
    await rig.publish(range(20, String), { data: 0 });
    await rig.change({ limits: { perSecond: 1, burst: 3 } });
    await rig.clock.advance(2500);
    assert.is(started.length, 5);
  });

  t(`through random changes, ${kind} run once, in order, and within the limits of their time`, async () => {
    for (let seed = 1; seed <= Number(process.env.SEEDS ?? 5); seed += 1) {
      const chance = seededChance(seed);
      const upTo = (max: number): number => 1 + Math.floor(chance() * max);
      let max = { all: 1, tenant: Infinity };
      const faults: string[] = [];
      const { rig, running, started, done } = await withJobs(
        kind,
        { settings: { limits: { concurrent: 1 }, priorities: seed % 2 === 0 } },
        (id) => {
          const ofTenant = [...running].filter((one) => one[0] === id[0]);
          if (running.size > max.all || ofTenant.length > max.tenant) faults.push(id);
        },
      );
      const ids: string[] = [];
      for (let round = 0; round < 15; round += 1) {
        const more = range(upTo(30), (n) => `${upTo(3)}/${upTo(4)}-${ids.length + n}`);
        ids.push(...more);
        await rig.publish(
          more.map((id) => `${id}:${id.slice(0, 3)}`),
          { data: 100 + upTo(2000) },
        );
        await rig.clock.advance(upTo(3000));
        max = { all: upTo(8), tenant: chance() < 0.5 ? Infinity : upTo(3) };
        const perTenant = max.tenant === Infinity ? undefined : { concurrent: max.tenant };
        await rig.change({ concurrency: upTo(8), limits: { concurrent: max.all, perTenant } });
      }
      await rig.clock.advance(1_000_000);
      const byKey = (all: string[]) => all.toSorted((a, b) => a.slice(0, 3).localeCompare(b.slice(0, 3)));
      assert.equal([faults, byKey(started), done.length], [[], byKey(ids), ids.length], `seed ${seed}`);
    }
  });
}

t('a handler after operators gets its new limits within its batch', async () => {
  const pipeline = { operators: [{ use: 'dedupe' }] };
  const { rig, started } = await withJobs('events', {
    pipeline,
    settings: { concurrency: 3, limits: { concurrent: 1 } },
  });
  await rig.publish(range(3, String), { data: 20_000 });
  assert.equal(started, ['0']);
  await rig.change({ limits: {} });
  assert.equal(started, ['0', '1', '2']);
});

t.run();
