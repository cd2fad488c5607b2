/** `takeInTurn` is a shortcut for many calls of `nextStep`, so both have to give the same order. */

import { InputColumns } from '../../../../../core/events/time/input-columns.ts';
import {
  emptyStandIn,
  endsOf,
  type InputQueue,
  nextStep,
  type OrderedInput,
  type StoredInput,
  takeAhead,
  takeInTurn,
} from '../../../../../core/events/time/merge-order.ts';
import { MergeQueue } from '../../../../../core/events/time/merge-queue.ts';
import { Prng } from '../../../../simulation/prng.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/time/merge-order');
const EVENT = { specversion: '1.0', id: '', source: '/', type: 'n' } as const;

function queueOf(topic: string, partition: number, random: Prng): InputQueue {
  const queue: InputQueue = new MergeQueue(partition, 0);
  const events = Array.from({ length: random.below(12) }, (_, offset): StoredInput => {
    return { offset, event: EVENT, eventMs: 2 * offset + random.below(5), isUnreadable: random.chance(0.05) };
  });
  queue.end = events.length;
  // Several pieces, so that a run has to end where one does.
  const cut = random.between(0, events.length);
  for (const piece of [events.slice(0, cut), events.slice(cut)]) {
    const columns = InputColumns.of(piece.map((stored) => ({ topic: topic, topicId: '', partition, stored })));
    columns.setDueTimes(Infinity, 0);
    queue.fill(columns, events.length);
  }
  return queue;
}

/** Some have no clearance, and some clearances cover only a part of the events. */
function inputsOf(random: Prng): readonly OrderedInput[] {
  const inputs = Array.from({ length: random.between(1, 3) }, (_, input) => {
    const queues = Array.from({ length: random.between(1, 4) }, (_, partition) =>
      queueOf(`t${input}`, partition, random),
    );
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

/** @param eventsMax  how many one step may take */
function merged(seed: number, eventsMax: number): { readonly order: readonly string[]; readonly steps: number } {
  const inputs = inputsOf(new Prng(seed));
  const taken = new InputColumns(1);
  let steps = 0;
  for (let step = nextStep(inputs); 'queue' in step; step = nextStep(inputs), steps += 1) {
    const { queue } = step;
    const { head } = queue;
    const at = taken.length;
    if (step.type === 'drop') queue.take();
    else if (step.type === 'take ahead') takeAhead(step, taken);
    else takeInTurn(step, inputs, taken, { events: eventsMax, bytes: Infinity });
    if (step.type !== 'drop') assert.is(taken.at(at), head, `seed ${seed}`);
  }
  return { order: taken.list().map(({ topic, partition, stored }) => `${topic} ${partition} ${stored.offset}`), steps };
}

t('each event that it takes is the one that the next step would take', () => {
  let saved = 0;
  for (let seed = 1; seed <= 1000; seed += 1) {
    const [singly, inRuns] = [merged(seed, 1), merged(seed, Infinity)];
    assert.equal(inRuns.order, singly.order, `seed ${seed}`);
    saved += singly.steps - inRuns.steps;
  }
  assert.ok(saved > 2000, `it has saved only ${saved} steps`);
});

t.run();
