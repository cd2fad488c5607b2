/** A later operator or step throws `UnavailableError` on a result: it waits visibly, and arrives once (E540). */

import type { CloudEvent } from '../../core/events/envelope/envelope.ts';
import { DUE_MAX } from '../../core/events/operators/time-index.ts';
import { defineOperator, UnavailableError } from '../../core/hooks/index.ts';
import { definePipeline } from '../../plugins/streams/index.ts';
import { defineApp } from '../../runtime/app/index.ts';
import { testTopology } from '../../runtime/testing/test-topology.ts';
import { eventually } from '../support/eventually.ts';
import { second } from '../support/operator-bench.ts';
import { assert, suite } from '../support/suite.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('scenario/waiting-results');

let app: ReturnType<typeof defineApp>;
let retryAfterMs: number;
let end: () => Promise<unknown>;
let [isDown, refusals] = [true, 0];
let arrived: string[];
let lines: string[];

t.before.each(() => {
  [isDown, refusals, retryAfterMs, arrived, lines] = [true, 0, 0, [], []];
});
t.after.each(async () => void (await end()));

function callService(key: unknown): void {
  if (!isDown || key !== 'b') return;
  refusals += 1;
  throw new UnavailableError('the rates are away', { retryAfterMs });
}

const pricing = defineOperator({
  name: 'pricing',
  stateless: true,
  create: () => ({
    apply(event) {
      callService(event.partitionkey);
      return [{ event, topic: null }];
    },
  }),
});

/** Holds the events until a tick finds all three. */
const timer = defineOperator({
  name: 'timer',
  create: () => ({
    apply(event, { state }) {
      state.put(String(event.partitionkey), event);
      return [];
    },
    tick: ({ state }) =>
      (state.get('c') === undefined ? [] : state.range('', '~')).map(([name, event]) => {
        state.delete(name);
        return { event: event as CloudEvent, topic: null };
      }),
  }),
});

const SIDES = { left: { part: 'type', is: 'sale' }, right: { part: 'type', is: 'refund' } };
const WINDOW = { use: 'window', options: { tumbling: { sizeMs: 60_000 } } };
const JOIN = { use: 'join', options: { ...SIDES, withinMs: 30_000, unmatched: 'left' } };

function chainOf(first: object, retry: object = {}) {
  const handling = { retry: { delayMs: 10, ...retry } };
  return { pipelines: [{ name: 'p', topic: 'in', operators: [first, { use: pricing }], to: 'out', handling }] };
}

const definition = definePipeline('p', (from) =>
  from('in')
    .window({ tumbling: { sizeMs: 60_000 } })
    .aggregate({ sales: { by: 'count' } })
    .map((count, { key }) => {
      callService(key);
      return count;
    })
    .to('out'),
);

async function begin({ pipelines = [], handlers = [] }: { pipelines?: object[]; handlers?: object[] }): Promise<void> {
  const watch = {
    name: 'watch',
    topic: 'out',
    handler: (one: CloudEvent) => void arrived.push(String(one.partitionkey)),
  };
  const config = {
    ensemble: { replicas: 1, clientPort: 0, inMemory: true },
    topics: { in: { partitions: 1 } },
    pipelines: [...pipelines, watch],
  };
  app = defineApp(unchecked({ handlers, config, log: (...line: unknown[]) => lines.push(JSON.stringify(line)) }));
  end = () => app.stop();
  await app.start();
  await app.publish(
    'in',
    ['a', 'b', 'c'].map((key) => sale(key, 1)),
  );
  await app.catchUp('p');
}

const sale = (partitionkey: string, seconds: number) => ({
  type: 'sale',
  partitionkey,
  time: second(seconds),
  data: {},
});
const statusOf = async () => (await app.status()).pipelines.pipelines.find(({ name }) => name === 'p');

async function expectInTheEnd(keys: readonly string[], deadLetters: number): Promise<void> {
  await eventually(() => arrived.length >= keys.length);
  for (const name of ['p', 'watch']) await app.catchUp(name);
  const status = await statusOf();
  assert.equal([arrived.sort(), status?.deadLetters, status?.stall], [keys, deadLetters, null]);
}

const RELEASES = {
  'an event': () => app.publish('in', sale('z', 100)),
  advanceTime: () => app.advanceTime('p', second(100)),
  'a tick': async () => {},
};

const KINDS: readonly (readonly [string, Parameters<typeof begin>[0], keyof typeof RELEASES])[] = [
  ['a window', chainOf(WINDOW), 'an event'],
  ['a window', chainOf(WINDOW), 'advanceTime'],
  ['a join', chainOf(JOIN), 'an event'],
  ["a user's operator", chainOf({ use: timer }), 'a tick'],
  ['a definition', { handlers: [definition] }, 'an event'],
  ['a definition', { handlers: [definition] }, 'advanceTime'],
];

for (const [source, parts, by] of KINDS) {
  t(`the results of ${source} that ${by} releases wait, and arrive once`, async () => {
    await begin(parts);
    const released = RELEASES[by]();
    await eventually(() => refusals >= 2);
    const stall = (await statusOf())?.stall;
    assert.is(stall?.cause, 'target-away');
    assert.match(stall?.detail ?? '', 'the rates are away');
    assert.is(lines.filter((line) => /results in partition 0 wait.*the rates are away/.test(line)).length, 1);
    assert.equal(arrived, []);
    isDown = false;
    await released;
    await expectInTheEnd(['a', 'b', 'c'], 0);
  });
}

for (const by of ['an event', 'advanceTime'] as const) {
  t(`after unavailableMs, a result that ${by} releases fails alone`, async () => {
    await begin(chainOf(WINDOW, { unavailableMs: 50 }));
    await RELEASES[by]();
    await expectInTheEnd(['a', 'c'], 1);
    assert.ok(refusals >= 2);
  });
}

/** @returns a function that closes a window with the keys a and b, lets that much time pass, and counts */
async function onVirtualClock(unavailableMs: number) {
  const topics = { in: { partitions: 1 }, out: {} };
  const topology = await testTopology(unchecked({ ...chainOf(WINDOW, { unavailableMs }), topics }));
  end = () => topology.close();
  let seconds = 0;
  return async (ms: number) => {
    seconds += 60;
    await topology.publish('in', [sale('a', seconds), sale('b', seconds), sale('a', seconds + 60)]);
    await topology.advance(ms);
    return { results: topology.events('out').length, deadLetters: topology.deadLetters('p').length };
  };
}

t('with an unavailableMs of 0, no result waits', async () => {
  const close = await onVirtualClock(0);
  assert.equal(await close(0), { results: 1, deadLetters: 1 });
});

t('a longer retryAfterMs ends with unavailableMs', async () => {
  retryAfterMs = 600_000;
  const close = await onVirtualClock(5000);
  assert.equal([await close(5100), refusals], [{ results: 1, deadLetters: 1 }, 2]);
});

t('a target that stays away holds up only one window, and a later outage is waited for again', async () => {
  const close = await onVirtualClock(5000);
  assert.equal(await close(5100), { results: 1, deadLetters: 1 });
  assert.equal(await close(4000), { results: 2, deadLetters: 2 });
  assert.equal(await close(5100), { results: 3, deadLetters: 3 });
  assert.equal(await close(1000), { results: 3, deadLetters: 3 });
});

t('catchUp waits for the results that an event has left to a tick', async () => {
  await begin(chainOf(WINDOW));
  const earlier = Array.from({ length: DUE_MAX }, (_, at) => `a${at}`);
  await app.publish('in', [...earlier.map((key) => sale(key, 1)), sale('z', 100)]);
  const wasDownAtTheEnd = app.catchUp('p').then(() => isDown);
  await eventually(() => refusals >= 3);
  isDown = false;
  assert.is(await wasDownAtTheEnd, false);
  await app.catchUp('watch');
  assert.ok(arrived.includes('b'));
});

t.run();
