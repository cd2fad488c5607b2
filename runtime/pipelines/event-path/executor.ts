/**
 * The life of an event, from top to bottom: it starts, and its outcome leads to a commit, a retry, a parked key or a dead letter.
 * Timers have the same life, and so do the events of a handler after operators.
 *
 *     scheduler ──▶ start ──▶ runner ──▶ outcome ─┬─ success ──▶ commit ─┬─ committed ──▶ finished
 *         ▲                                       │                      └─ refused ──┐
 *         ├──────────── retry, park ◀─────────────┴─ failure ◀────────────────────────┘
 *         │                                             └──▶ onFailure ──▶ dead letter, or skip ──▶ commit
 *
 * The scheduler says which event may start, the runner calls the handler and checks its result (results/handler-result.ts), and the
 * committer writes. scheduling/poison.ts chooses between a retry and the poison policy. An event that waits for long moves to the
 * pipeline's index of waiting events, on disk. A key that is held starts nothing until its hold is released.
 * A range of events has the same life as long as it succeeds. Its events fail one by one.
 * Every event that starts comes back to the scheduler once. Nothing here outlives a reload.
 */

import type { DeadLetter, Delivery } from '../../../core/events/contracts.ts';
import type { StateView } from '../../../core/events/entries/state-view.ts';
import type { CloudEvent } from '../../../core/events/envelope/envelope.ts';
import type { Instant } from '../../../core/events/envelope/event-times.ts';
import { countIn, firstIn, withoutRanges } from '../../../core/events/records/event-range.ts';
import { type Failure, FencedError, failureOf } from '../../../core/events/results/failure.ts';
import { type RefusalReason, refusal } from '../../../core/events/results/reply.ts';
import type { BatchWait } from '../../../core/events/scheduling/batch-wait.ts';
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
import { PendingTimer } from '../../../core/events/scheduling/timers.ts';
import { keyRecordText, parseKeyRecord, timerDelivery, withoutTimer } from '../../../core/events/state/key-record.ts';
import type { UncommittedKeys } from '../../../core/events/state/uncommitted-keys.ts';
import type { EndedTask } from '../../../core/events/tasks/task-record.ts';
import { tenantOf } from '../../../core/events/tenants/lane.ts';
import type { HookTable } from '../../../core/hooks/plugin-hooks.ts';
import { logFailure } from '../../events/shared/pipeline-log.ts';
import { logRetry } from '../../events/shared/retry-log.ts';
import { instantOf, type Seams } from '../../events/shared/seams.ts';
import { announceCall } from '../../kit/call-starts.ts';
import { quickRetryOf } from '../base/config/handler-defaults.ts';
import type { HandlingConfig } from '../base/config/pipeline-config.ts';
import { EventProgress, nameOfEvent } from '../base/handler/event-progress.ts';
import type { EndListener, HandlerRunner, Run, RunSource } from '../base/handler/handler-runner.ts';
import type { DoneOutcome, FailedOutcome, Outcome, StepName } from '../base/handler/outcome.ts';
import type { StartGate } from '../base/memory/start-gate.ts';
import type { StateMirror } from '../base/state/state-mirror.ts';
import {
  addressOf,
  batchOf,
  type Commit,
  type CommitListener,
  type Commits,
  type DroppedCommit,
  endedTripOf,
} from './commit/commit.ts';
import type { EventSuspects } from './crashes/event-suspects.ts';
import { letterOf, NoLettersTopicError } from './dead-letters/dead-letters.ts';
import type { WaitingLetters } from './dead-letters/waiting-letters.ts';
import type { Duplicates } from './duplicates.ts';
import { EventReports } from './event-reports.ts';
import type { TimelineWriter } from './timeline-writer.ts';

const NOTHING = Object.freeze({});
const WITHDRAWN = 'its caller has withdrawn the request';

/** How to release poison events: retry them, or give up on them. */
export type ReleaseMode = (typeof RELEASE_MODES)[number];
export const RELEASE_MODES = ['retry', 'skip', 'dead-letter'] as const;

/** Calls a hook of plugins; null while the hook has no taps. */
type Observer = () => ((events: readonly CloudEvent[]) => void) | null;

/**
 * What a gate says about the scheduler's next event:
 * - `pass`: the next gate may look at it. After the last one, it starts.
 * - `taken`: the gate has held or settled it, so another event is next.
 * - `wait`: nothing starts now.
 */
type Passage = 'pass' | 'taken' | 'wait';
type Gate = (this: Executor, next: PendingEvent) => Passage;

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

interface ExecutorOptions {
  readonly pipeline: string;
  /** The step to blame for failures that name no plugin. */
  readonly step: StepName;
  readonly policy: HandlingConfig;
  /** Only if a retry holds up other keys. */
  readonly otherCalls?: OtherCalls;
  readonly scheduler: Scheduler;
  /** How many partitions the topic has now. Absent if a redrive need not return to the partition of a key. */
  readonly partitions?: () => number | undefined;
  readonly runner: HandlerRunner;
  readonly commits: Commits;
  /** The state and timers of keys. Null if the handler has none. */
  readonly keys: Pick<UncommittedKeys, 'latest'> | null;
  /** Runs the steps that read `keys` or `duplicates`. */
  readonly store: Pick<StateMirror, 'attempt' | 'whenReady'>;
  /** Finds events that crash the process. It is null if the topic does not survive a crash. */
  readonly guard: EventSuspects | null;
  /** Delays starts while memory is short. After operators, their executor does this. */
  readonly gate?: StartGate;
  /** Absent or null if batches start at once. */
  readonly batchWait?: BatchWait | null;
  /** Recognizes repeated requests. It is null after operators, because their executor has already dropped those. */
  readonly duplicates: Pick<Duplicates, 'isDuplicate'> | null;
  readonly timeline?: Pick<TimelineWriter, 'isOn' | 'onFailed'>;
  /** Finds the ended task of a queued outcome. If the handler has no tasks, this is absent, and outcomes stay in the store. */
  readonly tasks?: { find(outcome: PendingEvent): EndedTask | null } | undefined;
  /** Whether a request's caller has withdrawn it. Undefined: that is not known yet. */
  readonly isWithdrawn?: ((delivery: Delivery) => boolean | undefined) | undefined;
  /** Keeps a key waiting while a call of it runs past its timeout (lingering-events.ts). After operators, their executor does this. */
  readonly lingering?: {
    holdIfRunning(event: PendingEvent): boolean;
    onTimedOut(events: readonly PendingEvent[], returned: Promise<void>): void;
  };
  /** Keeps events whose dead letters have no topic. After operators, their executor does this. */
  readonly waitingLetters?: () => WaitingLetters;
  /** The hooks `handling` and `handled`. */
  readonly observers: { readonly starting: Observer; readonly handled: Observer } | null;
  /** Each attempt is reported to these hooks. */
  readonly hooks: HookTable;
  readonly view?: StateView | undefined;
  readonly seams: Seams;
  /** Wakes the sink when a call ends or a key becomes free. */
  readonly onChange: () => void;
}

export class Executor implements RunSource, CommitListener {
  /** Counts events since the start. `fenced` counts those whose effects were discarded, because their partition had moved. */
  readonly counts = { handled: 0, retried: 0, skipped: 0, expired: 0, cancelled: 0, duplicates: 0, fenced: 0 };
  /** The failure of the last call, if it reported an unavailable target. */
  outage: string | null = null;
  readonly streaks = new FailureStreaks();
  readonly progress = new EventProgress();
  /** The stop timeout has expired, so a failure is most likely caused by the abort, not by the event. */
  isAborting = false;
  /** Elapsed time at which a call last started or ended. */
  activeMs: number;
  readonly #options: ExecutorOptions;
  readonly #scheduler: Scheduler;
  readonly #quickRetry: EventRetryPolicy;
  readonly #gates: readonly Gate[];
  readonly #reports: EndListener | null | undefined;
  /** Events whose current attempt the hook `handling` has seen. */
  readonly #announced = new WeakSet<PendingEvent>();
  /** Events that the hook has yet to see; null if it has no taps. */
  #starting: CloudEvent[] | null = null;
  #now: Instant;
  /** The stored record of the key that `peek` returned last. `take` passes it to the handler. */
  #record: string | null = null;
  #ended: EndedTask | null = null;

  constructor(options: ExecutorOptions) {
    this.#options = options;
    this.#scheduler = options.scheduler;
    this.#quickRetry = quickRetryOf(options.policy);
    this.#gates = this.#gatesInOrder();
    const reports = options.runner.watch && new EventReports(options);
    if (reports) options.runner.watch?.(reports);
    this.#reports = reports ?? options.runner.reports;
    this.#now = instantOf(options.seams.clock);
    this.activeMs = this.#now.elapsedMs;
    const { runner, guard } = options;
    if (runner.calls)
      runner.calls.isOrdinary = (event) =>
        event.delivery.fingerprint === undefined && !guard?.looksAtEach && !this.#needsPeek(event);
  }

  // 1. Start

  /** Gives the runner as many events as it has room for. It calls `peek`, and `take` or `takeBatch`. */
  start(now: Instant): void {
    const { runner, observers } = this.#options;
    this.#now = now;
    this.#starting = observers?.starting() ? [] : null;
    this.allowRanges();
    runner.feed(this);
    this.announce();
  }

  /** Call it also while nothing may start, or the intake would decode what it reads meanwhile. */
  allowRanges(): void {
    if (this.#options.runner.order === 'partition') this.#scheduler.allowRanges(!this.#isEachWatched);
  }

  /** Whether something has to see each event by itself (E641). */
  get #isEachWatched(): boolean {
    const { observers, timeline, guard } = this.#options;
    if (observers?.starting() || observers?.handled() || this.#scheduler.onFinished !== null) return true;
    return timeline?.isOn === true || guard?.looksAtEach === true;
  }

  peek(): PendingEvent | null {
    const { runner, batchWait } = this.#options;
    const next = this.#peekAny();
    return next !== null && runner.unit === 'batch' && batchWait?.holds(next, this.#now) ? null : next;
  }

  #peekAny(): PendingEvent | null {
    return this.#options.store.attempt(() => this.#findNext()) ?? null;
  }

  #findNext(): PendingEvent | null {
    for (;;) {
      const next = this.#scheduler.peek(this.#now);
      if (next === null) return null;
      let passage: Passage = 'pass';
      for (const gate of this.#gates) {
        passage = gate.call(this, next);
        if (passage !== 'pass') break;
      }
      if (passage !== 'taken') return passage === 'pass' ? next : null;
    }
  }

  /** An event passes these before it starts. A pipeline has only those that it needs. */
  #gatesInOrder(): readonly Gate[] {
    const { lingering, runner, duplicates, isWithdrawn, gate, guard } = this.#options;
    return [
      // Its key or its partition is not ready.
      lingering && this.#holdBehindLingering,
      runner.states && this.#holdForState,
      // It needs no call. The later gates use the record that the first of these reads.
      this.#dropIfObsolete,
      duplicates && this.#dropIfDuplicate,
      isWithdrawn && this.#dropIfWithdrawn,
      this.#refuseIfInvalid,
      // It needs a call, but that may not be safe now.
      gate && this.#waitForMemory,
      guard && this.#checkSuspect,
      runner.calls && this.#holdForCalls,
    ].filter((one) => one != null);
  }

  #holdBehindLingering(next: PendingEvent): Passage {
    return this.#options.lingering?.holdIfRunning(next) ? 'taken' : 'pass';
  }

  /** Its partition may have to wait for the state of its operators. */
  #holdForState(next: PendingEvent): Passage {
    const wait = this.#options.runner.states?.waitFor(next.partition) ?? null;
    if (wait === null) return 'pass';
    void wait.then(this.#scheduler.hold(next)).then(this.#options.onChange);
    return 'taken';
  }

  #dropIfObsolete(next: PendingEvent): Passage {
    const { keys } = this.#options;
    const { key } = next.delivery;
    this.#record = keys === null || key === null ? null : keys.latest(key);
    if (next.kind.isPublished || !this.#isObsolete(next)) return 'pass';
    this.#drop(this.#scheduler.takeRun(1, this.#now), 'obsolete');
    return 'taken';
  }

  #dropIfDuplicate(next: PendingEvent): Passage {
    if (!this.#isDuplicate(next)) return 'pass';
    this.#scheduler.takeRun(1, this.#now);
    this.#dropDuplicate(next);
    return 'taken';
  }

  #dropIfWithdrawn(next: PendingEvent): Passage {
    const isWithdrawn = this.#isWithdrawn(next);
    if (isWithdrawn !== true) return isWithdrawn === false ? 'pass' : 'wait';
    const { delivery } = next;
    const notice = { kind: 'withdrawn', key: delivery.key, text: `event ${delivery.event.id} is not handled` };
    logFailure(this.#options.seams.log, notice, { message: WITHDRAWN });
    this.#drop(this.#scheduler.takeRun(1, this.#now), 'cancelled', refusal(delivery, 'cancelled', WITHDRAWN));
    return 'taken';
  }

  /** An event that its schema refuses starts only to reach `onFailure`. */
  #refuseIfInvalid(next: PendingEvent): Passage {
    // A reload may have removed `onFailure`.
    if (next.givenUp !== null && this.#options.runner.hasOnFailure !== true) next.givenUp = null;
    if (next.delivery.schemaFault !== undefined && next.givenUp === null) {
      this.#refuseStart(next);
      return 'taken';
    }
    if (this.#isUncertain(next)) next.delivery = { ...next.delivery, isUncertain: true };
    return 'pass';
  }

  #waitForMemory(next: PendingEvent): Passage {
    const stored = { record: this.#record, ended: next.kind.taskOf ? this.#ended : null };
    return this.#options.gate?.admitsEvent(next, stored, this.#scheduler.totals.out, this.#now.elapsedMs)
      ? 'pass'
      : 'wait';
  }

  /** An event that may have crashed the process runs alone, and so do its calls of `mapAsync`. */
  #checkSuspect(next: PendingEvent): Passage {
    const { guard, runner } = this.#options;
    if (runner.calls?.isBusy && guard?.isActive) return 'wait';
    const verdict = guard?.check(next) ?? 'start';
    if (verdict === 'start') return 'pass';
    if (verdict === 'wait') return 'wait';
    if (verdict !== 'skip') this.#fail(this.#scheduler.takeRun(1, this.#now), verdict, { isCrash: true });
    return 'taken';
  }

  #holdForCalls(next: PendingEvent): Passage {
    return this.#options.runner.calls?.holds(next) ? 'taken' : 'pass';
  }

  take(max: number): Run {
    const events = this.#noteStart(this.#takeRun(max, []));
    return { events, record: this.#record, ended: events[0]?.kind.taskOf ? this.#ended : null };
  }

  /** Takes events of several keys. An event that has failed before comes alone, so that it cannot fail its neighbors again. */
  takeBatch(max: number): readonly PendingEvent[] {
    const batch: PendingEvent[] = [];
    for (let room = max; room > 0;) {
      const next = this.#peekAny();
      if (next === null || (next.isSolitary && batch.length > 0)) break;
      const first = batch.length;
      this.#takeRun(this.#options.runner.calls?.countPrepared(next, room) ?? room, batch);
      for (let at = first; at < batch.length; at += 1) room -= batch[at]?.count ?? 0;
      if (next.isSolitary) break;
    }
    return this.#noteStart(batch);
  }

  /** Adds one key's next events to `taken`. It stops before any event that `peek` must check, such as a duplicate. */
  #takeRun(max: number, taken: PendingEvent[]): readonly PendingEvent[] {
    const second = taken.length + 1;
    this.#scheduler.takeRun(max, this.#now, taken);
    for (let at = second; at < taken.length; at += 1) {
      const event = taken[at];
      if (event?.delivery.fingerprint !== undefined && !this.#options.store.attempt(() => !this.#isDuplicate(event)))
        this.#putBack(taken.splice(at));
      else if (event !== undefined && this.#needsPeek(event)) this.#putBack(taken.splice(at));
    }
    return taken;
  }

  #needsPeek(event: PendingEvent): boolean {
    return event.delivery.schemaFault !== undefined || this.#isWithdrawn(event) !== false || this.#isUncertain(event);
  }

  #isUncertain(event: PendingEvent): boolean {
    return event.isUncertain || this.#options.guard?.mayHaveRunEagerly(event) === true;
  }

  #isWithdrawn({ delivery }: PendingEvent): boolean | undefined {
    const { isWithdrawn } = this.#options;
    return delivery.replyId === undefined || isWithdrawn === undefined ? false : isWithdrawn(delivery);
  }

  #isDuplicate(event: PendingEvent): boolean {
    return event.delivery.fingerprint !== undefined && this.#options.duplicates?.isDuplicate(event) === true;
  }

  #drop(events: readonly PendingEvent[], reason: DroppedCommit['reason'], result: Commit['result'] = NOTHING): void {
    this.#commit({ type: 'dropped', events, reason, result });
  }

  /** The result starts empty, and `Duplicates` adds the reply that the original request got. */
  #dropDuplicate(event: PendingEvent): void {
    this.#drop([event], 'duplicate', {});
  }

  announce(): void {
    if (this.#starting?.length) this.#options.observers?.starting()?.(this.#starting.splice(0));
  }

  #noteStart(events: readonly PendingEvent[]): readonly PendingEvent[] {
    const last = events.at(-1);
    if (last === undefined) return events;
    this.activeMs = this.#now.elapsedMs;
    this.progress.movedMs = this.activeMs;
    for (const event of events) {
      event.started = this.#now;
      this.#options.otherCalls?.onStarted(event);
    }
    announceCall(this.#options.pipeline);
    this.#options.gate?.onEventStarted(last, this.activeMs);
    if (this.#starting === null) return events;
    for (const event of events) {
      if (!this.#announced.has(event) && event.kind.callsHandler) this.#starting.push(event.delivery.event);
      this.#announced.add(event);
    }
    return events;
  }

  #isObsolete(work: PendingEvent): boolean {
    if (work.kind.taskOf === null) return work instanceof PendingTimer && !this.#findTimer(work);
    this.#ended = this.#options.tasks?.find(work) ?? null;
    if (this.#ended === null) this.#scheduler.timers.forgetOutcome(work);
    return this.#ended === null;
  }

  /** The events before a timer may have moved or cancelled it (E84). @returns whether one of the key's timers is still due */
  #findTimer(firing: PendingTimer): boolean {
    const delivery = timerDelivery(firing.delivery, this.#options.pipeline, this.#record);
    if (delivery?.event.id !== firing.delivery.event.id) firing.givenUp = null;
    if (delivery !== null) firing.delivery = delivery;
    return delivery !== null;
  }

  /** Settles the events that never start: they have expired or are cancelled, or the topic's schema refuses them. */
  settleExpired(): void {
    for (const event of this.#scheduler.takeExpired()) this.#withStore(() => this.#settleUnstarted(event));
  }

  #settleUnstarted(event: PendingEvent): void {
    const { policy, seams } = this.#options;
    const { delivery } = event;
    if (this.#isDuplicate(event)) return this.#dropDuplicate(event);
    if (event.isCancelled) {
      this.#drop([event], 'cancelled', refusal(delivery, 'cancelled', `event ${delivery.event.id} is not handled`));
      return;
    }
    if (delivery.schemaFault !== undefined) return this.#giveUp(event, this.#refusalBySchema(event));
    this.counts.expired += 1;
    const message = `it expired at ${delivery.event.expiresat}, before ${new Date(seams.clock.now()).toISOString()}`;
    if (policy.onExpired === 'drop') this.#drop([event], 'expired', refusal(delivery, 'expired', message));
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
  #refuseStart(event: PendingEvent): void {
    const givenUp = this.#refusalBySchema(event);
    const isStart = event.delivery.event.type === this.#options.runner.startOn;
    this.#scheduler.takeRun(1, this.#now);
    if (!isStart || !this.#askOnFailure(event, givenUp)) this.#giveUp(event, givenUp);
  }

  // 2. The outcome of the call

  onOutcomes(outcomes: readonly Outcome[]): void {
    const nowMs = this.#options.seams.clock.elapsedMs();
    this.activeMs = nowMs;
    for (const outcome of outcomes) {
      this.progress.onOutcome(outcome, nowMs);
      if (outcome.status === 'returned') this.#putBack(outcome.events);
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
    if (this.isAborting) return this.#putBack(events);
    this.outage = failure.isUnavailable === true ? failure.message : null;
    if (shared !== null) shared.onFailed(failure, this.activeMs);
    else if (mayPause) this.#pauseTenant(events, failure);
    this.#fail(events, failure, { by, thrown });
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
        this.#reports?.end(event, 'done');
        settled.push(event.delivery);
        this.#scheduler.finish(event);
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
      return this.#drop(events, 'rejected', result);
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
      const failed = batchOf(commit)?.failed;
      for (const event of commit.events) {
        this.#reports?.end(event, 'done');
        if (commit.type === 'handled' && event.kind.callsHandler && !failed?.has(event)) handled.push(event.delivery);
        this.#scheduler.finish(event);
      }
    }
    this.#countHandled(handled);
    for (const { onSettled } of commits) onSettled?.(true);
  }

  #count(commit: Commit): void {
    const { counts } = this;
    counts.handled -= batchOf(commit)?.unhandled ?? 0;
    // A task's outcome counts as an event.
    if (endedTripOf(commit) !== undefined) counts.handled += 1;
    counts.skipped += batchOf(commit)?.skipped ?? 0;
    if (commit.type === 'given-up' && commit.givenUp.fate === 'skipped') counts.skipped += 1;
    if (commit.type !== 'dropped') return;
    if (commit.reason === 'cancelled' || commit.reason === 'rejected') counts.cancelled += 1;
    if (commit.reason === 'duplicate' && ++counts.duplicates === 1)
      this.#options.seams.log.info(
        'a request repeats an earlier one, and is not handled again. status counts such duplicates',
      );
  }

  #countHandled(deliveries: readonly Delivery[]): void {
    this.counts.handled += countIn(deliveries);
    if (deliveries.length > 0)
      this.#options.observers?.handled()?.(withoutRanges(deliveries).map(({ event }) => event));
  }

  /** A result that cannot be committed fails its event, like an error that the handler throws. */
  onRefused(commit: Commit, error: unknown): void {
    const isFenced = error instanceof FencedError;
    this.#undo(commit, isFenced ? 'fenced' : 'refused');
    const failure = failureOf(error);
    if (isFenced) this.#onFenced(commit);
    else if (error instanceof NoLettersTopicError) this.#awaitLettersTopic(commit, error);
    else if ('givenUp' in commit) this.#onFailureFailed(commit.events, commit.givenUp, failure);
    else if (commit.events.length > 0) this.#fail(this.#eachOf(commit), failure, { isRefusal: true });
    else
      this.#options.seams.log.warn(
        `the result of ${commit.type === 'records' ? commit.what : 'a timed action'} was refused: ${failure.message}`,
        failure.stack,
      );
    commit.onSettled?.(false);
  }

  #eachOf({ events }: Commit): readonly PendingEvent[] {
    return events.flatMap((one) => this.#scheduler.ranges.unpack(one));
  }

  /** The result builds on one that was refused, or its partition has moved. Its events run again, here or there. */
  onDiscarded(commit: Commit): void {
    const revoked = eventCount(commit.events.filter(({ status }) => status === 'revoked'));
    this.#undo(commit, revoked > 0 ? 'fenced' : 'refused');
    if (commit.type === 'handled') this.counts.fenced += revoked;
    this.#putBack(commit.events);
    commit.onSettled?.(false);
  }

  /** Discards what the commit has staged, and everything that builds on it (E83). */
  #undo(commit: Commit, why: 'refused' | 'fenced'): void {
    batchOf(commit)?.staged?.aborted(why);
    this.#scheduler.invalidateAfter(commit.events);
  }

  // 4. Failure: retry, park, dead-letter or skip

  #fail(events: readonly PendingEvent[], failure: Failure, options: FailOptions = {}): void {
    const shared = { ...options, failure, together: events.length, now: instantOf(this.#options.seams.clock) };
    for (const event of events) this.#failEvent(event, shared);
  }

  #failEvent(event: PendingEvent, shared: SharedFailure): void {
    const { failure, together } = shared;
    if (event.isDiscarded || event.isCancelled) return this.#putBack([event]);
    if (!event.kind.isRetried)
      return this.#drop([event], 'rejected', refusal(event.delivery, 'failed', failure.message));
    if (event.givenUp === null) return this.#afterFailedAttempt(event, shared);
    // If a thread died with several events, each runs again by itself.
    if (together > 1 && event.isAlone) return this.#putBack([event]);
    this.#onFailureFailed([event], event.givenUp, failure);
  }

  #afterFailedAttempt(event: PendingEvent, shared: SharedFailure): void {
    const { failure, together, now, by, isCrash, thrown } = shared;
    const { policy, seams, timeline } = this.#options;
    timeline?.onFailed(event, failure.message);
    this.#announced.delete(event);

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

    this.#reports?.end(event, 'failed', failure);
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
    this.#reports?.end(event, failure.usesAttempt === false ? 'wait' : 'retry', failure);
    if (retry.isCounted) this.counts.retried += 1;
    logRetry(this.#options.seams.log, { name: nameOf(event), key: event.delivery.key }, failure, retry);
    this.#scheduler.retry(event, retry, now, failure.message);
  }

  /** Another member now owns one of these events. It is unknown which, so each runs again by itself. */
  #onFenced(commit: Commit): void {
    const events = this.#eachOf(commit);
    for (const event of events) this.#reports?.end(event, 'aborted');
    const [only] = events;
    // The home of a kept key may have moved instead. A solitary event depends on no such partition.
    const isUnclear = events.length > 1 || (batchOf(commit)?.kept !== undefined && only?.isSolitary === false);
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
    this.#announced.add(event);
    this.#scheduler.putBack(event);
    return true;
  }

  #commitOnFailure({ events, result, record, isHandled }: DoneOutcome): void {
    const [event] = events;
    if (event?.givenUp == null) return this.#putBack(events);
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
      this.#reports?.end(event, 'failed', failure);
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
    logFailure(
      this.#options.seams.log,
      { kind: 'waiting letter', key: event && firstIn(event.delivery).key, text },
      { message },
    );
    if (commit.type !== 'given-up' || event === undefined) {
      waiting?.addBatch(this.#hold(commit.events));
      return this.#putBack(commit.events);
    }
    if (event.isCancelled) return this.#putBack([event]);
    const { givenUp, hasResult, reason } = commit;
    this.#reports?.end(event, 'aborted');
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

  #putBack(events: readonly PendingEvent[]): void {
    for (const event of events) {
      this.#reports?.end(event, 'aborted');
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
