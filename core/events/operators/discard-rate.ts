/** Decides when an operator discards so much that it is a finding: more than a hundredth of the events of the last five to ten minutes. */

const PERIOD_MS = 300_000;
const SHARE_MAX = 0.01;

const ADVICE = new Map([
  ['late', 'raise outOfOrderMs, or use merge if the events come from other topics'],
  ['too-early', "check the senders' clocks, or raise aheadMs"],
  ['no-key', 'check the option by, and the key of the events'],
]);

interface Period {
  readonly number: number;
  events: number;
  /** By operator, with the cause of its last one. */
  readonly discards: Map<string, { readonly count: number; readonly cause: string }>;
}

export class DiscardRate {
  /** At most two. */
  #periods: Period[] = [];

  add(
    events: number,
    discards: readonly { readonly operator: string; readonly cause: string }[],
    elapsedMs: number,
  ): void {
    const number = Math.floor(elapsedMs / PERIOD_MS);
    let period = this.#periods.at(-1);
    if (period?.number !== number) {
      period = { number, events: 0, discards: new Map() };
      this.#periods = [...this.#recent(elapsedMs), period];
    }
    period.events += events;
    for (const { operator, cause } of discards)
      period.discards.set(operator, { count: (period.discards.get(operator)?.count ?? 0) + 1, cause });
  }

  /** Null if no operator discards too much. */
  problemAt(elapsedMs: number): string | null {
    const recent = this.#recent(elapsedMs);
    const events = recent.reduce((sum, period) => sum + period.events, 0);
    for (const [operator, { cause }] of new Map(recent.flatMap(({ discards }) => [...discards]))) {
      const count = recent.reduce((sum, { discards }) => sum + (discards.get(operator)?.count ?? 0), 0);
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
