/**
 * Logs the retries that a user's code cannot explain by itself, for events and tasks alike: a call cannot catch its own timeout, and
 * does not learn that its delay was shortened.
 */

import type { Failure } from '../../../core/events/results/failure.ts';
import type { Retry } from '../../../core/events/scheduling/poison.ts';
import type { PluginLog } from '../../../core/hooks/steps.ts';
import { CauseLog } from './pipeline-log.ts';

export class RetryLog {
  /** Apart from the log of last failures, where a retry with the same cause would hide their first line. */
  readonly #causes: CauseLog;

  constructor(log: PluginLog) {
    this.#causes = new CauseLog(log);
  }

  /** @param subject  names the event or the task */
  onRetry(subject: string, failure: Failure, { attempt, cutToMs }: Retry): void {
    if (failure.isTimeout) this.#causes.warn(`${subject} has timed out, and is retried as attempt ${attempt}`, failure);
    if (cutToMs === undefined) return;
    const asked = `${subject} asks to wait ${failure.retryAfterMs} ms`;
    this.#causes.warn(`${asked}, which is cut to the limit of ${cutToMs} ms`, failure);
  }
}
