/** Decides when an operator discards so much that it is a finding: more than a hundredth of its events of the last five to ten minutes. */

const PERIOD_MS = 300_000;
const SHARE_MAX = 0.01;

const ADVICE = new Map([
  ['late', 'raise outOfOrderMs, or use merge if the events come from other topics'],
  ['too-early', "check the senders' clocks, or raise aheadMs"],
  ['no-key', 'check the option by, and the key of the events'],
]);

interface Discard {
  readonly operator: string;
  readonly at: number;
  readonly cause: string;
  readonly isExpected?: boolean;
}

interface Period {
  readonly number: number;
  readonly inputs: number[];
  /** By the operator's position, with the cause of its last one. */
  readonly discards: Map<number, Discard & { readonly count: number }>;
}

export function addCounts(sums: number[], counts: readonly number[]): void {
  for (let at = 0; at < counts.length; at += 1) sums[at] = (sums[at] ?? 0) + (counts[at] ?? 0);
}

export class DiscardRate {
  /** At most two. */
  #periods: Period[] = [];

  /** @param inputs  how many events each operator has got */
  add(inputs: readonly number[], discards: readonly Discard[], elapsedMs: number): void {
    const number = Math.floor(elapsedMs / PERIOD_MS);
    let period = this.#periods.at(-1);
    if (period?.number !== number) {
      period = { number, inputs: [], discards: new Map() };
      this.#periods = [...this.#recent(elapsedMs), period];
    }
    addCounts(period.inputs, inputs);
    for (const { operator, at, cause } of discards.filter(({ isExpected }) => !isExpected))
      period.discards.set(at, { operator, at, cause, count: (period.discards.get(at)?.count ?? 0) + 1 });
  }

  /** Null if no operator discards too much. */
  problemAt(elapsedMs: number): string | null {
    const recent = this.#recent(elapsedMs);
    for (const [at, { operator, cause }] of new Map(recent.flatMap(({ discards }) => [...discards]))) {
      const events = recent.reduce((sum, { inputs }) => sum + (inputs[at] ?? 0), 0);
      const count = recent.reduce((sum, { discards }) => sum + (discards.get(at)?.count ?? 0), 0);
      if (count <= events * SHARE_MAX) continue;
      const advice = ADVICE.get(cause) ?? 'the log has the first of them';
      return `operator ${operator} has discarded ${count} of ${Math.max(count, events)} recent events (${cause}): ${advice}`;
    }
    return null;
  }

  #recent(elapsedMs: number): readonly Period[] {
    return this.#periods.filter(({ number }) => number >= Math.floor(elapsedMs / PERIOD_MS) - 1);
  }
}
