/** A topic refuses what a result leads to: that result is the dead letter, and time moves on. */

import { defineOperator } from '../../core/hooks/index.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import { definePipeline } from '../../plugins/streams/index.ts';
import { type TestTopology, testTopology } from '../../runtime/app/testing.ts';
import { assert, suite } from '../support/suite.ts';
import { at, numbers, SUM, TEN_SECONDS } from './streams/support.ts';

const t = suite('scenario/refused-results', { timeoutMs: 120_000 });
let topology: TestTopology;

t.after.each(() => topology?.close());

const schemas = { out: { schema: { type: 'object', properties: { sum: { minimum: 2 } } } } };
const windowOf = (options: object = {}) => ({
  use: 'window',
  options: { ...TEN_SECONDS, aggregates: { sum: { by: 'sum', of: 'data' } }, ...options },
});
const rc = (operators: readonly object[], to = 'out') => ({
  topics: { out: {} },
  pipelines: [{ name: 'p', topic: 'numbers', to, operators }],
});
const definition = (options: { idleMs?: number } = {}) => ({
  handlers: [definePipeline('p', (from) => from(numbers, options).window(TEN_SECONDS).aggregate(SUM).to('out'))],
});
const sumOf = (event: unknown): unknown => propertiesOf(propertiesOf(event).data).sum;
const sums = (): readonly unknown[] => topology.events('out').map(({ event }) => sumOf(event));
const lost = (): readonly unknown[] => topology.deadLetters().map(({ event }) => sumOf(event));
const manyKeys = Array.from({ length: 700 }, (_, key) => at(0, `k${key}`, 2));

for (const [name, optionsOf] of [
  ['an rc window', (options: object) => rc([windowOf(options)])],
  ['a definition', definition],
] as const) {
  t(`a refused result of ${name} fails alone`, async () => {
    topology = await testTopology({ schemas, ...optionsOf({}) });
    await topology.publish(numbers, [at(0, 'a', 1), at(1, 'b', 5), at(10, 'a', 2), at(20, 'a', 3), at(30, 'a', 4)]);
    assert.equal([sums(), lost()], [[5, 2, 3], [1]]);
    assert.match(topology.deadLetters()[0]?.cause.message ?? '', /topic out .*sum must be >= 2/);
  });

  t(`so does one of ${name} that idle time closes`, async () => {
    topology = await testTopology({ schemas, ...optionsOf({ idleMs: 1000 }) });
    await topology.publish(numbers, [at(0, 'a', 1), at(1, 'b', 5)]);
    await topology.advance(15_000);
    assert.equal([sums(), lost()], [[5], [1]]);
  });

  t(`publish waits for all due results of ${name}, also beyond a refused one`, async () => {
    topology = await testTopology({ schemas, ...optionsOf({}) });
    await topology.publish(numbers, [...manyKeys, at(0, 'z', 1), at(10, 'a', 2)]);
    assert.equal([sums().length, lost()], [700, [1]]);
  });
}

t('an event whose own output is refused still fails itself', async () => {
  const passing = defineOperator({
    name: 'passing',
    create: () => ({ apply: (event) => [{ event: { ...event, data: { sum: event.data } }, topic: null }] }),
  });
  topology = await testTopology({ schemas, ...rc([{ use: passing }]) });
  await topology.publish(numbers, [at(0, 'a', 1), at(1, 'a', 2)]);
  await topology.advance(120_000);
  assert.equal([sums(), topology.deadLetters().map(({ event }) => propertiesOf(event).data)], [[2], [1]]);
});

t('a result for a topic that does not exist fails alone', async () => {
  const astray = defineOperator({
    name: 'astray',
    stateless: true,
    create: () => ({ apply: (event) => [{ event, topic: sumOf(event) === 1 ? 'nowhere' : null }] }),
  });
  topology = await testTopology(rc([windowOf(), { use: astray }]));
  await topology.publish(numbers, [at(0, 'a', 1), at(10, 'a', 2), at(20, 'a', 3)]);
  assert.equal([sums(), lost()], [[2], [1]]);
});

const SIDES = { left: { part: 'type', is: 'value' }, right: { part: 'type', is: 'other' } };

for (const [name, operator] of [
  ['window', windowOf()],
  ['window without a hold', windowOf({ hold: false })],
  ['window with lateMs', windowOf({ lateMs: 5000 })],
  ['join', { use: 'join', options: { ...SIDES, withinMs: 1000, unmatched: 'left' } }],
] as const) {
  t(`publish waits for all due results of a ${name}, also if the last event does not reach it`, async () => {
    const positive = defineOperator({
      name: 'positive',
      stateless: true,
      create: () => ({ apply: (event) => (event.data === 0 ? [] : [{ event, topic: null }]) }),
    });
    topology = await testTopology(rc([{ use: positive }, operator]));
    await topology.publish(numbers, [...manyKeys, at(10, 'a', 2), at(10, 'a', 0)]);
    assert.is(sums().length, 700);
  });
}

t.run();
