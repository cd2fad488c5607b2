/** The findings of streams name the true cause. interop/stream-incidents follows their advice. */

import { UnmergedMarks } from '../../core/events/progress/unmerged.ts';
import { sumWork } from '../../core/events/scheduling/work.ts';
import { defineHandler } from '../../core/hooks/define.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import { definePipeline } from '../../plugins/streams/index.ts';
import { findingsOfPipeline } from '../../runtime/app/services/health/pipeline-findings.ts';
import { hasWork } from '../../runtime/app/start/define-app/shutdown.ts';
import type { JoinedRuntime } from '../../runtime/app/start/join/joined-runtime.ts';
import { type TestTopology, testTopology, VirtualClock } from '../../runtime/app/testing.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/stream findings');
const MINUTE_MS = 60_000;
const START_MS = Date.UTC(2026, 0, 1);

let topology: TestTopology;
t.after.each(() => topology.close());

async function open(config: object): Promise<void> {
  topology = await testTopology({
    propagator: 'log',
    topics: { a: {}, b: {} },
    clock: new VirtualClock(START_MS),
    ...config,
  });
}

const MERGE = {
  name: 'p',
  topic: 'all',
  generator: { use: 'merge', options: { inputs: [{ topic: 'a' }, { topic: 'b' }] } },
};
const windowWith = (options: object = {}) => ({
  name: 'p',
  topic: 'a',
  operators: [{ use: 'window', options: { tumbling: { sizeMs: 10_000 }, ...options } }],
  to: 'out',
});

function at(second: number, partitionkey = 'k') {
  return { type: 't', partitionkey, time: new Date(START_MS + second * 1000).toISOString(), data: {} };
}

const many = (length: number, second: number, key?: string) => Array.from({ length }, () => at(second, key));

async function findings(): Promise<string> {
  const found = findingsOfPipeline(await topology.statusOf('p'));
  return found.map(({ code, detail, advice }) => `${code}: ${detail} → ${advice}`).join('\n');
}

t('the inputs of a paused merge without operators are its waiting work, but keep no stopping app alive', async () => {
  await open({ pipelines: [MERGE] });
  await topology.publish('a', at(-9));
  await topology.pause('p');
  await topology.publish('a', many(3, -5));
  await topology.publish('b', many(2, -5));
  assert.is(await findings(), '');
  await topology.advance(5 * MINUTE_MS);
  assert.match(
    await findings(),
    'paused: it is paused, and 5 events have waited for up to 5 minutes (not merged yet: 3 in a, 2 in b)',
  );
  const pipelines = [{ ...(await topology.statusOf('p')), state: 'running' }];
  const joined = { consumers: { areBusy: () => false }, owned: { pipelines: { status: () => ({ pipelines }) } } };
  assert.not.ok(hasWork(joined as unknown as JoinedRuntime));
  await topology.resume('p');
  await topology.catchUp('p');
  const { work } = await topology.statusOf('p');
  assert.equal([work.waiting, work.oldestWaitingMs], [0, null]);
});

t(
  'a drained merge has no waiting work, so that a script can wait for that, but a forgotten drain is a finding',
  async () => {
    const ensemble = { replicas: 1, clientPort: 0, inMemory: true };
    const config = { ensemble, propagator: 'log', topics: { a: {}, b: {} }, pipelines: [MERGE] };
    const runtime = await start({ config, env: {}, log() {} });
    try {
      await runtime.publish('a', at(-9));
      await runtime.catchUp('p');
      await runtime.pipelines.drain('p');
      await runtime.publish('a', many(3, -5));
      const drained = await runtime.statusOf('p');
      assert.equal([drained.state, drained.work.waiting, drained.work.oldestWaitingMs], ['drained', 0, null]);
      const merge = drained.signs?.merge && { ...drained.signs.merge, oldestWaitingMs: 5 * MINUTE_MS };
      assert.equal(
        findingsOfPipeline({ ...drained, signs: { merge } }).map(({ detail }) => detail),
        ['it is drained, and 3 events have waited for up to 5 minutes (not merged yet: 3 in a)'],
      );
    } finally {
      await runtime.close();
    }
  },
);

t('a merge that waits for a paused feeder has that cause, and no backlog', async () => {
  const feeder = { name: 'feeder', topic: 'raw', operators: [{ use: 'map', options: { type: 't' } }], to: 'a' };
  await open({ pipelines: [feeder, MERGE] });
  await topology.pause('feeder');
  await topology.publish('raw', at(-9));
  await topology.publish('b', many(20, -5));
  assert.is((await topology.statusOf('p')).work.waiting, 20);
  await topology.advance(16 * MINUTE_MS);
  assert.match(await findings(), /^input-waits: [^\n]*feeder is paused[^\n]*$/);
});

t('a merge that stays behind is a backlog with its own advice, unless it only keeps a steady lag', async () => {
  await open({ pipelines: [MERGE] });
  const idle = await topology.statusOf('p');
  const findingsAfter = (minutes: number, nextAt: (minute: number) => number) => {
    const marks = new UnmergedMarks();
    const samples = Array.from({ length: minutes * 6 }, (_, at) => {
      const [next, end] = [nextAt(at / 6), 1000 * (at / 6 + 1)];
      return marks.read([{ topic: 'a', topicId: '', partition: 0, next, readTo: next, end }], at * 10_000);
    });
    const merge = { ...(samples.at(-1) ?? marks.read([], 0)), group: 'p', otherWork: idle.work };
    return findingsOfPipeline({ ...idle, work: sumWork([idle.work, merge]), signs: { merge } });
  };
  assert.equal(
    findingsAfter(60, (minute) => 1000 * minute),
    [],
  );
  const [behind] = findingsAfter(60, (minute) => 400 * minute);
  assert.match(
    `${behind?.code}: ${behind?.detail}. ${behind?.advice}`,
    /^backlog: .* up to [23]\d minutes .* Its `merge` is behind/,
  );
});

t('a loss to retention shows during a pause, counts once, and lasts for a day or until a reprocess', async () => {
  const a = { propagator: { use: 'log', options: { retentionMs: MINUTE_MS } } };
  await open({ topics: { a, b: {} }, pipelines: [MERGE] });
  const lose = async (count: number): Promise<void> => {
    await topology.pause('p');
    await topology.publish('a', many(count, 0));
    await topology.advance(2 * MINUTE_MS);
  };
  await lose(7);
  const loss =
    /^retention-loss: retention has removed up to 7 events of topic a before it read them: offsets 0 to 6 of a\/0/;
  assert.match(await findings(), loss);
  assert.is((await topology.statusOf('p')).work.waiting, 0);
  await topology.resume('p');
  await topology.advance(23 * 60 * MINUTE_MS);
  assert.match(await findings(), loss);
  await topology.advance(60 * MINUTE_MS);
  assert.is(await findings(), '');

  await lose(3);
  await topology.resume('p');
  await topology.catchUp('p');
  assert.match(await findings(), 'up to 3 events');
  await topology.reprocess('p', { from: 'start' });
  assert.is(await findings(), '');
});

t('a few late events that are dropped are no finding, but a slow stream whose events are mostly late is', async () => {
  await open({ pipelines: [windowWith({ discarded: null })] });
  await topology.publish('a', [at(0), ...many(9, -60)]);
  assert.is(await findings(), '');
  await topology.advance(10 * MINUTE_MS);
  await topology.publish('a', at(-60));
  assert.match(await findings(), 'discarded 1 of 1 recent events (late)');
  await topology.publish('a', many(100, 1));
  await topology.advance(10 * MINUTE_MS);
  await topology.publish('a', at(-60));
  assert.is(await findings(), '');
});

t('dead letters get the advice to reprocess only if a window may discard them', async () => {
  const fails = defineHandler({ name: 'fails', create: () => ({ handle: () => Promise.reject(new Error('no')) }) });
  const aggregates = { total: { by: 'sum', of: 'data' } };
  const settings = { name: 'fails', topic: 'a', handler: { retry: { attempts: 1 } } };
  await open({ handlers: [fails], pipelines: [windowWith({ aggregates }), settings] });
  await topology.publish('a', at(0));
  const adviceFor = async (name: string) =>
    findingsOfPipeline(await topology.statusOf(name)).find(({ code }) => code === 'dead-letters')?.advice ?? '';
  assert.match(await adviceFor('p'), /dlq redrive p`.*reprocess p --count-late/);
  assert.match(await adviceFor('fails'), /dlq redrive fails`, or discard them\.$/);
});

const CAUSES: Readonly<Record<string, readonly [options: object, happen: () => Promise<unknown>, says: RegExp]>> = {
  'a clock that was ahead long ago': [
    {},
    async () => {
      await topology.publish('a', at(3000, 'fast'));
      await topology.advance(40 * MINUTE_MS);
      await topology.publish('a', many(10, 2400));
    },
    /key "fast" has moved the watermark with its time 2026-01-01T00:50:00.000Z, which was 50 minutes ahead.*`aheadMs` to 60000/,
  ],
  'disorder, beside one date of 1970': [
    {},
    () => topology.publish('a', [at(-1, 'first'), ...many(10, -41), at(-START_MS / 1000)]),
    /key "first" has moved .* up to 40 seconds older.*`outOfOrderMs` to 60000\..*reprocess p --count-late/,
  ],
  'an import of a year, whose last events are only a little late': [
    {},
    () => topology.publish('a', [at(-1, 'first'), ...Array.from({ length: 1460 }, (_, n) => at((n - 1460) * 21_600))]),
    /up to 365 days older.*`outOfOrderMs` to 31622400000\. A single import needs neither\. [^1]*reprocess/,
  ],
  'disorder in a forecast': [
    {},
    () => topology.publish('a', [at(86_400, 'first'), ...many(10, 86_000)]),
    /key "first" has moved .* up to 7 minutes older/,
  ],
  'a silence': [
    { idleMs: 5000 },
    async () => {
      await topology.publish('a', at(0));
      await topology.advance(MINUTE_MS);
      await topology.publish('a', many(10, 1));
    },
    /during a silence, idleMs \(5000\) has moved the watermark to 2026-01-01T00:00:10.000Z.*Raise `idleMs`/,
  ],
  'an advance': [
    { idleMs: 5000 },
    async () => {
      await topology.advanceTime('p', START_MS + MINUTE_MS);
      await topology.publish('a', many(10, 1));
    },
    /events advance, or an earlier setting, has moved the watermark to 2026-01-01T00:01:00.000Z/,
  ],
};

for (const [name, [options, happen, says]] of Object.entries(CAUSES))
  t(`late events after ${name} name that cause, until a reprocess`, async () => {
    await open({ pipelines: [windowWith(options)] });
    await happen();
    assert.match(await findings(), says, await findings());
    await topology.reprocess('p', { countLate: true });
    await topology.catchUp('p');
    assert.is(await findings(), '');
  });

t('a join, and a definition that takes its time from the data, name the key too', async () => {
  const join = {
    use: 'join',
    options: { left: { part: 'type', is: 't' }, right: { part: 'type', is: 'u' }, withinMs: 1000 },
  };
  const defined = definePipeline('d', (from) =>
    from('b', { time: (data) => Number(propertiesOf(data).at) })
      .window({ tumbling: { sizeMs: 10_000 } })
      .aggregate({ count: { by: 'count' } })
      .to('out'),
  );
  await open({ handlers: [defined], pipelines: [{ ...windowWith(), operators: [join] }] });
  const events = [at(50, 'fast'), ...many(10, 0)];
  await topology.publish('a', events);
  await topology.publish(
    'b',
    events.map(({ time, ...event }) => ({ ...event, data: { at: Date.parse(time) } })),
  );
  for (const name of ['p', 'd']) {
    const [found] = findingsOfPipeline(await topology.statusOf(name));
    assert.match(`${found?.detail} ${found?.advice}`, /key "fast" .* 50 seconds ahead.*`aheadMs` to 10000/);
  }
});

t('on memory, the advice names no reprocess command, and an erase takes the key out of the finding', async () => {
  await open({ propagator: 'memory', topics: {}, pipelines: [windowWith()] });
  await topology.publish('a', [at(0, 'ada'), ...many(10, -60)]);
  assert.match(await findings(), /"ada".*Its topic is in memory/);
  assert.not.match(await findings(), 'threadkeeper events');
  await topology.erase('ada');
  assert.not.match(await findings(), 'ada');
  await topology.publish('a', at(-60));
  assert.match(await findings(), 'an earlier event has moved the watermark');
});

t('keys in memory are a finding before they reach stateMiB', async () => {
  const use = {
    name: 'keeps',
    state: true as const,
    create: () => ({ handle: () => ({ state: 'x'.repeat(10_000) }) }),
  };
  await open({
    propagator: 'memory',
    topics: {},
    pipelines: [{ name: 'p', topic: 'a', handler: { use: defineHandler(use), stateMiB: 1 } }],
  });
  let keys = 0;
  while ((await findings()) === '') await topology.publish('a', at(0, `key-${keys++}`));
  assert.match(
    await findings(),
    /^state-near-limit: the state of its keys takes about 1 MiB, and nears stateMiB \(1\)/,
  );
  assert.ok(keys > 30 && keys < 100, `${keys} keys`);
});

t.run();
