/** `Turns` is a shortcut for `nextStep`, so both have to name the same event. */

import {
  emptyStandIn,
  endsOf,
  type InputQueue,
  nextStep,
  type OrderedInput,
  type StoredInput,
  Turns,
  takeAhead,
} from '../../../../../core/events/time/merge-order.ts';
import { MergeQueue } from '../../../../../core/events/time/merge-queue.ts';
import { Prng } from '../../../../simulation/prng.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/time/merge-order');
const EVENT = { specversion: '1.0', id: '', source: '/', type: 'n' } as const;

function queueOf(partition: number, random: Prng): InputQueue {
  const queue: InputQueue = new MergeQueue(partition, 0);
  const events = Array.from({ length: random.below(12) }, (_, offset): StoredInput => {
    return { offset, event: EVENT, eventMs: 2 * offset + random.below(5), isUnreadable: random.chance(0.05) };
  });
  queue.end = events.length;
  queue.fill(
    events,
    events.map(({ eventMs = 0 }) => eventMs),
    events.length,
  );
  return queue;
}

/** Some have no clearance, and some clearances cover only a part of the events. */
function inputsOf(random: Prng): readonly OrderedInput[] {
  const inputs = Array.from({ length: random.between(1, 3) }, () => {
    const queues = Array.from({ length: random.between(1, 4) }, (_, partition) => queueOf(partition, random));
    const standIns = random.chance(0.25) ? queues.map(({ partition }) => emptyStandIn(partition)) : null;
    return { queues, standIns, rowTimes: new WeakMap() };
  });
  const clearanceOf = () => ({
    ends: new Map(
      Array.from(endsOf(inputs.map((one) => ({ ...one, clearance: null }))), ([queue, end]) => [
        queue,
        end - random.below(3),
      ]),
    ),
    beforeMs: random.pick([Infinity, Infinity, 12]),
  });
  return inputs.map((input) => ({ ...input, clearance: random.chance(0.8) ? clearanceOf() : null }));
}

t('each event that it names is the one that the next step would take', () => {
  let named = 0;
  for (let seed = 1; seed <= 500; seed += 1) {
    const inputs = inputsOf(new Prng(seed));
    let turns: Turns<OrderedInput> | null = null;
    for (let step = nextStep(inputs); 'queue' in step; step = nextStep(inputs)) {
      const next: { readonly queue: InputQueue } | null = turns?.next() ?? null;
      assert.ok(next === null || (step.type === 'take' && step.queue === next.queue), `seed ${seed}`);
      if (step.type === 'take ahead') takeAhead(step);
      else step.queue.take();
      if (next !== null) named += 1;
      else turns = step.type === 'take' ? new Turns(inputs) : null;
    }
  }
  assert.ok(named > 2000, `it has named only ${named} events`);
});

t.run();
