/** Counts attempts and ended runs for `/metrics`. Keys and names are left out, because each label value is a series that stays. */

import type { AttemptInfo, AttemptMeter, EndedAttempt } from '../../../../core/hooks/attempts.ts';
import { type AttemptsReport, BUCKETS_MS, type Histogram } from '../../../ensemble/replicas.ts';

export class AttemptCounts implements AttemptMeter {
  /** By pipeline, then by kind. */
  readonly #attempts = new Map<string, Map<string, ReturnType<typeof noAttempts>>>();
  readonly #runs = new Map<string, Record<string, number>>();

  /** Prometheus would see no increase in a series that begins with the first failure. */
  expect(pipeline: string, kinds: readonly AttemptInfo['kind'][]): void {
    for (const kind of kinds) this.#attemptsOf(pipeline, kind);
    if (kinds.includes('job') || kinds.includes('run')) this.#runs.getOrInsertComputed(pipeline, noRuns);
  }

  #attemptsOf(pipeline: string, kind: string): ReturnType<typeof noAttempts> {
    const kinds = this.#attempts.getOrInsertComputed(pipeline, () => new Map());
    return kinds.getOrInsertComputed(kind, noAttempts);
  }

  countAttempt(
    { pipeline, kind, startedAtMs }: AttemptInfo,
    { outcome, ms }: Pick<EndedAttempt, 'outcome' | 'ms'>,
    dueAtMs: number | null,
  ): void {
    const { outcomes, durations, waits } = this.#attemptsOf(pipeline, kind);
    outcomes[outcome] += 1;
    add(durations, ms);
    // The event's time may come from a clock that is ahead.
    if (dueAtMs !== null) add(waits, Math.max(0, startedAtMs - dueAtMs));
  }

  countRun(pipeline: string, status: string): void {
    const statuses = this.#runs.getOrInsertComputed(pipeline, noRuns);
    statuses[status] = (statuses[status] ?? 0) + 1;
  }

  /** @param running  what each pipeline can attempt. A reload may have changed that */
  report(running: ReadonlyMap<string, readonly AttemptInfo['kind'][]>): AttemptsReport {
    for (const [pipeline, kinds] of running) this.expect(pipeline, kinds);
    return {
      kinds: [...this.#attempts].flatMap(([pipeline, kinds]) =>
        Array.from(kinds, ([kind, counts]) => ({ pipeline, kind, ...counts })),
      ),
      runs: Array.from(this.#runs, ([pipeline, statuses]) => ({ pipeline, statuses })),
    };
  }
}

function noRuns(): Record<string, number> {
  return { done: 0, failed: 0, cancelled: 0 };
}

function noAttempts() {
  const empty = (): Histogram => ({ counts: BUCKETS_MS.map(() => 0), sumMs: 0 });
  return { outcomes: { done: 0, retry: 0, wait: 0, aborted: 0, failed: 0 }, durations: empty(), waits: empty() };
}

function add(histogram: Histogram, ms: number): void {
  const at = BUCKETS_MS.findIndex((bound) => ms <= bound);
  histogram.counts[at] = (histogram.counts[at] ?? 0) + 1;
  histogram.sumMs += ms;
}
