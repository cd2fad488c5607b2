/** Decides when an operator discards so much that it is a finding: more than a hundredth of its events of the last five to ten minutes. */

const PERIOD_MS = 300_000;
const SHARE_MAX = 0.01;
/** Every stream has stragglers. Late events count once there are this many: recently, or among the last `events` of a slow stream. */
const MANY_LATE = { count: 10, events: 100 };

const ADVICE = new Map([
  ['late', 'raise outOfOrderMs'],
  ['too-early', "check the senders' clocks, or raise aheadMs"],
  ['no-key', 'check the option by, and the key of the events'],
]);

interface Discard {
  readonly at: number;
  readonly cause: string;
  readonly isExpected?: boolean;
}

interface Period {
  readonly number: number;
  readonly inputs: number[];
  /** By the operator's position. */
  readonly discards: Map<number, Tally>;
}

interface Tally {
  count: number;
  late: number;
  /** The last one, and the last one other than `late`. */
  cause: string;
  otherCause: string | undefined;
}

export interface ManyDiscards extends Discard {
  readonly count: number;
  readonly events: number;
  /** What usually helps with this cause. */
  readonly hint: string;
}

export function addCounts(sums: number[], counts: readonly number[]): void {
  for (let at = 0; at < counts.length; at += 1) sums[at] = (sums[at] ?? 0) + (counts[at] ?? 0);
}

export class DiscardRate {
  /** At most two. */
  #periods: Period[] = [];
  /** By the operator's position: all that it has got, and that count at each of its last late events. */
  readonly #inputs: number[] = [];
  readonly #lateAt: number[][] = [];

  /** @param inputs  how many events each operator has got */
  add(inputs: readonly number[], discards: readonly Discard[], elapsedMs: number): void {
    const number = Math.floor(elapsedMs / PERIOD_MS);
    let period = this.#periods.at(-1);
    if (period?.number !== number) {
      period = { number, inputs: [], discards: new Map() };
      this.#periods = [...this.#recent(elapsedMs), period];
    }
    addCounts(period.inputs, inputs);
    addCounts(this.#inputs, inputs);
    for (const discard of discards) if (!discard.isExpected) this.#count(period, discard);
  }

  #count({ discards }: Period, { at, cause }: Discard): void {
    const tally = discards.get(at) ?? { count: 0, late: 0, cause, otherCause: undefined };
    discards.set(at, tally);
    tally.count += 1;
    tally.cause = cause;
    if (cause === 'late') {
      tally.late += 1;
      this.#lateAt[at] = [...(this.#lateAt[at] ?? []), this.#inputs[at] ?? 0].slice(-MANY_LATE.count);
    } else tally.otherCause = cause;
  }

  /** Null if no operator discards too much. */
  problemAt(elapsedMs: number): ManyDiscards | null {
    const recent = this.#recent(elapsedMs);
    for (const at of new Set(recent.flatMap(({ discards }) => [...discards.keys()]))) {
      const tallies = recent.flatMap(({ discards }) => discards.get(at) ?? []);
      const events = recent.reduce((sum, { inputs }) => sum + (inputs[at] ?? 0), 0);
      const late = tallies.reduce((sum, tally) => sum + tally.late, 0);
      const areManyLate = late >= MANY_LATE.count || this.#isOftenLate(at);
      const count = tallies.reduce((sum, tally) => sum + tally.count, 0) - (areManyLate ? 0 : late);
      const cause = tallies.flatMap((tally) => (areManyLate ? tally.cause : (tally.otherCause ?? []))).at(-1);
      if (cause === undefined || count <= events * SHARE_MAX) continue;
      const hint = ADVICE.get(cause) ?? 'the log has the first of them';
      return { at, cause, count, events: Math.max(count, events), hint };
    }
    return null;
  }

  #isOftenLate(at: number): boolean {
    const tenthLast = this.#lateAt[at]?.at(-MANY_LATE.count) ?? -Infinity;
    return (this.#inputs[at] ?? 0) - tenthLast < MANY_LATE.events;
  }

  #recent(elapsedMs: number): readonly Period[] {
    return this.#periods.filter(({ number }) => number >= Math.floor(elapsedMs / PERIOD_MS) - 1);
  }
}
