/**
 * What becomes of an event that has started: its outcome leads to a commit, a retry, a parked key or a dead letter. That is the same for
 * a handler's events and timers, for a stream's events, and for those of a handler after operators.
 *
 *     scheduler ──▶ start ──▶ outcome ─┬─ success ──▶ commit ─┬─ committed ──▶ finished
 *         ▲                            │                      └─ refused ──┐
 *         ├─────── retry, park ◀───────┴─ failure ◀────────────────────────┘
 *         │                                  └──▶ onFailure ──▶ dead letter, or skip ──▶ commit
 *
 * scheduling/poison.ts chooses between a retry and the poison policy. An event that waits for long moves to the pipeline's index of
 * waiting events, on disk. A key that is held starts nothing until its hold is released.
 * Every event that starts comes back to the scheduler once. Nothing here outlives a reload.
 */

import type { DeadLetter, Delivery } from '../../../core/events/contracts.ts';
import type { StateView } from '../../../core/events/entries/state-view.ts';
import type { Instant } from '../../../core/events/envelope/event-times.ts';
import { type Failure, FencedError, failureOf } from '../../../core/events/results/failure.ts';
import { type RefusalReason, refusal } from '../../../core/events/results/reply.ts';
import { FailureStreaks } from '../../../core/events/scheduling/failure-streaks.ts';
import { LONG_WAIT_MS } from '../../../core/events/scheduling/index-plan.ts';
import type { ParkedSelection } from '../../../core/events/scheduling/parked-events.ts';
import { eventCount, type PendingEvent } from '../../../core/events/scheduling/pending-event.ts';
import {
  causeOfGivenUp,
  decideAfterFailure,
  type EventRetryPolicy,
  type GivenUp,
  givenUpBy,
  type Retry,
} from '../../../core/events/scheduling/poison.ts';
import type { OtherCalls } from '../../../core/events/scheduling/quick-retry.ts';
import type { Scheduler } from '../../../core/events/scheduling/scheduler.ts';
import { pauseMsOf } from '../../../core/events/scheduling/shared-limiter.ts';
import { keyRecordText, parseKeyRecord, withoutTimer } from '../../../core/events/state/key-record.ts';
import type { UncommittedKeys } from '../../../core/events/state/uncommitted-keys.ts';
import { tenantOf } from '../../../core/events/tenants/lane.ts';
import { logFailure } from '../../events/shared/pipeline-log.ts';
import { logRetry } from '../../events/shared/retry-log.ts';
import { instantOf, type Seams } from '../../events/shared/seams.ts';
import { announceCall } from '../../kit/call-starts.ts';
import { quickRetryOf } from '../base/config/handler-defaults.ts';
import type { HandlingConfig } from '../base/config/pipeline-config.ts';
import { EventProgress, nameOfEvent } from '../base/handler/event-progress.ts';
import type { EndListener, Runner } from '../base/handler/handler-runner.ts';
import type { DoneOutcome, FailedOutcome, Outcome, StepName } from '../base/handler/outcome.ts';
import type { StateMirror } from '../base/state/state-mirror.ts';
import { addressOf, type Commit, type CommitListener, type Commits, type DroppedCommit } from './commit/commit.ts';
import { letterOf, NoLettersTopicError } from './dead-letters/dead-letters.ts';
import type { WaitingLetters } from './dead-letters/waiting-letters.ts';
import type { Duplicates } from './duplicates.ts';
import { EventHooks, type Observers } from './event-hooks.ts';
import type { TimelineWriter } from './timeline-writer.ts';

const NOTHING = Object.freeze({});
const WITHDRAWN = 'its caller has withdrawn the request';

/** How to release poison events: retry them, or give up on them. */
export type ReleaseMode = (typeof RELEASE_MODES)[number];
export const RELEASE_MODES = ['retry', 'skip', 'dead-letter'] as const;

interface GiveUpOptions {
  /** The caller of a request gets this reason. By default, it says what became of the event. */
  readonly reason?: RefusalReason | undefined;
  readonly onSettled?: () => void;
}

interface FailOptions {
  readonly by?: StepName | undefined;
  /** The event ends the process. `onFailure` is not called, because it may be the cause. */
  readonly isCrash?: boolean;
  readonly thrown?: Failure;
  /** The call has succeeded, and its commit is refused. */
  readonly isRefusal?: boolean;
}

interface SharedFailure extends FailOptions {
  readonly failure: Failure;
  /** How many events were in the call that failed. */
  readonly together: number;
  readonly now: Instant;
}

export interface FateOptions {
  readonly pipeline: string;
  /** The step to blame for failures that name no plugin. */
  readonly step: StepName;
  readonly policy: HandlingConfig;
  /** Only if a retry holds up other keys. */
  readonly otherCalls?: OtherCalls;
  readonly scheduler: Scheduler;
  /** How many partitions the topic has now. Absent if a redrive need not return to the partition of a key. */
  readonly partitions?: () => number | undefined;
  readonly runner: Runner;
  readonly commits: Commits;
  /** The state and timers of keys. Null if the handler has none. */
  readonly keys: Pick<UncommittedKeys, 'latest'> | null;
  /** Runs the steps that read `keys` or `duplicates`. */
  readonly store: Pick<StateMirror, 'attempt' | 'whenReady'>;
  /** Recognizes repeated requests. It is null after operators, because their loop has already dropped those. */
  readonly duplicates: Pick<Duplicates, 'isDuplicate'> | null;
  readonly timeline?: Pick<TimelineWriter, 'isOn' | 'onFailed'>;
  /** Keeps a key waiting while a call of it runs past its timeout (lingering-events.ts). Absent after operators. */
  readonly lingering?: {
    holdIfRunning(event: PendingEvent): boolean;
    onTimedOut(events: readonly PendingEvent[], returned: Promise<void>): void;
  };
  /** Keeps events whose dead letters have no topic. Absent after operators. */
  readonly waitingLetters?: () => WaitingLetters;
  readonly observers: Observers | null;
  readonly view?: StateView | undefined;
  readonly seams: Seams;
  /** Wakes the sink when a call ends or a key becomes free. */
  readonly onChange: () => void;
}

export class Fates implements CommitListener {
  /** Counts events since the start. `fenced` counts those whose effects were discarded, because their partition had moved. */
  readonly counts = { handled: 0, retried: 0, skipped: 0, expired: 0, cancelled: 0, duplicates: 0, fenced: 0 };
  /** The failure of the last call, if it reported an unavailable target. */
  outage: string | null = null;
  readonly streaks = new FailureStreaks();
  readonly progress = new EventProgress();
  readonly hooks: EventHooks;
  /** The driver sets it. */
  reports: EndListener | null = null;
  /** The stop timeout has expired, so a failure is most likely caused by the abort, not by the event. */
  isAborting = false;
  /** Elapsed time at which a call last started or ended. */
  activeMs: number;
  readonly #options: FateOptions;
  readonly #scheduler: Scheduler;
  readonly #quickRetry: EventRetryPolicy;

  constructor(options: FateOptions) {
    this.#options = options;
    this.#scheduler = options.scheduler;
    this.#quickRetry = quickRetryOf(options.policy);
    this.hooks = new EventHooks(options.observers);
    this.activeMs = options.seams.clock.elapsedMs();
  }

  // 1. The start, or an end without one

  onStarted(events: readonly PendingEvent[], now: Instant): void {
    this.activeMs = now.elapsedMs;
    this.progress.movedMs = this.activeMs;
    for (const event of events) {
      event.started = now;
      this.#options.otherCalls?.onStarted(event);
    }
    announceCall(this.#options.pipeline);
    this.hooks.onStarted(events);
  }

  drop(events: readonly PendingEvent[], reason: DroppedCommit['reason'], result: Commit['result'] = NOTHING): void {
    this.#commit({ type: 'dropped', events, reason, result });
  }

  isDuplicate(event: PendingEvent): boolean {
    return event.delivery.fingerprint !== undefined && this.#options.duplicates?.isDuplicate(event) === true;
  }

  /** The result starts empty, and `Duplicates` adds the reply that the original request got. */
  dropDuplicate(event: PendingEvent): void {
    this.drop([event], 'duplicate', {});
  }

  dropWithdrawn(event: PendingEvent): void {
    const { delivery } = event;
    const notice = { kind: 'withdrawn', key: delivery.key, text: `event ${delivery.event.id} is not handled` };
    logFailure(this.#options.seams.log, notice, { message: WITHDRAWN });
    this.drop([event], 'cancelled', refusal(delivery, 'cancelled', WITHDRAWN));
  }

  /** Settles the events that never start: they have expired or are cancelled, or the topic's schema refuses them. */
  settleExpired(): void {
    for (const event of this.#scheduler.takeExpired()) this.#withStore(() => this.#settleUnstarted(event));
  }

  #settleUnstarted(event: PendingEvent): void {
    const { policy, seams } = this.#options;
    const { delivery } = event;
    if (this.isDuplicate(event)) return this.dropDuplicate(event);
    if (event.isCancelled) {
      this.drop([event], 'cancelled', refusal(delivery, 'cancelled', `event ${delivery.event.id} is not handled`));
      return;
    }
    if (delivery.schemaFault !== undefined) return this.#giveUp(event, this.#refusalBySchema(event));
    this.counts.expired += 1;
    const message = `it expired at ${delivery.event.expiresat}, before ${new Date(seams.clock.now()).toISOString()}`;
    if (policy.onExpired === 'drop') this.drop([event], 'expired', refusal(delivery, 'expired', message));
    else {
      const letter = this.#letterOf(event, { message });
      this.#giveUp(event, { fate: 'dead-letter', letter, message }, { reason: 'expired' });
    }
  }

  #refusalBySchema(event: PendingEvent): GivenUp {
    // No plugin has seen it, so none is blamed.
    const cause = { plugin: 'schemas', hook: 'schema', message: event.delivery.schemaFault ?? '' };
    const letter = { ...this.#letterOf(event, cause), cause, attempts: 0 };
    return { fate: 'dead-letter', letter, message: cause.message };
  }

  /** Gives up an event that the schema refuses. We check again that it starts a run, since a deploy may have replaced the handler. */
  refuseInvalid(event: PendingEvent): void {
    const givenUp = this.#refusalBySchema(event);
    const isStart = event.delivery.event.type === this.#options.runner.startOn;
    if (!isStart || !this.#askOnFailure(event, givenUp)) this.#giveUp(event, givenUp);
  }

  // 2. The outcome of the call

  onOutcomes(outcomes: readonly Outcome[]): void {
    const nowMs = this.#options.seams.clock.elapsedMs();
    this.activeMs = nowMs;
    for (const outcome of outcomes) {
      this.progress.onOutcome(outcome, nowMs);
      if (outcome.status === 'returned') this.putBack(outcome.events);
      else if (outcome.status === 'failed') this.#onFailed(outcome);
      else if (outcome.status === 'done' && outcome.isHandled !== undefined) this.#commitOnFailure(outcome);
      else {
        this.outage = null;
        this.streaks.onSucceeded('handle');
        this.#options.otherCalls?.onSucceeded(startMsOf(outcome.events[0]));
        this.#scheduler.index.succeededMs = nowMs;
        if (outcome.status === 'done') this.commitResult(outcome);
        else this.#onPlain(outcome.events);
      }
    }
  }

  #onFailed({ events, failure: thrown, by, lingering }: FailedOutcome): void {
    const { shared } = this.#scheduler;
    const mayPause =
      shared !== null || (this.#scheduler.fair !== null && this.#options.runner.limits.perTenant !== undefined);
    const failure: Failure = mayPause && thrown.isRateLimited ? { ...thrown, isUnavailable: true } : thrown;
    // A call that has timed out still runs, so its key waits.
    if (lingering !== undefined) {
      this.#options.lingering?.onTimedOut(events, lingering);
      void lingering.then(this.#hold(events)).then(this.#options.onChange);
    }
    if (this.isAborting) return this.putBack(events);
    this.outage = failure.isUnavailable === true ? failure.message : null;
    if (shared !== null) shared.onFailed(failure, this.activeMs);
    else if (mayPause) this.#pauseTenant(events, failure);
    this.fail(events, failure, { by, thrown });
  }

  #pauseTenant(events: readonly PendingEvent[], failure: Failure): void {
    const [tenant, other] = new Set(events.map(({ delivery }) => tenantOf(delivery.key)));
    const pauseMs = pauseMsOf(failure);
    // The failure of a batch does not say whose service is unavailable.
    if (pauseMs === 0 || tenant === undefined || other !== undefined) return;
    this.#scheduler.fair?.pause(tenant, pauseMs, this.activeMs);
    const text = `tenant ${JSON.stringify(tenant)} is paused for ${pauseMs} ms`;
    logFailure(this.#options.seams.log, { kind: 'paused tenant', text }, failure);
  }

  // 3. Success: commit

  /** Without effects, most events need no transaction: only their offsets move. */
  #onPlain(events: readonly PendingEvent[]): void {
    const settled: Delivery[] = [];
    const isRecorded = this.#options.timeline?.isOn === true;
    for (const event of events) {
      const hasNote = event.delivery.fingerprint !== undefined || (isRecorded && event.delivery.key !== null);
      if (hasNote || !this.#scheduler.isPlain(event))
        this.#commit({ type: 'handled', events: [event], result: NOTHING, record: undefined });
      else {
        settled.push(event.delivery);
        this.finish(event);
      }
    }
    this.#options.commits.settle(settled);
    this.#countHandled(settled);
  }

  /** Commits what a call has returned. An operator's tick has no events, so it learns of its commit through `onSettled`. */
  commitResult({ events, result, record, batch }: DoneOutcome, onSettled?: Commit['onSettled']): void {
    const returnedMs = result.events?.length ? this.#options.seams.clock.now() : null;
    for (const event of events) event.returnedMs = returnedMs;
    if (events[0]?.kind.isRetried === false && result.replies?.[0]?.error !== undefined)
      return this.drop(events, 'rejected', result);
    const { unit, order } = this.#options.runner;
    // A batch is committed before its keys continue.
    const release = unit === 'batch' && order === 'key' ? this.#hold(events) : onSettled;
    this.#commit({ type: 'handled', events, result, record, batch, onSettled: release });
  }

  /** The key's next event starts now, on the state that this one leaves. */
  #commit(commit: Commit): void {
    for (const event of commit.events) {
      event.givenUp = null;
      this.#scheduler.end(event);
    }
    this.#options.commits.add(this.#withUnread(commit));
  }

  #withUnread(commit: Commit): Commit {
    const handled = commit.events[0];
    if (commit.result.unread === undefined || handled === undefined) return commit;
    const { topic, partition, key } = handled.delivery;
    const unread = commit.result.unread.map(({ event, why }) =>
      this.#letterOf({ delivery: { topic, partition, offset: -1, key, event }, attempt: 1 }, { message: why }),
    );
    return { ...commit, unread };
  }

  onCommitted(commits: readonly Commit[]): void {
    const handled: Delivery[] = [];
    for (const commit of commits) {
      this.#count(commit);
      for (const event of commit.events) {
        if (commit.type === 'handled' && event.kind.callsHandler) handled.push(event.delivery);
        this.finish(event);
      }
    }
    this.#countHandled(handled);
    for (const { onSettled } of commits) onSettled?.(true);
  }

  finish(event: PendingEvent): void {
    this.reports?.end(event, 'done');
    this.#scheduler.finish(event);
  }

  #count(commit: Commit): void {
    const { counts } = this;
    // A task's outcome counts as an event.
    if (commit.endedTrip !== undefined) counts.handled += 1;
    if (commit.type === 'given-up' && commit.givenUp.fate === 'skipped') counts.skipped += 1;
    if (commit.type !== 'dropped') return;
    if (commit.reason === 'cancelled' || commit.reason === 'rejected') counts.cancelled += 1;
    if (commit.reason === 'duplicate' && ++counts.duplicates === 1)
      this.#options.seams.log.info(
        'a request repeats an earlier one, and is not handled again. status counts such duplicates',
      );
  }

  #countHandled(deliveries: readonly Delivery[]): void {
    this.counts.handled += deliveries.length;
    this.hooks.onHandled(deliveries);
  }

  /**
   * A result that cannot be committed fails its event, like an error that the handler throws. What builds on it is stale (E83).
   * @param hasOtherHomes  whether it also needs partitions that are not those of its events
   */
  onRefused(commit: Commit, error: unknown, hasOtherHomes = false): void {
    this.#scheduler.invalidateAfter(commit.events);
    const failure = failureOf(error);
    if (error instanceof FencedError) this.#onFenced(commit.events, hasOtherHomes);
    else if (error instanceof NoLettersTopicError) this.#awaitLettersTopic(commit, error);
    else if ('givenUp' in commit) this.#onFailureFailed(commit.events, commit.givenUp, failure);
    else if (commit.events.length > 0) this.fail(commit.events, failure, { isRefusal: true });
    else
      this.#options.seams.log.warn(
        `the result of ${commit.type === 'records' ? commit.what : 'a timed action'} was refused: ${failure.message}`,
        failure.stack,
      );
    commit.onSettled?.(false);
  }

  /** The result builds on one that was refused, or its partition has moved. Its events run again, here or there. */
  onDiscarded(commit: Commit): void {
    const revoked = eventCount(commit.events.filter(({ status }) => status === 'revoked'));
    this.#scheduler.invalidateAfter(commit.events);
    if (commit.type === 'handled') this.counts.fenced += revoked;
    this.putBack(commit.events);
    commit.onSettled?.(false);
  }

  // 4. Failure: retry, park, dead-letter or skip

  fail(events: readonly PendingEvent[], failure: Failure, options: FailOptions = {}): void {
    const shared = { ...options, failure, together: events.length, now: instantOf(this.#options.seams.clock) };
    for (const event of events) this.#failEvent(event, shared);
  }

  #failEvent(event: PendingEvent, shared: SharedFailure): void {
    const { failure, together } = shared;
    if (event.isDiscarded || event.isCancelled) return this.putBack([event]);
    if (!event.kind.isRetried)
      return this.drop([event], 'rejected', refusal(event.delivery, 'failed', failure.message));
    if (event.givenUp === null) return this.#afterFailedAttempt(event, shared);
    // If a thread died with several events, each runs again by itself.
    if (together > 1 && event.isAlone) return this.putBack([event]);
    this.#onFailureFailed([event], event.givenUp, failure);
  }

  #afterFailedAttempt(event: PendingEvent, shared: SharedFailure): void {
    const { failure, together, now, by, isCrash, thrown } = shared;
    const { policy, seams, timeline } = this.#options;
    timeline?.onFailed(event, failure.message);
    this.hooks.onFailed(event);

    // Operators wait for an unavailable target in the same way, but that is a retry.
    event.isPostponed = failure.usesAttempt === false && failure.isUnavailable !== true;
    const { attempt } = event;
    const outage = event.failure?.outage ?? null;
    const next = decideAfterFailure(
      { kind: 'event', attempt, together, failure, outage, chance: seams.random(), nowMs: now.elapsedMs },
      { retry: this.#retryAfter(event, shared), onPoison: policy.onPoison },
    );
    const retryInMs = next.type === 'retry' ? next.atMs - now.elapsedMs : null;
    this.streaks.onFailed('handle', { id: event.delivery.event.id, failure, retryInMs }, now.elapsedMs);
    if (next.type === 'retry') return this.#retry(event, next, failure, now);

    this.reports?.end(event, 'failed', failure);
    const letter = this.#letterOf(event, failure, by);
    if (next.type === 'park' || next.type === 'stop') return this.#park(event, next.type, letter);
    const givenUp = { ...givenUpBy(next.type, letter, failure.message), thrown };
    if (isCrash || !this.#askOnFailure(event, givenUp)) this.#giveUp(event, givenUp);
  }

  /** quick-retry.ts has the reasons. */
  #retryAfter(event: PendingEvent, { failure, isRefusal }: SharedFailure): EventRetryPolicy {
    const { policy, runner, otherCalls, view } = this.#options;
    const failsAlone = otherCalls?.onFailed(event, startMsOf(event));
    const callsNoService = runner.order === 'partition' || view?.runs !== undefined;
    const isRequest = event.delivery.replyId !== undefined;
    const isQuick = failsAlone || callsNoService || isRequest || isRefusal || failure.isUnavailable;
    return isQuick ? this.#quickRetry : policy.retry;
  }

  /** A long backoff moves the key's events to the index, with the attempt, so it survives a restart. */
  #retry(event: PendingEvent, retry: Retry, failure: Failure, now: Instant): void {
    this.reports?.end(event, failure.usesAttempt === false ? 'wait' : 'retry', failure);
    if (retry.isCounted) this.counts.retried += 1;
    logRetry(this.#options.seams.log, { name: nameOf(event), key: event.delivery.key }, failure, retry);
    this.#scheduler.retry(event, retry, now, failure.message);
  }

  /** Another member now owns one of these events. It is unknown which, so each runs again by itself. */
  #onFenced(events: readonly PendingEvent[], hasOtherHomes: boolean): void {
    for (const event of events) this.reports?.end(event, 'aborted');
    const [only] = events;
    // A solitary event depends on no other partition.
    const isUnclear = events.length > 1 || (hasOtherHomes && only?.isSolitary === false);
    // The topic delivers its events again. Stored events and timers don't come again, so we keep them until the partition is dropped.
    if (only !== undefined && events.length === 1 && ((only.hasCredit && !isUnclear) || only.status === 'revoked')) {
      this.counts.fenced += 1;
      return this.#scheduler.finish(only);
    }
    const now = instantOf(this.#options.seams.clock);
    for (const event of events) {
      const atMs = now.elapsedMs + (event.hasCredit ? 0 : LONG_WAIT_MS);
      this.#scheduler.retry(event, { atMs, attempt: event.attempt, isAlone: isUnclear, outage: null }, now);
    }
  }

  #park(event: PendingEvent, how: 'park' | 'stop', letter: DeadLetter): void {
    const { key, topic, partition, offset, origin } = event.delivery;
    this.#scheduler.park(event, { scope: how === 'park' ? 'key' : 'partition', letter });
    const what = how === 'stop' ? `partition ${partition} is stopped` : `key ${JSON.stringify(key)} is parked`;
    const place = origin === undefined ? `${partition}/${offset}` : `${topic}/${origin.partition}/${origin.offset}`;
    const which = offset < 0 ? JSON.stringify(event.delivery.event.id) : place;
    const text = `${what} behind event ${which}, until it is released`;
    logFailure(this.#options.seams.log, { kind: how, key, text }, letter.cause);
  }

  // 5. Giving up: `onFailure`, then the dead letter

  /** The event starts once more, and its call goes to `onFailure`. @returns false if the handler has none, or needs a key */
  #askOnFailure(event: PendingEvent, givenUp: GivenUp): boolean {
    const { runner, keys } = this.#options;
    if (runner.hasOnFailure !== true || (keys !== null && event.delivery.key === null)) return false;
    event.givenUp = givenUp;
    this.hooks.onGivenUp(event);
    this.#scheduler.putBack(event);
    return true;
  }

  #commitOnFailure({ events, result, record, isHandled }: DoneOutcome): void {
    const [event] = events;
    if (event?.givenUp == null) return this.putBack(events);
    const { givenUp } = event;
    if (isHandled) this.#commit({ type: 'handled', events, result, record, givenUp });
    else this.#giveUp(event, givenUp, {}, { result, record });
  }

  /** `onFailure` threw, timed out, or returned what cannot be committed. We don't call it again. */
  #onFailureFailed(events: readonly PendingEvent[], givenUp: GivenUp, failure: Failure): void {
    const { letter, message } = givenUp;
    const more = failure.message === message ? '' : `; then onFailure failed: ${failure.message}`;
    const cause = { ...letter.cause, message: letter.cause.message + more };
    for (const event of events) {
      this.reports?.end(event, 'failed', failure);
      const { key } = event.delivery;
      const text = `${nameOf(event)}: onFailure failed, and is not called again`;
      logFailure(this.#options.seams.log, { kind: 'onFailure', key, text }, this.#letterOf(event, failure).cause);
      if (event.isDiscarded) this.#scheduler.putBack(event);
      else this.#giveUp(event, { ...givenUp, letter: { ...letter, cause } });
    }
  }

  /**
   * The dead letter is committed with the event's offset. The key waits for that, because the event would be lost without it.
   * @param ofOnFailure  what `onFailure` has returned
   */
  #giveUp(
    event: PendingEvent,
    givenUp: GivenUp,
    { reason = givenUp.fate, onSettled }: GiveUpOptions = {},
    ofOnFailure?: Pick<DoneOutcome, 'result' | 'record'>,
  ): void {
    const release = this.#hold([event]);
    const hasResult = ofOnFailure !== undefined;
    this.#withStore(() =>
      this.#commit({
        type: 'given-up',
        events: [event],
        result: refusal(event.delivery, reason, givenUp.message, ofOnFailure?.result, causeOfGivenUp(givenUp)),
        record: hasResult
          ? ofOnFailure.record
          : this.#withoutTimer(event, givenUp.fate === 'skipped' ? 'gone' : 'dead'),
        givenUp,
        hasResult,
        reason,
        onSettled: () => {
          release();
          onSettled?.();
        },
      }),
    );
  }

  /** The event gets no further attempt. But the result of `onFailure` was discarded with the commit, so we ask for that again. */
  #awaitLettersTopic(commit: Commit, { message }: Error): void {
    const waiting = this.#options.waitingLetters?.();
    const [event] = commit.events;
    const text = 'a failed event and those behind it wait until its dead letter can be stored';
    logFailure(this.#options.seams.log, { kind: 'waiting letter', key: event?.delivery.key, text }, { message });
    if (commit.type !== 'given-up' || event === undefined) {
      waiting?.addBatch(this.#hold(commit.events));
      return this.putBack(commit.events);
    }
    if (event.isCancelled) return this.putBack([event]);
    const { givenUp, hasResult, reason } = commit;
    this.reports?.end(event, 'aborted');
    waiting?.park(event, givenUp.letter, () => {
      if (!hasResult || !this.#askOnFailure(event, givenUp)) this.#giveUp(event, givenUp, { reason });
    });
  }

  /**
   * Releases parked events, so that the events behind them continue.
   * @param mode  `retry` resets their attempts. The other modes act like the poison policy of the same name.
   * @param onSettled  called for each event that is given up, once that is committed or waits for `onFailure`
   * @returns how many matched
   */
  release(selection: ParkedSelection, mode: ReleaseMode, onSettled: () => void): number {
    if (mode === 'retry') return this.#scheduler.unpark(selection);
    const taken = this.#scheduler.takeParked(selection);
    for (const { event, letter } of taken) {
      const givenUp = givenUpBy(mode, letter, letter.cause.message);
      if (this.#askOnFailure(event, givenUp)) onSettled();
      else this.#giveUp(event, givenUp, { onSettled });
    }
    return taken.length;
  }

  /** Returns the key's record without the timer that we give up. */
  #withoutTimer(firing: PendingEvent, how: 'gone' | 'dead'): string | null | undefined {
    const { keys } = this.#options;
    const timer = firing.kind.timerOf?.(firing.delivery.event) ?? null;
    if (timer === null || keys === null) return undefined;
    return keyRecordText(withoutTimer(parseKeyRecord(keys.latest(addressOf([firing]).key)), timer, how));
  }

  /** Runs the step now, or once the store is loaded. */
  #withStore(step: () => void): void {
    const { store, onChange } = this.#options;
    if (store.attempt(() => [step()]) === undefined) store.whenReady(step).then(onChange, () => {}); // The pipeline has closed.
  }

  #letterOf(
    { delivery, attempt: attempts }: Pick<PendingEvent, 'delivery' | 'attempt'>,
    failure: Pick<Failure, 'message' | 'stack'>,
    by = this.#options.step,
  ): DeadLetter {
    const { pipeline, partitions, seams } = this.#options;
    return letterOf(delivery, {
      pipeline,
      attempts,
      failure,
      by,
      partitions: partitions?.(),
      nowMs: seams.clock.now(),
    });
  }

  putBack(events: readonly PendingEvent[]): void {
    for (const event of events) {
      this.reports?.end(event, 'aborted');
      this.#scheduler.putBack(event);
    }
  }

  /** Keeps the keys of these events from starting anything, until you call the returned function. */
  #hold(events: readonly PendingEvent[]): () => void {
    const releases = events.flatMap((one, at) =>
      one.queue === events[at - 1]?.queue ? [] : this.#scheduler.hold(one),
    );
    return () => {
      for (const release of releases) release();
    };
  }
}

function startMsOf(event: PendingEvent | undefined): number {
  return event?.started?.elapsedMs ?? -Infinity;
}

function nameOf({ delivery: { event, key } }: PendingEvent): string {
  return nameOfEvent({ id: event.id, key });
}
