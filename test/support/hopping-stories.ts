/** Seeded hopping windows and their events, to compare two ways of computing them. */

import type { EventInit } from '../../core/events/envelope/envelope.ts';
import type { OperatorOutput } from '../../core/hooks/operator.ts';
import type { OperatorBench } from './operator-bench.ts';

type Random = () => number;

/** Those that panes can hold. The values are whole numbers, so sums and means have to be equal to the last digit. */
export const PANE_AGGREGATES = {
  count: { by: 'count' },
  present: { by: 'count', of: 'data.n' },
  sum: { by: 'sum', of: 'data.n' },
  mean: { by: 'mean', of: 'data.n' },
  min: { by: 'min', of: 'data.n' },
  max: { by: 'max', of: 'data.n' },
  cheapest: { by: 'min', of: 'data.n', take: 'id' },
  dearest: { by: 'max', of: 'data.n', take: 'id' },
  first: { by: 'first', of: 'id' },
  last: { by: 'last', of: 'id' },
};

/** Their order among the names of the state is easy to get wrong. */
const ODD_KEYS = ['', 'a', 'a\u0000', 'a\u0000~', 'a\u00000', 'a\u0001', 'a0', 'b', '\u{1f600}', '\uffff'];

export function pickOf<Value>(random: Random, values: readonly Value[]): Value {
  return values[Math.floor(random() * values.length)] as Value;
}

export function hoppingOptions(random: Random) {
  const everyMs = pickOf(random, [7, 10, 1000]);
  const sizeMs = everyMs * pickOf(random, [1, 2, 3, 5, 12, 40]) + pickOf(random, [0, 0, 1, 4]);
  return {
    hopping: { sizeMs, everyMs },
    outOfOrderMs: everyMs * pickOf(random, [0, 0, 2, 60]),
    lateMs: pickOf(random, [0, 0, 3, 2 * everyMs, 2 * sizeMs]),
    ...(random() < 0.5 && { idleMs: 5 * everyMs }),
  };
}

export type Step =
  { readonly type: 'event'; readonly event: Partial<EventInit> } | { readonly type: 'tick'; readonly afterMs: number };

/** Events with disorder, ties, late ones and gaps. With many keys, more is due at once than one call closes. */
export function storyOf(
  random: Random,
  { sizeMs, everyMs }: { sizeMs: number; everyMs: number },
  length: number,
): Step[] {
  const keys = pickOf(random, [['a'], ODD_KEYS, Array.from({ length: 90 }, (_, at) => `k${at}`)]);
  const upTo = (max: number): number => Math.floor(random() * (max + 1));
  let newestMs = pickOf(random, [-3 * sizeMs, Date.UTC(2023, 0, 1)]);
  let timeMs = newestMs;
  return Array.from({ length }, (_, at): Step => {
    if (random() < 0.06) return { type: 'tick', afterMs: pickOf(random, [0, everyMs, upTo(2 * sizeMs)]) };
    newestMs += random() < 0.03 ? upTo(4 * sizeMs) : upTo(everyMs / 2);
    if (random() < 0.75) timeMs = newestMs - pickOf(random, [0, 0, upTo(everyMs), upTo(2 * sizeMs)]);
    const partitionkey = pickOf(random, keys);
    const data = random() < 0.1 ? {} : { n: upTo(8) - 3 };
    const event = { id: `e${at}`, time: new Date(timeMs).toISOString(), data, ...(partitionkey && { partitionkey }) };
    return { type: 'event', event };
  });
}

/** Ends every story: it closes all windows, a few with each tick. */
export const LAST_STEP: Step = { type: 'event', event: { id: 'end', time: '2024-01-01T12:00:00Z', data: {} } };

/** @returns each output as a string */
export function play(bench: OperatorBench, step: Step): readonly string[] {
  if (step.type === 'tick') bench.nowMs += step.afterMs;
  const outputs = step.type === 'tick' ? bench.tick() : bench.feed(step.event);
  bench.state.commit();
  // Release 0.1.1 has no dead letter for an event that only some of its windows take.
  return outputs.filter(({ letter }) => letter !== 'partly').map(textOf);
}

/** Ticks until nothing more is due. */
export function playRest(bench: OperatorBench): readonly string[] {
  const texts: string[] = [];
  for (;;) {
    const { size } = bench.state;
    const more = play(bench, { type: 'tick', afterMs: 0 });
    if (more.length === 0 && bench.state.size === size) return texts;
    texts.push(...more);
  }
}

function textOf({ event, discard }: OperatorOutput): string {
  return JSON.stringify([discard?.cause, event.id, event.time, event.partitionkey, event.partial, event.data]);
}
