/**
 * Logs the retries that a user's code cannot explain by itself, for events and tasks alike: a call cannot catch its own timeout, and
 * does not learn that its delay was shortened.
 */

import type { Failure } from '../../../core/events/results/failure.ts';
import type { Retry } from '../../../core/events/scheduling/poison.ts';
import type { PluginLog } from '../../../core/hooks/steps.ts';
import { logFailure } from './pipeline-log.ts';

/** @param work  `name` is how the line names the event or the task */
export function logRetry(
  log: PluginLog,
  { name, key }: { readonly name: string; readonly key: string | null },
  failure: Failure,
  { attempt, cutToMs }: Retry,
): void {
  if (failure.isTimeout)
    logFailure(
      log,
      { kind: 'timeout', key, text: `${name} has timed out, and is retried as attempt ${attempt}` },
      failure,
    );
  if (cutToMs === undefined) return;
  const text = `${name} asks to wait ${failure.retryAfterMs} ms, which is cut to the limit of ${cutToMs} ms`;
  logFailure(log, { kind: 'cut delay', key, text }, failure);
}
