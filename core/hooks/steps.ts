/**
 * What the three kinds of plugin implement: generators, propagators, handlers, and what they are given.
 *
 * Everything that touches the machine (time, logging, cancelling) is in the context that is handed over, so a plugin can
 * be tested on a virtual clock. Back-pressure is pulling: a generator is asked for the next batch only when there is
 * room for it, and a propagator's `publish` resolves only when it has taken the events.
 */

import type { Delivery, HandlerResult, StatefulResult } from '../events/contracts.ts';
import type { CloudEvent, EventInit, UndecodedEvent } from '../events/envelope/envelope.ts';
import type { DeliveredRecord } from '../events/envelope/plain-record.ts';
import type { RequestOptions } from '../events/results/reply.ts';
import type { ZnodeOp } from '../events/results/znode-op.ts';
import type { NamedSettings } from '../events/topics/topic-settings.ts';
import type { StandardSchema } from '../kit/standard-schema.ts';
import type { FollowedPiece, FollowPlace } from './followed-topic.ts';
import type { TopicPlace, TopicReader } from './topic-access.ts';
import type { TreeAccess, WatchZnode } from './tree-access.ts';

export interface Clock {
  /** Wall time, milliseconds since 1970: for timestamps and calendars. It jumps when somebody sets the machine's clock. */
  now(): number;
  /**
   * Elapsed time, milliseconds: for pauses, rates, ages and deadlines. It never goes back, and means nothing outside this thread:
   * only the difference of two readings counts.
   */
  elapsedMs(): number;
  /** Resolves after `ms`; rejects with the signal's reason when it is aborted first. */
  wait(ms: number, signal: AbortSignal): Promise<void>;
}

export interface PluginLog {
  info(text: string): void;
  /** @param stack  of the error that the text tells of, if there is one */
  warn(text: string, stack?: string): void;
}

/** How a plugin, or one of its generators, says that it is. */
export interface HealthReport {
  /** `degraded`: it works, and something is wrong; `failing`: it does not. */
  readonly state: 'ok' | 'degraded' | 'failing';
  /** One sentence for operators. */
  readonly detail?: string;
}

/** What every step is given. */
export interface StepContext {
  /** Name of the pipeline, unique in the process. */
  readonly pipeline: string;
  readonly topic: string;
  /**
   * For propagators: what the topic is for. `state` is a change log, of which the last event of each key has to stay, and
   * which is read as a whole (`scan`). `letters` are dead letters, each by itself, whatever its key. `replies` are read at once,
   * and need not be kept for long. Absent: events.
   */
  readonly purpose?: 'events' | 'letters' | 'state' | 'replies';
  /** Directory of the configuration file: relative paths in options start here. */
  readonly directory: string;
  readonly log: PluginLog;
  readonly clock: Clock;
  /** Aborted when the pipeline drains or closes. */
  readonly signal: AbortSignal;
  /** The durable event log, for propagators; absent on handler threads and where pipelines run without an ensemble. */
  readonly eventLog?: EventLogAccess;
  /** The other processes that run the pipeline; absent where there are none. */
  readonly neighbours?: Neighbours;
  /** For propagators of brokers elsewhere; absent on handler threads and where pipelines run without an ensemble. */
  readonly brokerGroups?: () => Promise<BrokerGroups>;
  /** The tree, for generators; absent on handler threads and where pipelines run without an ensemble. */
  readonly tree?: TreeAccess;
  /** See `HandlerContext`. Absent where pipelines run without an ensemble. */
  readonly watch?: WatchZnode;
  /**
   * For generators whose senders wait for an answer: what keeps each of these events out of the topic for good, by its schema for
   * instance; null for one that may come in. Those that are yielded all the same become dead letters. Absent for other steps.
   */
  readonly faultsOf?: (events: readonly EventInit[]) => Promise<readonly (string | null)[]>;
  /**
   * For generators whose senders wait for the handler: as `runtime.request`, but `send` gets the event, and has to yield it. This
   * pipeline replies if it has a handler. Absent for other steps.
   */
  readonly request?: (
    event: EventInit,
    options: RequestOptions,
    send: (event: EventInit) => Promise<void>,
  ) => Promise<unknown>;
  /**
   * For generators: says how this one is, whenever that changes. `status` shows it with its `detail`, the log has the start of
   * each trouble, and while a generator is `failing`, `/readyz` answers 503. So a generator that cannot work yet reports that and
   * tries again; one that throws has ended for good. Absent for other steps, and where nobody watches: throw there.
   */
  readonly report?: (health: HealthReport) => void;
  /**
   * For generators: the last checkpoint that was committed, of this run or an earlier one; null when there is none, and
   * for other steps. Plain JSON.
   */
  readonly checkpoint: unknown;
  /**
   * For generators that run in one of several processes: since when this one has been ready to take over, milliseconds since 1970.
   * What fell due after that and after the checkpoint, nobody has made. Absent where no other process could run it.
   */
  readonly standbySince?: number;
  /**
   * For generators: how many events to yield at once when many are due. So many fit into one transaction with their checkpoint, and
   * into `overflowMax` where that applies. Absent for other steps.
   */
  readonly batchSize?: number;
}

/** What a handler's `create` is given. */
export interface HandlerContext extends StepContext {
  /**
   * As `runtime.watch`, on pool threads too. No event is handled before the subscriptions made in `create` have their first value.
   * It outlives sessions, never errors, and completes when the handler closes. @throws RangeError for an invalid path
   */
  readonly watch: WatchZnode;
}

/** For propagators whose brokers learn later than the runtime that a process has died. */
export interface Neighbours {
  /** Of this process; no two have the same, one after the other neither. */
  readonly ownId: string;
  /** Calls back with the id of each process that has left or died. @returns how to stop that */
  onGone(listener: (id: string) => void): () => void;
}

/**
 * How many of a generator run where several processes share its pipeline. `one`: in one of them, and another takes over when that
 * one dies. `one-per-machine`: each follows what is on its machine. `one-per-process`: each takes what is sent to it.
 */
export type GeneratorInstances = 'one' | 'one-per-machine' | 'one-per-process';

/**
 * Events and the place that the generator has reached with them. The place is any JSON, at most 64 KiB of text, and is kept
 * in the znode `/threadkeeper/pipelines/<pipeline>/checkpoint`: in the transaction that publishes the events where the
 * propagator can `prepare`, and right after they were published where it cannot; then a crash in between repeats them.
 */
export interface CheckpointedEvents {
  readonly events: readonly (EventInit | UndecodedEvent)[];
  readonly checkpoint: unknown;
}

/**
 * Events of a sender who waits for an answer. When the topic refuses them for the moment (its disk is full), `refused` is
 * called with the reason, once, and the generator is asked for more; others wait until they are taken. Some of them may be in
 * the topic then. Overflow policies other than `wait` take them into their buffer first, and never call it.
 */
export interface AnsweredEvents {
  readonly events: readonly EventInit[];
  readonly refused: (reason: string) => void;
}

/**
 * E = G(t). Yields events, singly or in batches, each missing what the runtime can fill in, or a batch with the place that
 * it reaches, or with whom to tell. Asked for more, it knows that what it yielded is in the topic, or refused. Its end ends
 * the source.
 */
export type Generator = AsyncIterable<
  EventInit | readonly (EventInit | UndecodedEvent)[] | CheckpointedEvents | AnsweredEvents
>;

/**
 * What a durable propagator contributes to a transaction of the runtime: its marks move together with a handler's znodes,
 * or not at all. The runtime calls exactly one of `committed` and `aborted`, once; neither, when it closes before it could
 * find out which is true: then the znodes tell.
 */
export interface TransactionPart {
  /**
   * With the versions that they expect, which hold until one of the two is called. The same ops may be sent more than once,
   * when an answer was lost; a marker in the same transaction keeps them from being applied twice. When they turn out not to
   * hold any more, `aborted` is called and a new part is asked for.
   */
  readonly ops: readonly ZnodeOp[];
  /** Of `prepare`: the events that the topic drops as duplicates. Absent: none, or it does not say. */
  readonly duplicates?: readonly CloudEvent[];
  /** The transaction was applied. */
  committed(): void;
  /** It was not, and never will be: what was prepared is to be forgotten. */
  aborted(): void;
}

export type OnDuplicates = (events: readonly CloudEvent[]) => void;

/** P = T(E). Carries the events of one topic from whoever publishes to whoever subscribes. */
export interface Propagator {
  /** What a crash may cost: events ('at-most-once') or repetition ('at-least-once'). */
  readonly guarantee: 'at-most-once' | 'at-least-once';
  /** Most events a call of `publish` may bring. */
  readonly batchMax: number;
  /**
   * Takes events in order; resolves once they are taken as firmly as the guarantee says, which may mean waiting for room.
   * Rejects with the signal's reason when it is aborted first: then none of them was taken. An error with `retryable: true` is
   * waited out: those that its `refused` lists are published again, or all where it lists none.
   * @param onDuplicates  a propagator that drops duplicates calls it with those, before it resolves
   */
  publish(events: readonly CloudEvent[], signal: AbortSignal, onDuplicates?: OnDuplicates): Promise<void>;
  /**
   * What keeps an event from ever being taken, however long it is waited for; null: nothing. `publish` and `prepare` throw for
   * such an event before they take any. Absent: nothing ever does.
   */
  faultOf?(event: CloudEvent): string | null;
  /** Why `publish` or `prepare` waits at the moment, although it keeps trying; null: nothing does. `status` shows it. */
  problem?(): string | null;
  /**
   * `publish` in two steps, for propagators that can: resolves once the events are durable and nobody sees them yet; the
   * ops of the part show them. Absent: events that a handler emits are published after its transaction.
   * The runtime holds at most one part of a topic in one transaction, and prepares topics in the order of their names, so
   * a `prepare` may wait for the parts of other transactions that are pending. An error with `retryable: true` is waited out.
   */
  prepare?(events: readonly CloudEvent[], signal: AbortSignal): Promise<TransactionPart>;
  /**
   * All that is visible now, for whoever rebuilds something from it: in the order of the offsets within a partition, in
   * pieces that fit into memory. Belongs to no group and moves no offset. Absent: operators keep their state in memory alone.
   * Rejects with the signal's reason when it is aborted, and for what cannot be read: nothing is left out unseen.
   */
  scan?(signal: AbortSignal): AsyncIterable<readonly CloudEvent[]>;
  /**
   * Like `scan`, but it can continue. For topics that several processes share. Absent: replies and `stateOf$` reach only the process
   * that ran the handler.
   */
  cursor?(from: 'start' | 'end', signal: AbortSignal): Promise<TopicCursor>;
  /** For a topic at an external broker. Absent: `runtime.events` shows what this process publishes, and `runtime.consumer` reads the event log. */
  readonly external?: ExternalTopic;
  /** Null: not known yet. Absent: `stateOf` scans the state topic for a key that this process does not have. */
  partitionCount?(): number | null;
  /**
   * Joins as a consumer group. A second member of one group shares the partitions with the first, or is refused.
   * @param from  `start`: a new group begins with the first event that is kept. Default: where the propagator's options say
   */
  subscribe(group: string, from?: 'start'): Subscription;
  /** Lets go of everything; pending pulls resolve with null. Idempotent. */
  close(): Promise<void>;
}

/** A position in a topic, outside all consumer groups. Both methods reject with the signal's reason when it is aborted. */
export interface TopicCursor {
  /** The events from the position up to all that was committed before the call. Moves the position. One call at a time. */
  rest(signal: AbortSignal): AsyncIterable<readonly CloudEvent[]>;
  /** Resolves once there may be events after the position. */
  untilMore(signal: AbortSignal): Promise<void>;
}

export interface Subscription {
  /**
   * The next deliveries, at least one and at most `max`, in order within each partition; waits for the first. Null once
   * the subscription is closed. One pull at a time.
   */
  pull(max: number): Promise<readonly Delivery[] | null>;
  /**
   * These deliveries are done with: handled, or dead letters. Frees their room; a durable propagator moves its offsets.
   * Calls overlap, and come in the order in which the events of a key were handled: they must take effect in that order.
   */
  settle(deliveries: readonly Delivery[]): Promise<void>;
  /**
   * `settle` as part of a transaction, for propagators whose offsets are znodes: the ops move them past these deliveries.
   * Deliveries may be settled in any order; the offset is that of the first one that is not, and what is settled beyond it
   * has to be kept with it: delivered again after a crash, its effects would be applied a second time.
   * An event that is parked or delayed may stay unsettled for days while millions behind it pass: what is kept must not
   * grow with those.
   * @throws FencedError when one of the deliveries is not this member's any more, or is settled already because it was
   *   delivered a second time: nothing of the batch is applied then. Of several deliveries each is then tried by itself.
   * @param guarded  partitions of which nothing is settled, and which have to be this member's all the same. Default: none
   */
  progress?(deliveries: readonly Delivery[], guarded?: readonly number[]): TransactionPart | Promise<TransactionPart>;
  /**
   * The partitions that are this member's at the moment, each with a number that is another one whenever it has come to him
   * anew: what he knew of it before is void then. Absent: they never move.
   */
  assignments?(): ReadonlyMap<number, number>;
  /** From now on, `pull` waits while unsettled deliveries take this many unpacked bytes. Absent: only their number is limited. */
  limitUnsettled?(bytesMax: number): void;
  /** Calls back whenever `assignments` has changed. @returns how to stop that. Absent: the next pull shows a change. */
  onAssigned?(listener: () => void): () => void;
  /**
   * Identifies the last time that somebody set the offset of one of this member's partitions; 0: nobody has. Delayed events that
   * were stored before that are cleared. Absent: 0.
   */
  seekOf?(partition: number): number;
  /** Whether pulls wait because too many bytes are not settled. Absent: they never do. */
  isFull?(): boolean;
  /** Why nothing can be read at the moment, although `pull` keeps trying; null: it can. `status` shows it. */
  problem?(): string | null;
  /** Resolves once the member has its first assignment. For subscriptions that do not know their lag before. */
  joined?(): Promise<void>;
  /** Events published and not settled by this group, those under way included. Absent: nobody can tell. */
  lag?(): number | Promise<number>;
  /** The same for each partition that is known here; those of which nothing is said have none. Absent: nobody can tell. */
  lags?(): PartitionLags | Promise<PartitionLags>;
  close(): Promise<void>;
}

type PartitionLags = readonly { readonly partition: number; readonly lag: number }[];

/** How a propagator's subscriptions read a topic of the event log. */
export interface TopicReading {
  /** Where a consumer group begins that has never committed an offset. */
  readonly from: 'start' | 'end';
  /** Bytes fetched for a member ahead of what it has pulled. */
  readonly prefetchBytes: number;
}

/**
 * The durable event log of the runtime: topics whose events survive the process, and whose marks and offsets are znodes. A
 * plugin chooses how a topic is kept and read; the service does the rest.
 */
export interface EventLogAccess {
  /**
   * Opens a topic; creates it where it does not exist. Settings that are named replace those that it has.
   * @throws RangeError for a name that is none, or another number of partitions than the topic has
   */
  topic(name: string, settings: NamedSettings, reading: TopicReading): Promise<Propagator>;
  /** Reads a topic that exists, for no group. @throws RangeError for an unknown topic */
  reader(name: string): Promise<TopicReader>;
}

/**
 * Consumer groups of a broker elsewhere, for propagators: the broker says who reads which partition, and ZooKeeper how far. A
 * group's offsets are znodes, so they move in one transaction with what a handler changes. A member that gets a partition first
 * takes over its znode: what the member before it still wants to commit is refused, however late it comes.
 */
export interface BrokerGroups {
  /** One more member of a group. It reads nothing before the broker has assigned it partitions. */
  join(membership: BrokerMembership): BrokerMember;
  /** For what a propagator keeps itself. Waits while the ensemble is away. */
  readonly znodes: ZnodeAccess;
  /** Unpacks the records of a Kafka batch, also where Node.js lacks the codec. @throws Error if they are corrupt or too large */
  decompress(codec: 'snappy' | 'zstd', bytes: Uint8Array): Uint8Array;
}

export interface ZnodeAccess {
  /** Null where there is no znode. */
  read(path: string): Promise<{ readonly data: Uint8Array; readonly version: number } | null>;
  /** The names below a znode; none where it is not there. */
  children(path: string): Promise<readonly string[]>;
  /**
   * All operations or none; one of them sets or creates a znode, and parents are not created. `conflict`: a version or a znode is
   * not as they say.
   */
  commit(ops: readonly ZnodeOp[]): Promise<'committed' | 'conflict'>;
  /** Creates a znode with its parents, unless it is there. */
  ensure(path: string): Promise<unknown>;
  /** Removes a znode, unless it has another version. */
  remove(path: string, version: number): Promise<void>;
}

export interface BrokerMembership {
  /** Names the topic's data whatever address it has, by ids of the broker's. Asked once a partition is assigned. */
  readonly broker: () => string;
  readonly topic: string;
  readonly group: string;
  /**
   * Offsets that somebody else has set at the broker for this group, by its tools for instance: the group goes on there. Waits while
   * the broker is away.
   */
  setElsewhere(partitions: readonly number[]): Promise<ReadonlyMap<number, number>>;
  /** The group goes on at these, and `setElsewhere` must not return them again. Resolves once the broker has that. */
  confirm(offsets: ReadonlyMap<number, number>): Promise<void>;
  /** Where the group begins in partitions of which it has consumed nothing. Waits while the broker is away. */
  begin(partitions: readonly number[]): Promise<ReadonlyMap<number, number>>;
  /** Where partitions end for readers now. It may leave out those that cannot be reached. */
  ends(partitions: readonly number[]): Promise<ReadonlyMap<number, number>>;
  /** Offsets were committed, each the first that is not consumed: the broker may be told, for its own tools. Must not throw. */
  onCommitted(offsets: ReadonlyMap<number, number>): void;
  /** The member has left; `close` of the subscription waits for it. */
  onClose(): Promise<void>;
}

/** What was read from a partition. */
export interface ReadEvents {
  readonly partition: number;
  /** The offset that was asked for. */
  readonly from: number;
  /** Ascending by offset. */
  readonly events: readonly {
    readonly offset: number;
    readonly event: CloudEvent;
    /** The timestamp of its record. */
    readonly timeMs?: number;
    /** About what it takes in memory. Without it, only the number of events is limited. */
    readonly bytes?: number;
  }[];
  /** The offset to go on from. */
  readonly next: number;
}

export interface BrokerMember extends Subscription {
  /** All partitions that are this member's now. Resolves once it has taken over those that are new. */
  assign(partitions: readonly number[]): Promise<void>;
  /** By partition, the offset to read from: those that have room. */
  wanted(): ReadonlyMap<number, number>;
  /** Resolves when `wanted` may have changed, and when the member has closed. */
  change(): Promise<void>;
  /** Takes what was read; ignores it if the partition has moved meanwhile. */
  offer(read: ReadEvents): void;
  /** Nothing can ever be read: pulls reject with this. */
  fail(error: unknown): void;
  /** Its present partitions, ascending. */
  readonly partitions: readonly number[];
  /** Whether it was delivered to this member, which may still settle it. */
  isOut(delivery: Delivery): boolean;
  /** The next commit does not wait for more events to be settled. */
  hurry(): void;
  /** As `lag`, but by the ends that were last seen. */
  knownLag(): number;
  /** Sets the group's offsets, by partition. Other members notice it with their next `assign` or commit. */
  moveTo(offsets: ReadonlyMap<number, number>): Promise<void>;
}

/** What `runtime.events` and `runtime.consumer` need of a topic at an external broker, which other processes write to as well. */
export interface ExternalTopic {
  /**
   * Where the topic ends now. What this process publishes after the call comes after that place.
   * @returns null if the broker does not answer within a few seconds. Never rejects
   */
  end(): Promise<FollowPlace | null>;
  /**
   * The committed events from a place on, in order within each partition. Waits while the broker is away. Ends when the signal is
   * aborted, or when the propagator closes and the rest has been read.
   * @param from  null: the end, as soon as the broker answers
   */
  follow(from: FollowPlace | null, signal: AbortSignal): AsyncIterable<FollowedPiece>;
  /** Joins a consumer group. The member closes with the propagator. */
  join(
    group: string,
    options: { readonly from: TopicPlace; readonly prefetchBytes?: number | undefined },
  ): ExternalMember;
}

export interface ExternalMember {
  readonly member: BrokerMember;
  /** Moves the whole group, in all partitions or in one. @throws RangeError for an unknown partition */
  seek(to: TopicPlace, partition?: number): Promise<void>;
}

/** The second argument of `handle`: where the event comes from, and which attempt this is. */
export interface Handling<State = unknown> extends Delivery {
  /** From 1. */
  readonly attempt: number;
  /** Aborted at the event's timeout, when the time of a stop is over, and when its partition moves. Pass it to `fetch`. */
  readonly signal: AbortSignal;
  /** The Kafka record of the event: key, value, headers and timestamp. It is decoded when you first use it. */
  readonly record: DeliveredRecord;
  /** The state that the key's previous event returned, if the plugin declares `state`. Undefined: the key has none. */
  readonly state?: State | undefined;
}

/** A timer that is due. */
export interface Timer {
  readonly name: string;
  readonly key: string;
  /** When it was due, in milliseconds since 1970. */
  readonly atMs: number;
  /** As it was set. */
  readonly data: unknown;
}

// biome-ignore lint/suspicious/noConfusingVoidType: a function without a return statement returns void, not undefined
type Returned<Result> = Result | undefined | void | Promise<Result | undefined | void>;

/** H = P(E). It has `handle` or `handleBatch`. */
export interface Handler<State = unknown> {
  /** Handles one event. Events of one key come one after another. A throw fails this event alone. */
  handle?(event: CloudEvent, handling: Handling<State>): Returned<StatefulResult<State>>;
  /** Handles a batch. A throw fails the batch, and its events come again one by one. Events of one key are in order. */
  handleBatch?(events: readonly CloudEvent[], handlings: readonly Handling[]): Returned<HandlerResult>;
  /** Handles a timer of a key, in turn with the key's events and with the same retries. */
  onTimer?(timer: Timer, handling: Handling<State>): Returned<StatefulResult<State>>;
  close?(): void | Promise<void>;
}

/** How a step is made: options are checked by the schema first, then handed to `create`. */
export interface StepRecipe<Step> {
  readonly options?: StandardSchema | undefined;
  /** Of an operator: whether it keeps nothing in its state. A pipeline of such operators needs no change log. Default false. */
  readonly stateless?: boolean;
  /** Of a handler: its default for `concurrency`. Default 1. */
  readonly concurrency?: number | undefined;
  /** Of a handler: it has state and timers for each key. A schema checks the state. Default: it has none. */
  readonly state?: StandardSchema | true | undefined;
  /** Of a generator. Default `one`. */
  readonly instances?: GeneratorInstances;
  create(options: unknown, context: StepContext): Step | Promise<Step>;
  /**
   * Of a propagator: has the topic go on with other options, while it carries events. Absent: other options need a restart. The
   * number of partitions never changes: the runtime refuses that before it asks.
   */
  change?(options: unknown, context: StepContext): void | Promise<void>;
}
