/**
 * Adds the signs of progress to a pipeline's status. Each status is also a sample, and the runtime's check of its health asks for one
 * every ten seconds. So this needs no timer.
 */

import { wordForTasks } from '../../../core/events/entries/run-kind.ts';
import { BacklogTrend } from '../../../core/events/progress/backlog-trend.ts';
import { type RunningCall, STALLED_MIN_MS } from '../../../core/events/progress/call-ends.ts';
import { RecentOutcomes } from '../../../core/events/progress/recent-outcomes.ts';
import type { CheckedPipeline } from '../base/config/check-pipelines.ts';
import type { HealthSigns, PipelineStatus } from '../base/pipeline-status.ts';
import { DEAD_LETTERS_MAX } from '../event-path/dead-letters/dead-letters.ts';
import type { Source } from '../event-path/source/source.ts';
import type { Sink } from '../sink/sink.ts';

/** Work that waits for less is ordinary, and its ups and downs are no trend. */
const BACKLOG_MIN_MS = 30_000;

interface Stages {
  readonly source: { readonly source: Source; readonly supervisor: { readonly isStopped: boolean } } | null;
  readonly sink: { readonly sink: Sink } | null;
}

export class ProgressSigns {
  readonly #trend = new BacklogTrend();
  readonly #outcomes = new RecentOutcomes();
  /** Erased events count as skipped, but have not failed. */
  #erased = 0;

  applyTo(status: PipelineStatus, checked: CheckedPipeline, stages: Stages, nowMs: number): PipelineStatus {
    const sink = stages.sink?.sink;
    // A stop or a reload ends a generator on purpose.
    const source = stages.source?.supervisor.isStopped ? undefined : stages.source?.source;
    const limitMs = checked.config.generator?.quietMs;
    const signs = {
      ...status.signs,
      ...(source && limitMs !== undefined && { source: { quietMs: source.quietMs, limitMs } }),
      ...(sink && this.#ofCalls(checked, sink)),
      ...(sink && this.#ofOutcomes(status, sink, nowMs)),
      ...this.#ofBacklog(status, nowMs),
      ...(wordForTasks(checked.handler?.view?.runs) === 'steps' && { isVersioned: true }),
    };
    return { ...status, signs };
  }

  #ofCalls(checked: CheckedPipeline, sink: Sink): HealthSigns {
    const calls = sink.report.progress(timeoutOf(checked)).filter(({ quietMs }) => quietMs >= STALLED_MIN_MS);
    return calls.length === 0 ? {} : { calls };
  }

  #ofOutcomes({ handled, deadLetters, skipped, work, signs }: PipelineStatus, sink: Sink, nowMs: number): HealthSigns {
    const { done, failed } = sink.runs?.failed.totals ?? { done: handled, failed: 0 };
    this.#erased += sink.keys.takeErasedCount();
    this.#outcomes.add({ done, failed: failed + deadLetters + skipped - this.#erased }, nowMs);
    // Without a topic for dead letters, only the newest ones are open.
    const failures = this.#outcomes.failures(nowMs, work.failed < DEAD_LETTERS_MAX ? work.failed + skipped : Infinity);
    if (failures === undefined && !signs?.streaks?.length) return {};
    return { successes: this.#outcomes.done, ...(failures && { failures }) };
  }

  #ofBacklog({ work }: PipelineStatus, nowMs: number): HealthSigns {
    this.#trend.add((work.oldestWaitingMs ?? 0) < BACKLOG_MIN_MS ? 0 : work.waiting, nowMs);
    return this.#trend.keepsGrowing ? { isBacklogGrowing: true } : {};
  }
}

/** Operators have no timeout. Of the defaults, only that of a job is long enough to matter. */
function timeoutOf({ handler }: CheckedPipeline): RunningCall['timeout'] {
  if (handler === null) return undefined;
  const isDefault = handler.view?.runs?.hasDefaultTimeout === true && handler.configured?.timeoutMs === undefined;
  return { ms: handler.config.timeoutMs, isDefault };
}
