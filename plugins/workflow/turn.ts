/**
 * One call of the handler for a run. The handler records what has happened, and `proceed` takes the run as far as one commit allows:
 *
 *     advance ─┬─ run returns ─────────────▶ wait for running steps ──────────▶ done
 *        ▲     └─ run throws, or a cancel ─▶ wait for running steps ─▶ undo ──▶ failed, cancelled
 *        └─────────────────────────────── reset steps ◀── retryRun ─────────────┘
 *
 * Each phase stops when the commit is full, and a timer continues it. A run that cannot continue is stuck: it waits for a redrive.
 */

import {
  faultInReply,
  type LaterReply,
  RequestError,
  type Timer,
  type TimerSetting,
  traceOf,
} from '../../core/hooks/index.ts';
import type { CachedRun, RunningAttempt } from './cache.ts';
import { messageOf, propertiesOf, UnsupportedError, UsageError } from './errors.ts';
import type { Replay, Request } from './replay.ts';
import { beginRetry, resetSteps } from './retry.ts';
import { RUN_MAX, type Run, type StoredEvent, type StoredStep } from './run.ts';
import { idOf, labelOf } from './run-state.ts';
import { cancelChild } from './send.ts';
import { undoNext } from './undo.ts';
import { asStored, check } from './values.ts';
import { endNextWait, hasFired } from './waits.ts';

/** Of all replies in one commit. */
const REPLIES_CHARS_MAX = 26_000_000;
const NAMED_MAX = 5;

export class Turn {
  readonly cached: CachedRun;
  readonly run: Run;
  readonly replies: LaterReply[] = [];
  readonly timers: Record<string, TimerSetting | null> = {};
  /** Its data is the time that it was set for. So firing it early ends the wait that it belongs to, and no other. */
  timer: Timer | undefined;
  event: StoredEvent | undefined;
  readonly #running: () => Iterable<RunningAttempt>;
  #wakeAtMs = Infinity;
  /** Set if a deploy has dropped or renamed some of the pending steps: the others. */
  #awaited: ReadonlySet<StoredStep> | undefined;

  constructor(cached: CachedRun, running: () => Iterable<RunningAttempt>) {
    this.cached = cached;
    this.run = cached.run;
    this.#running = running;
  }

  result() {
    const { run, timers, replies } = this;
    const labels = run.labels(this.cached.toUndo?.at(-1), this.#awaited);
    const trace = (run.start && traceOf(run.start.event)) ?? undefined;
    return Object.assign(run.takeChanges(), { labels, timers, trace }, replies.length > 0 && { replies });
  }

  async proceed(): Promise<void> {
    const { run } = this;
    const { head } = run;
    // Setting the timer again would void its dead letter.
    if (head.stuck?.hasLetter) return;
    this.timers.forget = null;
    if (head.retry !== 'resetting' || resetSteps(run)) {
      if (!head.stuck && !head.undoing && !run.result) await this.#advance();
      if (!head.stuck && (head.undoing || run.result)) await this.#finish();
    }
    const atMs = run.isFull || head.stuck || head.retry === 'resetting' ? run.nowMs : this.#wakeAtMs;
    if (head.status !== 'running' || atMs === Infinity) this.timers.continue = null;
    else this.timers.continue = { at: atMs, data: atMs };
  }

  cancel(): void {
    const { head } = this.run;
    head.undoing = 'cancelled';
    head.error = `the run was cancelled by event ${JSON.stringify(this.cached.services.workflow.cancelOn)}`;
    if (!head.stuck && this.run.pending.size > 0) head.isCancelling = true;
    delete head.stuck;
  }

  abortOnCancel(): void {
    for (const { step } of this.#running()) {
      const record = this.run.steps.get(step);
      if (record?.abortOnCancel && record.task !== undefined) this.#stopAfter(record, 0);
    }
  }

  retry(): void {
    beginRetry(this.run, this.cached.services.warn);
    Object.assign(this.cached, { replay: null, toUndo: null });
    this.timers.retry = null;
  }

  /** Gives all callers the run's result or error. */
  answer(): void {
    const { head, result } = this.run;
    const callers = head.callers.splice(0);
    if (callers.length === 0) return;
    const reply = result?.value;
    const json = JSON.stringify(reply) ?? '';
    for (const [at, to] of callers.entries()) {
      const fault = at * json.length > REPLIES_CHARS_MAX ? 'too many requests wait' : faultInReply(to, json);
      this.replies.push(head.status === 'done' && fault === null ? { to, reply } : { to, error: this.#refusal(fault) });
    }
  }

  #refusal(fault: string | null): RequestError {
    const { status, error, stuck } = this.run.head;
    const message =
      status === 'done'
        ? `the run is done, but ${fault}: read its result with stateOf`
        : [error, stuck && stuckText(stuck)].filter(Boolean).join('; then ');
    return new RequestError(status === 'cancelled' ? 'cancelled' : 'failed', message);
  }

  /** Gives `run` everything that it can have now, and starts what it then waits for. */
  async #advance(): Promise<void> {
    const { run } = this;
    const replay = await this.cached.replayed();
    do {
      while (replay.outcome === null && (await replay.settleNext()));
      if (replay.outcome === null && replay.open.size === 0) {
        const fix = 'move it into a step, because run is called again from the top';
        replay.refuse(new UsageError(`run awaits something other than step, sleep or waitFor: ${fix}`));
      }
      if (replay.outcome === null && replay.misuse === null) await this.#record(replay, replay.unrecorded);
      if (replay.outcome !== null || replay.misuse !== null) return await this.#conclude(replay);
    } while (!run.isFull && (await endNextWait(replay, this.timer, this.event)));
    for (const request of replay.unstarted) {
      const { record } = request;
      if (record === undefined || !run.hasRoomForTask) break;
      if (!this.#isDue(record.dueAtMs ?? 0)) continue;
      request.start?.(run, record);
      replay.update(request);
    }
    this.#wakeAtMs = Math.min(this.#wakeAtMs, replay.waiting.nextDeadlineMs);
    if (run.pending.size > replay.open.size)
      this.#awaited = new Set([...run.pending].filter((record) => replay.requests.has(idOf(record))));
  }

  /** @returns false if the commit is full before all have their records */
  async #record(replay: Replay, requests: Iterable<Request>): Promise<boolean> {
    const { run } = this;
    try {
      for (const request of requests) {
        if (run.isFull) return false;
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
    const deployFault = returned === null ? replay.deployFault(errorOf()) : undefined;
    if (deployFault !== undefined) return this.#getStuck(errorOf(), deployFault);
    if (returned !== null) head.hasReturned = true;
    if (!(await this.#emitRest(replay))) return;
    if (returned !== null && replay.misuse === null) return await this.#onReturn(replay, returned.value);
    const error = errorOf();
    if (head.hasReturned || error instanceof UnsupportedError) return this.#getStuck(error);
    head.undoing = 'failed';
    head.error = messageOf(error);
    if (propertiesOf(error).retryable === false && !(error instanceof UsageError)) head.isExpected = true;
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
      return this.#getStuck(error);
    }
    const isForgotten = (request: Request) =>
      request.kind !== 'emit' && (replay.open.has(request) || !request.use.isAwaited);
    this.#reportForgotten(replay, [...replay.requests.values()].filter(isForgotten));
  }

  #reportForgotten(replay: Replay, requests: readonly Request[]): void {
    const { services, unrecorded } = replay;
    const wonAt = requests.length === 0 ? 0 : orderOfLastWinner(replay);
    // `waitFor(type).then(…)` listens for an event that need not come. A wait in `Promise.all` or a helper loses a race unnoticed.
    const mayStayOpen = ({ kind, use, record }: Request) =>
      kind === 'waitFor' && use.isAwaited && (use.awaits === 0 || (record !== undefined && record.order < wonAt));
    const names = requests.filter((request) => !mayStayOpen(request) && !request.use.hasLost).map(labelOf);
    unrecorded.clear();
    if (names.length === 0) return;
    const named =
      names.slice(0, NAMED_MAX).join(', ') + (names.length > NAMED_MAX ? ` and ${names.length - NAMED_MAX} more` : '');
    const fix = 'Unless it has lost a race, put await before it, and use for...of or map instead of forEach';
    const text = `${named} ${names.length > 1 ? 'are' : 'is'} not awaited: run has returned, and what has not started is left out`;
    services.warn(`await ${names[0]}`, `${text}. ${fix}`);
  }

  /** @param deployFault  says why a deploy is at fault. Callers then keep waiting, as a parent always does: an error would undo it */
  #getStuck(error: unknown, deployFault?: string): void {
    const { head, start } = this.run;
    const rejectsCallers = deployFault === undefined && start?.event.workflowcall === undefined;
    head.stuck = { error: [deployFault, messageOf(error)].filter(Boolean).join(': '), rejectsCallers };
    this.cached.services.warn('stuck', stuckText(head.stuck), error);
  }

  async #finish(): Promise<void> {
    const { run, cached } = this;
    const { head } = run;
    if ((head.isCancelling || run.result) && !(await this.#passOnResults())) return;
    if (!this.#stopSteps()) return;
    delete head.isCancelling;
    if (head.undoing && (await undoNext(cached, (atMs) => this.#isDue(atMs))) !== undefined) return;
    if (head.undoing && head.retry === 'requested') return this.retry();
    Object.assign(head, { status: head.undoing ?? 'done', undoing: undefined, endedAtMs: run.nowMs });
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
    Object.assign(run.head, { undoing: undefined, error: undefined, isCancelling: undefined });
    replay.services.warn('late cancel', 'its cancel is ignored: run has returned after the step that was running');
    await this.#conclude(replay);
    return run.result !== undefined;
  }

  /** Lets running attempts finish, and abandons everything else. @returns true once nothing is left */
  #stopSteps(): boolean {
    const { run } = this;
    const running = new Map(Array.from(this.#running(), ({ step, attempt }) => [step, attempt]));
    for (const record of run.pending) {
      if (run.isFull) return false;
      if (record.kind === undefined && record.task !== undefined) {
        if (record.lastAttempt === undefined) this.#stopAfter(record, running.get(idOf(record)) ?? 0);
      } else if (run.isUncommitted(record)) run.remove(record);
      else {
        run.abortTask(record);
        run.end(record, 'abandoned');
        if (run.head.undoing) cancelChild(run, record);
      }
    }
    if (run.pending.size > 0) return false;
    if (!run.head.undoing || this.cached.toUndo !== null) return true;
    for (const record of run.steps.values()) if (!run.isFull) cancelChild(run, record);
    return !run.isFull;
  }

  #stopAfter(record: StoredStep, lastAttempt: number): void {
    this.run.save(Object.assign(record, { lastAttempt }));
    if (lastAttempt === 0) this.run.abortTask(record);
  }

  /** For a backoff without a task, as after an upgrade. If it is not due, the run wakes for it. */
  #isDue(atMs: number): boolean {
    if (atMs <= this.run.nowMs || hasFired(this.timer, atMs)) return true;
    this.#wakeAtMs = Math.min(this.#wakeAtMs, atMs);
    return false;
  }
}

/** Of the requests that may have won a race. */
function orderOfLastWinner({ requests }: Replay): number {
  let last = 0;
  for (const { use, record } of requests.values()) if (use.isReceived) last = Math.max(last, record?.order ?? 0);
  return last;
}

/** Data format 6 has committed an emit in the turn after its step. */
function isPendingEmit({ kind, record }: Request): boolean {
  return kind === 'emit' && record?.dueAtMs !== undefined;
}

export function stuckText({ error }: { readonly error: string }): string {
  return `${error}. Redrive its dead letter to continue`;
}
