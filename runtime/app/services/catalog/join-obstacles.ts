/** Finds the state of steps and operators that keeps its partitions' tables from becoming one. Give it the whole state topic. */

import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { partitionOfKey } from '../../../../core/events/envelope/partitioner.ts';
import { CLOCK_ENTRY } from '../../../../core/events/operators/event-clock.ts';
import { keysOfPlaced, LiveEntries, Obstacles } from '../../../../core/events/operators/growth-plan.ts';
import {
  FEEDERS_ENTRY,
  type LoggedChange,
  loggedNames,
  readStateEvent,
} from '../../../../core/events/operators/state-log.ts';
import { STEPS_OPERATOR } from '../../../../core/events/plan/outline.ts';
import { ringHash } from '../../../../core/hooks/index.ts';
import { ENTRIES } from '../../../../plugins/streams/entries.ts';
import { WINDOW_MOVES } from '../../../../plugins/streams/windows/moves.ts';

const STEPS = { name: STEPS_OPERATOR, at: 0, operator: ENTRIES, obstacle: null };

/** Only their layouts matter. No pipeline has more. */
const WINDOWS = loggedNames(Array.from({ length: 16 }, () => ({ name: 'window' }))).map((name) => {
  return { name, at: 0, operator: { keyOfEntry: () => null, moves: WINDOW_MOVES }, obstacle: null };
});

/** Nothing tells which of two rows of a `lookup` is newer, or how to add up the entries of a user's operator. */
function isUnjoinable({ operator, key }: LoggedChange): boolean {
  if (operator === STEPS_OPERATOR || /^(window|join|dedupe)(#\d+)?$/.test(operator)) return false;
  return !key.startsWith('\u0001') && key !== CLOCK_ENTRY && key !== FEEDERS_ENTRY;
}

export class JoinObstacles {
  readonly #from: number;
  readonly #leftBehindBy: readonly number[];
  readonly #left = new LiveEntries([STEPS], (_, change) => this.#keysLeftBy(change).length > 0);
  readonly #ofGrowth: Obstacles;
  /** By operator and name: the values that the partitions have of an entry that cannot be joined. */
  readonly #unjoinable = new Map<string, Map<number, number>>();

  /** @param leftBehindBy  as for a growth */
  constructor(from: number, leftBehindBy: readonly number[] = []) {
    this.#from = from;
    this.#leftBehindBy = leftBehindBy;
    this.#ofGrowth = new Obstacles([STEPS, ...WINDOWS], { from, to: 1 }, leftBehindBy);
  }

  take(events: readonly CloudEvent[]): void {
    for (const change of events.map(readStateEvent)) {
      if (change === null) continue;
      this.#left.take(change);
      this.#ofGrowth.take(change);
      if (isUnjoinable(change)) this.#note(change);
    }
  }

  /** Null if nothing is in the way. */
  get first(): string | null {
    if (this.leftState !== null) return `it has ${this.leftState}`;
    for (const [place, values] of this.#unjoinable) {
      const [operator, name] = JSON.parse(place) as [string, string];
      // A row may be sent to each partition on purpose.
      const count = operator.startsWith('lookup') ? new Set(values.values()).size : values.size;
      if (count > 1) return `operator ${operator} has the entry ${JSON.stringify(name)} in several partitions`;
    }
    return (
      this.#ofGrowth.disagreeing && 'a step has changed its options, and not all partitions have passed that change yet'
    );
  }

  /** Values without a key took the partitions in turn, so each has a state of its own for them. Nothing can add up two totals of a `scan`. */
  get leftState(): string | null {
    const [key] = this.#left.all.flatMap(({ change }) => this.#keysLeftBy(change));
    if (key === undefined) return null;
    const owner = key === '' ? 'values without a key' : `key ${JSON.stringify(key)} outside that key's partition`;
    return `state for ${owner}, which cannot be joined`;
  }

  #note({ operator, key, partition, value }: LoggedChange): void {
    const place = JSON.stringify([operator, key]);
    const values = this.#unjoinable.getOrInsertComputed(place, () => new Map());
    if (value !== undefined) values.set(partition, ringHash(JSON.stringify(value)));
    else values.delete(partition);
    if (values.size === 0) this.#unjoinable.delete(place);
  }

  #keysLeftBy(change: LoggedChange): readonly string[] {
    const isHome = (key: string) =>
      [this.#from, ...this.#leftBehindBy].some((count) => partitionOfKey(key, count) === change.partition);
    return change.partition === 0 ? [] : keysOfPlaced(STEPS, change).filter((key) => key === '' || !isHome(key));
  }
}
