import { UnavailableError } from '../../../../core/events/results/failure.ts';
import { defineHandler } from '../../../../core/hooks/define.ts';
import { PathRig } from '../../../support/path-rig.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('runtime/pipelines/limiters');
t.after.each(() => PathRig.closeAll());

const keys = (count: number, stem = 'k') => Array.from({ length: count }, (_, n) => `${stem}${n}`);

/** Pipelines on one topic, each with calls of its own duration. @returns also how many calls each has started */
async function sharing(api: object, durations: Readonly<Record<string, number>>, more: object = {}) {
  const calls = new Map<string, number>();
  const use = defineHandler({
    name: 'caller',
    create: (_, { clock, pipeline }) => ({
      async handle(_event, { signal }) {
        calls.set(pipeline, (calls.get(pipeline) ?? 0) + 1);
        await clock.wait(durations[pipeline] ?? 0, signal);
      },
    }),
  });
  const handler = { use, concurrency: 10, limiter: 'api' };
  const pipelines = Object.keys(durations).map((name) => ({ name, topic: 'in', handler, ...more }));
  const rig = await PathRig.start({ handler: () => ({}), config: { limiters: { api }, pipelines } });
  await rig.publish(keys(200));
  const callsIn = async (ms: number) => {
    calls.clear();
    await rig.clock.advance(ms);
    return Object.fromEntries(calls);
  };
  return { rig, callsIn };
}

async function reloadWith(rig: PathRig, limiters: object): Promise<void> {
  rig.options = { ...rig.options, config: { ...rig.options.config, limiters } };
  await rig.reload();
}

for (const more of [{}, { operators: [{ use: 'dedupe', options: { by: ['id'] } }] }]) {
  t(
    `pipelines ${'operators' in more ? 'with' : 'without'} operators split a rate, which a reload changes`,
    async () => {
      const { rig, callsIn } = await sharing({ perSecond: 10, burst: 1 }, { a: 1, b: 1 }, more);
      await callsIn(1050);
      assert.equal(await callsIn(2000), { a: 10, b: 10 });
      assert.is(rig.status.limiters?.[0]?.detail, 'calls wait for limiter api, which allows 10 per second');
      await reloadWith(rig, { api: { perSecond: 20, burst: 1 } });
      assert.equal(await callsIn(2000), { a: 20, b: 20 });
      await rig.during(rig.pipelines.pause('a'));
      await callsIn(1000);
      assert.equal(await callsIn(2000), { b: 40 });
    },
  );
}

t('slow calls take only their share of the places', async () => {
  const { callsIn } = await sharing({ concurrent: 4 }, { slow: 2000, quick: 100 });
  await callsIn(2050);
  assert.equal(await callsIn(4000), { slow: 4, quick: 80 });
});

t('one refusal pauses every key, says so, and costs no attempt', async () => {
  const attempts: number[] = [];
  const rig = await PathRig.start({
    config: { limiters: { api: {} } },
    settings: { limiter: 'api', limits: { perTenant: {} } },
    handler: () => ({
      handle(_, { attempt }) {
        if (attempts.push(attempt) === 1) throw new UnavailableError('429', { retryAfterMs: 5000 });
      },
    }),
  });
  await rig.publish(keys(3, 'acme/'));
  const detail = 'limiter api is paused for 5 s: UnavailableError: 429';
  assert.equal(rig.status.limiters, [{ name: 'api', running: 0, pauses: 1, heldBy: 'paused', detail }]);
  assert.equal([rig.lines.includes(detail), rig.status.tenants?.[0]?.heldBy], [true, 'limiter']);
  await rig.clock.advance(4999);
  assert.equal(attempts, [1]);
  await rig.clock.advance(1);
  assert.equal(attempts, [1, 1, 1, 1]);
});

t("a task's limiter replaces the handler's; a wrong name fails, and a removed one holds its tasks", async () => {
  const started: string[] = [];
  const limiters = { api: { perSecond: 1 }, mail: { perSecond: 1 } };
  const rig = await PathRig.start({
    declares: { tasks: true },
    config: { limiters },
    settings: { limiter: 'api' },
    handler: () => ({ handle: ({ data }) => ({ tasks: data }), runTask: ({ name }) => void started.push(name) }),
  });
  await rig.publish(['k'], { data: { a1: {}, a2: {}, m1: { limiter: 'mail' }, m2: { limiter: 'mail' } } });
  assert.equal([started, rig.status.tasks?.reason], [['a1', 'm1'], 'their limiter has no room']);
  await rig.publish(['typo'], { data: { job: { limiter: 'mial' } } });
  assert.match(rig.pipelines.deadLetters('p')[0]?.cause.message ?? '', /tasks.job.limiter: .* no limiter "mial"/);
  await reloadWith(rig, { api: limiters.api });
  await rig.clock.advance(5000);
  assert.equal([started.at(-1), rig.status.limiters?.[1]?.heldBy], ['a2', 'missing']);
  assert.match(rig.lines.join('\n'), 'tasks wait, because the configuration has no limiter "mail"');
  await reloadWith(rig, limiters);
  assert.equal(started, ['a1', 'm1', 'a2', 'm2']);
  await assert.rejects(reloadWith(rig, {}), /handler.limiter.*section "limiters", which has none/s);
});

for (const limits of [{}, { perTenant: {} }]) {
  t(
    `tasks without a limiter cannot starve those of a busy one, with the limits ${JSON.stringify(limits)}`,
    async () => {
      const started: string[] = [];
      const use = defineHandler({
        name: 'mixed',
        tasks: true,
        create: (_, { clock }) => ({
          handle: ({ id }) => ({ tasks: { job: id.startsWith('api') ? { limiter: 'api' } : {} } }),
          runTask: ({ key }, { signal }) => clock.wait(started.push(key) && key.startsWith('api') ? 1 : 333, signal),
        }),
      });
      let isRefusing = false;
      const other = (): void => {
        if (isRefusing) throw new UnavailableError('429', { retryAfterMs: 60_000 });
      };
      const pipelines = [
        { name: 'other', topic: 'in', handler: { use: other, limiter: 'api' } },
        { name: 'mixed', topic: 'in', handler: { use, limits } },
      ];
      const limiters = { api: { perSecond: 10, burst: 1 } };
      const rig = await PathRig.start({ handler: () => ({}), config: { limiters, pipelines } });
      const startsIn = async (ms: number): Promise<string> => {
        started.length = 0;
        await rig.clock.advance(ms);
        return started.map(([first]) => first).join('');
      };
      await rig.publish(keys(20, 'api/'));
      await rig.publish(keys(60, 'k/'));
      assert.is(await startsIn(2050), 'perTenant' in limits ? 'akkakkak' : 'akakakakak');
      isRefusing = true;
      assert.is(await startsIn(2000), 'kkkkkk', 'a paused limiter keeps no slot');
    },
  );
}

t.run();
