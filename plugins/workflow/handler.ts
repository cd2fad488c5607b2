/**
 * A workflow as a handler: a step is a task, its record is an entry, and the run's status is a label. Each method records what has
 * happened to the run, and turn.ts continues from there.
 *
 * A key has four timers: `continue` for its next deadline, `forget` after its end, and the older forms of `retry` and `cancel`.
 */

import {
  type CloudEvent,
  type EmittedEvent,
  type FailedCall,
  type HandlerContext,
  type Handling,
  type KeyAccess,
  NonRetryableError,
  type Task,
  type TaskContext,
  type TaskOutcome,
  type TaskPause,
  type Timer,
  type TypedResult,
  traceOf,
} from '../../core/hooks/index.ts';
import { skipped } from '../runs/attempts.ts';
import { COMMANDS, commandOfEvent, commandOfTimer, isCommand, isCommandFor, storedAtMsOf } from '../runs/commands.ts';
import type { WithGet } from '../runs/context.ts';
import { messageOf, propertiesOf } from '../runs/errors.ts';
import { isOwned } from '../runs/owner.ts';
import { noteRefusal, showsRefusal } from '../runs/refused-start.ts';
import { hasEnded, idOf, labelOf, ON_FAILURE, type WorkflowRun } from '../runs/run-state.ts';
import { catchRejections } from '../runs/scope.ts';
import { copyOf } from '../runs/values.ts';
import { type WarnOfKey, warningsOf } from '../runs/warnings.ts';
import { obey } from './life/commands.ts';
import { addEarlyEvent, expireEarlyEvents, keepEvent } from './life/early-events.ts';
import { awaitNewerCode, lookForNewerCode } from './life/newer-runs.ts';
import { onFailureStep } from './life/on-failure.ts';
import { obeyParent, tellParent } from './life/parent.ts';
import { rememberEvent, skipRepeat } from './life/repeats.ts';
import { askForResult, giveResults } from './life/results.ts';
import { beginNext, keepsEventForNext, recordStart } from './life/starts.ts';
import { watchFailure } from './life/step-failures.ts';
import { Turn } from './life/turn.ts';
import { awaitNextUndoAttempt, endUndo, findUndo, tryHeldUndo } from './life/undo.ts';
import { noteDeadTimer, passTimer } from './old-rules/dead-letter.ts';
import { type CachedRun, RunCache } from './replay/cache.ts';
import type { Workflow } from './replay/replay.ts';
import { cancelOfOrphan, hearChild } from './steps/child.ts';
import { endCall } from './steps/send.ts';
import { endStep, Step } from './steps/step.ts';
import { BrokenInvariant, watchInvariants } from './stored/invariants.ts';
import { isRetried, rowOf, rulesOf } from './stored/phases.ts';
import type { Run, RunHead, StoredStep, TaskData } from './stored/run.ts';

const NOT_AWAITED = 'its run no longer waits for it';
/** The cached run may be ahead of its commits, or have an outcome that a rebalance has discarded. Only the next turn can tell. */
const OUT_OF_DATE =
  'this attempt was skipped, because its run has changed: the step starts again if the run still needs it';
/** Tests replay at every turn, which takes time with the square of the steps. */
const TEST_REPLAY_STEPS_MAX = 200;
const FORGOTTEN = { state: null, entries: null, labels: null, timers: { continue: null, forget: null } } as const;

type Call = Handling & KeyAccess & Partial<TaskPause>;

export class WorkflowHandler {
  readonly #workflow: Workflow;
  readonly #context: HandlerContext;
  readonly #cache: RunCache;
  readonly #warn: WarnOfKey;
  #hasExplained = false;

  constructor(workflow: Workflow, context: HandlerContext) {
    this.#workflow = workflow;
    this.#context = context;
    this.#warn = warningsOf(context);
    this.#cache = new RunCache(
      (key) => ({ workflow, pipeline: context.pipeline, key, log: context.log, warn: this.#warn.bind(this, key) }),
      context.cache,
    );
    catchRejections();
  }

  async handle(event: CloudEvent, call: Call): Promise<TypedResult> {
    if (this.#skips(call)) return {};
    const state = stateIn(call);
    // With `restart`, the key also remembers an event that it ignores. Otherwise a repeat would reach its next run.
    const needsTurn = event.type === this.#workflow.startOn || isCommand(event) || this.#workflow.restart;
    if (!needsTurn && state !== undefined && hasEnded(state) && rowOf(state).event === 'ignore') {
      this.#ignore(event, call);
      return {};
    }
    return await this.#turn(call, async (turn) => {
      const { head, nowMs } = turn.run;
      if (head.status === 'not-started') expireEarlyEvents(turn);
      if (!(await this.#record(turn, event, call))) await addEarlyEvent(turn, event, storedAtMsOf(call, nowMs));
      else if (hasEnded(head) || (head.stuck?.hasLetter && head.stuck.rejectsCallers)) {
        if (event.type === this.#workflow.startOn) turn.answer();
      } else if (head.status === 'running') await turn.proceed();
      rememberEvent(turn, event);
    });
  }

  #skips(call: Call): boolean {
    return isCommand(call.event) && !isCommandFor(call, this.#context.pipelineNames ?? [this.#context.pipeline]);
  }

  /** @returns false for an event that the run has to keep for a wait */
  async #record(turn: Turn, event: CloudEvent, call: Call): Promise<boolean> {
    if (skipRepeat(turn, event)) return true;
    const { startOn, cancelOn } = this.#workflow;
    const { run, replies } = turn;
    const { type } = event;
    const { run: wanted }: { readonly run?: number } = propertiesOf(event.data);
    // Before the start, `cancelOn` is an early event.
    const command = commandOfEvent(call, run.phase === 'empty' ? undefined : cancelOn);
    if (type === startOn && !isOwned(event)) this.#explainOldRules();
    if (type === startOn) await recordStart(turn, event, call);
    else if (type === COMMANDS.result) await askForResult(turn, call.replyLater() ?? '', wanted, call.entries);
    else if (command !== null && isOwned(event)) obeyParent(turn, command, event, call.replyLater());
    else if (command !== null) {
      const hasActed = obey(turn, command);
      if (isCommand(event)) replies.push({ to: call.replyLater(), reply: hasActed });
      else if (!hasActed) this.#ignore(event, call);
    } else if (run.row.event === 'ignore' && !keepsEventForNext(run)) this.#ignore(event, call);
    else return false;
    return true;
  }

  #explainOldRules(): void {
    const { name, version } = this.#workflow;
    if (version !== undefined || this.#hasExplained) return;
    this.#hasExplained = true;
    this.#context.log.warn(
      `workflow ${name} has no version, so an outage or a bug undoes its runs. With version: 1, they wait for a retry`,
    );
  }

  #ignore({ type }: CloudEvent, { key }: Call): void {
    this.#warn(key, `late ${type}`, `event ${JSON.stringify(type)} is ignored: the run has ended`);
  }

  async onTimer(timer: Timer, call: Call): Promise<TypedResult> {
    const state = stateIn(call);
    if (state === undefined || (timer.name === 'forget' && hasEnded(state) && !isRetried(state, call.labels)))
      return FORGOTTEN;
    return await this.#turn(call, async (turn) => {
      const { head, nowMs, rules } = turn.run;
      const command = commandOfTimer(timer);
      turn.timer = timer;
      if (command !== null) obey(turn, command);
      else if (rules.stopsByLetter) passTimer(turn.cached);
      else if (head.stuck?.undo && !head.stuck.lookAfterMs) await tryHeldUndo(turn.cached);
      else lookForNewerCode(turn);
      if (head.status === 'not-started') expireEarlyEvents(turn);
      else if (head.status === 'running') await turn.proceed();
      else {
        // A repair has ended the run.
        turn.timers.forget = { at: (head.endedAtMs ?? nowMs) + this.#workflow.keepMs };
        turn.answer();
      }
    });
  }

  async runTask({ key, data }: Task<TaskData>, task: WithGet<TaskContext>): Promise<unknown> {
    const { signal, attempt, entries } = task;
    const state = stateIn(task);
    if (state?.status !== 'running' || 'steps' in state) throw skipped('its run is gone');
    const onEnd = this.#cache.noteRunning(key, { step: data.step, attempt });
    signal.addEventListener('abort', onEnd);
    try {
      const cached = await this.#cache.forTask(key, state, entries);
      const record = cached.run.stepOf(data);
      const isOver = () => record?.undo === undefined && attempt > (record?.lastAttempt ?? Infinity);
      if (record === undefined) throw skipped(OUT_OF_DATE);
      if (isOver()) throw skipped(NOT_AWAITED);
      const step = await cached.alone(() => this.#findStep(cached, record));
      signal.throwIfAborted();
      if (isOver()) throw skipped(NOT_AWAITED);
      if (record.undo !== undefined) return await step.undo(record, task);
      return await step.attempt(record, task, () => this.#cache.peek(key)?.stepOf(data)?.lastAttempt !== undefined);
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
    if (cached.run.isStopped && !cached.run.rules.stopsByLetter) throw skipped('its run is held');
    const replay = await cached.replayed();
    if (replay.misfit !== null) throw skipped(replay.misfit);
    while (replay.outcome === null && (await replay.settleNext()));
    const request = replay.requests.get(idOf(record));
    if (request instanceof Step) return request;
    throw skipped('the deployed code does not reach this step, which starts again once it does');
  }

  async onTask(outcome: TaskOutcome<unknown, TaskData>, call: Call): Promise<TypedResult> {
    if (stateIn(call)?.status !== 'running') return { events: orphanCancels(outcome) };
    return await this.#turn(call, async (turn) => {
      const logFailure = watchFailure(turn, outcome);
      this.#recordOutcome(turn, outcome);
      await turn.proceed();
      logFailure?.();
    });
  }

  /** A turn has failed for good, as when its emit is refused. */
  async onFailure({ task, timer, error }: FailedCall, call: Call): Promise<TypedResult & { handled?: boolean }> {
    if ((task ?? timer) === undefined) return this.#skips(call) ? {} : await this.#onFailedEvent(call, error);
    const state = stateIn(call);
    if (state?.status !== 'running') return {};
    const command = timer && commandOfTimer(timer);
    const result = await this.#turn(call, async (turn) => {
      const { run } = turn;
      // Commits only the task's outcome, so that a cancel can undo the step. The run's next timer then hits the same failure.
      if (task !== undefined) this.#recordOutcome(turn, task);
      else if (command?.type === 'cancel') obey(turn, command);
      else if (!run.rules.stopsByLetter) turn.onCommitFailed(error);
      else {
        await noteDeadTimer(turn.cached, messageOf(error));
        if (run.head.stuck?.rejectsCallers) turn.answer();
      }
      if (!run.isStopped) turn.timers.continue = { at: run.nowMs };
    });
    return { ...result, handled: task !== undefined || command?.type === 'cancel' || !rulesOf(state).stopsByLetter };
  }

  /**
   * If only the commit was refused, this commits just the event, and the next timer hits the same failure. As a dead letter, an
   * approval would miss its deadline, a cancel would let the run continue, and a child's start would undo its parent.
   */
  async #onFailedEvent(call: Call, error: unknown): Promise<TypedResult & { handled?: boolean }> {
    const { event } = call;
    // A turn changes the state that it is given.
    const state = copyOf(stateIn(call));
    const isStart = event.type === this.#workflow.startOn;
    if (isStart ? (event.workflowcall ?? this.#workflow.version) === undefined : state?.status !== 'running') return {};
    // If the turn itself throws, as for a schema, the event is at fault.
    const throws = () =>
      this.handle(event, call).then(
        () => false,
        (thrown) => !(thrown instanceof BrokenInvariant),
      );
    if (call.schemaFault !== undefined || (await throws()))
      return isStart ? await this.#onRefusedStart(call, state, error) : {};
    const keep = async (turn: Turn): Promise<void> => {
      const { run } = turn;
      if (!(await this.#record(turn, event, call))) keepEvent(run, event, storedAtMsOf(call, run.nowMs));
      rememberEvent(turn, event);
      if (!run.isStopped) Object.assign(turn.timers, { forget: null, continue: { at: run.nowMs } });
    };
    return { ...(await this.#turn(call, keep, state)), handled: true };
  }

  async #onRefusedStart(call: Call, state: RunHead | WorkflowRun | undefined, error: unknown): Promise<TypedResult> {
    const hasRun = state !== undefined && state.status !== 'not-started';
    if (hasRun ? !this.#workflow.restart : this.#workflow.version === undefined) return {};
    const note = async (turn: Turn): Promise<void> => {
      const { head, nowMs } = turn.run;
      noteRefusal(head, error, nowMs);
      if (!showsRefusal(head)) return;
      turn.hasReplaced = true;
      if (hasRun) turn.timers.forget = { afterMs: this.#workflow.keepMs };
      else expireEarlyEvents(turn);
    };
    return await this.#turn(call, note, state);
  }

  async #turn(call: Call, act: (turn: Turn) => Promise<void>, state = stateIn(call)): Promise<TypedResult> {
    const key = call.key ?? '';
    const cached = await this.#cache.forTurn(key, state, call.entries);
    const { run } = cached;
    cached.token = null;
    return await cached.alone(async () => {
      const turn = new Turn(cached, () => this.#cache.runningIn(key));
      const trace = run.start && traceIdOf(run.start.event);
      this.#dropStaleReplay(
        cached,
        trace === undefined || trace === traceIdOf(call.event) ? 'same trace' : 'other trace',
      );
      run.nowMs = this.#context.clock.now();
      const before = { owner: run.head.owner, held: run.head.held, isPaused: run.head.isPaused };
      const checkInvariants = watchInvariants(run);
      if (isRetried(run.head, call.labels)) turn.retry(run.row.retry);
      const wasHeld = run.head.held?.error;
      const wasStuck = run.head.stuck;
      await act(turn);
      awaitNextUndoAttempt(turn, wasStuck);
      awaitNewerCode(turn, wasStuck);
      giveResults(turn);
      if (beginNext(turn)) await turn.proceed();
      if (run.head.owner !== undefined) await tellParent(turn, before, call);
      checkInvariants();
      const result = turn.result();
      const { held } = run.head;
      if (held && held.error !== wasHeld)
        this.#warn(key, `held ${held.step}`, `it is held until ${wayOutOf(run)}: ${held.error}`, held);
      cached.token = run.head.token;
      this.#cache.keep(key, cached);
      return run.head.status === 'not-started' && run.early.size === 0 && !showsRefusal(run.head)
        ? { ...FORGOTTEN, replies: turn.replies }
        : result;
    });
  }

  #recordOutcome({ run, cached: { replay, services } }: Turn, outcome: TaskOutcome): void {
    const record = run.stepOf(outcome.data as TaskData | undefined);
    for (const cancel of orphanCancels(outcome, run)) run.emit(cancel);
    if (record === undefined) return;
    if (record.undo !== undefined) return endUndo(run, record, outcome);
    const { thenEveryMs } = this.#workflow.retry;
    if (record.kind === 'child') hearChild(run, record, outcome, thenEveryMs);
    else if (record.kind === 'call') endCall(run, record, outcome, thenEveryMs);
    else endStep(run, record, outcome);
    if (record.hasLost && record.status === 'done')
      services.warn(
        'late step',
        `${labelOf(record)} has succeeded after its branch lost a race. It is undone only if the run is`,
      );
    const request = replay?.requests.get(idOf(record));
    if (request !== undefined) replay?.update(request);
  }

  #dropStaleReplay(cached: CachedRun, caller: 'same trace' | 'other trace'): void {
    // Keeps the replay, because only it can tell whether `run` has awaited something that is not a step.
    if (cached.replay?.suspicion || cached.replay?.hasStrayed) return;
    const isTested = this.#context.clock.isVirtual && cached.run.steps.size <= TEST_REPLAY_STEPS_MAX;
    if (isTested || (cached.isInOtherTrace && caller === 'same trace')) cached.replay = null;
    if (cached.replay === null) cached.isInOtherTrace = caller === 'other trace';
  }
}

/** What ends a run's hold. */
function wayOutOf({ head: { stuck, undoing, version }, held: [step], phase }: Run): string {
  if (stuck?.lookAfterMs) return `a process with version ${version} has it`;
  if (stuck?.undo) return 'its undo succeeds, or you cancel it with undo: false';
  if (undoing) return 'you retry it, or cancel it with undo: false';
  // A run that has returned takes no cancel.
  if (phase === 'returning')
    return stuck ? 'you retry it' : 'you retry it or its child, or cancel its child with undo: false';
  if (stuck === undefined && step?.thenEveryMs) return `its ${step.kind ?? 'step'} succeeds`;
  return stuck === undefined && step?.kind === 'child'
    ? 'you retry it or its child, or cancel it'
    : 'you retry or cancel it';
}

function orphanCancels({ data, error }: TaskOutcome, run?: Run): EmittedEvent[] {
  const cancel = error?.code === 'cancelled' ? cancelOfOrphan(data, run) : undefined;
  return cancel === undefined ? [] : [cancel];
}

/** The runtime has checked the state with `RUN_SCHEMA`. */
function stateIn({ state }: { readonly state?: unknown }): RunHead | WorkflowRun | undefined {
  return state as RunHead | WorkflowRun | undefined;
}

function traceIdOf(event: CloudEvent): string | undefined {
  return traceOf(event)?.traceparent.split('-')[1];
}
