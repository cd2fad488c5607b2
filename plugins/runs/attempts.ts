/** A step or a job as a task: its settings, and the errors by which an attempt tells its key why it has ended. */

import { type RunHost, SKIPPED } from '../../core/events/entries/run-kind.ts';
import {
  type CloudEvent,
  NonRetryableError,
  type TaskContext,
  type TaskSetting,
  traceOf,
} from '../../core/hooks/index.ts';
import type { Provided, StepContext, StepRetry } from './context.ts';
import { isFinal, messageOf, propertiesOf } from './errors.ts';
import type { Attempts } from './run-state.ts';

const DEFAULTS = { attempts: 5, delayMs: 1000, maxDelayMs: 60_000, unavailableMs: 3_600_000, jitter: 0.25 } as const;
const DEFAULT_PRIORITY = 3;
const TIMEOUT_MAX_MS = 86_400_000;
const DELAY_MAX_MS = 2 ** 31 - 1;
/** A task's error loses its class on the way to `onTask`. So this code marks an error that the user's code has declared final. */
export const DECLARED = 'step-declared';

export function callWatched({ watch }: RunHost, call: () => Promise<unknown>): Promise<unknown> {
  if (watch === undefined) return call();
  return watch.enter(call).catch((error: unknown) => {
    watch.threw(error);
    throw error;
  });
}

export function marked(error: unknown): unknown {
  const { retryable, stack } = propertiesOf(error);
  if (retryable !== false || !isFinal(error)) return error;
  return Object.assign(new NonRetryableError(messageOf(error), { cause: error }), { code: DECLARED, stack });
}

/** Ends a task without failing its step. */
export function skipped(why: string, options?: ErrorOptions): Error {
  return Object.assign(new NonRetryableError(why, options), { code: SKIPPED });
}

/** For a handler's result: all work of a run has the trace and the priority of its start. */
export function traceAndPriorityOf(start: CloudEvent | undefined) {
  return { trace: (start && traceOf(start)) ?? undefined, priority: start && (start.priority ?? DEFAULT_PRIORITY) };
}

/** @param earlier  the attempts of tasks before this one */
export function contextOf(task: Provided<TaskContext>, id: string, earlier = 0): Provided<StepContext> {
  const { attempt, signal, write, checkpoint, resumed, get, log } = task;
  // A program's test may call a task with a context of its own.
  log?.assignToRun?.(attempt + earlier);
  return { id, attempt: attempt + earlier, signal, write, checkpoint, resumed, get, log };
}

/** Whether the runtime gives a task another attempt after this error. */
export function isTriedAgain(
  { attempt, signal }: TaskContext,
  error: unknown,
  { retry }: ReturnType<typeof taskOf>,
): boolean {
  const { retryable, unavailable } = propertiesOf(error);
  return (
    !signal.aborted && (unavailable === true || asksToWait(error) || (retryable !== false && attempt < retry.attempts))
  );
}

export function asksToWait(error: unknown): boolean {
  return propertiesOf(error).usesAttempt === false;
}

/** @param earlier  the attempts of tasks before this one */
export function taskOf(options: StepRetry & Pick<TaskSetting, 'limiter'>, earlier: Attempts) {
  const { attempts = DEFAULTS.attempts, unavailableMs = DEFAULTS.unavailableMs, timeoutMs } = options;
  const { delayMs = DEFAULTS.delayMs, maxDelayMs = Math.max(delayMs, DEFAULTS.maxDelayMs) } = options;
  const whole = (value: number, min = 0, max = Number.MAX_SAFE_INTEGER) =>
    Math.min(Math.max(Math.ceil(value), min), max);
  return {
    timeoutMs: timeoutMs === undefined ? undefined : whole(timeoutMs, 1, TIMEOUT_MAX_MS),
    limiter: options.limiter,
    retry: {
      attempts: whole(attempts - (earlier.attempts ?? 0), 1),
      delayMs: whole(delayMs, 0, DELAY_MAX_MS),
      maxDelayMs: whole(maxDelayMs, 0, DELAY_MAX_MS),
      unavailableMs: whole(unavailableMs),
      jitter: DEFAULTS.jitter,
    },
  } satisfies TaskSetting;
}
