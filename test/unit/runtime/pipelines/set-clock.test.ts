/** Pipelines on a machine whose clock is set by an hour, forward and back: delays by elapsed time are not affected. */

import { defineHandler } from 'threadkeeper/plugin';
import { type TestTopology, testTopology } from '../../../../runtime/app/testing.ts';
import { PathRig } from '../../../support/path-rig.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('runtime/pipeline/a clock that is set');

const HOUR_MS = 3_600_000;
const SET = [
  ['back', -HOUR_MS],
  ['forward', HOUR_MS],
] as const;

const FORWARD = { name: 'forward', topic: 'in', handler: { use: 'forward', options: { topic: 'out' } } };
const OUT = { name: 'out', topic: 'out' };

let topology: TestTopology | null = null;
t.after.each(async () => {
  await topology?.close();
  topology = null;
  await PathRig.closeAll();
});

async function start(...pipelines: readonly unknown[]): Promise<TestTopology> {
  topology = await testTopology({ pipelines });
  return topology;
}

const timesIn = (running: TestTopology, topic: string) => running.events(topic).map(({ atMs }) => atMs);

for (const [where, byMs] of SET) {
  const set = ({ clock }: TestTopology): void => clock.set(clock.now() + byMs);

  for (const [use, options] of [
    ['interval', { everyMs: 1000 }],
    ['load', { perSecond: 1 }],
    // By default, it also fires the latest run that the clock has jumped over.
    ['cron', { schedule: '* * * * * *', catchUp: 0 }],
  ] as const) {
    t(`with the clock set ${where}, ${use} keeps its pace`, async () => {
      const running = await start({ name: 'p', topic: 'made', generator: { use, options } });
      await running.advance(2000);
      set(running);
      await running.advance(3000);
      assert.equal(timesIn(running, 'made'), [1000, 2000, 3000, 4000, 5000]);
    });
  }

  t(`with the clock set ${where}, a rate limit keeps its rate`, async () => {
    const running = await start(
      { ...FORWARD, handler: { ...FORWARD.handler, limits: { perSecond: 1, burst: 1 } } },
      OUT,
    );
    await running.publish('in', [{ type: 'a' }, { type: 'b' }, { type: 'c' }, { type: 'd' }]);
    await running.advance(1500);
    set(running);
    await running.advance(1500);
    assert.equal(timesIn(running, 'out'), [0, 1000, 2000, 3000]);
  });

  t(`with the clock set ${where}, a retry starts when its delay is over`, async () => {
    const retry = { delayMs: 1000, jitter: 0 };
    const running = await start({ ...FORWARD, handler: { ...FORWARD.handler, retry } }, OUT);
    running.fail('forward', { at: 'handler' });
    await running.publish('in', [{ type: 'a' }]);
    set(running);
    await running.advance(1000);
    assert.equal(timesIn(running, 'out'), [1000]);
  });
}

/** Each key's task fails once, and then takes a second. */
async function startTasks(keys: number) {
  const ended: string[] = [];
  const use = defineHandler({
    name: 'p',
    tasks: true,
    concurrency: 1000,
    create: (_, { clock }) => ({
      handle: () => ({ tasks: { work: { data: null } } }),
      async runTask(_task, { attempt, signal }) {
        if (attempt === 1) throw new Error('not yet');
        await clock.wait(1000, signal);
        return null;
      },
      onTask: ({ key }) => void ended.push(key),
    }),
  });
  const handler = { use, retry: { delayMs: 10_000, maxDelayMs: 10_000, jitter: 0 } };
  topology = await testTopology({ propagator: 'log', pipelines: [{ name: 'p', topic: 'in', handler }] });
  await topology.publish(
    'in',
    Array.from({ length: keys }, (_, key) => ({ type: 'a', partitionkey: String(key) })),
  );
  return { running: topology, ended };
}

t('with the clock set back, tasks are retried when their delay is over', async () => {
  const { running, ended } = await startTasks(300);
  await running.advance(2000);
  running.clock.set(running.clock.now() - HOUR_MS);
  await running.publish('in', { type: 'a', partitionkey: 'later' });
  await running.advance(8500);
  assert.is(ended.length, 0);
  await running.advance(1000);
  assert.is(ended.length, 300);
  await running.advance(2000);
  assert.equal(ended.slice(300), ['later']);
});

t("with the clock set back, a task's outcome does not wait", async () => {
  const { running, ended } = await startTasks(1);
  await running.advance(10_500);
  await running.pause('p');
  await running.advance(1000);
  assert.equal(ended, []);
  running.clock.set(running.clock.now() - HOUR_MS);
  await running.resume('p');
  await running.advance(1000);
  assert.equal(ended, ['0']);
});

t('an event delayed until noon is handled at noon, whatever the clock said before', async () => {
  const running = await start(FORWARD, OUT);
  const noonMs = running.clock.now() + 12 * HOUR_MS;
  await running.publish('in', [{ type: 'a', notbefore: new Date(noonMs).toISOString() }]);
  running.clock.set(noonMs - 2 * HOUR_MS);
  await running.advance(HOUR_MS);
  assert.equal(timesIn(running, 'out'), []);
  running.clock.set(noonMs);
  // The alarm checks again within a minute.
  await running.advance(60_000);
  assert.equal(timesIn(running, 'out').length, 1);
});

t('the last window of an idle partition closes even if the clock was set back', async () => {
  const options = { tumbling: { sizeMs: 1000 }, idleMs: 5000 };
  const running = await start({ name: 'count', topic: 'in', operators: [{ use: 'window', options }], to: 'out' }, OUT);
  await running.publish('in', [{ type: 'a' }]);
  running.clock.set(running.clock.now() - HOUR_MS);
  await running.advance(10_000);
  const counted = { key: '', start: '2024-01-01T00:00:00.000Z', end: '2024-01-01T00:00:01.000Z', count: 1 };
  assert.equal(
    running.events('out').map(({ event }) => event.data),
    [counted],
  );
});

for (const kind of ['event', 'task'])
  for (const byMs of [0, HOUR_MS])
    t(
      `with the clock set back by ${byMs} ms during downtime, each backoff of one ${kind} keeps its length`,
      async () => {
        let calls = 0;
        const fail = () => Promise.reject(new Error(`call ${++calls}`));
        const rig = await PathRig.start({
          settings: { retry: { attempts: 5, delayMs: 60_000, maxDelayMs: 60_000, jitter: 0 } },
          declares: { tasks: true },
          handler: () => ({ handle: kind === 'event' ? fail : () => ({ tasks: { work: {} } }), runTask: fail }),
        });
        await rig.publish(['a']);
        await rig.close();
        rig.clock.set(rig.clock.now() - byMs);
        await rig.restart();
        for (const before of [1, 2]) {
          await rig.clock.advance(55_000);
          assert.is(calls, before);
          await rig.clock.advance(6000);
          assert.is(calls, before + 1);
          await rig.reassign();
        }
        assert.is(rig.lines.filter((line) => /the clock is \d+ s behind/.test(line)).length, Math.sign(byMs));
      },
    );

for (const kind of ['event', 'event with a priority', 'task'])
  for (const when of ['during downtime', 'while it runs'])
    t(
      `with the clock set back ${when}, the backoff of one ${kind} also keeps its length after another start`,
      async () => {
        const calls: string[] = [];
        const work = (key: unknown) =>
          calls.push(String(key)) && key === 'a' ? Promise.reject(new Error('no')) : undefined;
        const rig = await PathRig.start({
          settings: {
            retry: { attempts: 5, delayMs: 60_000, maxDelayMs: 60_000, jitter: 0 },
            priorities: kind === 'event with a priority',
          },
          declares: { tasks: true },
          handler: () => ({
            handle: ({ partitionkey }) =>
              kind !== 'task' && partitionkey === 'a' ? work('a') : { tasks: { work: {} } },
            runTask: ({ key }) => work(key),
          }),
        });
        await rig.publish(['a']);
        if (when === 'during downtime') await rig.close();
        rig.clock.set(rig.clock.now() - HOUR_MS);
        if (when === 'during downtime') await rig.restart();
        // After a commit by the new clock, the next start sees no gap.
        await rig.publish(['b']);
        await rig.close();
        await rig.restart();
        await rig.clock.advance(55_000);
        assert.equal(calls, ['a', 'b']);
        await rig.clock.advance(6000);
        assert.equal(calls, ['a', 'b', 'a']);
      },
    );

t.run();
