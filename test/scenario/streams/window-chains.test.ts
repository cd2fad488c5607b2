/** A window over windows counts each of their results once and whole, also through a topic. */

import { definePipeline, type From, type Stream, type WindowKind } from '../../../plugins/streams/index.ts';
import { type TestTopology, testTopology } from '../../../runtime/app/testing.ts';
import { assert, suite } from '../../support/suite.ts';
import { unchecked } from '../../support/unchecked.ts';
import { at, numbers, SUM, TEN_SECONDS, timeAt } from './support.ts';

const t = suite('scenario/streams/window-chains');
let kit: TestTopology | undefined;

type Sums = Stream<{ sum: number; final?: boolean; revision?: number }>;
type Kind = WindowKind<unknown>;

const [QUARTER_MS, HOUR_MS] = [900_000, 3_600_000];
const OF_SUMS = { sum: { by: 'sum', of: ({ sum }: { sum: number }) => sum } } as const;
const define = (build: (from: From) => unknown, name = 'p') => definePipeline(name, (from) => void build(from));
const tumbling = (sizeMs: number) => ({ tumbling: { sizeMs } });
const days = (timezone: string | (() => string), count = 1) => ({ days: { timezone, count } });
const sumsIn = (from: From, topic: string): Sums => unchecked(from(topic));
const total = (sums: Sums, kind: Kind = { days: {} }) =>
  sums
    .window(kind, { name: 'outer', early: true })
    .aggregate(OF_SUMS)
    .map(({ sum }) => sum)
    .keep({ historyMs: HOUR_MS });
const stacked = (inner: Kind, outer: Kind) =>
  define((from) => {
    const sums = from(numbers).window(inner).aggregate(SUM);
    sums.keep({ name: 'inner' });
    total(
      sums.keyBy(() => 'a'),
      outer,
    );
  });
const letters = () => kit?.deadLetters().map(({ cause }) => cause.message) ?? [];

t.after.each(() => kit?.close());

const SPLITTING: readonly (readonly [Kind, Kind])[] = [
  [tumbling(HOUR_MS), days('Asia/Kolkata')],
  // Only in winter.
  [tumbling(HOUR_MS), days('Australia/Lord_Howe')],
  [tumbling(20_000), tumbling(30_000)],
  [tumbling(30_000), tumbling(10_000)],
  [tumbling(10_000), { hopping: { sizeMs: 25_000, everyMs: 10_000 } }],
  [tumbling(10_000), { hopping: { sizeMs: 20_000, everyMs: 5000 } }],
  [days('UTC'), days('Europe/London')],
  [days('UTC'), tumbling(HOUR_MS)],
  [days('UTC', 7), { months: {} }],
  [{ months: { count: 2 } }, { months: { count: 3 } }],
];

for (const [inner, outer] of SPLITTING)
  t(`${JSON.stringify(outer)} is refused after ${JSON.stringify(inner)}`, () => {
    assert.throws(() => stacked(inner, outer), /step outer has a bound at .*Z, inside a window of step window/);
  });

t('windows that fit are accepted, and so are those without fixed bounds', () => {
  stacked(tumbling(QUARTER_MS), days('Asia/Kathmandu'));
  stacked(tumbling(HOUR_MS), { months: { timezone: 'Europe/Berlin' } });
  stacked(days('Asia/Kolkata'), { months: { timezone: 'Asia/Kolkata', count: 3 } });
  stacked(days('UTC'), tumbling(48 * HOUR_MS));
  stacked(tumbling(10_000), { hopping: { sizeMs: 30_000, everyMs: 20_000 } });
  stacked({ hopping: { sizeMs: 10_000, everyMs: 5000 } }, tumbling(5000));
  stacked({ session: { gapMs: 7000 } }, tumbling(5000));
  stacked(tumbling(7000), { session: { gapMs: 5000 } });
});

t('where a function gives the zone, only the split result is a dead letter, and other branches get it', async () => {
  kit = await testTopology({
    handlers: [
      stacked(
        tumbling(HOUR_MS),
        days(() => 'Asia/Kolkata'),
      ),
    ],
  });
  // Kolkata's day begins at 18:30.
  await kit.publish(numbers, [at(17.5 * 3600, 'a', 1), at(18.2 * 3600, 'a', 2)]);
  await kit.advanceTime('p', timeAt(20 * 3600));
  assert.equal([await kit.stateOf('p', 'a'), letters().length], [1, 1]);
  assert.match(letters()[0] ?? '', /step outer: it has a bound at 2023-12-31T18:30/);
  assert.is(unchecked<{ sum: number }>(await kit.stateOf('p/inner', 'a')).sum, 2);
});

const writing = (options: object, change = (sums: Sums): Sums => sums, to: object = {}) =>
  define((from) => change(from(numbers).window(TEN_SECONDS, options).aggregate(SUM)).to('sums', to), 'first');
const adding = (topic = 'sums') => define((from) => total(sumsIn(from, topic)));
const REFUSAL = /a window of pipeline p would count the early or amended results that pipeline first sends/;

t('a start refuses early or amended results that reach another window unfiltered', async () => {
  const copy = define((from) => from('sums').map(String).to('copies'), 'copy');
  await assert.rejects(testTopology({ handlers: [writing({ early: true }), adding()] }), REFUSAL);
  await assert.rejects(testTopology({ handlers: [writing({ lateMs: 1 }), copy, adding('copies')] }), REFUSAL);
  const operators = (early: boolean) => [{ use: 'window', options: { ...TEN_SECONDS, early } }];
  const first = { name: 'first', topic: 'numbers', operators: operators(true), to: 'sums' };
  await assert.rejects(testTopology({ handlers: [adding()], pipelines: [first] }), REFUSAL);
  const second = { name: 'p', topic: 'sums', operators: operators(false), to: 'out' };
  await assert.rejects(testTopology({ handlers: [writing({ early: true })], pipelines: [second] }), REFUSAL);
});

t('a start refuses a window that would split the results in a topic, unless their times are its own', async () => {
  const start = (inner: Kind, outer: Kind, options = {}) => {
    const first = define((from) => from(numbers).window(inner).aggregate(SUM).to('sums'), 'first');
    return testTopology({ handlers: [first, define((from) => total(unchecked(from('sums', options)), outer))] });
  };
  const refusal = /a window of pipeline p has a bound at .*, inside a window of pipeline first/;
  await assert.rejects(start(tumbling(HOUR_MS), days('Asia/Kolkata')), refusal);
  await assert.rejects(start(days('Europe/Berlin'), days('America/New_York')), refusal);
  await (await start(days('Europe/Berlin'), { months: { timezone: 'Europe/Paris' } })).close();
  kit = await start(tumbling(HOUR_MS), days('Asia/Kolkata'), { time: () => 0 });
});

const EVENTS = [at(0, 'a', 1), at(1, 'a', 2), at(10, 'b', 0), at(2, 'a', 4)];
const isFirstFinal = ({ final, revision }: { final?: boolean; revision?: number }) => final === true && !revision;

t('with the advised filter in either stream, each window counts once', async () => {
  const options = { early: true, lateMs: 60_000 };
  const filtering = define((from) => total(sumsIn(from, 'sums').filter(isFirstFinal)));
  for (const handlers of [
    [writing(options, (sums) => sums.filter(isFirstFinal)), adding()],
    [writing(options), filtering],
  ]) {
    await kit?.close();
    kit = await testTopology({ handlers });
    await kit.publish(numbers, EVENTS);
    assert.equal([await kit.stateOf('p', 'a'), letters()], [3, []]);
  }
});

const ofA = (sums: Sums): Sums => sums.filter((_, { key }) => key === 'a');
const DISGUISES = {
  'as it is': writing({ early: true, lateMs: 60_000 }, ofA),
  'after a map': writing({ early: true, lateMs: 60_000 }, (sums) => ofA(sums).map(({ sum }) => ({ sum }))),
  'with another id': writing({ early: true, lateMs: 60_000 }, ofA, { id: ({ sum }: { sum: number }) => sum }),
};

for (const [how, first] of Object.entries(DISGUISES))
  t(`an early or amended result that passes another filter is a dead letter, ${how}`, async () => {
    kit = await testTopology({ handlers: [first, adding()] });
    await kit.publish(numbers, EVENTS);
    const kinds = letters().map((message) => /is an (\w+) result of another window/.exec(message)?.[1]);
    assert.equal([await kit.stateOf('p', 'a'), kinds], [3, ['early', 'early', 'amended']]);
  });

t('final results that have passed merge are not taken for amended ones', async () => {
  const twice = (sums: Sums): Sums => sums.merge(sums).map(({ sum }) => ({ sum }));
  kit = await testTopology({ handlers: [writing({}, twice), adding()] });
  await kit.publish(numbers, EVENTS.slice(0, 3));
  assert.equal([await kit.stateOf('p', 'a'), letters()], [6, []]);
});

t('a stream that reads its own output is refused if it has a step with time', () => {
  const build = (from: From) => [from(numbers).to('sums'), total(sumsIn(from, 'sums'))];
  assert.throws(() => define(build), /reads topic sums, which it also writes.* step outer.* second stream/);
});

t.run();
