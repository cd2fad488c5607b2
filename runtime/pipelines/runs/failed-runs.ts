/** Remembers which runs have failed lately, for the findings. The store counts failed runs too, but keeps them for days. */

import type { RunKind } from '../../../core/events/entries/run-kind.ts';
import { type Labels, PROBLEM_LABEL } from '../../../core/events/labels/labels.ts';
import { failureOf, withCauses } from '../../../core/events/results/failure.ts';
import { ERROR_CHARS_MAX } from '../../../core/events/scheduling/failure-streaks.ts';
import { labelsTextOf, parseState } from '../../../core/events/state/key-record.ts';
import type { Clock } from '../../../core/hooks/steps.ts';
import { type HealthSigns, RECENT_FAILURES } from '../base/pipeline-status.ts';
import type { PipelineStore } from '../base/state/pipeline-store.ts';
import { addressOf, type Commit, type CommitPart } from '../event-path/commit/commit.ts';

const MARK = `"${PROBLEM_LABEL}":`;
const DONE = '"status":"done"';

/** This part compares a result with the key's latest record. So list it before `keyRecords`, which replaces that record. */
export class FailedRuns implements CommitPart {
  /** The runs that have ended, for their ratio. A done run counts again if a command rewrites it. */
  readonly totals = { done: 0, failed: 0 };
  readonly #store: Pick<PipelineStore, 'keys' | 'mirror'>;
  readonly #kind: RunKind;
  readonly #clock: Clock;
  /** When each key's run has failed, the oldest first. */
  readonly #failedMs = new Map<string, number>();

  constructor(
    store: Pick<PipelineStore, 'keys' | 'mirror' | 'listen'>,
    kind: RunKind,
    clock: Clock,
    closing: AbortSignal,
  ) {
    this.#store = store;
    this.#kind = kind;
    this.#clock = clock;
    // An expiry, a removal and an erase delete a run without a call of its handler.
    const stopListening = store.listen({
      onRecord: (record) => {
        if (record.type !== 'key' || record.text !== null || !this.#failedMs.has(record.key)) return;
        if (this.#latest(record.key) === null) this.#failedMs.delete(record.key);
      },
    });
    closing.addEventListener('abort', stopListening);
  }

  countOf(): number {
    return 0;
  }

  addRecords(): void {}

  onAdded(commit: Commit): void {
    const record = commit.record;
    if (record === undefined) return;
    const { key } = addressOf(commit.events);
    const labels = labelsTextOf(record);
    if (labels.includes(DONE)) this.totals.done += 1;
    if (errorIn(labels) === undefined) return void this.#failedMs.delete(key);
    // A timer or a repeated command also rewrites a failed run.
    if (labels === labelsTextOf(this.#latest(key))) return;
    this.totals.failed += 1;
    this.#failedMs.delete(key);
    this.#failedMs.set(key, this.#clock.elapsedMs());
    this.#dropOld();
  }

  get recent(): HealthSigns['failedRuns'] {
    this.#dropOld();
    for (const key of [...this.#failedMs.keys()].reverse()) {
      const error = this.#errorOf(key);
      if (error !== undefined) return { count: this.#failedMs.size, error };
      // Its commit was refused, or another process has changed it since.
      this.#failedMs.delete(key);
    }
    return undefined;
  }

  /** The label has only the error's own message. Its causes are in the run. */
  #errorOf(key: string): string | undefined {
    const record = this.#latest(key);
    const message = errorIn(labelsTextOf(record));
    if (message === undefined) return undefined;
    const { stack } = failureOf(this.#kind.problemOf(parseState(record), key));
    return withCauses(message, stack).slice(0, ERROR_CHARS_MAX);
  }

  #dropOld(): void {
    const sinceMs = this.#clock.elapsedMs() - RECENT_FAILURES.ms;
    for (const [key, atMs] of this.#failedMs) {
      if (atMs > sinceMs && this.#failedMs.size <= RECENT_FAILURES.countMax) return;
      this.#failedMs.delete(key);
    }
  }

  #latest(key: string): string | null {
    return this.#store.mirror.attempt(() => this.#store.keys.latest(key)) ?? null;
  }
}

/** Undefined unless the run has failed, and not on purpose. */
function errorIn(text: string): string | undefined {
  if (!text.includes(MARK)) return undefined;
  const labels: Labels = JSON.parse(text);
  return labels.status === 'failed' ? labels[PROBLEM_LABEL] : undefined;
}
