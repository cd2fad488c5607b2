/**
 * A workflow as a handler: a step is a task, its record is an entry, and the run's status is a label. Each method records what has
 * happened to the run, and turn.ts continues from there.
 *
 * A key has three timers: `continue` for its next deadline, `forget` after its end, and `retry` from `retryRun`.
 */

import {
  type CloudEvent,
  type FailedCall,
  type HandlerContext,
  type Handling,
  type KeyAccess,
  NonRetryableError,
  type Task,
  type TaskContext,
  type TaskOutcome,
  type Timer,
  type TypedResult,
  traceOf,
} from '../../core/hooks/index.ts';
import { type CachedRun, RunCache } from './cache.ts';
import { addEarlyEvent, expireEarlyEvents, keepEvent, takeEarlyCancel } from './early-events.ts';
import { messageOf, propertiesOf } from './errors.ts';
import { idsOfRun } from './ids.ts';
import type { Workflow } from './replay.ts';
import { isRetried } from './retry.ts';
import type { RunHead, StoredStep, TaskData } from './run.ts';
import { idOf, labelOf, type WorkflowRun } from './run-state.ts';
import { catchRejections } from './scope.ts';
import { endCall, Send } from './send.ts';
import { endStep, Step, skipped } from './step.ts';
import { stuckText, Turn } from './turn.ts';
import { endUndo, findUndo } from './undo.ts';
import { check, copyOf, sizeOf, writeOutput } from './values.ts';

const CALLERS_MAX = 100;
const WARN_EVERY_MS = 10_000;
const WARN_KINDS_MAX = 1000;
/** Tests replay at every turn, which takes time with the square of the steps. */
const TEST_REPLAY_STEPS_MAX = 200;
const FORGOTTEN = { state: null, entries: null, labels: null, timers: { continue: null, forget: null } } as const;

type Call = Handling & KeyAccess;

export class WorkflowHandler {
  readonly #workflow: Workflow;
  readonly #context: HandlerContext;
  readonly #cache: RunCache;
  /** By kind: the elapsed time of the last warning, and how many were left out since. */
  readonly #warned = new Map<string, { readonly atMs: number; more: number }>();

  constructor(workflow: Workflow, context: HandlerContext) {
    this.#workflow = workflow;
    this.#context = context;
    this.#cache = new RunCache(
      (key) => ({ workflow, key, log: context.log, warn: this.#warn.bind(this, key) }),
      context.cache,
    );
    catchRejections();
  }

  async handle(event: CloudEvent, call: Call): Promise<TypedResult> {
    const { startOn, cancelOn } = this.#workflow;
    const state = stateIn(call);
    const ignore = () =>
      this.#warn(call.key, `late ${event.type}`, `event ${JSON.stringify(event.type)} is ignored: the run has ended`);
    if (event.type !== startOn && state !== undefined && hasEnded(state) && !isRetried(state, call.labels)) {
      ignore();
      return {};
    }
    return await this.#turn(call, async (turn) => {
      const { head, nowMs } = turn.run;
      if (head.status === 'not-started') expireEarlyEvents(turn);
      if (event.type === startOn) {
        await this.#recordStart(turn, event, call);
        const isAnswered = hasEnded(head) || (head.stuck?.hasLetter && head.stuck.rejectsCallers);
        return isAnswered ? turn.answer() : await turn.proceed();
      }
      const isCancel = event.type === cancelOn && head.status === 'running';
      if (isCancel) turn.abortOnCancel();
      if (isCancel && head.retry === 'requested') delete head.retry;
      if (head.undoing || head.hasReturned) return ignore();
      if (!isCancel) return await addEarlyEvent(turn, event, storedAtMsOf(call, nowMs));
      turn.cancel();
      await turn.proceed();
    });
  }

  async #recordStart(turn: Turn, event: CloudEvent, call: Call): Promise<void> {
    const caller = call.replyLater();
    const { run } = turn;
    const { head } = run;
    const { warn } = turn.cached.services;
    if (head.status === 'not-started') {
      const stored = copyOf(event);
      const checked = await check(this.#workflow.input, stored.data, 'the event that starts the run');
      if ('error' in checked) throw checked.error;
      Object.assign(head, { status: 'running', ...idsOfRun(this.#context.pipeline, call), startedAtMs: run.nowMs });
      head.bytes += sizeOf(stored.data);
      run.setStart({ event: stored, output: writeOutput(stored.data, checked.value) });
      if (takeEarlyCancel(turn, storedAtMsOf(call, run.nowMs))) turn.cancel();
    } else if (caller === null) {
      if (event.id !== run.start?.event.id || event.source !== run.start.event.source)
        warn('repeat', `event ${JSON.stringify(event.type)} starts nothing: the key already has a run`);
    } else if (event.workflowcall === 'retry') requestRetry(turn);
    if (caller !== null && head.callers.push(caller) > CALLERS_MAX)
      turn.replies.push({ to: head.callers.shift(), error: 'too many requests wait for this run: send yours again' });
  }

  async onTimer(timer: Timer, call: Call): Promise<TypedResult> {
    const state = stateIn(call);
    if (state === undefined || (timer.name === 'forget' && hasEnded(state) && !isRetried(state, call.labels)))
      return FORGOTTEN;
    return await this.#turn(call, async (turn) => {
      const { head, nowMs } = turn.run;
      turn.timer = timer;
      if (timer.name === 'retry' && (head.undoing ?? head.status) === 'failed') requestRetry(turn);
      if (head.stuck && !head.stuck.hasLetter && timer.name !== 'retry')
        throw new NonRetryableError(stuckText(head.stuck));
      if (head.stuck) unstick(turn);
      if (head.status === 'not-started') expireEarlyEvents(turn);
      else if (head.status === 'running') await turn.proceed();
      else {
        // A repair has ended the run.
        turn.timers.forget = { at: (head.endedAtMs ?? nowMs) + this.#workflow.keepMs };
        turn.answer();
      }
    });
  }

  async runTask({ key, data }: Task<TaskData>, task: TaskContext): Promise<unknown> {
    const { signal, attempt, entries } = task;
    const state = stateIn(task);
    if (state?.status !== 'running' || 'steps' in state) throw skipped('its run is gone');
    const onEnd = this.#cache.noteRunning(key, { step: data.step, attempt });
    signal.addEventListener('abort', onEnd);
    try {
      const cached = await this.#cache.forTask(key, state, entries);
      const record = cached.run.stepOf(data);
      if (record === undefined || (record.undo === undefined && attempt > (record.lastAttempt ?? Infinity)))
        throw skipped('its run no longer waits for it');
      const step = await cached.alone(() => this.#findStep(cached, record));
      signal.throwIfAborted();
      if (record.undo !== undefined) return await step.undo(record, task);
      return await step.attempt(record, task, () => this.#cache.peek(key)?.stepOf(data)?.lastAttempt !== undefined);
    } finally {
      onEnd();
    }
  }

  async #findStep(cached: CachedRun, record: StoredStep): Promise<Step> {
    this.#dropStaleReplay(cached, 'same trace');
    if (record.undo !== undefined) {
      const found = await findUndo(cached, record);
      if (typeof found === 'string') throw new NonRetryableError(found);
      return found;
    }
    const replay = await cached.replayed();
    while (replay.outcome === null && (await replay.settleNext()));
    const request = replay.requests.get(idOf(record));
    if (request instanceof Step) return request;
    throw skipped('the deployed code does not reach this step, which starts again once it does');
  }

  async onTask(outcome: TaskOutcome<unknown, TaskData>, call: Call): Promise<TypedResult> {
    if (stateIn(call)?.status !== 'running') return {};
    return await this.#turn(call, async (turn) => {
      recordOutcome(turn, outcome);
      await turn.proceed();
    });
  }

  /** A turn has failed for good, as when its emit is refused. */
  async onFailure({ task, timer, error }: FailedCall, call: Call): Promise<TypedResult & { handled?: boolean }> {
    if ((task ?? timer) === undefined) return await this.#onFailedEvent(call);
    if (stateIn(call)?.status !== 'running') return {};
    const result = await this.#turn(call, async (turn) => {
      const { run } = turn;
      if (task !== undefined) {
        // The outcome is committed alone, so a cancel can undo the step. The timer then meets the same failure.
        recordOutcome(turn, task);
        if (!run.head.stuck?.hasLetter) turn.timers.continue = { at: run.nowMs };
        return;
      }
      if (!run.head.stuck && !run.head.undoing) await noteRefusal(turn.cached, messageOf(error)).catch(() => {});
      run.head.stuck = { error: messageOf(error), ...run.head.stuck, hasLetter: true };
      for (const record of run.steps.values())
        if (record.undo?.status === 'failed') Object.assign(run.save(record).undo ?? {}, { status: 'stuck' });
      if (run.head.stuck.rejectsCallers) turn.answer();
    });
    return { ...result, handled: task !== undefined };
  }

  /**
   * If only its commit was refused, the event is committed alone, and the timer then meets the same failure. As a dead letter, an
   * approval would miss its deadline, a cancel would let the run continue, and a child's start would undo its parent.
   */
  async #onFailedEvent(call: Call): Promise<TypedResult & { handled?: boolean }> {
    const { event } = call;
    // A turn changes the state that it is given.
    const state = copyOf(stateIn(call));
    const isStart = event.type === this.#workflow.startOn;
    if (isStart ? event.workflowcall === undefined : state?.status !== 'running') return {};
    // If the turn itself throws, as for a schema, the event is at fault.
    if ((await this.handle(event, call).catch(() => null)) === null) return {};
    const keep = async (turn: Turn): Promise<void> => {
      const { head, nowMs } = turn.run;
      if (isStart) {
        await this.#recordStart(turn, event, call);
        turn.timers.forget = null;
      } else if (head.undoing || head.hasReturned) return;
      else if (event.type === this.#workflow.cancelOn) {
        turn.abortOnCancel();
        turn.cancel();
      } else keepEvent(turn.run, event, storedAtMsOf(call, nowMs));
      if (!head.stuck?.hasLetter) turn.timers.continue = { at: nowMs };
    };
    return { ...(await this.#turn(call, keep, state)), handled: true };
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
      if (isRetried(run.head, call.labels)) turn.retry();
      await act(turn);
      const result = turn.result();
      cached.token = run.head.token;
      this.#cache.keep(key, cached);
      return run.head.status === 'not-started' && run.early.size === 0 ? FORGOTTEN : result;
    });
  }

  #dropStaleReplay(cached: CachedRun, caller: 'same trace' | 'other trace'): void {
    const isTested = this.#context.clock.isVirtual && cached.run.steps.size <= TEST_REPLAY_STEPS_MAX;
    if (isTested || (cached.isInOtherTrace && caller === 'same trace')) cached.replay = null;
    if (cached.replay === null) cached.isInOtherTrace = caller === 'other trace';
  }

  /** An outage fails the same step of many runs, so each kind is logged only now and then. */
  #warn(key: string | null, kind: string, text: string, error?: unknown): void {
    const { clock, log } = this.#context;
    const last = this.#warned.get(kind);
    if (last !== undefined && clock.elapsedMs() - last.atMs < WARN_EVERY_MS) return void last.more++;
    if (this.#warned.size >= WARN_KINDS_MAX) this.#warned.clear();
    this.#warned.set(kind, { atMs: clock.elapsedMs(), more: 0 });
    const more = last?.more ? ` (and ${last.more} more like this)` : '';
    const { stack } = propertiesOf(error);
    log.warn(`run ${JSON.stringify(key)}: ${text}${more}`, typeof stack === 'string' ? stack : undefined);
  }
}

/** The runtime has checked the state with `RUN_SCHEMA`. */
function stateIn({ state }: { readonly state?: unknown }): RunHead | WorkflowRun | undefined {
  return state as RunHead | WorkflowRun | undefined;
}

/** A topic in memory has no records, and so no timestamps. */
function storedAtMsOf({ timeMs, event }: Call, nowMs: number): number {
  return Math.min(nowMs, timeMs ?? (Date.parse(event.time ?? '') || nowMs));
}

function hasEnded({ status }: Pick<RunHead, 'status'>): boolean {
  return status !== 'not-started' && status !== 'running';
}

function traceIdOf(event: CloudEvent): string | undefined {
  return traceOf(event)?.traceparent.split('-')[1];
}

function recordOutcome({ run, cached: { replay } }: Turn, outcome: TaskOutcome): void {
  const record = run.stepOf(outcome.data as TaskData | undefined);
  if (record === undefined) return;
  if (record.undo !== undefined) return endUndo(run, record, outcome);
  if (record.kind === 'call') endCall(run, record, outcome);
  else endStep(run, record, outcome);
  const request = replay?.requests.get(idOf(record));
  if (request !== undefined) replay?.update(request);
}

/** A run that is being undone finishes that first. */
function requestRetry(turn: Turn): void {
  const { head } = turn.run;
  if (head.status === 'failed' || head.status === 'cancelled') turn.retry();
  else if (head.undoing) head.retry ??= 'requested';
  if (head.stuck) unstick(turn);
}

function unstick({ run, cached }: Turn): void {
  delete run.head.stuck;
  cached.replay = null;
}

/** Names the first event that the refused turn would have sent. */
async function noteRefusal(cached: CachedRun, error: string): Promise<void> {
  const replay = await cached.replayed();
  while (replay.outcome === null && (await replay.settleNext()));
  const sent = [...replay.unrecorded].filter((request) => request instanceof Send);
  const [first] = sent;
  if (first === undefined) return;
  if (first.kind === 'emit') cached.run.begin(first, { error });
  const what = `${labelOf(first)} to topic ${first.topicName}${sent.length > 1 ? ', or one after it,' : ''}`;
  cached.services.warn(
    'refused',
    `${what} is not committed: ${error}. The run continues when you redrive its dead letter`,
  );
}
