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
import { SKIPPED } from '../../../core/events/entries/run-kind.ts';
import type { TaskContext, TaskOutcome } from '../../../core/hooks/index.ts';
import type { RunHost, RunTaskError } from '../../../core/hooks/run-host.ts';
import { resolveSettings } from '../../../core/kit/resolve-settings.ts';
import { hasRawId } from '../../compat/runs/old-records.ts';
import {
  asksToWait,
  callWatched,
  contextOf,
  DECLARED,
  isTriedAgain,
  marked,
  skipped,
  taskOf,
} from '../../runs/attempts.ts';
import type { RunTask, StepContext } from '../../runs/context.ts';
import { failureOf, isUsageCode, messageOf } from '../../runs/errors.ts';
import { faultInOptions, RETRY_OPTIONS } from '../../runs/options.ts';
import { labelOf } from '../../runs/run-state.ts';
import { type Scope, scopes } from '../../runs/scope.ts';
import { asTaskResult, copyOf } from '../../runs/values.ts';
import type { StepOptions } from '../context.ts';
import { type Replay, Request } from '../replay/replay.ts';
import type { StoredStep } from '../stored/records.ts';
import type { Run } from '../stored/run.ts';
import { callIdOf, causeIn, roundSuffixOf } from './ids.ts';

const OPTIONS = [...RETRY_OPTIONS, 'undo', 'abortOnCancel', 'limiter'];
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
    this.options = resolveSettings<StepOptions>(replay.services.workflow.retry, options);
    this.#action = action;
  }

  begin(run: Run): void {
    run.begin(this, { dueAtMs: run.nowMs });
  }

  override start(run: Run, record: StoredStep): void {
    if (this.options.undo !== undefined) record.hasUndo = true;
    if (this.options.abortOnCancel) record.abortOnCancel = true;
    if (this.options.onExhausted === 'throw') record.throwsIfExhausted = true;
    if (record.undo !== undefined) {
      record.undo.thenEveryMs = this.options.thenEveryMs;
      return run.startTask(record, taskOf(this.options, record.undo));
    }
    if (this.options.thenEveryMs !== record.thenEveryMs) record.thenEveryMs = this.options.thenEveryMs;
    const isRetried = run.isReleased(record);
    if (isRetried) Object.assign(record, { heldIn: undefined, attempts: 0, dueAtMs: undefined });
    // An attempt of `thenEveryMs` is under way, and must not lose its outcome.
    if (isRetried && record.task !== undefined) run.save(record);
    else run.startTask(record, taskOf(this.options, record));
  }

  /** @param isLast  whether the run has ended meanwhile, and waits only for this attempt */
  async attempt(record: StoredStep, task: RunTask, attempts: number, isLast: () => boolean): Promise<unknown> {
    const { warn } = this.replay.services;
    const label = labelOf(record);
    try {
      const context = this.#contextOf(record, task);
      const value = await this.#call(task, { warn, inside: label, attempt: context.attempt }, () =>
        this.#action(context),
      );
      return asTaskResult(value);
    } catch (error) {
      if (!isTriedAgain(task, error, attempts)) throw marked(error);
      // Kept in memory, and stored when the step ends. It is not worth a commit of its own.
      record.error = messageOf(error);
      if (isLast())
        throw skipped(`it is not retried, because its run is ending: ${messageOf(error)}`, { cause: error });
      if (!asksToWait(error))
        warn(`step ${record.name}`, `${label} failed, and is retried: ${messageOf(error)}`, error);
      throw error;
    }
  }

  /** @returns the events that the undo has emitted */
  async undo(record: StoredStep, task: RunTask, attempts: number): Promise<unknown> {
    const { warn } = this.replay.services;
    const inside = `the undo of ${labelOf(record)}`;
    const stepId = record.kind !== undefined ? callIdOf(this.replay.run.head, record) : this.#idOf(record, 'step');
    const context = { ...this.#contextOf(record, task), stepId };
    const emits: Scope['emits'] = [];
    try {
      await this.#call(task, { warn, inside, emits, attempt: context.attempt }, () =>
        this.options.undo?.(copyOf(record.result), context),
      );
      return await Promise.all(
        emits.map(async (checked, n) => ({
          ...(await checked()),
          idFrom: causeIn(this.replay.run.head, `${context.id}:${n}`),
        })),
      );
    } catch (error) {
      if (isTriedAgain(task, error, attempts) && !asksToWait(error))
        warn(`undo ${record.name}`, `${inside} failed, and is retried: ${messageOf(error)}`, error);
      throw error;
    }
  }

  #call(task: TaskContext & RunHost, scope: Scope, act: () => unknown): unknown {
    // A query builder does its work in `then`, so that needs the context too.
    return this.#caller.runInAsyncScope(() => scopes.run(scope, callWatched, task, async () => await act()));
  }

  #contextOf(record: StoredStep, task: RunTask): StepContext {
    const { resumed: own } = task;
    const id = this.#idOf(record, record.undo === undefined ? 'step' : `undo${record.kind ?? ''}`);
    const resumed = own !== undefined || record.undo !== undefined ? own : copyOf(record.checkpoint);
    return { ...contextOf(task, id, (record.undo ?? record).attempts), resumed };
  }

  /** The `*` keeps an escaped name apart from a name that only looks like one. */
  #idOf(record: StoredStep, kind: string): string {
    const { name, nth = 1 } = record;
    const tail =
      hasRawId(record) || HEADER_VALUE.test(name)
        ? `:${name}`
        : `*:${encodeURIComponent(Buffer.from(name).toString())}`;
    return `${this.replay.run.head.id}${roundSuffixOf(record)}:${kind}:${nth}${tail}`;
  }
}

export function endStep(run: Run, record: StoredStep, outcome: TaskOutcome): void {
  const { result, error, checkpoint = record.checkpoint } = outcome;
  const attempts = (record.attempts ?? 0) + outcome.attempt;
  if (attempts === 1 && isStillUnbegun(record, error)) record.isUnbegun = true;
  else record.isUnbegun &&= undefined;
  if (error === undefined) return run.end(record, 'done', { attempts, result, checkpoint: undefined });
  if (error.isUncertain || isUsageCode(error.code)) record.isUncertain = true;
  record.checkpoint = checkpoint;
  delete record.task;
  // It stays pending: the run abandons it, or starts it again if `run` asks for it.
  if (error.code === SKIPPED || record.lastAttempt === 0) return void run.save(record, { attempts: attempts - 1 });
  if (error.code === DECLARED) return run.end(record, 'failed', { attempts, ...failureOf(error.cause) });
  failOrHold(run, record, error, attempts);
}

/** @param error  has ended the step's task in its first attempt */
function isStillUnbegun(record: StoredStep, error: (TaskOutcome['error'] & RunTaskError) | undefined): boolean {
  const hasBegunBefore = record.attempts !== undefined && !record.isUnbegun;
  if (hasBegunBefore || error === undefined || error.isUncertain || error.wasTried) return false;
  // A skip has a cause if the action has thrown.
  if (error.code === SKIPPED) return error.cause === undefined;
  return error.code === 'cancelled' && record.lastAttempt === 0;
}

/** The step has used up its attempts, or has returned an invalid result. */
function failOrHold(run: Run, record: StoredStep, error: NonNullable<TaskOutcome['error']>, attempts: number): void {
  // An invalid result holds the run: the step's work has succeeded, and a fallback would repeat it.
  if (isUsageCode(error.code)) delete record.thenEveryMs;
  const mayFail = record.throwsIfExhausted && (!isUsageCode(error.code) || run.head.undoing);
  if (mayFail) run.end(record, 'failed', { attempts, isExhausted: true, ...failureOf(error) });
  else run.hold(record, { attempts, ...failureOf(error) });
}
