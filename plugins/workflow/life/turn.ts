/**
 * One call of the handler for a run. The handler records what has happened, and `proceed` takes the run as far as one commit allows,
 * through the phases of stored/phases.ts. Each phase stops when the commit is full, and a timer continues it.
 */

import { isDeepStrictEqual } from 'node:util';
import { type LaterReply, RequestError, type Timer, type TimerSetting } from '../../../core/hooks/index.ts';
import { traceAndPriorityOf } from '../../runs/attempts.ts';
import { repliesWith } from '../../runs/callers.ts';
import { messageOf, propertiesOf, recordOf, stackOf, UsageError } from '../../runs/errors.ts';
import { idOf, labelOf, ON_FAILURE } from '../../runs/run-state.ts';
import { asStored, check } from '../../runs/values.ts';
import { StepError } from '../context.ts';
import { stuckText } from '../old-rules/dead-letter.ts';
import { deployFault } from '../old-rules/error-classes.ts';
import { withoutLosers } from '../old-rules/lost-waits.ts';
import { beginRewind, resetSteps } from '../old-rules/rewind.ts';
import { findSwallowedEvent } from '../old-rules/swallowed-events.ts';
import type { CachedRun, RunningAttempt } from '../replay/cache.ts';
import { isNewer, noteConsumed } from '../replay/fit.ts';
import { allowFix, nextLookMs, refuseIfIdle } from '../replay/plain-awaits.ts';
import type { Replay, Request } from '../replay/replay.ts';
import { isStartedChild, leaveChild, stopChild } from '../steps/child.ts';
import { Call, cancelChild } from '../steps/send.ts';
import { isDeclared, UnsupportedError } from '../steps/step-error.ts';
import { endNextWait, hasFired } from '../steps/waits.ts';
import type { Rewind } from '../stored/phases.ts';
import { RUN_MAX, type Run, type StoredEvent, type StoredStep } from '../stored/run.ts';
import { awaitsOnFailure, errorOfRun } from './on-failure.ts';
import { awaitsReply, reportOutliving, reportUnread, stopAfter, stopStep } from './stop.ts';
import { abortUndos, undoNext } from './undo.ts';

const NAMED_MAX = 5;

export class Turn {
  readonly cached: CachedRun;
  readonly run: Run;
  readonly replies: LaterReply[] = [];
  readonly timers: Record<string, TimerSetting | null> = {};
  /** This turn's timer. Its data is the deadline that it was set for, so firing it early ends only that wait. */
  timer: Timer | undefined;
  event: StoredEvent | undefined;
  /** Whether this turn has replaced the key's run. */
  hasReplaced = false;
  readonly #running: () => Iterable<RunningAttempt>;
  #wakeAtMs = Infinity;
  /** The pending steps that `run` still asks for. Set only if a deploy has dropped or renamed others. */
  #awaited: ReadonlySet<StoredStep> | undefined;

  constructor(cached: CachedRun, running: () => Iterable<RunningAttempt>) {
    this.cached = cached;
    this.run = cached.run;
    this.#running = running;
  }

  result() {
    const { run, timers, replies } = this;
    const labels = run.labels(this.cached.toUndo?.at(-1), this.#awaited);
    return Object.assign(
      run.takeChanges(),
      { labels, timers, stream: this.hasReplaced ? null : undefined },
      traceAndPriorityOf(run.start?.event),
      replies.length > 0 && { replies },
    );
  }

  async proceed(): Promise<void> {
    const { run } = this;
    const { head } = run;
    // Its timers stay as they are: setting one again would void a dead letter.
    if (run.isStopped) return this.#cancelTimedOut();
    this.timers.forget = null;
    this.#wakeAtMs = Infinity;
    if (head.dueAtMs !== undefined && (head.undoing || this.#isDue(head.dueAtMs))) delete head.dueAtMs;
    if (head.dueAtMs === undefined && (head.retry !== 'resetting' || resetSteps(run))) {
      if (!head.stuck && !head.undoing && !run.result) await this.#advance();
      if (!head.stuck && (head.undoing || run.result)) await this.#finish();
    }
    const atMs = run.isFull || head.stuck || head.retry === 'resetting' ? run.nowMs : this.#wakeAtMs;
    if (head.status !== 'running' || atMs === Infinity || run.isStopped) this.timers.continue = null;
    else this.timers.continue = { at: atMs, data: atMs };
  }

  get isInStep(): boolean {
    return this.#runningAttempts().size > 0;
  }

  /** @param why  becomes the run's error */
  cancel(why: string): void {
    const { head } = this.run;
    head.undoing = 'cancelled';
    head.error = why;
    if (!head.stuck && this.run.pending.size > 0) head.isCancelling = true;
    if (head.stuck) this.cached.replay = null;
    delete head.stuck;
  }

  abortOnCancel(): void {
    for (const { step } of this.#running()) {
      const record = this.run.steps.get(step);
      if (record?.abortOnCancel && record.task !== undefined) stopAfter(this.run, record, 0);
    }
  }

  /** Releases all that is held. Only a run without a `version` continues after a failure. */
  retry(rewind: Rewind): void {
    const { run, cached } = this;
    const { head } = run;
    this.timers.retry = null;
    if (head.stuck || run.held.size > 0) {
      delete head.stuck;
      this.#countRetry();
    }
    if (rewind === 'rewindLater') head.retry ??= 'requested';
    if (rewind !== 'rewind') return;
    const last = run.steps.get(idOf(ON_FAILURE));
    if (last !== undefined) run.remove(last);
    for (const name of ['endedAtMs', 'error', 'stack', 'failure', 'isExpected', 'retry', 'skipsUndo'] as const)
      delete head[name];
    head.status = 'running';
    beginRewind(run, cached.services.warn);
    this.#countRetry();
  }

  #countRetry(): void {
    const { head, held } = this.run;
    head.retries = (head.retries ?? 0) + 1;
    head.held = undefined;
    held.clear();
    Object.assign(this.cached, { replay: null, toUndo: null });
  }

  /** Stops the whole run until a retry. @param why  says why a deploy is at fault */
  hold(error: unknown, why?: string): void {
    const { head, start } = this.run;
    const { stopsByLetter } = this.run.rules;
    // A parent workflow keeps waiting, because an error would undo it.
    const rejectsCallers = stopsByLetter && why === undefined && start?.event.workflowcall === undefined;
    head.stuck = { error: [why, messageOf(error)].filter(Boolean).join(': '), stack: stackOf(error), rejectsCallers };
    if (stopsByLetter) this.cached.services.warn('stuck', stuckText(head.stuck), error);
    else if (this.run.result === undefined) delete head.hasReturned;
  }

  /** The next commit has failed for good. That may be due to the cancel for a child whose pipeline is removed. */
  onCommitFailed(error: unknown): void {
    const { run } = this;
    const children = run.head.skipsUndo ? [...run.pending].filter(isStartedChild) : [];
    if (children.length === 0) return this.hold(error, 'its next commit has failed');
    for (const record of children) if (!run.isFull) leaveChild(run, record, this.cached.services.warn);
  }

  /** Call it after `proceed`. */
  wakeWithin(ms: number): void {
    const at = this.run.nowMs + ms;
    if (this.timers.continue !== undefined && !this.run.isFull && at < this.#wakeAtMs) this.timers.continue = { at };
  }

  /** Gives all callers the run's result or error. */
  answer(): void {
    const { head, result } = this.run;
    const { status, error, stuck } = head;
    const callers = head.callers.splice(0);
    if (status === 'done') return void this.replies.push(...repliesWith(result?.value, callers));
    const message = [error, stuck && stuckText(stuck)].filter(Boolean).join('; then ');
    for (const to of callers) {
      const refusal = new RequestError(status === 'cancelled' ? status : 'failed', message);
      this.replies.push({ to, error: Object.assign(refusal, status === 'failed' && { cause: errorOfRun(head) }) });
    }
  }

  /** Gives `run` everything that it can have now, and starts what it then waits for. */
  async #advance(): Promise<void> {
    const { run } = this;
    const replay = await this.cached.replayed();
    if (replay.misfit !== null) return this.#holdMisfit(replay, replay.misfit);
    let hasClosed = false;
    do {
      while (replay.outcome === null && (await replay.settleNext()));
      if (replay.outcome === null) refuseIfIdle(replay);
      if (replay.outcome === null && replay.misuse === null) {
        hasClosed = this.#closeLosers(replay);
        await this.#record(replay, replay.unrecorded);
      }
      if (replay.outcome !== null || replay.misuse !== null) return await this.#conclude(replay);
    } while (!run.isFull && (hasClosed || (await endNextWait(replay, this.timer, this.event))));
    for (const request of replay.unstarted) {
      const { record } = request;
      if (record === undefined || !run.hasRoomForTask) break;
      // A retry does not wait for `thenEveryMs`.
      if (record.heldIn === undefined && !this.#isDue(record.dueAtMs ?? 0)) continue;
      request.start?.(run, record);
      replay.update(request);
    }
    this.#tryHeldSteps(replay);
    this.#wakeAtMs = Math.min(this.#wakeAtMs, replay.waiting.nextDeadlineMs, run.nowMs + nextLookMs(replay));
    if (run.pending.size > replay.open.size)
      this.#awaited = new Set([...run.pending].filter((record) => replay.requests.has(idOf(record))));
  }

  /** For `thenEveryMs`. A step stays held until an attempt succeeds. A call or a child continues as after a retry. */
  #tryHeldSteps({ requests }: Replay): void {
    const { run } = this;
    for (const record of [...run.held]) {
      const isTrying = record.kind === undefined && record.task !== undefined;
      if (record.thenEveryMs === undefined || isTrying || !this.#isDue(record.dueAtMs ?? 0)) continue;
      if (run.hasRoomForTask) requests.get(idOf(record))?.start?.(run, record);
    }
  }

  /** If the replay has hit a bug, this reports the bug, which is the likelier cause of the missing steps. */
  #holdMisfit({ misuse, outcome }: Replay, misfit: string): void {
    const error = misuse ?? propertiesOf(outcome).error;
    if (error === undefined || isDeclared(error) || isNewer(this.cached)) this.hold(misfit);
    else this.hold(error, 'run has failed at a point that it had already passed');
  }

  /** @returns whether one of them has ended */
  #closeLosers(replay: Replay): boolean {
    const { size } = replay.losers;
    const running = size > 0 ? this.#runningAttempts() : undefined;
    for (const request of replay.losers) {
      const { record } = request;
      if (record === undefined || this.run.isFull) break;
      if (request.hasLost) record.hasLost = true;
      if (isStartedChild(record)) this.#stopChild(record, request instanceof Call ? request.undoer : undefined);
      else stopStep(this.run, record, (!record.abortOnCancel && running?.get(request.id)) || 0);
      if (record.status !== 'pending') replay.update(request);
    }
    return replay.losers.size < size;
  }

  #stopChild(record: StoredStep, undoer?: Call['undoer']): void {
    stopChild(this.run, record, { isDue: this.#isDue, warn: this.cached.services.warn, undoer });
  }

  /** A run that is stopped still cancels a child whose time is over. Otherwise the child would work until somebody retries the run. */
  #cancelTimedOut(): void {
    for (const record of this.run.pending) if (record.stop?.sent === 0 && !this.run.isFull) this.#stopChild(record);
  }

  #show(replay: Replay): void {
    if (replay.shown !== undefined && !isDeepStrictEqual(replay.shown.value, this.run.extras.shown?.value))
      this.run.setExtra('shown', replay.shown);
    replay.shown = undefined;
  }

  /** @returns false if the commit is full before all have their records */
  async #record(replay: Replay, requests: Iterable<Request>): Promise<boolean> {
    const { run } = this;
    try {
      for (const request of requests) {
        if (run.isFull) return false;
        if (request.record?.hasLost && replay.isBlocked) continue;
        if (request.record === undefined && (run.steps.size >= RUN_MAX.steps || run.head.bytes > RUN_MAX.bytes)) {
          const limit = `a run holds at most ${RUN_MAX.steps} steps and ${RUN_MAX.bytes} bytes`;
          throw new UnsupportedError(`${labelOf(request)} does not fit, because ${limit}: split the work with call`);
        }
        await request.begin(run);
        replay.update(request);
      }
    } catch (error) {
      if (!(error instanceof UsageError)) throw error;
      replay.refuse(error);
    } finally {
      noteConsumed(replay);
      this.#show(replay);
    }
    return true;
  }

  #emitRest(replay: Replay): Promise<boolean> {
    return this.#record(
      replay,
      [...replay.unrecorded].filter(({ kind }) => kind === 'emit'),
    );
  }

  /** `run` has returned or thrown, or has misused its context. */
  async #conclude(replay: Replay): Promise<void> {
    const { head } = this.run;
    const { outcome } = replay;
    const errorOf = (): unknown => replay.misuse ?? propertiesOf(outcome).error;
    const returned = outcome !== null && 'value' in outcome ? outcome : null;
    const { holdsErrors } = this.run.rules;
    if (!replay.isRepeating) this.#show(replay);
    allowFix(replay);
    // Nothing is recorded, so the fix is free to take another path from here.
    if (holdsErrors && (returned === null || replay.misuse !== null) && !isDeclared(errorOf()))
      return this.hold(errorOf());
    const fault = returned === null && !holdsErrors ? deployFault(replay, errorOf()) : undefined;
    if (fault !== undefined) return this.hold(errorOf(), fault);
    const swallowed = holdsErrors ? findSwallowedEvent(replay, returned === null ? 'fail' : 'return') : undefined;
    if (swallowed !== undefined) {
      head.reportedUpTo = head.order;
      return this.hold(swallowed);
    }
    if (returned !== null) head.hasReturned = true;
    if (!(await this.#emitRest(replay))) return;
    if (returned !== null && replay.misuse === null) return await this.#onReturn(replay, returned.value);
    const error = errorOf();
    if (head.hasReturned || error instanceof (holdsErrors ? UsageError : UnsupportedError)) return this.hold(error);
    const step = error instanceof StepError ? error.step : undefined;
    const failure = { error: messageOf(error), stack: stackOf(error), failure: { ...recordOf(error), step } };
    Object.assign(head, { undoing: 'failed' }, failure);
    if (step === undefined && propertiesOf(error).retryable === false && !(error instanceof UsageError))
      head.isExpected = true;
    replay.services.warn('failed', `the run has failed: ${head.error}`, error);
  }

  async #onReturn(replay: Replay, returned: unknown): Promise<void> {
    const { workflow, warn } = replay.services;
    const what = 'the result of run';
    try {
      const value = asStored(returned, what, (found) => warn('Buffer', `${what} has ${found}`));
      const checked = await check(workflow.reply, value, what);
      if ('error' in checked) throw checked.error;
      this.run.setResult({ value });
    } catch (error) {
      return this.hold(error);
    }
    const isForgotten = (request: Request) =>
      request.kind !== 'emit' && (replay.open.has(request) || !request.use.isAwaited);
    this.#reportForgotten(replay, [...replay.requests.values()].filter(isForgotten));
  }

  #reportForgotten(replay: Replay, requests: readonly Request[]): void {
    const { services, unrecorded } = replay;
    const names = withoutLosers(replay, requests)
      .filter(({ hasLost }) => !hasLost)
      .map(labelOf);
    unrecorded.clear();
    if (names.length === 0) return;
    const named =
      names.slice(0, NAMED_MAX).join(', ') + (names.length > NAMED_MAX ? ` and ${names.length - NAMED_MAX} more` : '');
    const fix = 'Use race instead of Promise.race, or put await before it, and use for...of or map instead of forEach';
    const text = `${named} ${names.length > 1 ? 'are' : 'is'} not awaited: run has returned, and what has not started is left out`;
    services.warn(`await ${names[0]}`, `${text}. ${fix}`);
  }

  async #finish(): Promise<void> {
    const { run, cached } = this;
    const { head } = run;
    if (!run.steps.has(idOf(ON_FAILURE))) {
      if ((head.isCancelling || run.result) && !(await this.#passOnResults())) return;
      if (!this.#stopSteps()) return;
      delete head.isCancelling;
      if (head.skipsUndo) abortUndos(cached);
      else if (head.undoing && (await undoNext(cached, this.#isDue)) !== undefined) return;
    }
    if (awaitsOnFailure(cached)) return;
    Object.assign(head, { status: head.undoing ?? 'done', undoing: undefined, endedAtMs: run.nowMs });
    if (head.status !== 'done' && head.retry === 'requested') {
      this.retry('rewind');
      this.#wakeAtMs = run.nowMs;
      return;
    }
    reportUnread(run, cached.services.warn);
    this.timers.forget = { afterMs: cached.services.workflow.keepMs };
    this.answer();
  }

  /**
   * The steps that an ending run waits for still continue `run`, but nothing new starts. A cancel thus lets the emits after a step
   * through, and is too late if that was the last step.
   * @returns whether the run can continue to end
   */
  async #passOnResults(): Promise<boolean> {
    const { run } = this;
    const replay = await this.cached.replayed();
    if (replay.misfit !== null) return true;
    while ((replay.outcome === null || run.result) && (await replay.settleNext()));
    if (run.result) {
      this.#reportForgotten(
        replay,
        [...replay.unrecorded].filter(({ record }) => record === undefined),
      );
      return true;
    }
    // New code that returns early, or emits, does not overrule the cancel.
    if (replay.isRepeating) return await this.#record(replay, [...replay.unrecorded].filter(isPendingEmit));
    if (replay.outcome === null || 'error' in replay.outcome) return await this.#emitRest(replay);
    Object.assign(run.head, { undoing: undefined, error: undefined, isCancelling: undefined, skipsUndo: undefined });
    replay.services.warn('late cancel', 'its cancel is ignored: run has returned after the step that was running');
    await this.#conclude(replay);
    return run.result !== undefined;
  }

  /** Lets running attempts finish, and abandons everything else. @returns true once nothing is left */
  #stopSteps(): boolean {
    const { run } = this;
    const { warn } = this.cached.services;
    const running = this.#runningAttempts();
    for (const record of run.pending) {
      if (run.isFull) return false;
      // It may have started since the cancel.
      const isAborted = record.abortOnCancel && run.head.undoing === 'cancelled';
      if (isStartedChild(record)) this.#stopChild(record);
      else if (!awaitsReply(run, record, this.#isDue, warn)) {
        reportOutliving(run, record, warn);
        stopStep(run, record, (!isAborted && running.get(idOf(record))) || 0);
      }
    }
    if (run.pending.size > 0) return false;
    if (!run.head.undoing || this.cached.toUndo !== null) return true;
    for (const record of run.steps.values()) if (!run.isFull) cancelChild(run, record);
    return !run.isFull;
  }

  /** The number of each running attempt, by step. */
  #runningAttempts(): ReadonlyMap<string, number> {
    return new Map(Array.from(this.#running(), ({ step, attempt }) => [step, attempt]));
  }

  /** If it is not due, the run wakes for it. */
  readonly #isDue = (atMs: number): boolean => {
    if (atMs <= this.run.nowMs || hasFired(this.timer, atMs)) return true;
    this.#wakeAtMs = Math.min(this.#wakeAtMs, atMs);
    return false;
  };
}

/** Data format 6 has committed an emit in the turn after its step. */
function isPendingEmit({ kind, record }: Request): boolean {
  return kind === 'emit' && record?.dueAtMs !== undefined;
}
