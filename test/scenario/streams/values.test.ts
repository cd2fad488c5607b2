/** What a value keeps on its way through the steps of a definition, and what a failure leaves of it. */

import { defineTopic, type StandardSchema } from '../../../core/hooks/index.ts';
import { definePipeline, type PipelineDefinition, type Stream } from '../../../plugins/streams/index.ts';
import { type TestTopology, testTopology } from '../../../runtime/app/testing.ts';
import { assert, suite } from '../../support/suite.ts';
import { at, numbers, SUM, TEN_SECONDS, timeAt, topicOf } from './support.ts';

const t = suite('scenario/streams/values');
let topology: TestTopology;

async function run(...handlers: readonly PipelineDefinition[]): Promise<void> {
  topology = await testTopology({ handlers });
}

function fail(why: string): never {
  throw new Error(why);
}

const eventsIn = (topic: string) => topology.events(topic).map(({ event }) => event);
const valuesIn = (topic: string): readonly unknown[] => eventsIn(topic).map(({ data }) => data);
const failures = (): readonly string[] =>
  topology.deadLetters().map(({ cause }) => cause.message.replace(/^.*?: /, ''));

t.after.each(() => topology?.close());

t('a result that fails takes back what it has written on an earlier branch', async () => {
  const sums = definePipeline('sums', (from) => {
    const results = from(numbers).window(TEN_SECONDS).aggregate(SUM);
    results.map(({ sum }) => sum).to('first');
    results.map(({ sum }) => (sum === 3 ? fail('three') : sum)).to('second');
  });
  await run(sums);
  await topology.publish(numbers, [at(0, 'a', 3), at(1, 'b', 5), at(10, 'a', 0)]);
  assert.equal([valuesIn('first'), valuesIn('second'), failures()], [[5], [5], ['step map-2: three']]);
});

t('a total that add has changed in place before it throws stays as it was, and so does the seed', async () => {
  const addOrThrow = (list: number[], value: number): number[] => {
    list.push(value);
    return value < 0 ? fail('negative') : list;
  };
  await run(definePipeline('lists', (from) => from(numbers).scan(addOrThrow, []).to('out')));
  await topology.publish(numbers, [at(0, 'a', -1), at(1, 'a', 1), at(2, 'a', -2), at(3, 'a', 2), at(4, 'b', 3)]);
  assert.equal(valuesIn('out'), [[1], [1, 2], [3]]);
});

t('a value that has waited in a join still has its id, its key and the spelling of its time', async () => {
  const alone = definePipeline('alone', (from) =>
    from(numbers).join(from('others'), { withinMs: 1000, unmatched: 'left' }).to('out'),
  );
  await run(alone);
  const sent = [
    { ...at(0, 'plain', 1), id: 'one' },
    { ...at(1, 'Zoë', 2), id: 'two' },
    { ...at(2, 'plain', 3), id: 'fünf' },
    { ...at(3, 'plain', 4), id: 'four', time: timeAt(3).replace('.000Z', '+00:00') },
  ];
  await topology.publish(numbers, sent);
  await topology.advanceTime('alone', timeAt(60));
  assert.equal(
    eventsIn('out').map(({ id, partitionkey, time, data }) => [id, partitionkey, time, data]),
    sent.map(({ id, partitionkey, time, data }) => [`${id}+`, partitionkey, time, { left: data, right: null }]),
  );
});

t('values of one key and time leave a join once each, in the order of their ids', async () => {
  const alone = definePipeline('alone', (from) =>
    from(numbers).join(from('others'), { withinMs: 1000, unmatched: 'left' }).to('out'),
  );
  await run(alone);
  await topology.publish(
    numbers,
    ['b2', 'c1', 'b1', 'a1', 'b3'].map((id) => ({ ...at(0, id.charAt(0), 1), id })),
  );
  await topology.advanceTime('alone', timeAt(60));
  assert.equal(
    eventsIn('out').map(({ id }) => id),
    ['a1+', 'b1+', 'b2+', 'b3+', 'c1+'],
  );
});

t("a value that has waited still has its event's attributes, and the spelling of its time", async () => {
  const later = definePipeline('later', (from) =>
    from(numbers, { outOfOrderMs: 5000 })
      .process({ handle: (value, { event }) => ({ emit: [[value, event.subject]] }) })
      .to('out'),
  );
  await run(later);
  const own = { source: '/shop', subject: 'cart', region: 'eu', time: '2023-12-31T01:00:01+01:00' };
  await topology.publish(numbers, { ...at(1, 'a', 1), ...own, id: 'x' });
  await topology.publish(numbers, at(9, 'a', 9));
  const [{ id, source, subject, region, time, type, partitionkey, data } = fail('no event')] = eventsIn('out');
  assert.equal({ source, subject, region, time }, own);
  assert.equal([id, type, partitionkey, data], ['x#1', 'value', 'a', [1, 'cart']]);
});

t("a function's context has the event as it is at that step, also in a spread, and a change of it stays", async () => {
  const seen = definePipeline('seen', (from) =>
    from(numbers)
      .flatMap((value) => [value + 1])
      .keyBy(() => 'b')
      .filter((_, { event }) => Object.assign(event, { subject: 'checked' }) !== null)
      .map((_, context) => {
        const { id, partitionkey, time, data } = { ...context }.event;
        return [id, partitionkey, time, data];
      })
      .to('out'),
  );
  await run(seen);
  await topology.publish(numbers, { ...at(1, 'a', 1), id: 'x' });
  assert.equal([valuesIn('out'), eventsIn('out')[0]?.subject], [[['x#1', 'b', timeAt(1), 2]], 'checked']);
});

interface Visit {
  readonly days: readonly Date[];
}

const validate = (given: unknown) => ({
  value: { days: (given as { days: string[] }).days.map((day) => new Date(day)) },
});
const VISIT: StandardSchema<{ days: string[] }, Visit> = { '~standard': { version: 1, vendor: 'test', validate } };
const [visits, others] = [defineTopic('visits', VISIT), defineTopic('others', VISIT)];
const yearOf = (visit: Visit | null): number | null => visit?.days[0]?.getUTCFullYear() ?? null;
const yearsOf = ({ left, right }: Record<'left' | 'right', Visit | null>) => [yearOf(left), yearOf(right)];

t('a Date lasts while its value waits', async () => {
  const chains: Readonly<Record<string, (left: Stream<Visit>, right: Stream<Visit>) => Stream<unknown>>> = {
    lookup: (left, right) => left.lookup(right).map(yearsOf),
    join: (left, right) => left.join(right, { withinMs: 5000 }).map(yearsOf),
    combined: (left, right) => left.combineLatest(right).map(yearsOf),
    process: (left, right) => left.merge(right).process({ handle: (visit) => ({ emit: [yearOf(visit)] }) }),
  };
  const definitions = Object.entries(chains).map(([name, chain]) =>
    definePipeline(name, (from) => chain(from(visits, { outOfOrderMs: 5000 }), from(others)).to(`${name}-out`)),
  );
  await run(...definitions);
  await topology.publish(others, at(1, 'a', { days: ['2001-01-01'] }));
  await topology.publish(visits, at(2, 'a', { days: ['2002-01-01'] }));
  for (const name of Object.keys(chains)) await topology.advanceTime(name, timeAt(60));
  const last = Object.keys(chains).map((name) => valuesIn(`${name}-out`).at(-1));
  assert.equal([last, failures()], [[[2002, 2001], [2002, 2001], [2002, 2001], 2002], []]);
});

t('a Date lasts in the dead letter of a value that has waited', async () => {
  let isBroken = true;
  const handle = (visit: Visit) => (isBroken ? fail('broken') : { emit: [yearOf(visit)] });
  await run(definePipeline('years', (from) => from(visits).process({ handle }).to('out')));
  await topology.publish(visits, at(1, 'a', { days: ['2001-01-01'] }));
  isBroken = false;
  await topology.redrive('years');
  assert.equal(valuesIn('out'), [2001]);
});

t('count leaves out only null, undefined and false', async () => {
  const words = topicOf<unknown>('words');
  const counts = definePipeline('counts', (from) =>
    from(words)
      .window(TEN_SECONDS)
      .aggregate({ count: { by: 'count', of: (word) => word } })
      .filter(({ count }) => count > 0)
      .map(({ key }) => key)
      .to('out'),
  );
  await run(counts);
  const all = ['NA', 'None', 'nan', false, 0, '', ' ', '-', '?', 'n/a', 'null', null];
  await topology.publish(words, [...all.map((word) => at(1, `<${word}>`, word)), at(10, 'end', null)]);
  const counted = all.filter((word) => word !== null && word !== false).map((word) => `<${word}>`);
  assert.equal(valuesIn('out').toSorted(), counted.toSorted());
});

t('a rule with where takes only the values that it accepts, and calls no other function for the rest', async () => {
  const isLarge = (value: number): boolean => value >= 10;
  const ofLarge = (value: number): number => (isLarge(value) ? value : fail('small'));
  const large = definePipeline('large', (from) =>
    from(numbers)
      .window(TEN_SECONDS)
      .aggregate({
        all: { by: 'count' },
        count: { by: 'count', where: isLarge },
        sum: { by: 'sum', of: ofLarge, where: isLarge },
        least: { by: 'min', of: ofLarge, take: (value) => `#${ofLarge(value)}`, where: isLarge },
        list: { by: 'collect', of: ofLarge, where: isLarge },
      })
      .map(({ all, count, sum, least, list }) => [all, count, sum, least, list])
      .to('out'),
  );
  await run(large);
  await topology.publish(numbers, [at(0, 'a', 1), at(1, 'a', 20), at(2, 'a', 10), at(3, 'b', 2), at(10, 'a', 0)]);
  assert.equal(valuesIn('out'), [
    [3, 2, 30, '#10', [20, 10]],
    [1, 0, 0, null, []],
  ]);
});

t('a generator may change the event before each value, and a function may assign to its context', async () => {
  const typed = definePipeline('typed', (from) =>
    from(numbers)
      .flatMap(function* (value, { event }) {
        for (const type of ['debit', 'credit', event.type]) {
          Object.assign(event, { type });
          yield value;
        }
      })
      .map((_, context) => Object.assign(context, { event: { id: 'own' } }).event.id)
      .to('out'),
  );
  await run(typed);
  await topology.publish(numbers, at(0, 'a', 1));
  assert.equal(
    eventsIn('out').map(({ type, data }) => `${type} ${data}`),
    ['debit own', 'credit own', 'value own'],
  );
});

t.run();
