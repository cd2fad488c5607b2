/** A value of `lookup` that is due at once skips the step's queue, and nobody can tell (E719). */

import { UnavailableError } from '../../../core/hooks/index.ts';
import { definePipeline, type Stream } from '../../../plugins/streams/index.ts';
import { WaitingValues } from '../../../plugins/streams/steps/waiting-values.ts';
import { testTopology } from '../../../runtime/testing/test-topology.ts';
import { Prng } from '../../simulation/prng.ts';
import { seedsToPlay } from '../../support/seeds.ts';
import { assert, suite } from '../../support/suite.ts';
import { unchecked } from '../../support/unchecked.ts';
import { at, numbers, SUM, TEN_SECONDS, topicOf } from './support.ts';

const t = suite('scenario/streams/due values', { timeoutMs: 120_000 });
const prices = topicOf<number>('prices');
const KEYS = ['cups', 'tea', 'pots'];
const { pass } = WaitingValues.prototype;

t.after.each(() => {
  WaitingValues.prototype.pass = pass;
});

/** Values that are mostly in order, rows, failures and outages. @returns all that a user can see */
async function play(seed: number): Promise<unknown> {
  const prng = new Prng(seed);
  const [outOfOrderMs, ttlMs, hasWindow] = [prng.pick([0, 0, 2000]), prng.pick([15_000, 1e9]), prng.chance(0.5)];
  let awayKey = '';
  const priced = ({ left, right }: { left: number; right: number | null }, { key }: { key: string }): number => {
    if (key === awayKey) throw new UnavailableError(`${key} is away`);
    if (left % 17 === 0) throw new Error('a bad value');
    return left * (right ?? -1);
  };
  const definition = definePipeline('p', (from) => {
    const amounts: Stream<number> = from(numbers, { outOfOrderMs }).lookup(from(prices), { ttlMs }).map(priced);
    amounts.to('out');
    if (hasWindow) amounts.window(TEN_SECONDS, { early: true }).aggregate(SUM).to('out');
  });
  const topics = { numbers: { partitions: 1 }, prices: { partitions: 1 }, out: { partitions: 1 } };
  const topology = await testTopology(unchecked({ pipelines: [definition], propagator: 'log', topics }));
  try {
    for (let move = 0, second = 10; move < 15; move += 1) {
      const value = () => {
        second += prng.between(0, 3);
        return at(second - prng.pick([0, 0, 0, 4]), prng.pick(KEYS), prng.below(99));
      };
      if (prng.chance(0.3)) await topology.publish(prices, [at(second + prng.between(0, 5), prng.pick(KEYS), move)]);
      await topology.publish(numbers, Array.from({ length: prng.between(1, 6) }, value));
      if (prng.chance(0.3)) awayKey = prng.pick(['', '', 'cups']);
    }
    awayKey = '';
    await topology.advance(60_000);
    const outputs = topology.events('out').map(({ event }) => [event.partitionkey, event.time, event.data]);
    return { outputs, letters: topology.deadLetters('p').map(({ event }) => event) };
  } finally {
    await topology.close();
  }
}

t('its outputs and dead letters are those that it has if each value waits in the queue', async () => {
  let skipped = 0;
  for (const seed of seedsToPlay(12)) {
    WaitingValues.prototype.pass = () => null;
    const queued = await play(seed);
    WaitingValues.prototype.pass = function (item, scope) {
      const result = pass.call(this, item, scope);
      skipped += Number(result !== null);
      return result;
    };
    assert.equal(await play(seed), queued, `seed ${seed}`);
  }
  assert.ok(skipped > 0);
});

t('a value behind lookup is late by the time of the stream, with or without a tick before it', async () => {
  const stream = definePipeline('p', (from) =>
    from(numbers, { outOfOrderMs: 10_000 })
      .lookup(from(numbers))
      .map(({ left }) => left)
      .window(TEN_SECONDS)
      .aggregate(SUM)
      .to('sums'),
  );
  for (const ticksMs of [0, 3000]) {
    await using app = await testTopology({ handlers: [stream] });
    await app.publish(numbers, [at(1, 'a', 1), at(35, 'a', 2)]);
    await app.advance(ticksMs);
    await app.publish(numbers, at(15, 'b', 4));
    assert.is((await app.deadLetters('p')).length, 1, `after ${ticksMs} ms`);
  }
});

t.run();
