/**
 * A workflow as a handler: a step is a task, its record is an entry, and the run's status is a label. Each method records what has
 * happened to the run, and life/proceed.ts continues from there.
 *
 * A key has two timers: `continue` for its next deadline, and `forget` after its end.
 */

import type { RunResult } from '../../core/events/entries/run-kind.ts';
import {
  type CloudEvent,
  type FailedCall,
  type HandlerContext,
  NonRetryableError,
  type Task,
  type TaskOutcome,
  type Timer,
  type TypedResult,
  traceOf,
} from '../../core/hooks/index.ts';
import { commandOfTimer } from '../compat/runs/timer-commands.ts';
import type { StoredState } from '../compat/workflow/formats.ts';
import { giveVersion } from '../compat/workflow/unversioned.ts';
import { applySettings, skipped } from '../runs/attempts.ts';
import { BrokenInvariant } from '../runs/broken-invariant.ts';
import { carriesStart } from '../runs/carried-start.ts';
import { isCommand, isCommandFor } from '../runs/commands.ts';
import type { RunTask } from '../runs/context.ts';
import { showsRefusal } from '../runs/refused-start.ts';
import { hasEnded, idOf, ON_FAILURE } from '../runs/run-state.ts';
import { catchRejections } from '../runs/scope.ts';
import { copyOf } from '../runs/values.ts';
import { type WarnOfKey, warningsOf } from '../runs/warnings.ts';
import type { HandlerCall } from './inputs.ts';
import { obey } from './life/commands.ts';
import { takeEvent, takeEventAlone, takeRefusedStart } from './life/events.ts';
import { awaitNewerCode } from './life/newer-runs.ts';
import { onFailureStep } from './life/on-failure.ts';
import { tellParent } from './life/parent.ts';
import { proceed } from './life/proceed.ts';
import { leftAloneCounter } from './life/renumber.ts';
import { beginNext } from './life/starts.ts';
import { watchFailure } from './life/step-failures.ts';
import { orphanCancels, recordOutcome } from './life/task-outcomes.ts';
import { takeFailedTimer, takeTimer } from './life/timers.ts';
import { Turn } from './life/turn.ts';
import { awaitNextUndoAttempt, findUndo } from './life/undo.ts';
import { giveUpKept } from './life/unread-events.ts';
import { type CachedRun, RunCache } from './replay/cache.ts';
import type { Workflow } from './replay/replay.ts';
import { errorOfHold, watchEnds } from './reports.ts';
import { Step } from './steps/step.ts';
import { isHead, type RunHead } from './stored/head.ts';
import { watchInvariants } from './stored/invariants.ts';
import type { StoredStep, TaskData } from './stored/records.ts';
import type { Run } from './stored/run.ts';

const NOT_AWAITED = 'its run no longer waits for it';
/** The cached run may be ahead of its commits, or have an outcome that a rebalance has discarded. Only the next turn can tell. */
const OUT_OF_DATE =
  'this attempt was skipped, because its run has changed: the step starts again if the run still needs it';
/** Tests replay at every turn, which takes time with the square of the steps. */
const TEST_REPLAY_STEPS_MAX = 200;
const FORGOTTEN = { state: null, entries: null, labels: null, timers: { continue: null, forget: null } } as const;

type Action = (turn: Turn) => unknown;
type FailureResult = TypedResult & { handled?: boolean };

export class WorkflowHandler {
  readonly #workflow: Workflow;
  readonly #context: HandlerContext;
  readonly #cache: RunCache;
  readonly #warn: WarnOfKey;

  constructor(workflow: Workflow, context: HandlerContext) {
    this.#workflow = workflow;
    this.#context = context;
    this.#warn = warningsOf(context);
    const countLeftAlone = leftAloneCounter(context);
    this.#cache = new RunCache(
      (key) => ({
        workflow,
        pipeline: context.pipeline,
        key,
        log: context.log,
        warn: this.#warn.bind(this, key),
        countLeftAlone: (text) => countLeftAlone(key, text),
      }),
      context.cache,
    );
    catchRejections();
  }

  async handle(event: CloudEvent, call: HandlerCall): Promise<TypedResult> {
    if (this.#skips(call)) return {};
    return await this.#turn(call, (turn) => takeEvent(turn, event, call));
  }

  #isStart(event: CloudEvent, state: StoredState | undefined): boolean {
    return (
      event.type === this.#workflow.startOn || (state?.status !== 'running' && carriesStart(event, this.#workflow))
    );
  }

  #skips(call: HandlerCall): boolean {
    return isCommand(call.event) && !isCommandFor(call, this.#context.pipelineNames ?? [this.#context.pipeline]);
  }

  async onTimer(timer: Timer, call: HandlerCall): Promise<TypedResult> {
    const state = stateIn(call);
    if (state === undefined) return FORGOTTEN;
    if (hasEnded(state) && timer.name === 'forget')
      return isHead(state) && state.earlyCount ? await this.#turn(call, giveUpKept) : FORGOTTEN;
    return await this.#turn(call, (turn) => takeTimer(turn, timer, commandOfTimer(timer)));
  }

  async runTask({ key, data }: Task<TaskData>, task: RunTask): Promise<unknown> {
    const { signal, attempt, entries } = task;
    task.setPreparing?.(true);
    const state = stateIn(task);
    if (!isHead(state) || state.status !== 'running') throw skipped('its run is gone');
    const onEnd = this.#cache.noteRunning(key, { step: data.step, attempt });
    signal.addEventListener('abort', onEnd);
    try {
      const cached = await this.#cache.forTask(key, state, entries);
      const record = cached.run.stepOf(data);
      const isOver = () => record?.undo === undefined && attempt > (record?.lastAttempt ?? Infinity);
      if (record === undefined) {
        this.#warn(key, 'out of date', OUT_OF_DATE);
        throw skipped(OUT_OF_DATE);
      }
      if (isOver()) throw skipped(NOT_AWAITED);
      const step = await cached.alone(() => this.#findStep(cached, record));
      const attempts = await applySettings(task, step.options, record.undo ?? record);
      signal.throwIfAborted();
      if (isOver()) throw skipped(NOT_AWAITED);
      task.setPreparing?.(false);
      if (record.undo !== undefined) return await step.undo(record, task, attempts);
      const isLast = () => this.#cache.peek(key)?.stepOf(data)?.lastAttempt !== undefined;
      return await step.attempt(record, task, attempts, isLast);
    } finally {
      onEnd();
    }
  }

  async #findStep(cached: CachedRun, record: StoredStep): Promise<Step> {
    if (record.nth === ON_FAILURE.nth) return onFailureStep(cached);
    this.#dropStaleReplay(cached, 'same trace');
    if (record.undo !== undefined) {
      const found = await findUndo(cached, record);
      if (typeof found === 'string') throw new NonRetryableError(found);
      return found;
    }
    if (cached.run.isStopped) throw skipped('its run is held');
    const replay = await cached.replayed();
    if (replay.misfit !== null) throw skipped(replay.misfit.text);
    await replay.settleUntilEnd();
    const request = replay.requests.get(idOf(record));
    if (request instanceof Step) return request;
    throw skipped('the deployed code does not reach this step, which starts again once it does');
  }

  async onTask(outcome: TaskOutcome<unknown, TaskData>, call: HandlerCall): Promise<TypedResult> {
    if (stateIn(call)?.status !== 'running') return { events: orphanCancels(outcome) };
    return await this.#turn(call, async (turn) => {
      const logFailure = watchFailure(turn, outcome);
      recordOutcome(turn, outcome);
      await proceed(turn);
      logFailure?.();
    });
  }

  /** A turn has failed for good, as when its emit is refused. */
  async onFailure({ task, timer, error }: FailedCall, call: HandlerCall): Promise<FailureResult> {
    // Commits only the task's outcome, so that a cancel can undo the step. The run's next timer then hits the same failure.
    if (task !== undefined) return await this.#commitOnly(call, (turn) => recordOutcome(turn, task));
    if (timer === undefined) return await this.#onFailedEvent(call, error);
    const command = commandOfTimer(timer);
    if (command?.type === 'cancel') return await this.#commitOnly(call, (turn) => obey(turn, command));
    return await this.#commitOnly(call, (turn) => takeFailedTimer(turn, error));
  }

  /** A turn that does not continue its run, and leaves that to a timer. */
  async #commitOnly(call: HandlerCall, act: Action): Promise<FailureResult> {
    if (stateIn(call)?.status !== 'running') return {};
    const result = await this.#turn(call, async (turn) => {
      await act(turn);
      if (!turn.run.isStopped) turn.timers.continue = { at: turn.run.nowMs };
    });
    return { ...result, handled: true };
  }

  /**
   * If only the commit was refused, this commits just the event, and the next timer hits the same failure. As a dead letter, an
   * approval would miss its deadline, a cancel would let the run continue, and a child's start would undo its parent.
   */
  async #onFailedEvent(call: HandlerCall, error: unknown): Promise<FailureResult> {
    if (this.#skips(call)) return {};
    const { event } = call;
    // A turn changes the state that it is given.
    const state = copyOf(stateIn(call));
    const isStart = this.#isStart(event, state);
    if (!isStart && state?.status !== 'running') return {};
    if (await this.#isAtFault(call)) return isStart ? await this.#onRefusedStart(call, state, error) : {};
    const result = await this.#turn(call, (turn) => takeEventAlone(turn, event, call), state);
    return { ...result, handled: true };
  }

  /** If the turn itself throws, as for a schema, the event is at fault. */
  async #isAtFault(call: HandlerCall): Promise<boolean> {
    if (call.schemaFault !== undefined) return true;
    // This turn is only a trial, so what it ends or throws must not be reported.
    call.watch = undefined;
    try {
      await this.handle(call.event, call);
      return false;
    } catch (error) {
      return !(error instanceof BrokenInvariant);
    }
  }

  async #onRefusedStart(call: HandlerCall, state: StoredState | undefined, error: unknown): Promise<TypedResult> {
    const hasRun = state !== undefined && state.status !== 'not-started';
    if (hasRun && !this.#workflow.restart) return {};
    return await this.#turn(call, (turn) => takeRefusedStart(turn, error), state);
  }

  async #turn(call: HandlerCall, act: Action, state = stateIn(call)): Promise<TypedResult> {
    const key = call.key ?? '';
    const cached = await this.#cache.forTurn(key, state, call.entries);
    const { run } = cached;
    cached.token = null;
    return await cached.alone(async () => {
      const turn = new Turn(cached, () => this.#cache.runningIn(key));
      this.#dropStaleReplay(cached, compareTraces(run, call.event));
      run.nowMs = this.#context.clock.now();
      const result = await playTurn(turn, call, act);
      cached.token = run.head.token;
      this.#cache.keep(key, cached);
      return isBlank(run)
        ? { ...FORGOTTEN, replies: turn.replies, ...(result.unread && { unread: result.unread }) }
        : result;
    });
  }

  #dropStaleReplay(cached: CachedRun, caller: 'same trace' | 'other trace'): void {
    // Keeps the replay, because only it can tell whether `run` has awaited something that is not a step.
    if (cached.replay?.suspicion || cached.replay?.hasStrayed) return;
    const isTested = this.#context.clock.isVirtual && cached.run.steps.size <= TEST_REPLAY_STEPS_MAX;
    if (isTested || (cached.isInOtherTrace && caller === 'same trace')) cached.replay = null;
    if (cached.replay === null) cached.isInOtherTrace = caller === 'other trace';
  }
}

/** What every turn does around its own action. */
async function playTurn(turn: Turn, call: HandlerCall, act: Action): Promise<TypedResult & RunResult> {
  const { run } = turn;
  const { head } = run;
  const told = { owner: head.owner, held: head.held, isPaused: head.isPaused };
  const { held, stuck } = head;
  giveVersion(run);
  const checkInvariants = watchInvariants(run);
  const reportEnd = call.watch && watchEnds(call.watch, run);
  turn.watch = call.watch;

  await act(turn);

  awaitNextUndoAttempt(turn, stuck);
  awaitNewerCode(turn, stuck);
  reportEnd?.();
  const hasBegunNext = beginNext(turn);
  if (hasBegunNext) await proceed(turn);
  if (head.owner !== undefined) await tellParent(turn, told, call);
  reportEnd?.();
  checkInvariants();
  const result = turn.result();
  reportNewHold(turn, held);
  return result;
}

function reportNewHold({ run, warn }: Turn, before: RunHead['held']): void {
  const { held } = run.head;
  if (held === undefined || held.error === before?.error) return;
  warn(`held ${held.step}`, `it is held until ${wayOutOf(run)}: ${held.error}`, errorOfHold(run.head));
}

/** What ends a run's hold. */
function wayOutOf({ head: { stuck, undoing, version }, held: [step], phase }: Run): string {
  if (stuck?.lookAfterMs) return `a process with version ${version} has it`;
  if (stuck?.undo) return 'its undo succeeds, or you cancel it with undo: false';
  if (undoing) return 'you retry it, or cancel it with undo: false';
  // A run that has returned takes no cancel.
  if (phase === 'returning')
    return stuck ? 'you retry it' : 'you retry it or its child, or cancel its child with undo: false';
  const cause = stuck ? undefined : step;
  if (cause?.isKeyTaken) return cause.thenEveryMs ? "its child's key is free" : 'you retry or cancel it';
  if (cause?.thenEveryMs) return `its ${cause.kind ?? 'step'} succeeds`;
  return cause?.kind === 'child' ? 'you retry it or its child, or cancel it' : 'you retry or cancel it';
}

/** Whether the key has nothing worth storing. */
function isBlank({ phase, early, head }: Run): boolean {
  return phase === 'empty' && early.size === 0 && !showsRefusal(head);
}

/** The runtime has checked the state with `RUN_SCHEMA`. */
function stateIn({ state }: { readonly state?: unknown }): StoredState | undefined {
  return state as StoredState | undefined;
}

function compareTraces({ start }: Run, event: CloudEvent): 'same trace' | 'other trace' {
  const trace = start && traceIdOf(start.event);
  return trace === undefined || trace === traceIdOf(event) ? 'same trace' : 'other trace';
}

function traceIdOf(event: CloudEvent): string | undefined {
  return traceOf(event)?.traceparent.split('-')[1];
}
