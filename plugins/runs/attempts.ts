/** A step or a job as a task: its settings, and the errors by which an attempt tells its key why it has ended. */

import { SKIPPED } from '../../core/events/entries/run-kind.ts';
import {
  type CloudEvent,
  NonRetryableError,
  type TaskContext,
  type TaskSetting,
  traceOf,
} from '../../core/hooks/index.ts';
import type { RunHost, RunSetup } from '../../core/hooks/run-host.ts';
import { resolveSettings } from '../../core/kit/resolve-settings.ts';
import type { RunTask, StepContext, StepRetry } from './context.ts';
import { isFinal, messageOf, propertiesOf } from './errors.ts';
import type { Attempts } from './run-state.ts';

const DEFAULTS = { attempts: 5, delayMs: 1000, unavailableMs: 3_600_000, jitter: 0.25 };
/** The default of `maxDelayMs`, unless `delayMs` is longer. */
const MAX_DELAY_MS = 60_000;
const DEFAULT_PRIORITY = 3;
const TIMEOUT_MAX_MS = 86_400_000;
const DELAY_MAX_MS = 2 ** 31 - 1;
/** A task's error loses its class on the way to `onTask`. So this code marks an error that the user's code has declared final. */
export const DECLARED = 'step-declared';

export function callWatched({ watch }: RunHost, call: () => unknown): unknown {
  if (watch === undefined) return call();
  return watch
    .enter(async () => await call())
    .catch((error: unknown) => {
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
export function contextOf(task: RunTask, id: string, earlier = 0): StepContext {
  const { attempt, signal, write, checkpoint, resumed, get, log } = task;
  // A program's test may call a task with a context of its own.
  log?.assignToRun?.(attempt + earlier);
  return { id, attempt: attempt + earlier, signal, write, checkpoint, resumed, get, log };
}

/** A definition's settings with those of the configuration. A configured `timeoutMs` is the handler's, which a task has by default. */
export function withConfigured(defined: StepRetry, { configured }: RunSetup): StepRetry {
  const settings = resolveSettings(defined, configured?.retry);
  return configured?.timeoutMs === undefined ? settings : { ...settings, timeoutMs: undefined };
}

/** Await it before you call the user's code, because the task may have waited through a deploy. @returns how many attempts it has */
export async function applySettings(task: RunHost, options: StepRetry, earlier: Attempts = {}): Promise<number> {
  const present = taskOf(options, earlier);
  const applied = await task.offerSettings?.(present);
  return applied?.retry?.attempts ?? present.retry.attempts;
}

/** Whether the runtime gives a task another attempt after this error. */
export function isTriedAgain({ attempt, signal }: TaskContext, error: unknown, attempts: number): boolean {
  const { retryable, unavailable } = propertiesOf(error);
  return !signal.aborted && (unavailable === true || asksToWait(error) || (retryable !== false && attempt < attempts));
}

export function asksToWait(error: unknown): boolean {
  return propertiesOf(error).usesAttempt === false;
}

/** @param earlier  the attempts of tasks before this one */
export function taskOf(options: StepRetry & Pick<TaskSetting, 'limiter'>, earlier: Attempts) {
  const { attempts, delayMs, unavailableMs, jitter } = resolveSettings(DEFAULTS, options);
  const { timeoutMs, maxDelayMs = Math.max(delayMs, MAX_DELAY_MS) } = options;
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
      jitter,
    },
  } satisfies TaskSetting;
}
