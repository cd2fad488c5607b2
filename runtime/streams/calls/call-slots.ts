/**
 * Runs the calls of one step `mapAsync` in its slots. Each is an attempt like a handler's (E410), and poison.ts decides what follows a
 * failed one.
 *
 *     waiting ──▶ running ──▶ ended
 *                  ▲   │
 *                  │   ▼
 *              due ◀── retrying
 *
 * A call keeps its slot through its retries. So a service that is down gets no more calls than there are slots.
 */

import type { Delivery } from '../../../core/events/contracts.ts';
import type { CallCounts } from '../../../core/events/operators/stream-status.ts';
import { type Failure, failureOf, timeoutFailure } from '../../../core/events/results/failure.ts';
import { errorFrom } from '../../../core/events/results/task-changes.ts';
import type { FailureStreaks } from '../../../core/events/scheduling/failure-streaks.ts';
import { decideAfterFailure, type EventRetryPolicy, type Outage } from '../../../core/events/scheduling/poison.ts';
import { OtherCalls } from '../../../core/events/scheduling/quick-retry.ts';
import { type CallingStep, RemoteCallError, type ValueCall } from '../../../core/hooks/step-calls.ts';
import { Fifo } from '../../../core/kit/fifo.ts';
import { resolveSettings } from '../../../core/kit/resolve-settings.ts';
import { Attempt, type Caller, type Ending } from '../../events/shared/attempt.ts';
import { logRetry } from '../../events/shared/retry-log.ts';
import { type Seams, systemTimer } from '../../events/shared/seams.ts';
import { announceCall } from '../../kit/call-starts.ts';
import { inEmptyContext } from '../../kit/empty-context.ts';
import { quickRetryOf } from '../../pipelines/base/config/handler-defaults.ts';
import type { HandlingConfig } from '../../pipelines/base/config/pipeline-config.ts';
import { nameOfEvent } from '../../pipelines/base/handler/event-progress.ts';
import { errorOf } from '../../pipelines/event-path/event-reports.ts';
import type { CallReport, CallReports } from './call-reports.ts';

/** A longer timer would fire at once. */
const TIMER_MAX_MS = 2 ** 31 - 1;

/** Runs a call of a user's function. A test's clock waits for it then. */
export type AroundCall = <Result>(
  pipeline: string,
  signal: AbortSignal,
  call: () => Promise<Result>,
) => Promise<Result>;

export interface CallOptions {
  readonly pipeline: string;
  readonly handling: HandlingConfig;
  readonly seams: Seams;
  readonly aroundCall?: AroundCall | undefined;
  readonly reports: CallReports;
}

interface SlotsOptions extends CallOptions {
  readonly streaks: FailureStreaks;
  /** An attempt has ended, or a retry is due. */
  readonly onChange: () => void;
}

/** The call for one value, through all its attempts. */
export class Call {
  status: 'waiting' | 'running' | 'retrying' | 'due' | 'ended' = 'waiting';
  /** The number of its current or next attempt, starting at 1. */
  attempt = 1;
  failure: Failure | null = null;
  outage: Outage | null = null;
  startedMs = 0;
  /** That of its running attempt. Null if nobody listens. */
  report: CallReport | null = null;
  /** Ends its attempt or its backoff. */
  stop: (reason: Error) => void = () => {};
  readonly request: ValueCall<unknown>;
  readonly delivery: Delivery;
  readonly resolve: (result: unknown) => void;
  readonly reject: (error: Error) => void;

  constructor(request: Call['request'], delivery: Delivery, resolve: Call['resolve'], reject: Call['reject']) {
    this.request = request;
    this.delivery = delivery;
    this.resolve = resolve;
    this.reject = reject;
  }

  /** Whether it has asked to wait with `usesAttempt: false`. That lasts through its next attempt, as for a handler's event. */
  get isPostponed(): boolean {
    return this.status !== 'ended' && this.failure?.usesAttempt === false && this.failure.isUnavailable !== true;
  }
}

/** A call has failed for good. */
export class CallError extends Error {
  readonly attempts: number;

  constructor({ request, attempt }: Call, { message, stack }: Failure) {
    super(`step ${request.step.name}: ${message}`);
    this.stack = stack ?? '';
    this.attempts = attempt;
  }
}

export class CallSlots {
  readonly step: CallingStep;
  /** The calls that have a slot. */
  readonly calls = new Set<Call>();
  readonly #options: SlotsOptions;
  readonly #retry: EventRetryPolicy;
  readonly #quickRetry: EventRetryPolicy;
  readonly #otherCalls = new OtherCalls();
  readonly #caller: Caller<Call, unknown>;
  readonly #waiting = new Fifo<Call>();
  readonly #attempts = new Set<Attempt<Call, unknown>>();
  #due: Call[] = [];
  /** The calls of a backfill are guests in the slots of the running step, and get those that no other call waits for. */
  #host: CallSlots | null = null;
  #guest: CallSlots | null = null;
  readonly #counts = { waiting: 0, retried: 0, calls: 0, totalMs: 0 };

  constructor(step: CallingStep, options: SlotsOptions) {
    const { seams, handling } = options;
    this.step = step;
    this.#options = options;
    this.#retry = resolveSettings(handling.retry, step.retry);
    this.#quickRetry = resolveSettings(quickRetryOf(handling), step.retry);
    this.#caller = {
      kind: 'call',
      timeoutMs: step.timeoutMs,
      startTimer: seams.startTimer ?? systemTimer,
      // Otherwise a call would inherit the context of the request that has published an event, or of the call before it.
      call: (attempt) => inEmptyContext(() => this.#invoke(attempt)),
      onEnd: (attempt, ending) => this.#onEnd(attempt, ending),
    };
  }

  get running(): number {
    return this.#attempts.size;
  }

  get counts(): CallCounts {
    const { waiting, retried, calls, totalMs } = this.#counts;
    const { running } = this;
    const retrying = this.calls.size - running;
    return { slots: this.step.concurrency, running, waiting, retrying, retried, calls, totalMs };
  }

  /** Whether each slot has a call that has asked to wait. */
  get isPostponed(): boolean {
    return this.calls.size >= this.step.concurrency && this.calls.values().every((call) => call.isPostponed);
  }

  /** Whether another event may begin. A later step has values in advance, so that its slots don't wait for the earlier one's calls. */
  hasRoom(coming: number): boolean {
    const { concurrency, isFirst } = this.step;
    return this.calls.size + this.#counts.waiting + coming < (isFirst ? 1 : 2) * concurrency;
  }

  /** It lasts until `close`. */
  visit(host: CallSlots): void {
    this.#host = host;
    host.#guest = this;
  }

  add(call: Call): void {
    this.#waiting.push(call);
    this.#counts.waiting += 1;
    this.fill();
  }

  startRetries(): void {
    if (this.#due.length === 0) return;
    const due = this.#due;
    this.#due = [];
    for (const call of due) if (call.status === 'due') this.#start(call);
  }

  /** Nobody needs these calls any more. One that is running keeps its slot until it returns. */
  abort(calls: readonly Call[], reason: Error): void {
    for (const call of calls) {
      const { status } = call;
      if (call.request.step !== this.step || status === 'ended') continue;
      call.status = 'ended';
      call.stop(reason);
      if (status === 'waiting') this.#counts.waiting -= 1;
      else if (status !== 'running') this.calls.delete(call);
      this.#options.streaks.onGone(call.delivery.event.id);
      call.reject(reason);
    }
  }

  /** Call it after `abort`. It reports nothing more. */
  close(reason: Error): void {
    for (const attempt of this.#attempts) {
      attempt.abandon(reason);
      attempt.work.report?.end('aborted');
    }
    this.#attempts.clear();
    this.calls.clear();
    if (this.#host === null) return;
    this.#host.#guest = null;
    this.#host.fill();
  }

  /** Gives free slots to the calls that wait. */
  fill(): void {
    const host = this.#host ?? this;
    host.#fillBeside(host.#guest);
    if (host.#guest !== null) host.#guest.#fillBeside(host);
  }

  #fillBeside(other: CallSlots | null): void {
    while (this.calls.size + (other?.calls.size ?? 0) < this.step.concurrency) {
      const call = this.#waiting.shift();
      if (call === undefined) return;
      if (call.status !== 'waiting') continue;
      this.#counts.waiting -= 1;
      this.calls.add(call);
      this.#start(call);
    }
  }

  #start(call: Call): void {
    const attempt = new Attempt(this.#caller, call);
    call.status = 'running';
    call.startedMs = this.#options.seams.clock.elapsedMs();
    call.stop = (reason) => attempt.abort(reason);
    this.#attempts.add(attempt);
    this.#otherCalls.onStarted(call);
    call.report = this.#options.reports.begin(call);
    announceCall(this.#options.pipeline);
    attempt.run();
  }

  #invoke(attempt: Attempt<Call, unknown>): Promise<unknown> {
    const { pipeline, aroundCall, reports } = this.#options;
    const { request, report } = attempt.work;
    const invoke = () => request.invoke(attempt, report?.contexts);
    const call = aroundCall === undefined ? invoke : () => aroundCall(pipeline, attempt.signal, invoke);
    return report === null || reports.enter === null ? call() : reports.enter(report.contexts, call);
  }

  #onEnd(attempt: Attempt<Call, unknown>, ending: Ending<unknown>): void {
    const { seams, streaks, onChange } = this.#options;
    const call = attempt.work;
    this.#attempts.delete(attempt);
    this.#counts.calls += 1;
    this.#counts.totalMs += seams.clock.elapsedMs() - call.startedMs;
    if (call.status === 'ended' || ending.type === 'aborted') {
      call.report?.end('aborted');
      this.#free(call);
    } else if (ending.type !== 'returned') this.#onFailed(call, ending);
    else {
      call.report?.end('done');
      streaks.onSucceeded(this.step.name);
      this.#otherCalls.onSucceeded(call.startedMs);
      call.resolve(ending.value);
      this.#free(call);
    }
    onChange();
  }

  #onFailed(call: Call, ending: FailedEnding): void {
    const { seams, streaks } = this.#options;
    const { attempt, outage, request } = call;
    const { event } = call.delivery;
    const failure = failureIn(ending);
    const nowMs = seams.clock.elapsedMs();
    const failed = { kind: 'call', attempt, together: 1, failure, outage, chance: seams.random(), nowMs } as const;
    const failsAlone = this.#otherCalls.onFailed(call, call.startedMs);
    const isQuick = failsAlone || call.delivery.replyId !== undefined || failure.isUnavailable;
    // The pipeline's own `onPoison` then applies to the event.
    const next = decideAfterFailure(failed, {
      retry: isQuick ? this.#quickRetry : this.#retry,
      onPoison: 'dead-letter',
    });
    const retryInMs = next.type === 'retry' ? next.atMs - nowMs : null;
    streaks.onFailed(this.step.name, { id: event.id, failure, retryInMs }, nowMs);
    const retried = failure.usesAttempt === false ? 'wait' : 'retry';
    call.report?.end(next.type === 'retry' ? retried : 'failed', thrownIn(ending));
    if (next.type !== 'retry') {
      call.reject(new CallError(call, failure));
      // Its event's other calls are aborted first. `fill` follows that.
      call.status = 'ended';
      this.calls.delete(call);
      return;
    }
    const key = event.partitionkey ?? null;
    const name = `the call of step ${request.step.name} for ${nameOfEvent({ id: event.id, key })}`;
    logRetry(seams.log, { name, key }, failure, next);
    if (next.isCounted) this.#counts.retried += 1;
    Object.assign(call, { status: 'retrying', attempt: next.attempt, outage: next.outage, failure });
    this.#wait(call, next.atMs - nowMs);
  }

  #wait(call: Call, ms: number): void {
    call.stop = this.#caller.startTimer(Math.min(ms, TIMER_MAX_MS), () => {
      if (ms > TIMER_MAX_MS) return this.#wait(call, ms - TIMER_MAX_MS);
      call.status = 'due';
      this.#due.push(call);
      this.#options.onChange();
    });
  }

  #free(call: Call): void {
    call.status = 'ended';
    this.calls.delete(call);
    this.fill();
  }
}

type FailedEnding = Extract<Ending<unknown>, { readonly type: 'threw' | 'timed out' }>;

function failureIn(ending: FailedEnding): Failure {
  if (ending.type === 'timed out') return timeoutFailure(ending.afterMs);
  return ending.error instanceof RemoteCallError ? ending.error.thrown.failure : failureOf(ending.error);
}

/** The error that the hook `attempted` gets. */
function thrownIn(ending: FailedEnding): unknown {
  if (ending.type === 'timed out') return errorOf(failureIn(ending));
  return ending.error instanceof RemoteCallError ? errorFrom(ending.error.thrown.plain) : ending.error;
}
