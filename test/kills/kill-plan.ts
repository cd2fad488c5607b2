/**
 * Which kill comes when, by a seed: each kind as often as asked for, in an order of chance, spread over the events with chance in
 * between. What a kill meets (a batch, a sync, a transaction, a takeover) is up to the machine; the plan is the seed's alone.
 */

import { Prng } from '../simulation/prng.ts';

/**
 * `process`: SIGKILL. `start`: the same, and again while it starts. `leader`, `replica`: one thread. `majority`: two replicas at
 * once, so that nobody can commit. `freeze`: a replica stands still, for long enough to be replaced or not quite, and may go on
 * with what it had begun. `handler`: a thread of the pool.
 */
export type KillKind = 'process' | 'start' | 'leader' | 'replica' | 'majority' | 'freeze' | 'handler';

export type KillCounts = Readonly<Record<KillKind, number>>;

export interface PlannedKill<Kind extends string = KillKind> {
  readonly kind: Kind;
  /** It comes once so many events are consumed. */
  readonly atEvents: number;
  /** No more are made before it is done: so that something is left for what comes behind it, however long it takes. */
  readonly allowedEvents: number;
  /** And so much later: otherwise it would always meet the moment behind a transaction. */
  readonly pauseMs: number;
  /** Uniform over [0, 1): which replica, how far into the start, which moment. */
  readonly draw: number;
}

const PAUSE_MS_MAX = 60;

export function planKills<Kind extends string>(options: {
  readonly seed: number;
  readonly events: number;
  readonly counts: Readonly<Record<Kind, number>>;
}): readonly PlannedKill<Kind>[] {
  const { seed, events, counts } = options;
  const prng = new Prng(seed);
  const kinds = shuffled(
    Object.entries<number>(counts).flatMap(([kind, count]) => Array.from({ length: count }, () => kind as Kind)),
    prng,
  );
  const step = events / (kinds.length + 1);
  return kinds.map((kind, index) => {
    const atEvents = Math.floor(step * (index + 0.5 + prng.unit() / 2));
    return {
      kind,
      atEvents,
      // Less than the least distance between two kills.
      allowedEvents: Math.floor(atEvents + step / 4),
      pauseMs: prng.below(PAUSE_MS_MAX),
      draw: prng.unit(),
    };
  });
}

function shuffled<Item>(items: readonly Item[], prng: Prng): readonly Item[] {
  const left = [...items];
  return items.flatMap(() => left.splice(prng.below(left.length), 1));
}
