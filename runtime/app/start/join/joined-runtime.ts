/**
 * A process's membership in a shared data directory. A guest's calls go over the owner's socket, and the owner's go
 * straight to its runtime (own-transport.ts). So every method of `RemoteRuntime` works here.
 */

import { setTimeout as pause } from 'node:timers/promises';
import { copyGiven } from '../../../../core/events/envelope/data-copy.ts';
import type { EventInit } from '../../../../core/events/envelope/envelope.ts';
import type { RequestOptions } from '../../../../core/events/results/reply.ts';
import type { EventInitOf, EventOf, ReplyOf, TopicRef } from '../../../../core/hooks/topic-definition.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { backoffMs } from '../../../../core/kit/retry.ts';
import { monotonicMs } from '../../../kit/clock.ts';
import { raceAbort, untilAborted } from '../../../kit/race-abort.ts';
import { BehaviorSubject, Observable } from '../../../kit/rxjs.ts';
import type { LastCalls } from '../../assembly/parts/runtime-parts.ts';
import type { Claimed } from '../../assembly/parts/stand-in.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import type { ConfiguredPipelines } from '../../calls/coordination/coordinator.ts';
import { withFormerAddress, withFormerName } from '../../calls/operations/former-names.ts';
import type { Stored } from '../../calls/operations/publish-queue.ts';
import type { FeedName, ItemOf, OperationName, ParamsOf, PerformArgs, ResultOf } from '../../calls/operations/table.ts';
import { OPERATIONS } from '../../calls/operations/table.ts';
import { RemoteRuntime } from '../../calls/remote/remote-runtime.ts';
import type { EventsOptions } from '../../services/observers/typed-events.ts';
import { OwnTransport } from './own-transport.ts';
import { shouldStandBy } from './standby.ts';
import { hasPipelines, type Succession } from './succession.ts';

/** The pause after a failed takeover, during which other guests get their turn. */
const BACKOFF = { delayMs: 1000, maxDelayMs: 30_000 };
/** How long a stop waits for this process's calls: first while it may still be the owner, then for the next owner. */
const CALLS_MS = { before: 1000, after: 10_000 };
/** After this time, the log says that calls hold up a stop. It is well before a platform kills the process. */
export const HELD_UP_MS = 2000;
const POLL_MS = 5;
/** A stand-in that has handed over leaves the directory alone for this long. */
const HANDOVER_MS = 1000;

/** The owner runs the handlers. A guest sends its calls to the owner, and may take over. */
export type Role = 'guest' | 'owner';

/** A process that shares a data directory, as its owner or as a guest. It has the methods of `connectRuntime`, with `role$` and `stop`. */
export class JoinedRuntime extends RemoteRuntime {
  /** Emits the current role, and each change. Completes after `stop`, and never errors. */
  readonly role$: Observable<Role>;
  /** @internal The subscriptions, and the time of the last poll: a shutdown serves their callers. Times are elapsed ones. */
  readonly feeds = new Set<{ readonly name: FeedName | 'events'; readonly openedMs: number }>();
  /** @internal */
  polledMs = Number.NEGATIVE_INFINITY;
  readonly #role = new BehaviorSubject<Role>('guest');
  readonly #succession: Succession;
  /** The topics of this process that an owner was seen to lack. */
  readonly #newTopics = new Set<string>();
  #runtime: Runtime | null = null;
  readonly #endSessions: LastCalls = () => this.coordination.endSessions();
  #onGuest = (): void => {};
  #isSteppingDown = false;
  #succeeding: Promise<void> = Promise.resolve();
  #stopping: Promise<boolean> | null = null;
  /** Set by `windDown`. */
  #hasReaders: (() => boolean) | null = null;

  constructor(succession: Succession) {
    super(succession.link, succession.log);
    this.#succession = succession;
    this.role$ = this.#role.asObservable();
    this.consumers.ownerHooks = () => this.#runtime?.consumers.ownerHooks();
    succession.onClaim = (what) => this.#handOver(what);
  }

  /**
   * @internal Resolves once it is the owner or a guest. A failure stops it.
   * @param standby  is aborted to ask for a standby, which may be after the call
   */
  async join(signal?: AbortSignal, standby?: AbortSignal): Promise<this> {
    const over = new AbortController();
    try {
      const joining = this.#untilJoined();
      const checking = standby === undefined ? joining : this.#standBy(standby, over.signal).then(() => joining);
      await raceAbort(Promise.race([joining, checking]), signal).finally(() => over.abort());
      return this;
    } catch (error) {
      await this.stop();
      throw error;
    }
  }

  /**
   * Leaves the data directory. The owner stops its runtime like `Runtime.stop`, and the newest guest takes over. Consumers finish
   * their open events, calls that are under way get their responses, and observables complete. Idempotent.
   * @returns false if an event or a generator did not finish within `stopTimeoutMs`
   */
  stop(): Promise<boolean> {
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  /** The same as `stop`. */
  override async close(): Promise<void> {
    await this.stop();
  }

  /** @internal */
  override store(topic: TopicRef, events: EventInit | readonly EventInit[]): Promise<Stored> {
    return super.store(topic, withFormerAddress(events, this.#succession.pipelines));
  }

  /** Like `RemoteRuntime.request`, but always sent with `onDuplicate: 'reply'`. */
  override async request<Topic extends TopicRef>(
    topic: Topic,
    event: EventInitOf<Topic>,
    options: RequestOptions = {},
  ): Promise<ReplyOf<Topic>> {
    // A request that names its pipeline may be sent again.
    const kept = options.pipeline === undefined ? event : copyGiven(event);
    return await this.#byEitherName({ ...options }, (named) => super.request(topic, kept, named));
  }

  /** Like `RemoteRuntime.events`. */
  override events<Topic extends TopicRef>(topic: Topic, options: EventsOptions = {}): Observable<EventOf<Topic>> {
    return this.#counted('events', super.events(topic, options));
  }

  /** @internal */
  override perform<Name extends OperationName>(...args: PerformArgs<Name>): Promise<ResultOf<Name>> {
    const [name, params, ...rest] = args;
    if (OPERATIONS[name].isPolled) this.polledMs = monotonicMs();
    return this.#byEitherName(params, (named) => super.perform(name, named, ...rest));
  }

  /** @internal */
  override observe<Name extends FeedName>(name: Name, params: ParamsOf<Name>): Observable<ItemOf<Name>> {
    // A watch does not count as a pending call, so it does not delay a shutdown.
    if (name === 'watchZnode') return super.observe(name, params);
    return new Observable((subscriber) =>
      this.#counted(name, super.observe(name, params)).subscribe({
        next: (item) => subscriber.next(item),
        complete: () => subscriber.complete(),
        error: (error: unknown) => {
          const next = withFormerName(params, error, this.#succession.pipelines);
          if (next === null) subscriber.error(error);
          else this.observe(name, next).subscribe(subscriber);
        },
      }),
    );
  }

  #counted<Item>(name: FeedName | 'events', source: Observable<Item>): Observable<Item> {
    return new Observable((subscriber) => {
      const feed = { name, openedMs: monotonicMs() };
      this.feeds.add(feed);
      subscriber.add(() => this.feeds.delete(feed));
      return source.subscribe(subscriber);
    });
  }

  async #byEitherName<Params, Result>(params: Params, call: (params: Params) => Promise<Result>): Promise<Result> {
    try {
      return await call(params);
    } catch (error) {
      const next = withFormerName(params, error, this.#succession.pipelines);
      if (next === null) throw error;
      return await this.#byEitherName(next, call);
    }
  }

  /** @internal */
  protected override get configuredPipelines(): ConfiguredPipelines {
    return this.#succession.start.loaded.config.pipelines;
  }

  /** @internal */
  protected override async awaitsTopic(topic: string): Promise<boolean> {
    const { topics, pipelines } = this.#succession.start.loaded.config;
    const isOwn = Object.hasOwn(topics, topic) || pipelines.some((one) => one.topic === topic);
    if (!isOwn || this.owned !== null) return false;
    if (this.#newTopics.has(topic)) return true;
    const status = await this.status().catch(() => null);
    // The owner that has refused is gone, so the subscription tries again.
    if (status === null || this.owned !== null) return true;
    if (status.pipelines.topics.every(({ name }) => name !== topic)) this.#newTopics.add(topic);
    return this.#newTopics.has(topic);
  }

  /** @internal The runtime that this process has opened, until its start is complete. */
  get starting(): Runtime | undefined {
    return this.#role.value === 'guest' ? (this.#runtime ?? undefined) : undefined;
  }

  /** @internal The runtime, while this process is the owner and is not stepping down. */
  get owned(): Runtime | null {
    return this.#role.value === 'owner' && !this.#isSteppingDown ? this.#runtime : null;
  }

  /** @internal Stops the owner's runtime, and takes over again. Calls and observables continue, as at any handover. */
  async restart(): Promise<void> {
    if (this.owned === null) return this.#succession.reconsider();
    await this.#stepDown(this.#succession.queueAgain());
    await this.#untilJoined();
  }

  /** @internal The process is shutting down. See lifecycle/wind-down.ts. */
  windDown(hasReaders: () => boolean): void {
    this.#hasReaders = hasReaders;
    void this.consumers.finish('work');
    this.coordination.resign();
    this.#succession.giveWay();
    this.#runtime?.windDown(hasReaders);
  }

  /** @internal Stops the owner's runtime. Calls wait for `rejoin`, or for another owner. @returns what `stop` does */
  rest(): Promise<boolean> {
    return this.#stepDown(Promise.all([this.closeConsumers(), this.coordination.interrupt()]), this.#endSessions);
  }

  /** @internal */
  rejoin(): void {
    this.#succeeding = this.#succeed(null);
  }

  /** @internal @returns whether there are any */
  logPendingCalls(waiter: string): boolean {
    const { link, log } = this.#succession;
    const count = link.pending;
    const fix = "To end a request or the wait for a run's result sooner, abort its signal";
    if (count > 0) log('info', `${waiter} waits for ${count} pending ${count === 1 ? 'call' : 'calls'}. ${fix}`);
    return count > 0;
  }

  /** @internal Whether this process's own runtime responds to calls. */
  protected get servesCalls(): boolean {
    return this.#runtime?.isStopping === false;
  }

  /** @internal Stops this process's runtime, if it has one, and ends its sessions. */
  protected stopRuntime(): Promise<boolean> {
    return this.#runtime?.stopAfter(this.#endSessions) ?? this.#endSessions();
  }

  #handOver(what: Claimed = 'pipelines'): void {
    const { log, dataDir, leaving } = this.#succession;
    if (this.owned === null || leaving.aborted) return;
    log('info', `handing data directory ${dataDir} over to a process with ${what}`);
    this.#succeeding = this.#stepDown(this.#succession.queueAgain())
      .catch((error: unknown) => log('error', `the handover has failed: ${messageOf(error)}`))
      .then(() => this.#succeed(null, monotonicMs() + HANDOVER_MS));
  }

  /** @param preparing  is awaited first. The runtime stops even if it rejects */
  async #stepDown(preparing: Promise<unknown>, lastCalls?: LastCalls): Promise<boolean> {
    this.#isSteppingDown = true;
    try {
      await Promise.allSettled([preparing]);
      return (await this.#runtime?.stopAfter(lastCalls)) ?? true;
    } finally {
      [this.#runtime, this.#isSteppingDown] = [null, false];
      this.transport = this.http;
      this.#role.next('guest');
    }
  }

  async #standBy(asked: AbortSignal, over: AbortSignal): Promise<void> {
    await raceAbort(untilAborted(asked), over);
    if ((await shouldStandBy(this.#succession, over)) && !over.aborted) this.#onGuest();
  }

  #untilJoined(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#succeeding = this.#succeed(resolve).catch(reject);
    });
  }

  /** Runs until this process is the owner, or leaves. Rejects only before it has joined. @param onJoined  null if it already has */
  async #succeed(onJoined: (() => void) | null, firstMs = 0): Promise<void> {
    const { log, dataDir, leaving } = this.#succession;
    let isGuest = onJoined === null;
    this.#onGuest = (): void => {
      isGuest = true;
      onJoined?.();
    };
    for (let [failures, notBeforeMs] = [1, firstMs]; ; failures += 1) {
      try {
        const opened = await this.#succession.takeOver(this.#onGuest, notBeforeMs);
        if (opened === null) return;
        this.#runtime = opened.runtime;
        if (this.#hasReaders !== null) opened.runtime.windDown(this.#hasReaders);
        await raceAbort(opened.begun, leaving);
        this.transport = new OwnTransport(opened.runtime, this.http);
        this.#role.next('owner');
        // The app may have got its handlers during this takeover.
        const { role } = opened.runtime.parts;
        if (role.awaitsWorker && hasPipelines(this.#succession.start)) this.#handOver();
        else if (role.awaitsWorker && role.hasWorkersData)
          log('warn', `no process runs the pipelines of ${dataDir}: this one stores events until a worker joins`);
        return onJoined?.();
      } catch (error) {
        if (!isGuest) throw error;
        if (leaving.aborted) return;
        this.#runtime = null;
        const retryMs = backoffMs(BACKOFF, failures);
        const next = `other guests go first, and this process tries again in ${retryMs / 1000} s if none has taken over`;
        log('error', `cannot take over data directory ${dataDir}: ${messageOf(error)}; ${next}`);
        notBeforeMs = monotonicMs() + retryMs;
      }
    }
  }

  async #stop(): Promise<boolean> {
    const succession = this.#succession;
    succession.leave();
    // Stop the consumers before the locks end. If a consumer's work then fails with its lock, the consumer knows that the stop is the
    // cause.
    void this.consumers.finish('work');
    const interrupting = this.coordination.interrupt();
    await this.#succeeding;
    const finishing = [this.closeConsumers(), interrupting];
    await Promise.all([...finishing, this.#untilAnswered(CALLS_MS.before)]);
    try {
      return (await Promise.all([this.stopRuntime(), ...finishing])).every(Boolean);
    } finally {
      const telling = setTimeout(() => this.logPendingCalls('the stop'), HELD_UP_MS);
      await this.#untilAnswered(CALLS_MS.after).finally(() => clearTimeout(telling));
      await succession.close();
      await super.close();
      this.#role.complete();
    }
  }

  /** Waits for the pending calls, as long as a process could answer them. */
  async #untilAnswered(withinMs: number): Promise<void> {
    const succession = this.#succession;
    const endMs = monotonicMs() + withinMs;
    const isServed = async (): Promise<boolean> => this.servesCalls || (await succession.hasOthers());
    do await pause(POLL_MS);
    while (succession.link.pending > 0 && monotonicMs() < endMs && (await isServed()));
  }
}
