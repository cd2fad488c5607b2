/** Results in a chain: much that is due, a full state, an outage of a table, and too many outputs. */

import { type CloudEvent, completeEvent } from '../../../../core/events/envelope/envelope.ts';
import { PartitionState } from '../../../../core/events/operators/partition-state.ts';
import { StateFullError, type TableOptions } from '../../../../core/events/operators/state-table.ts';
import { DUE_MAX } from '../../../../core/events/operators/time-index.ts';
import type { Operator } from '../../../../core/hooks/operator.ts';
import { OUTPUTS_MAX } from '../../../../core/hooks/operator-host.ts';
import { InvariantViolation } from '../../../../core/kit/assert.ts';
import window from '../../../../plugins/operators/window.ts';
import { testTopology } from '../../../../runtime/app/testing.ts';
import { hostOf } from '../../../../runtime/streams/operators/links.ts';
import { operatorBench, second } from '../../../support/operator-bench.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('hooks/operator-host: results');

const MINUTE = { tumbling: { sizeMs: 60_000 } };
const NOW_MS = Date.UTC(2024, 0, 2);

async function windowBefore(later: readonly Operator[], room?: TableOptions['room'], options: object = MINUTE) {
  const all = [(await operatorBench(window, options)).operator, ...later];
  const links = all.map((operator, at) => ({ name: `op${at}`, plugin: 'test', operator }));
  const chain = hostOf(links, { complete: (event) => completeEvent(event, { id: 'i', source: '/', time: second(0) }) });
  const state = new PartitionState(
    0,
    links.map(({ name }) => name),
    () => ({ room }),
  );
  const apply = (partitionkey: string, seconds: number) => {
    const event: CloudEvent = {
      specversion: '1.0',
      id: 'e',
      source: '/',
      type: 't',
      partitionkey,
      time: second(seconds),
    };
    const outputs = chain.apply(event, state, NOW_MS);
    state.commit();
    return outputs;
  };
  return { apply, state };
}

for (const options of [MINUTE, { ...MINUTE, lateMs: 10_000 }, { session: { gapMs: 60_000 } }]) {
  t(`a full window still closes, and then has room: ${JSON.stringify(options)}`, async () => {
    const { apply } = await windowBefore([], (table) => (table.size < 500 ? 'free' : 'full'), options);
    const fill = (): void => {
      for (let n = 0; n < 500; n += 1) apply(`visitor-${n}`, 1);
    };
    assert.throws(fill, (error: Error) => error.cause instanceof StateFullError);
    assert.is(apply('next', 75).length, DUE_MAX);
    apply('other', 76);
    assert.equal(
      apply('last', 300)
        .slice(-2)
        .map(({ event }) => event.partitionkey),
      ['next', 'other'],
    );
  });
}

t("an outage of a later operator's table makes no bad result, and leaves the window open", async () => {
  let isDown = false;
  const keeping: Operator = {
    apply(event, { state }) {
      state.put(event.id, 1);
      return [{ event, topic: null }];
    },
  };
  const { apply, state } = await windowBefore([keeping], (table) =>
    isDown && table === state.tables[1] ? 'outage' : 'free',
  );
  apply('a', 1);
  isDown = true;
  assert.throws(() => apply('b', 70));
  assert.ok(state.failure instanceof StateFullError);
  isDown = false;
  for (const table of state.tables) table.failure = null;
  assert.equal(
    apply('b', 70).map(({ event, failure }) => [event.partitionkey, failure]),
    [['a', undefined]],
  );
});

t('a broken invariant is neither a bad result nor a failure of the event', async () => {
  const broken: Operator = {
    apply() {
      throw new InvariantViolation('a test', {});
    },
  };
  const { apply } = await windowBefore([broken]);
  apply('a', 1);
  assert.throws(
    () => apply('b', 70),
    (error: Error) => error instanceof InvariantViolation,
  );
});

t('results that multiply beyond the bound of an event fail alone, and the window moves on', async () => {
  const copying: Operator = { apply: (event) => Array.from({ length: 32 }, () => ({ event, topic: null })) };
  const { apply } = await windowBefore([copying]);
  for (let n = 0; n < 130; n += 1) apply(`k${n}`, 1);
  const outputs = apply('next', 70);
  assert.equal([outputs.length, outputs.filter(({ failure }) => failure).length], [OUTPUTS_MAX + 2, 2]);
});

t('all that is due closes in one second, also in memory and if few results pass', async () => {
  const operators = [
    { use: 'window', options: MINUTE },
    { use: 'filter', options: { where: { part: 'partitionkey', is: 'k999' } } },
  ];
  const topology = await testTopology({ pipelines: [{ name: 'p', topic: 'in', operators, to: 'out' }] });
  const at = (partitionkey: string, ms: number) => ({ type: 't', partitionkey, time: new Date(ms).toISOString() });
  await topology.publish('in', [...Array.from({ length: 1000 }, (_, n) => at(`k${n}`, 0)), at('next', 70_000)]);
  await topology.advance(1001);
  assert.is(topology.events('out').length, 1);
  await topology.close();
});

t.run();
