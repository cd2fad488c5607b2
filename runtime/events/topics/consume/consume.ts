/**
 * `consume`: calls a function for each event of a topic, and acknowledges the event when that call has ended. Each subscription is
 * one member of the group:
 *
 *     wait for the last subscription ─▶ join ─▶ read, call, commit ─▶ running calls end ─▶ leave ─▶ complete or error
 *
 * A rejection, an unsubscribe and a stop all take that way out. Events that have not started stay with the group.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Subscriber } from 'rxjs';
import type { Delivery } from '../../../../core/events/contracts.ts';
import { WorkQueue } from '../../../../core/events/groups/work-queue.ts';
import { type Failure, failureOf } from '../../../../core/events/results/failure.ts';
import { throttleCauseOf } from '../../../../core/hooks/context-log.ts';
import type { Clock } from '../../../../core/hooks/steps.ts';
import { EventDataError, type TopicRef, topicName } from '../../../../core/hooks/topic-definition.ts';
import { hasCode, messageOf } from '../../../../core/kit/errors.ts';
import { announceCall } from '../../../kit/call-starts.ts';
import { monotonicMs } from '../../../kit/clock.ts';
import { raceAbort, settlesWithin, untilAborted } from '../../../kit/race-abort.ts';
import { isObservable, Observable } from '../../../kit/rxjs.ts';
import { Attempt, type Caller, type Ending } from '../../shared/attempt.ts';
import type { StartTimer } from '../../shared/seams.ts';
import { Acks } from './acks.ts';
import {
  type ConsumeBatch,
  type ConsumeOptions,
  type ConsumeResult,
  type ConsumerOptions,
  type ConsumeWork,
  checkConsume,
  PULL_MAX,
  STALL_MS,
  STOP_TIMEOUT_MS,
  UNACKED_MAX,
} from './consumer-options.ts';
import { type ConsumerCall, ConsumerReports } from './consumer-reports.ts';
import type { DeliverySource, HoldUp } from './delivery-source.ts';
import type { OpenConsumer, OpenConsumers } from './open-consumers.ts';
import { describeEvents, holdUpBy } from './stuck-groups.ts';
import { readDelivery, reportInvalid } from './typed-deliveries.ts';

const SECOND_SUBSCRIBER =
  'a second subscriber in one app would get only a part of the events. Use share(), give it another group, or raise concurrency';

/** What `consume` needs from a runtime. */
export interface ConsumeHost {
  readonly consumers: OpenConsumers;
  readonly clock: Clock;
  readonly join: (topic: string, options: ConsumerOptions) => Promise<DeliverySource>;
  readonly warn: (text: string, stack?: string) => void;
  /** Ends its subscriptions as a stop does: they complete after their running work. */
  readonly until?: AbortSignal | undefined;
  /** Differs between the bundles of an app, which cannot share an observable. */
  readonly evaluation?: object;
}

interface Plan {
  readonly topic: TopicRef;
  readonly options: ConsumeOptions<ConsumeBatch | undefined>;
  readonly work: (events: unknown, context: { readonly signal: AbortSignal }) => unknown;
}

/** @throws TypeError or RangeError for invalid arguments */
export function consume<Topic extends TopicRef, Batch extends ConsumeBatch | undefined, Result>(
  host: ConsumeHost,
  topic: Topic,
  options: ConsumeOptions<Batch>,
  work: ConsumeWork<Topic, Batch, Result>,
): Observable<ConsumeResult<Result>> {
  checkConsume(options, work);
  // The topic's definition checks the events, and `batch` decides between one and a list.
  const plan = { topic, options, work: work as Plan['work'] };
  const name = `consumer ${options.group} of topic ${topicName(topic)}`;
  const warn = (text: string, stack?: string): void => host.warn(`${name} ${text}`, stack);
  return new Observable((subscriber) => {
    if (host.until?.aborted) return subscriber.complete();
    if (host.consumers.isEnding) {
      warn('does not start, because the runtime is stopping');
      return subscriber.complete();
    }
    const membership = new Membership(name, { ...host, warn }, plan, subscriber);
    host.until?.addEventListener('abort', () => void membership.finish());
    return () => membership.leave();
  });
}

/** One subscription, from its join to its last commit. */
class Membership implements OpenConsumer {
  readonly isWork = true;
  readonly #name: string;
  readonly #host: ConsumeHost;
  readonly #plan: Plan;
  readonly #leaving = new AbortController();
  /** Resolves once it has left the group. Never rejects. */
  readonly #ended: Promise<void>;
  #calls: Calls | null = null;
  #finishing: Promise<boolean> | null = null;

  constructor(name: string, host: ConsumeHost, plan: Plan, subscriber: Subscriber<unknown>) {
    this.#name = name;
    this.#host = host;
    this.#plan = plan;
    const others = [...host.consumers.all].flatMap((one) =>
      one instanceof Membership && one.#name === name ? one : [],
    );
    this.#ended = this.#run(others, subscriber).then(
      () => subscriber.complete(),
      // The stop has caused it, for example by ending a lock. It is logged, and must not end a host that has no error callback.
      (error: unknown) =>
        host.consumers.isEnding && hasCode(error, 'CLOSED') ? subscriber.complete() : subscriber.error(error),
    );
    host.consumers.add(this, this.#ended);
  }

  isBusy(): boolean {
    return this.#calls?.isBusy === true;
  }

  reads(topic: string, group: string): boolean {
    const isOfGroup = topicName(this.#plan.topic) === topic && this.#plan.options.group === group;
    return isOfGroup && !this.#leaving.signal.aborted;
  }

  /** Starts no more calls. */
  leave(): void {
    this.#leaving.abort();
  }

  finish(): Promise<boolean> {
    const { stopTimeoutMs = STOP_TIMEOUT_MS } = this.#plan.options;
    this.leave();
    this.#finishing ??= settlesWithin(this.#ended, stopTimeoutMs).then((isInTime) => {
      return isInTime || !this.#calls?.abandon(`the stop has waited for ${stopTimeoutMs} ms (stopTimeoutMs)`);
    });
    return this.#finishing;
  }

  async #run(others: readonly Membership[], subscriber: Subscriber<unknown>): Promise<void> {
    await this.#awaitTurn(others);
    const source = await this.#join();
    if (source === null) return;
    this.#calls = new Calls(source, this.#host, this.#plan, (result) => subscriber.next(result));
    try {
      await this.#calls.run(this.#leaving.signal);
    } finally {
      this.leave();
      await source.close();
    }
  }

  /** An earlier subscription's running calls come first: their keys must not start again beside them. */
  async #awaitTurn(others: readonly Membership[]): Promise<void> {
    // Wait a turn, for two reasons. An RxJS operator may subscribe again just before it unsubscribes. And with an event that keeps
    // failing, `retry()` would otherwise block the thread.
    await nextTurn();
    const { warn, evaluation } = this.#host;
    const earlier = others.filter((other) => other.#leaving.signal.aborted);
    const isSecond = others.some((other) => !earlier.includes(other) && other.#host.evaluation === evaluation);
    if (isSecond && !this.#leaving.signal.aborted) {
      warnOfFailure(this.#host, this.#plan, 'cannot join its group', { message: SECOND_SUBSCRIBER });
      throw new TypeError(`${this.#name} cannot join its group: ${SECOND_SUBSCRIBER}`);
    }
    const stall = setTimeout(warn, STALL_MS, 'waits for the running work of its last subscription').unref();
    await Promise.race([Promise.all(earlier.map((other) => other.#ended)), untilAborted(this.#leaving.signal)]);
    clearTimeout(stall);
  }

  /** @returns null if the subscription has ended meanwhile */
  async #join(): Promise<DeliverySource | null> {
    const { signal } = this.#leaving;
    if (signal.aborted) return null;
    const { topic, options } = this.#plan;
    const joining = this.#host.join(topicName(topic), { ...options, ack: 'manual', unackedMax: windowOf(options) });
    try {
      return await raceAbort(joining, signal);
    } catch (error) {
      if (signal.aborted) {
        joining.then((source) => source.close()).catch(() => {}); // nobody needs this member
        return null;
      }
      warnOfFailure(this.#host, this.#plan, 'cannot join its group', { message: messageOf(error) });
      throw error;
    }
  }
}

/**
 * How many events may be read but not yet committed. That is more than the running calls hold, so that we can find keys that are free,
 * and fill batches.
 */
function windowOf({ concurrency = 1, batch }: Plan['options']): number {
  return Math.min(UNACKED_MAX, Math.max(PULL_MAX, 2 * concurrency * (batch?.max ?? 1)));
}

/** A warning is no reason to keep the process alive. */
const warningTimer: StartTimer = (ms, onTime) => {
  const timer = setTimeout(onTime, ms).unref();
  return () => clearTimeout(timer);
};

/** Reads a member's events, and runs the calls. Each change ends with `#step`, which does whatever is possible now. */
class Calls {
  readonly #source: DeliverySource;
  readonly #host: ConsumeHost;
  readonly #plan: Plan;
  readonly #emit: (result: unknown) => void;
  readonly #acks: Acks;
  readonly #reports: ConsumerReports;
  readonly #queue: WorkQueue<Delivery>;
  readonly #running = new Set<ConsumerCall>();
  readonly #caller: Caller<readonly Delivery[], void> = {
    kind: 'consume',
    timeoutMs: STALL_MS,
    startTimer: warningTimer,
    call: (call) => this.#reports.around(call, () => this.#work(call)),
    onTimeout: (call, afterMs) => this.#onSlow(call, afterMs),
    onEnd: (call, ending) => void this.#onEnd(call, ending),
  };
  /** When each running call began that has outlasted `STALL_MS`, the oldest first. */
  readonly #hanging = new Map<ConsumerCall, number>();
  /** The longest duration of a call that the log has. */
  #slowestMs = 0;
  /** The number of events that have started, and whose commit has no outcome yet. */
  #uncommitted = 0;
  #reading: 'idle' | 'pulling' | 'failed' = 'idle';
  #isStarting = true;
  #isCatchingUp = false;
  #failure: { readonly error: unknown } | null = null;
  /** Ends the wait for a fuller batch. */
  #batchTimer: AbortController | null = null;
  #onOver = (): void => {};

  constructor(source: DeliverySource, host: ConsumeHost, plan: Plan, emit: (result: unknown) => void) {
    this.#source = source;
    this.#host = host;
    this.#plan = plan;
    this.#emit = emit;
    this.#reports = new ConsumerReports({ ...host, group: plan.options.group, hooks: () => host.consumers.hooks() });
    host.consumers.ownerHooks()?.meter?.expect(plan.options.group, ['consume']);
    this.#acks = new Acks(source, host.warn);
    this.#queue = new WorkQueue(plan.options.batch ?? { max: 1, ms: 0 });
  }

  get isBusy(): boolean {
    return this.#queue.size + this.#uncommitted > 0;
  }

  /** Resolves once the last call is committed. @throws the first failure */
  async run(leaving: AbortSignal): Promise<void> {
    const source = this.#source;
    const over = new Promise<void>((resolve) => {
      this.#onOver = resolve;
    });
    source.handOverWithin(this.#plan.options.stopTimeoutMs ?? STOP_TIMEOUT_MS);
    source.onChange(() => this.#dropLost());
    void source.ended.then(() => this.abandon('it has closed'));
    leaving.addEventListener('abort', () => this.#startNoMore());
    if (leaving.aborted) this.#startNoMore();
    else this.#step();
    await over;
    this.#batchTimer?.abort();
    if (this.#failure !== null) throw this.#failure.error;
  }

  /** Stops waiting for calls and commits. @returns whether there were any */
  abandon(cause: string): boolean {
    this.#isStarting = false;
    this.#abort([...this.#running], cause);
    this.#onOver();
    return this.#uncommitted > 0;
  }

  #startNoMore(): void {
    this.#isStarting = false;
    this.#step();
  }

  #step(): void {
    this.#startCalls();
    const busy = (partition: number): boolean =>
      [...this.#running].some(({ work }) => work.some((one) => one.partition === partition));
    const leaving = this.#source.leaving();
    if (leaving.length > 0) this.#source.release(leaving.filter((partition) => !busy(partition)));
    const room = windowOf(this.#plan.options) - this.#queue.size - this.#uncommitted;
    if (this.#isStarting && this.#reading === 'idle' && room > 0) void this.#read(room);
    // The events before an unreadable one are worked off first.
    const hasMore = this.#isStarting && (this.#reading !== 'failed' || this.#queue.size > 0);
    if (!hasMore && this.#uncommitted === 0) this.#onOver();
  }

  #startCalls(): void {
    const { clock } = this.#host;
    const mayStart = (delivery: Delivery): boolean =>
      this.#source.isOut(delivery) && !this.#source.leaving().includes(delivery.partition);
    while (this.#isStarting && this.#running.size < (this.#plan.options.concurrency ?? 1)) {
      if (this.#isCatchingUp || this.#queue.size === 0) return;
      if (this.#acks.areStarved()) return void this.#catchUp();
      const next = this.#queue.next(clock.elapsedMs(), mayStart);
      if (next.type === 'none') return;
      if (next.type === 'wait') return this.#awaitBatch(next.ms);
      // The next batch may have an older event, whose key was busy.
      this.#batchTimer?.abort();
      this.#batchTimer = null;
      this.#call(next.items);
    }
  }

  async #catchUp(): Promise<void> {
    this.#isCatchingUp = true;
    await this.#acks.catchUp();
    this.#isCatchingUp = false;
    this.#step();
  }

  #awaitBatch(ms: number): void {
    if (this.#batchTimer !== null) return;
    this.#batchTimer = new AbortController();
    this.#host.clock.wait(Math.ceil(ms), this.#batchTimer.signal).then(
      () => {
        this.#batchTimer = null;
        this.#step();
      },
      () => {}, // the batch has started
    );
  }

  #call(deliveries: readonly Delivery[]): void {
    const call = new Attempt(this.#caller, deliveries);
    this.#running.add(call);
    this.#uncommitted += deliveries.length;
    announceCall(`consumer ${this.#plan.options.group}`);
    call.run();
  }

  async #work({ work: deliveries, signal }: ConsumerCall): Promise<void> {
    const { work, options } = this.#plan;
    const events = deliveries.map(({ event }) => event);
    try {
      const result = await work(options.batch === undefined ? events[0] : events, { signal });
      // An observable does its work only for a subscriber.
      if (isObservable(result)) await result.forEach(this.#emit);
      else this.#emit(result);
    } catch (error) {
      // Now, because other calls could start before `#onEnd`.
      if (!signal.aborted) this.#isStarting = false;
      throw error;
    }
  }

  /** Logs only a new record, so that work which is always slow does not flood the log. A call that hangs soon sets one. */
  #onSlow(call: ConsumerCall, afterMs: number): void {
    const { work, isAborted } = call;
    if (isAborted) return;
    this.#hanging.set(call, monotonicMs() - afterMs);
    this.#reportOldestCall();
    if (afterMs <= this.#slowestMs) return;
    this.#slowestMs = afterMs;
    this.#host.warn(`has worked on ${describe(work)} for ${afterMs / 1000} s, and keeps waiting: it has no timeout`);
  }

  #reportOldestCall(): void {
    const [oldest] = this.#hanging;
    if (oldest === undefined) return;
    const [call, beganMs] = oldest;
    this.#reportHoldUp(call.work, { forMs: monotonicMs() - beganMs });
  }

  /** The first failure is the last report. A failure during a stop says nothing about the event. */
  #reportHoldUp(deliveries: readonly Delivery[], cause: Omit<HoldUp, 'events'>): void {
    if (this.#failure !== null || this.#host.consumers.isEnding) return;
    const first = deliveries.find((delivery) => this.#source.isOut(delivery));
    if (first !== undefined) this.#source.reportHoldUp(first, { ...cause, events: deliveries.length });
  }

  /** Never rejects. After an abort, the log has the cause, and the group gets the events again. */
  async #onEnd(call: ConsumerCall, ending: Ending<void>): Promise<void> {
    const deliveries = call.work;
    if (ending.type === 'threw') {
      this.#reportHoldUp(deliveries, holdUpBy(ending.error));
      this.#fail(ending.error, `has failed at ${describe(deliveries)}, which its next subscription gets again`);
    }
    const commit = ending.type === 'returned' ? this.#acks.send(deliveries) : null;
    this.#running.delete(call);
    if (this.#hanging.delete(call)) this.#reportOldestCall();
    this.#queue.end(deliveries);
    this.#step();
    await commit?.catch(() => {}); // it is logged, and the next commit has these offsets too
    this.#uncommitted -= deliveries.length;
    this.#step();
  }

  /** Never rejects. */
  async #read(room: number): Promise<void> {
    this.#reading = 'pulling';
    try {
      const pulled = await this.#source.pull(room);
      if (pulled === null) return void this.abandon('it has closed');
      for (const delivery of pulled) {
        const reading = this.#check(delivery);
        const checked = reading instanceof Promise ? await reading : reading;
        if (!this.#isStarting) break;
        if (!this.#source.isOut(delivery)) continue;
        if (checked instanceof EventDataError) await this.#skip(delivery, checked);
        else this.#queue.add(checked, this.#host.clock.elapsedMs());
      }
      this.#reading = 'idle';
    } catch (error) {
      this.#reading = 'failed';
      if (this.#isStarting) this.#fail(error, 'cannot read on');
    }
    this.#step();
  }

  /** The user's function gets only the event, and could not see the delivery's `schemaFault`. So we check that here. */
  #check(delivery: Delivery): ReturnType<typeof readDelivery> {
    const { topic, schemaFault } = delivery;
    if (schemaFault !== undefined) return new EventDataError(topic, [schemaFault]);
    return readDelivery(this.#plan.topic, delivery);
  }

  async #skip(delivery: Delivery, error: EventDataError): Promise<void> {
    this.#uncommitted += 1;
    try {
      await reportInvalid(delivery, error, this.#plan.options);
      await this.#acks.send([delivery]);
    } catch (failure) {
      this.#reportHoldUp([delivery], holdUpBy(failure));
      throw failure;
    } finally {
      this.#uncommitted -= 1;
    }
  }

  #fail(error: unknown, what: string): void {
    warnOfFailure(this.#host, this.#plan, what, { message: messageOf(error), stack: failureOf(error).stack });
    this.#failure ??= { error };
  }

  #dropLost(): void {
    const isOut = (delivery: Delivery): boolean => this.#source.isOut(delivery);
    this.#queue.keep(isOut);
    const lost = [...this.#running].filter(({ work }) => !work.some(isOut));
    this.#abort(lost, 'it has lost the partition, by a rebalance, a seek or a broken connection');
    this.#step();
  }

  #abort(calls: readonly ConsumerCall[], cause: string): void {
    const fresh = calls.filter(({ isAborted }) => !isAborted);
    if (fresh.length === 0) return;
    const what = describe(fresh.flatMap(({ work }) => work));
    this.#host.warn(`aborts its work on ${what}, which the group gets again: ${cause}`);
    for (const call of fresh) {
      this.#hanging.delete(call);
      call.abort(new Error(`the consumer aborts this work: ${cause}`));
    }
    this.#reportOldestCall();
  }
}

/** With `retry`, a lasting fault comes again in each subscription. Only its first line has the stack. */
function warnOfFailure(
  { consumers, clock, warn }: ConsumeHost,
  { topic, options }: Plan,
  what: string,
  { message, stack }: Pick<Failure, 'message' | 'stack'>,
): void {
  const write = (summary: string): void => warn(`${what}: ${message}${summary}`, summary === '' ? stack : undefined);
  // After the stop has begun, no summary would follow.
  if (consumers.isEnding) return write('');
  consumers.throttle(clock).offer(`${options.group} ${topicName(topic)}`, throttleCauseOf(message, stack), write);
}

function describe([first, ...more]: readonly Delivery[]): string {
  return first === undefined ? 'no event' : describeEvents(first, 1 + more.length);
}
