/** Finds the state of a definition's steps that keeps its partitions' tables from becoming one. Give it the whole state topic. */

import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { partitionOfKey } from '../../../../core/events/envelope/partitioner.ts';
import { keysOfPlaced, LiveEntries, Obstacles } from '../../../../core/events/operators/growth-plan.ts';
import { type LoggedChange, readStateEvent } from '../../../../core/events/operators/state-log.ts';
import { STEPS_OPERATOR } from '../../../../core/events/plan/outline.ts';
import { ENTRIES } from '../../../../plugins/streams/entries.ts';

const STEPS = { name: STEPS_OPERATOR, at: 0, operator: ENTRIES, obstacle: null };

export class JoinObstacles {
  readonly #from: number;
  readonly #leftBehindBy: readonly number[];
  readonly #left = new LiveEntries([STEPS], (_, change) => this.#keysLeftBy(change).length > 0);
  readonly #ofGrowth: Obstacles;

  /** @param leftBehindBy  as for a growth */
  constructor(from: number, leftBehindBy: readonly number[] = []) {
    this.#from = from;
    this.#leftBehindBy = leftBehindBy;
    this.#ofGrowth = new Obstacles([STEPS], { from, to: 1 }, leftBehindBy);
  }

  take(events: readonly CloudEvent[]): void {
    for (const change of events.map(readStateEvent)) {
      if (change === null) continue;
      this.#left.take(change);
      this.#ofGrowth.take(change);
    }
  }

  /** Null if nothing is in the way. */
  get first(): string | null {
    if (this.leftState !== null) return `it has ${this.leftState}`;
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

  #keysLeftBy(change: LoggedChange): readonly string[] {
    const isHome = (key: string) =>
      [this.#from, ...this.#leftBehindBy].some((count) => partitionOfKey(key, count) === change.partition);
    return change.partition === 0 ? [] : keysOfPlaced(STEPS, change).filter((key) => key === '' || !isHome(key));
  }
}
