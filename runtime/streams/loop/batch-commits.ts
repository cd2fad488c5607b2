/** Hears what becomes of a stream's commits. It undoes the state of a batch, and cuts its ranges, so the fates see only single events. */

import { withoutRanges } from '../../../core/events/records/event-range.ts';
import { FencedError } from '../../../core/events/results/failure.ts';
import { eventCount } from '../../../core/events/scheduling/pending-event.ts';
import type { Ranges } from '../../../core/events/scheduling/ranges.ts';
import type { OperatorBatch } from '../../pipelines/base/handler/outcome.ts';
import type { Commit, CommitListener } from '../../pipelines/event-path/commit/commit.ts';
import type { Fates } from '../../pipelines/event-path/fates.ts';

export class BatchCommits implements CommitListener {
  readonly #fates: Fates;
  readonly #ranges: Ranges;

  constructor(fates: Fates, ranges: Ranges) {
    this.#fates = fates;
    this.#ranges = ranges;
  }

  onCommitted(commits: readonly Commit[]): void {
    for (const commit of commits) {
      const batch = commit.batch;
      if (batch === undefined) this.#fates.onCommitted([commit]);
      else this.#onBatch(commit, batch);
    }
  }

  #onBatch({ events, onSettled }: Commit, { failed, unhandled = 0, skipped = 0 }: OperatorBatch): void {
    const { counts, hooks } = this.#fates;
    const handled = events.filter((event) => event.kind.callsHandler && !failed?.has(event));
    counts.handled += eventCount(handled) - unhandled;
    counts.skipped += skipped;
    for (const event of events) this.#fates.finish(event);
    // A plugin may have tapped the hook since the batch began.
    if (hooks.isOn) hooks.onHandled(withoutRanges(handled.map(({ delivery }) => delivery)));
    onSettled?.(true);
  }

  onRefused(commit: Commit, error: unknown): void {
    const batch = commit.batch;
    if (batch === undefined) return this.#fates.onRefused(commit, error);
    batch.staged?.aborted(error instanceof FencedError ? 'fenced' : 'refused');
    const events = commit.events.flatMap((one) => this.#ranges.unpack(one));
    // The home of a kept key may have moved instead.
    this.#fates.onRefused({ ...commit, events }, error, batch.kept !== undefined);
  }

  onDiscarded(commit: Commit): void {
    commit.batch?.staged?.aborted(commit.events.some(({ status }) => status === 'revoked') ? 'fenced' : 'refused');
    this.#fates.onDiscarded(commit);
  }
}
