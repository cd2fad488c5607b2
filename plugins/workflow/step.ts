/**
 * What `step()` does, from top to bottom:
 *
 * 1. `step` gives `run` a promise. If the run has the step's outcome already, the replay settles it with that.
 * 2. Otherwise `begin` and `start` commit a pending record with a task. So a step that may have run is always on record.
 * 3. The runtime calls `attempt` beside the key, and takes care of the timeout, the backoff and the count.
 * 4. `endStep` stores the task's outcome in the record, and the replay settles the promise. If its attempts are used up, it is held.
 *
 * An undo is a second task of the same record.
 */

import { AsyncResource } from 'node:async_hooks';
import { NonRetryableError, type TaskContext, type TaskOutcome, type TaskSetting } from '../../core/hooks/index.ts';
import type { StepContext, StepOptions } from './context.ts';
import { failureOf, isDeclared, messageOf, propertiesOf, USAGE_CODE } from './errors.ts';
import { callIdOf, causeIn } from './ids.ts';
import { faultInOptions, RETRY_OPTIONS } from './options.ts';
import { type Replay, Request } from './replay.ts';
import type { Run, StoredStep } from './run.ts';
import { type Attempts, labelOf } from './run-state.ts';
import { type Scope, scopes } from './scope.ts';
import { asStored, copyOf } from './values.ts';

const OPTIONS = [...RETRY_OPTIONS, 'undo', 'abortOnCancel', 'limiter'];
const DEFAULTS = { attempts: 5, delayMs: 1000, maxDelayMs: 60_000, unavailableMs: 3_600_000, jitter: 0.25 } as const;
const TIMEOUT_MAX_MS = 86_400_000;
const DELAY_MAX_MS = 2 ** 31 - 1;
const SKIPPED = 'step-skipped';
/** A task's error loses its class, so this code carries the news that the step has declared its failure. */
const DECLARED = 'step-declared';
/** What an HTTP header carries unchanged. */
const HEADER_VALUE = /^[\t\x20-\x7e\x80-\xff]*(?<![\t ])$/;

type Action = (context: StepContext) => unknown;

export function step(replay: Replay, name: string, action: Action, options: StepOptions = {}): Promise<never> {
  const fault =
    typeof action === 'function'
      ? faultInOptions(options, OPTIONS)
      : 'needs a function as its second argument: write () => work(), not work()';
  return replay.add(new Step(replay, name, action, options), fault);
}

export class Step extends Request {
  readonly options: StepOptions;
  readonly #action: Action;
  /** The async context in which `run` has called `step`. */
  readonly #caller = new AsyncResource('WorkflowStep');

  constructor(replay: Replay, name: string, action: Action, options: StepOptions) {
    super(replay, undefined, name);
    const { retry } = replay.services.workflow;
    const merged: Record<string, unknown> = { ...options };
    for (const option in retry) merged[option] ??= propertiesOf(retry)[option];
    this.options = merged;
    this.#action = action;
  }

  begin(run: Run): void {
    run.begin(this, { dueAtMs: run.nowMs });
  }

  override start(run: Run, record: StoredStep): void {
    if (this.options.undo !== undefined) record.hasUndo = true;
    if (this.options.abortOnCancel) record.abortOnCancel = true;
    if (this.options.onExhausted === 'throw') record.throwsIfExhausted = true;
    if (record.heldIn !== undefined && record.undo === undefined)
      Object.assign(record, { heldIn: undefined, attempts: 0 });
    run.startTask(record, taskOf(this.options, record.undo ?? record));
  }

  /** @param isLast  whether the run has ended meanwhile, and waits only for this attempt */
  async attempt(record: StoredStep, task: TaskContext, isLast: () => boolean): Promise<unknown> {
    const { warn } = this.replay.services;
    const label = labelOf(record);
    try {
      const value = await this.#call({ warn, inside: label }, () => this.#action(this.#contextOf(record, task)));
      return asStored(value, 'its result', (found) => warn('Buffer', `the result of ${label} has ${found}`));
    } catch (error) {
      if (!this.#isRetried(record, task, error)) throw this.replay.run.isVersioned ? marked(error) : error;
      // Kept in memory, and stored when the step ends. It is not worth a commit of its own.
      record.error = messageOf(error);
      if (isLast()) throw skipped(`it is not retried, because its run is ending: ${messageOf(error)}`);
      warn(`step ${record.name}`, `${label} failed, and is retried: ${messageOf(error)}`, error);
      throw error;
    }
  }

  /** @returns the events that the undo has emitted */
  async undo(record: StoredStep, task: TaskContext): Promise<unknown> {
    const { warn } = this.replay.services;
    const inside = `the undo of ${labelOf(record)}`;
    const stepId = record.kind === 'call' ? callIdOf(this.replay.run.head, record) : this.#idOf(record, 'step');
    const context = { ...this.#contextOf(record, task), stepId };
    const emits: Scope['emits'] = [];
    try {
      await this.#call({ warn, inside, emits }, () => this.options.undo?.(copyOf(record.result), context));
      return await Promise.all(
        emits.map(async (checked, n) => ({
          ...(await checked()),
          idFrom: causeIn(this.replay.run.head, `${context.id}:${n}`),
        })),
      );
    } catch (error) {
      if (this.#isRetried(record, task, error))
        warn(`undo ${record.name}`, `${inside} failed, and is retried: ${messageOf(error)}`, error);
      throw error;
    }
  }

  #call(scope: Scope, act: () => unknown): unknown {
    // A query builder does its work in `then`, so that needs the context too.
    return this.#caller.runInAsyncScope(() => scopes.run(scope, async () => await act()));
  }

  #contextOf(record: StoredStep, { attempt, signal, write, checkpoint, resumed: own }: TaskContext): StepContext {
    const id = this.#idOf(record, record.undo === undefined ? 'step' : `undo${record.kind ?? ''}`);
    const resumed = own !== undefined || record.undo !== undefined ? own : copyOf(record.checkpoint);
    return { id, attempt: attempt + ((record.undo ?? record).attempts ?? 0), signal, write, checkpoint, resumed };
  }

  /** The `*` keeps an escaped name apart from a name that only looks like one. */
  #idOf({ name, nth = 1, round, hasRawId }: StoredStep, kind: string): string {
    const tail =
      hasRawId || HEADER_VALUE.test(name) ? `:${name}` : `*:${encodeURIComponent(Buffer.from(name).toString())}`;
    return `${this.replay.run.head.id}${round === undefined ? '' : `.${round}`}:${kind}:${nth}${tail}`;
  }

  #isRetried(record: StoredStep, { attempt, signal }: TaskContext, error: unknown): boolean {
    const { retryable, unavailable } = propertiesOf(error);
    const hasAttempts = attempt < taskOf(this.options, record.undo ?? record).retry.attempts;
    return !signal.aborted && (unavailable === true || (retryable !== false && hasAttempts));
  }
}

export function endStep(run: Run, record: StoredStep, outcome: TaskOutcome): void {
  const { result, error, checkpoint = record.checkpoint } = outcome;
  const attempts = (record.attempts ?? 0) + outcome.attempt;
  if (error === undefined) return run.end(record, 'done', { attempts, result, checkpoint: undefined });
  if (error.isUncertain || error.code === USAGE_CODE) record.isUncertain = true;
  record.checkpoint = checkpoint;
  delete record.task;
  // It stays pending: the run abandons it, or starts it again if `run` asks for it.
  if (error.code === SKIPPED || record.lastAttempt === 0)
    return void run.save(Object.assign(record, { attempts: attempts - 1 }));
  if (error.code === DECLARED) return run.end(record, 'failed', { attempts, ...failureOf(error.cause) });
  // An invalid result holds the run: the step's work has succeeded, and a fallback would repeat it.
  const mayFail = record.throwsIfExhausted && (error.code !== USAGE_CODE || run.head.isJob || run.head.undoing);
  if (mayFail || !run.isVersioned) run.end(record, 'failed', { attempts, isExhausted: true, ...failureOf(error) });
  else run.hold(record, { attempts, ...failureOf(error) });
}

function marked(error: unknown): unknown {
  const { retryable, stack } = propertiesOf(error);
  if (retryable !== false || !isDeclared(error)) return error;
  return Object.assign(new NonRetryableError(messageOf(error), { cause: error }), { code: DECLARED, stack });
}

/** Ends a task without failing its step. */
export function skipped(why: string): Error {
  return Object.assign(new NonRetryableError(why), { code: SKIPPED });
}

/** @param earlier  the attempts of tasks before this one */
function taskOf(options: StepOptions, earlier: Attempts) {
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
