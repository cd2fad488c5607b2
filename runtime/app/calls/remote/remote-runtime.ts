/**
 * A client for a running process: the event and state methods of `Runtime`, over its HTTP API.
 */

import { randomUUID } from 'node:crypto';
import type { DeadLetter } from '../../../../core/events/contracts.ts';
import { copyData, copyGiven } from '../../../../core/events/envelope/data-copy.ts';
import { type CloudEvent, type EventInit, takesFilledTime } from '../../../../core/events/envelope/envelope.ts';
import { refuseLosses } from '../../../../core/events/envelope/json-change.ts';
import { recordJsonOf, withRecordsJson } from '../../../../core/events/envelope/record-json.ts';
import { keepingText } from '../../../../core/events/envelope/text-data.ts';
import {
  checkTimeout,
  REQUEST_TIMEOUT_MS,
  type RequestOptions,
  TIMEOUT_MAX_MS,
} from '../../../../core/events/results/reply.ts';
import { RequestIds } from '../../../../core/events/results/request-ids.ts';
import {
  type EventInitOf,
  type EventOf,
  type ReplyOf,
  readReply,
  type TopicRef,
  topicName,
  writeEvent,
  writeEvents,
} from '../../../../core/hooks/topic-definition.ts';
import { isoTime } from '../../../../core/kit/iso-time.ts';
import { checkOptionNames } from '../../../../core/kit/option-names.ts';
import { TransientSet } from '../../../../core/kit/transient-map.ts';
import type { ObservableClient } from '../../../client/observable-client.ts';
import type { ClientOptions } from '../../../client/options.ts';
import { systemClock } from '../../../events/shared/seams.ts';
import {
  type ConsumeBatch,
  type ConsumeHost,
  type ConsumeOptions,
  type ConsumeResult,
  type ConsumerOptions,
  type ConsumeWork,
  checkConsumerOptions,
  consume,
  type DeliveryOf,
  EventConsumer,
  OpenConsumers,
} from '../../../events/topics.ts';
import { monotonicMs, wallMs } from '../../../kit/clock.ts';
import { createLog, type Log } from '../../../kit/logger.ts';
import { MergingReaders, type OpenReader, positionAt } from '../../../kit/merging-readers.ts';
import type { Observable } from '../../../kit/rxjs.ts';
import { checkCall } from '../../../pipelines/call-options.ts';
import type { RuntimeStatus } from '../../services/health/runtime-status.ts';
import { type EventsOptions, typedEvents } from '../../services/observers/typed-events.ts';
import { withCallersTrace } from '../../services/taps/callers-trace.ts';
import { CoordinatedOperations, LazyCoordinator } from '../coordination/coordinated-operations.ts';
import type { ConfiguredPipelines, Coordinator } from '../coordination/coordinator.ts';
import { FeedReader } from '../link/feed-reader.ts';
import { HttpLink, type StreamSubscription } from '../link/http-link.ts';
import type { EventsPiece, FeedPiece } from '../link/messages.ts';
import { PublishQueue, type Stored } from '../operations/publish-queue.ts';
import {
  FEEDS,
  type FeedName,
  type ItemOf,
  OPERATIONS,
  type OperationName,
  type ParamsOf,
  type PerformArgs,
  type ResultOf,
  routeOf,
} from '../operations/table.ts';
import type { Transport } from '../operations/transport.ts';
import { HttpTransport } from './http-transport.ts';
import { encodeEvents, PublishBatches } from './publish-batches.ts';
import { RemoteMember } from './remote-member.ts';

/** The options of `connectRuntime`. */
export interface ConnectRuntimeOptions {
  /** The process's `ensemble.ui.password`. */
  readonly password?: string | undefined;
  /** For an `https` address: the certificate authority to trust, as PEM. Default: Node.js's root certificates. */
  readonly ca?: string | Buffer | undefined;
  /** How long a call waits for a process that is unreachable or frozen. Default 30,000. Observables wait indefinitely. */
  readonly connectTimeoutMs?: number | undefined;
  /** Where warnings go. Default: stderr. */
  readonly log?: Log | undefined;
}

/**
 * Connects to a running process at the address of its web page (`ensemble.ui`).
 * @throws RuntimeConnectionError if it cannot be reached within `connectTimeoutMs`, or rejects the password
 */
export async function connectRuntime(
  address: string | URL,
  options: ConnectRuntimeOptions = {},
): Promise<RemoteRuntime> {
  checkOptionNames('connectRuntime', options, ['password', 'ca', 'connectTimeoutMs', 'log']);
  const { log = createLog('client') } = options;
  const link = linkTo(address, { ...options, log });
  try {
    await link.call('runtime.hello', '{}');
  } catch (error) {
    link.close();
    throw error;
  }
  return new RemoteRuntime(link, log);
}

/** Connects with its first call. @throws TypeError for an invalid address */
export function linkTo(
  address: string | URL,
  { password, ca, connectTimeoutMs = 30_000, log }: ConnectRuntimeOptions & { readonly log: Log },
): HttpLink {
  const url = URL.canParse(String(address)) ? new URL(address) : null;
  if (url === null || !['http:', 'https:'].includes(url.protocol))
    throw new TypeError("expected the address of a process's web page, such as http://127.0.0.1:8088");
  if (!url.pathname.endsWith('/')) url.pathname += '/';
  return new HttpLink({ url, password, ca, connectTimeoutMs, warn: (text) => log('warn', text) });
}

/**
 * A runtime in another process, as `connectRuntime` returns it. Every call can throw RuntimeConnectionError, whose `applied` says
 * whether it may have taken effect.
 *
 * While that process restarts, calls wait for up to `connectTimeoutMs`:
 * - Reads, `pause`, `resume`, `erase` and requests with `onDuplicate: 'reply'` are sent again.
 * - Other requests and `publish` finish at a stop. At a crash, they reject with `applied: 'unknown'`.
 * - `events` resumes without a gap or a duplicate, except on a `memory` topic. `stateOf$`, `states$` and `watch` emit what has
 *   changed.
 * - `consume` and `consumer` repeat nothing at a stop. After a crash, they get uncommitted events again.
 * - Locks, elections, groups and clients keep their session.
 *
 * Publishes to one topic keep their order. A page with `readOnly` allows only reads and `events`. For an unknown topic, `events`
 * emits an error instead of throwing.
 *
 * If the process is unreachable for a request's whole `timeoutMs`, `applied` is `'no'`. If a request is sent again and then
 * refused, it is `'unknown'`, and the `cause` is the refusal.
 */
export class RemoteRuntime extends CoordinatedOperations {
  /** @internal */
  readonly consumers = new OpenConsumers();
  /** @internal */
  readonly coordination = new LazyCoordinator(() => ({
    perform: (name, params, onStored) => this.perform(name, params, undefined, onStored),
    observe: (name, params) => this.observe(name, params),
    isHost: () => this.#link.direct?.isOpen === true,
    openRecipes: async () => (await import('../coordination/link-recipes.ts')).linkRecipes(this.#link, this.seams),
    pipelines: () => this.configuredPipelines,
    seams: this.seams,
  }));
  /** @internal */
  protected readonly http: HttpTransport;
  /** @internal A joined process replaces it while it is the owner. */
  protected transport: Transport;
  readonly #link: HttpLink;
  readonly #batches = new PublishBatches(
    () => this.transport,
    () => this.#link.ownersPort() !== null,
  );
  readonly #warn: (text: string, stack?: string) => void;
  /** Resolves once the process knows all subscriptions, so that a subscriber sees what its program publishes next. Null if it does. */
  #subscribed: Promise<void> | null = null;
  readonly #publishes = new PublishQueue((topic, events) => this.store(topic, events), 'program');
  /** The publishes that have left their queue, and have no response yet. */
  readonly #publishing = new TransientSet<Promise<Stored>>();
  readonly #members = new Set<RemoteMember>();
  #readers: MergingReaders | undefined;
  #ids: RequestIds | null = null;

  /** Use `connectRuntime`. */
  constructor(link: HttpLink, log: Log) {
    super();
    this.#link = link;
    this.http = new HttpTransport(link);
    this.transport = this.http;
    this.hostLog = log;
    this.#warn = (text, stack) => log('warn', text, stack);
  }

  /**
   * Like `Runtime.publish`.
   * @throws RuntimeConnectionError, whose `applied` says whether the events may have been published
   */
  publish<Topic extends TopicRef>(
    topic: Topic,
    events: EventInitOf<Topic> | readonly EventInitOf<Topic>[],
  ): Promise<void> {
    return this.#publishes.publish(topic, events);
  }

  /** @internal For a publish that has passed a queue. */
  store(topic: TopicRef, events: EventInit | readonly EventInit[]): Promise<Stored> {
    const storing = this.#store(topic, events);
    const forget = (): void => void this.#publishing.delete(storing);
    this.#publishing.add(storing);
    storing.then((stored) => (stored === undefined ? forget() : stored.response.then(forget, forget)), forget);
    return storing;
  }

  async #store(topic: TopicRef, events: EventInit | readonly EventInit[]): Promise<Stored> {
    // The text is the call's copy (E376), unless a schema comes first, which may be asynchronous.
    const writing = writeEvents(topic, typeof topic === 'string' ? events : copyGiven(events));
    const written = this.#traced(writing instanceof Promise ? await writing : writing);
    const name = topicName(topic);
    refuseLosses(written);
    const encoded = encodeEvents(this.#link.isJoined ? identified(written) : written);
    await this.#subscribed;
    return await this.#batches.publish(name, encoded);
  }

  /** In the process that runs the pipelines, the hook `publishing` does this. */
  #traced(events: readonly EventInit[]): readonly EventInit[] {
    return this.consumers.ownerHooks() === undefined ? withCallersTrace(events) : events;
  }

  /**
   * Like `Runtime.request`. `timeoutMs` includes the wait for the process; its default is `connectTimeoutMs` if that is longer.
   * @throws RuntimeConnectionError, whose `applied` says whether the event may have been published
   */
  async request<Topic extends TopicRef>(
    topic: Topic,
    event: EventInitOf<Topic>,
    given: RequestOptions = {},
  ): Promise<ReplyOf<Topic>> {
    checkCall('request', given);
    return await this.#publishes.request(topic, event, given, (ready, limits) => this.#request(topic, ready, limits));
  }

  async #request<Topic extends TopicRef>(
    topic: Topic,
    event: EventInitOf<Topic>,
    given: RequestOptions,
  ): Promise<ReplyOf<Topic>> {
    const { signal, ...options } = given;
    const { timeoutMs = Math.min(TIMEOUT_MAX_MS, Math.max(REQUEST_TIMEOUT_MS, this.#link.connectTimeoutMs)) } = options;
    checkTimeout(timeoutMs);
    const limits = { calledMs: monotonicMs(), timeoutMs, signal, after: this.#subscribed };
    const checked = await writeEvent(topic, copyGiven(event));
    const [written = checked] = this.#traced([checked]);
    refuseLosses([written]);
    // Such a request is repeated for the next process, which must not handle it again.
    const repeats = this.#link.isJoined || options.onDuplicate === 'reply';
    const once =
      repeats && ({ onDuplicate: 'reply', event: { ...written, id: written?.id ?? this.#newId() } } as const);
    const params = { ...options, topic: topicName(topic), event: written, record: recordJsonOf(written), ...once };
    return await readReply(topic, await this.transport.request(params, limits));
  }

  /**
   * Like `Runtime.events`. After a reconnect, it resumes where it left off if the topic is durable, and
   * otherwise reports a gap.
   */
  events<Topic extends TopicRef>(topic: Topic, options: EventsOptions = {}): Observable<EventOf<Topic>> {
    checkCall('events', options);
    const name = topicName(topic);
    const source = this.#shared<CloudEvent | string>(['events', name], (output) => {
      let place: EventsPiece['place'] = null;
      let hasMissed = false;
      return this.#follow<EventsPiece>('runtime.events', output, {
        subject: `events of topic ${name}`,
        isEarly: () => this.awaitsTopic(name),
        params: () => ({ topic: name, ...place }),
        onBreak: () => {
          hasMissed = place === null;
          output.send([]);
        },
        onPiece: (piece) => {
          if (hasMissed) output.send(['there was no connection, and no offset to resume from']);
          [place, hasMissed] = [piece.place, false];
          const items = [...piece.gaps, ...withRecordsJson(piece.events, piece.records)];
          output.send(items, place === null ? piece.position : positionAt(place));
        },
      });
    });
    return typedEvents(source, { ...options, topic, warn: this.#warn });
  }

  /** Like `Runtime.consume`. It continues through restarts of the process, whose orderly stop waits for the running work. */
  consume<Topic extends TopicRef, Result, Batch extends ConsumeBatch | undefined = undefined>(
    topic: Topic,
    options: ConsumeOptions<Batch>,
    work: ConsumeWork<Topic, Batch, Result>,
  ): Observable<ConsumeResult<Result>> {
    return this.consumeFor({}, topic, options, work);
  }

  /** @internal */
  consumeFor<Topic extends TopicRef, Result, Batch extends ConsumeBatch | undefined>(
    caller: Pick<ConsumeHost, 'until' | 'evaluation'>,
    topic: Topic,
    options: ConsumeOptions<Batch>,
    work: ConsumeWork<Topic, Batch, Result>,
  ): Observable<ConsumeResult<Result>> {
    const join = (name: string, given: ConsumerOptions) => this.#joinGroup(name, given);
    return consume(
      { consumers: this.consumers, clock: systemClock, join, warn: this.#warn, ...caller },
      topic,
      options,
      work,
    );
  }

  /** Like `Runtime.consumer`. After a reconnect, it rejoins the group and receives the uncommitted events again. */
  async consumer<Topic extends TopicRef>(
    topic: Topic,
    options: ConsumerOptions,
  ): Promise<EventConsumer<DeliveryOf<Topic>>> {
    checkConsumerOptions(options);
    await this.perform('hello', {});
    const join = () => this.#joinGroup(topicName(topic), options);
    const source = await join();
    return new EventConsumer({ source, join, topic, options, consumers: this.consumers, warn: this.#warn });
  }

  async #joinGroup(topic: string, options: ConsumerOptions): Promise<RemoteMember> {
    const source = new RemoteMember(this.#link, topic, options, () => this.awaitsTopic(topic));
    this.#members.add(source);
    void source.ended.then(() => this.#members.delete(source));
    await source.joined;
    return source;
  }

  /**
   * Creates a ZooKeeper client with its own session, for all other recipes. It needs no ZooKeeper port, and closes with this runtime.
   * Its session survives a takeover and a restart of the worker.
   * @throws RuntimeConnectionError REFUSED if `ensemble.ui` is read-only or has no password
   */
  async client(options: ClientOptions = {}): Promise<ObservableClient> {
    return await (await this.coordinator()).client(options);
  }

  /** @internal */
  coordinator(): Promise<Coordinator> {
    return this.coordination.load();
  }

  /** @internal Whether this process's configuration has the topic, and the owner's does not. */
  protected async awaitsTopic(_topic: string): Promise<boolean> {
    return false;
  }

  /** @internal A client of a worker has none. */
  protected get configuredPipelines(): ConfiguredPipelines {
    return [];
  }

  /** @internal */
  get link(): HttpLink {
    return this.#link;
  }

  /** Like `Runtime.status`. */
  async status(): Promise<RuntimeStatus> {
    return await this.perform('status', {});
  }

  async deadLetters(pipeline?: string): Promise<readonly DeadLetter[]> {
    return await this.perform('deadLetters', { pipeline });
  }

  /**
   * Waits for pending publishes and for the consumers' open events, and completes the observables. The remote process keeps running.
   * Idempotent.
   */
  async close(): Promise<void> {
    // Stop the consumers before the locks end. If a consumer's work then fails with its lock, the consumer knows that the stop is the
    // cause.
    void this.consumers.finish('work');
    const interrupting = this.coordination.interrupt();
    const responses = () => Array.from(this.#publishing, async (storing) => (await storing)?.response);
    await this.#publishes.after(() => Promise.allSettled([...responses(), this.closeConsumers()]));
    await interrupting;
    await this.coordination.endSessions();
    this.#link.close();
  }

  /** @internal */
  perform<Name extends OperationName>(...args: PerformArgs<Name>): Promise<ResultOf<Name>> {
    const [name] = args;
    if (OPERATIONS[name].followsPublishes !== true) return this.transport.perform(...args);
    const stored = this.#publishes.after(() => Promise.allSettled(this.#publishing));
    return stored.then(() => this.transport.perform(...args));
  }

  /** @internal */
  observe<Name extends FeedName>(name: Name, params: ParamsOf<Name>): Observable<ItemOf<Name>> {
    return this.#shared([name, params], (output) => {
      const reader = new FeedReader<ParamsOf<Name>, ItemOf<Name>>(FEEDS[name], params);
      return this.#follow<FeedPiece<ItemOf<Name>>>(routeOf(name), output, {
        subject: FEEDS[name].subject(params),
        params: () => reader.params,
        onBreak: () => {
          reader.onBreak();
          output.send([]);
        },
        onPiece: (piece) => output.send(reader.itemsIn(piece), piece.position),
      });
    });
  }

  /** The subscribers of a subject share one connection. */
  #shared<Item>(subject: readonly unknown[], open: OpenReader<Item>): Observable<Item> {
    this.#readers ??= new MergingReaders(copyData);
    return this.#readers.observe(subject, open);
  }

  /** @internal @returns false if one of them did not finish within its `stopTimeoutMs` */
  protected async closeConsumers(): Promise<boolean> {
    const isInTime = await this.consumers.finish('all');
    await Promise.allSettled(Array.from(this.#members, (member) => member.close()));
    return isInTime;
  }

  /** Only a call that stays in this process gets a counted id. */
  #newId(): string {
    if (this.#link.direct?.isOpen !== true) return randomUUID();
    this.#ids ??= new RequestIds(randomUUID);
    return this.#ids.next();
  }

  /** Holds publishes and requests back. @returns a function to call once the process knows the new subscription */
  #addSubscription(): () => void {
    const { promise: begun, resolve: begin } = Promise.withResolvers<void>();
    const all = Promise.all([this.#subscribed, begun]).then(() => {
      if (this.#subscribed === all) this.#subscribed = null;
    });
    this.#subscribed = all;
    return begin;
  }

  /** Feeds a subscriber from a stream. @returns a function that stops it */
  #follow<Piece>(
    name: string,
    subscriber: { error(error: unknown): void; complete(): void },
    following: Omit<StreamSubscription<Piece>, 'signal'>,
  ): () => void {
    const leaving = new AbortController();
    const begin = this.#addSubscription();
    const onPiece = (piece: Piece): void => {
      begin();
      following.onPiece(piece);
    };
    const onBreak = (): void => {
      begin();
      following.onBreak();
    };
    void this.#link
      .follow(name, { ...following, onPiece, onBreak, signal: leaving.signal })
      .then(
        () => subscriber.complete(),
        (error: unknown) => subscriber.error(error),
      )
      .finally(begin);
    return () => leaving.abort();
  }
}

/** Gives each event its id and time. If the owner dies, the next one can then tell which events of a repeat are stored already. */
function identified(events: readonly EventInit[]): readonly EventInit[] {
  const now = isoTime(wallMs());
  const identify = (event: EventInit) => {
    const id = event?.id ?? randomUUID();
    if (event?.time != null) return { ...event, id };
    return { ...event, ...(takesFilledTime(event ?? {}) ? { id, time: now, filledtime: now } : { id, time: now }) };
  };
  return events.map((event) => keepingText(event, identify));
}
