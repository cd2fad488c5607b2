/**
 * Commits results, dead letters and waiting events, in the order in which they came: as many in one transaction as have gathered
 * during the one before.
 *
 * A transaction holds znodes, events for topics that can prepare, state, timers, dead letters, replies, and the offsets if the
 * subscription has `progress`. Events for other durable topics are published before it (outbox.ts). Events for topics in memory or in a cycle follow
 * it, and then the offsets that could not join it. So this is what a crash can do, by propagator:
 *
 *   events come from | and go to       | a handler's znodes | what it emits, and its dead letters
 *   with progress    | with prepare    | exactly once       | exactly once
 *   with progress    | `at-least-once` | exactly once       | at least once
 *   with progress    | `at-most-once`  | exactly once       | at most once
 *   without progress |                 | at least once where both propagators promise that, else at most once
 *
 * A batch of operators is one commit, which includes the dead letters of the events and results that the batch has given up.
 *
 * A group that is refused is halved until the commit at fault is alone. Later results of its keys are then stale (E83).
 */

import type { DeadLetter, Delivery, EmittedEvent, ZnodeEffect } from '../../../../core/events/contracts.ts';
import type { EventInit } from '../../../../core/events/envelope/envelope.ts';
import { EventTooLargeError } from '../../../../core/events/envelope/event-size.ts';
import type { KeyMatcher } from '../../../../core/events/envelope/key-selection.ts';
import { countChanges, JoinedChanges } from '../../../../core/events/operators/joined-changes.ts';
import { countIn } from '../../../../core/events/records/event-range.ts';
import { FencedError } from '../../../../core/events/results/failure.ts';
import { type Reply, replyEvent } from '../../../../core/events/results/reply.ts';
import { queueOf } from '../../../../core/events/scheduling/key-queue.ts';
import { eventCount } from '../../../../core/events/scheduling/pending-event.ts';
import { keyBytes } from '../../../../core/events/state/key-store.ts';
import { NEVER, type StoreRecord } from '../../../../core/events/state/record-format.ts';
import { invariant } from '../../../../core/kit/assert.ts';
import { PluginError } from '../../../../core/kit/errors.ts';
import { PieceSize } from '../../../../core/kit/piece-size.ts';
import type { RetryPolicy } from '../../../../core/kit/retry.ts';
import { SerialQueues } from '../../../../core/kit/serial-queue.ts';
import { logFailure } from '../../../events/shared/pipeline-log.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { pauseAfter, retry } from '../../../kit/retry.ts';
import { countAsWork, isTurnOver, TURN_MS, takeTurn } from '../../../kit/take-turn.ts';
import { runsExpensiveChecks } from '../../../kit/test-checks.ts';
import type { TopicEvents } from '../../base/effects/transaction.ts';
import type { TransactionWriter } from '../../base/effects/transaction-writer.ts';
import type { BatchChanges } from '../../base/handler/outcome.ts';
import type { SinkContext } from '../../base/handler/sink-context.ts';
import { whyNoStore } from '../../base/plugins/propagator-features.ts';
import { type LostEvent, logRepeat, type TopicEvent } from '../../base/topics/emitted-publish.ts';
import { Patience, type ResultPatience } from '../../base/topics/patience.ts';
import { publishWithRetries, type Topic } from '../../base/topics/topic.ts';
import { type DurableEvents, NO_EMISSION, type OwnWrite, type Topics } from '../../base/topics/topics.ts';
import { type DeadLetters, NoLettersTopicError } from '../dead-letters/dead-letters.ts';
import type { Intake } from '../intake/intake.ts';
import {
  addressOf,
  addSettles,
  type Commit,
  type CommitListener,
  type CommitPart,
  type Commits,
  type HeldCommits,
  isDiscarded,
  lettersOf,
} from './commit.ts';
import { CommitParts } from './commit-parts.ts';
import { CommitQueue } from './commit-queue.ts';
import { type DiskRoom, NoRoomError } from './disk-room.ts';
import { Draft } from './draft.ts';
import { type IndexIntake, IndexMoves } from './index-moves.ts';
import { LeftError, Outbox } from './outbox.ts';

/** A transaction changes at most this many znodes, unless a single commit has more. All effects on one znode become one write. */
const GROUP_ZNODES_MAX = 500;
/** Between these bounds, the time that a transaction takes of this thread decides how many commits it has. */
const GROUP_COMMITS = { min: 32, max: 4096 };
/** The store's indexes gather changes, so the first transactions after a save look far cheaper than those that follow. */
const GROUP_CAUTION = { first: 128, growth: 1.25 };
/** So many records of operators take a turn to join, and another to encode. The host gets in before each (E374). */
const LARGE_RECORDS = 1000;

export interface Replies {
  /** The name by which requests address this pipeline. */
  readonly topic: string;
  /** For how long the topic that gets the requests drops duplicates. */
  readonly dedupeMs: () => number;
  /** Whether a reply has to go through the topic: its caller may be outside this process. */
  needsTopic(reply: Reply): boolean;
  /** Returns null if replies stay in this process. Never rejects. */
  open(): Promise<Topic | null>;
  /** Hands a committed reply to its caller, if that is in this process. */
  deliver(reply: Reply): void;
  /** Rejects the requests with these keys that wait in this process for a later reply. */
  onErased(keys: KeyMatcher): void;
}

interface CommitterOptions extends SinkContext {
  readonly pipeline: string;
  readonly intake: IndexIntake & Pick<Intake, 'dropReassigned' | 'topic'>;
  readonly writer: TransactionWriter;
  readonly topics: Topics;
  readonly letters: DeadLetters;
  readonly replies: Replies;
  /** The handler's. It says for how long a failed `publish` is repeated. */
  readonly retry: RetryPolicy;
  readonly room: DiskRoom;
  readonly parts: readonly CommitPart[];
  /** Opens the topics of other pools that the group sends to. Null if there can be none. */
  readonly lookUpTopics: ((group: readonly Commit[]) => Promise<void>) | null;
  /** Turns the events of a result's request tasks into requests. If it throws, the commit is refused. */
  readonly address: (commit: Commit) => void;
  /** Decides whether a new commit waits for `release`. The parts get the commit at once in either case. */
  readonly holds: (commit: Commit) => boolean;
  readonly listener: () => CommitListener;
}

interface Composed {
  readonly znodes: ZnodeEffect[];
  /** `publishes` go to topics that can prepare, and `earlier` to the other durable topics. */
  readonly publishes: readonly DurableEvents[];
  readonly earlier: readonly DurableEvents[];
  readonly draft: Draft;
}

/** Ends a transaction before it writes, because some of its commits have to repeat a publish. */
class SetAside extends Error {
  readonly others: readonly Commit[];

  constructor(others: readonly Commit[]) {
    super('a result waits for its publish');
    this.others = others;
  }
}

export class Committer implements Commits, HeldCommits {
  readonly index: IndexMoves;
  readonly patience: Patience;
  /** Finished events whose offsets are still being committed, outside a transaction. */
  settling = 0;
  /** Counts the refused commits that wait for their next try. The committer can be idle meanwhile. */
  retrying = 0;
  /** While this is true, no transaction begins, and the committer counts as idle even if commits wait. */
  isSuspended = false;
  /** No transaction begins until so many results wait. Batches that share one write each entry of their state once. */
  gathers = 1;
  readonly #options: CommitterOptions;
  readonly #parts: CommitParts;
  readonly #queue = new CommitQueue((commit) => this.#keysOf(commit));
  /** Null until a result emits to a durable topic without `prepare`. */
  #outbox: Outbox | null = null;
  readonly #groupSize: PieceSize;
  /** It rises a little with each slower write. */
  #fastestWriteMs = Infinity;
  /** Orders each key's publishes that happen outside the transaction. Later commits of the key wait for them; other keys do not. */
  readonly #publishing = new SerialQueues<unknown>();
  /** How many times each commit was rejected and tried again. */
  readonly #refusals = new WeakMap<Commit, number>();
  readonly #checksOrder = runsExpensiveChecks();
  /** What the batches of the last group change together, if `#takeGroup` has had to find that out. */
  #joined: { readonly group: readonly Commit[]; readonly changes: JoinedChanges } | null = null;
  /** What the current transaction publishes. */
  #publishes: readonly TopicEvents[] = [];
  /** The topic without `prepare` that the current transaction waits for. */
  #awaited: Topic | null = null;
  /** Elapsed times at which the current transaction began, and since which no commit of offsets has finished. */
  #busySinceMs: number | null = null;
  #settlingSinceMs: number | null = null;
  /** True if the state topic cannot be created, so that we keep notes only in memory. */
  #areNotesInMemory = false;

  constructor(options: CommitterOptions) {
    this.#options = options;
    this.#groupSize = new PieceSize(GROUP_COMMITS.min, options.seams.clock.isVirtual ? {} : GROUP_CAUTION);
    this.#parts = new CommitParts(options.parts);
    this.index = new IndexMoves(options);
    this.patience = new Patience(options.retry, options.seams.clock);
  }

  get isIdle(): boolean {
    const isWriting =
      this.#busySinceMs !== null || (!this.#queue.isEmpty && !this.isSuspended) || this.#publishing.size > 0;
    return !isWriting && this.settling === 0 && !this.index.isOpening;
  }

  /** The elapsed time since which a write has been waiting; null if none is. */
  get waitingSinceMs(): number | null {
    return this.#outbox?.oldestRepeat?.sinceMs ?? this.#busySinceMs ?? this.#settlingSinceMs;
  }

  /** Why a topic holds up a commit; null: none does. */
  get problem(): string | null {
    const repeat = this.#outbox?.oldestRepeat;
    if (repeat !== undefined) return repeat.problem;
    if (this.#busySinceMs === null) return null;
    const awaited = this.#outbox?.awaited ?? this.#awaited;
    if (awaited !== null)
      return `topic ${awaited.name} cannot be written: ${awaited.writeProblem ?? 'it is full, or its broker is unavailable'}`;
    const { topics, intake, letters } = this.#options;
    const own = [intake.store.topic.own.current, letters.topic];
    const written = [...this.#publishes.map(({ topic }) => topics.get(topic.name)), ...own];
    const topic = written.find((one) => one?.writeProblem);
    return topic ? `topic ${topic.name} cannot be written: ${topic.writeProblem}` : null;
  }

  /** Queues a commit, unless it is held back for an eager task. */
  add(commit: Commit): void {
    this.#parts.onAdded(commit);
    if (!this.#options.holds(commit)) this.#queue.push(commit);
  }

  release(commit: Commit): void {
    this.#queue.push(commit);
  }

  /** Commits offsets outside a transaction. Later events need not wait for this, because a later offset covers the earlier ones. */
  settle(deliveries: readonly Delivery[]): void {
    const { intake, pipeline, seams, onChange } = this.#options;
    if (deliveries.length === 0) return;
    const count = countIn(deliveries);
    this.settling += count;
    this.#settlingSinceMs ??= seams.clock.elapsedMs();
    const settle = async (): Promise<void> => await intake.subscription.settle(deliveries);
    void settle()
      // The effects are applied. If the propagator forgets the offsets it may deliver the events again, as its guarantee says.
      .catch((error: unknown) => {
        if (!intake.haltIfBug(error)) seams.log.warn(new PluginError(pipeline, 'propagator settle', error).message);
      })
      .then(() => {
        this.settling -= count;
        this.#settlingSinceMs = this.settling === 0 ? null : seams.clock.elapsedMs();
        onChange();
      });
  }

  /** Resolves once the offsets' znodes are up to date, or the sink closes. The state topic has the offsets in any case. */
  async saveOffsets(): Promise<void> {
    const { intake, signal } = this.#options;
    const saving = intake.subscription.positions?.save();
    if (saving !== undefined) await raceAbort(saving, signal).catch(() => {});
  }

  /** Whether a transaction is in progress. Its end calls `onChange`. */
  get isCommitting(): boolean {
    return this.#busySinceMs !== null;
  }

  /** Starts a transaction if there is work and none is in progress. @param indexMs  what `index.waitMs` has just returned */
  run(indexMs = this.index.waitMs()): void {
    if (this.#busySinceMs !== null || !this.#hasWork(indexMs)) return;
    this.#run().catch((error: unknown) => {
      if (!this.#options.intake.haltIfBug(error)) throw error;
    });
  }

  #hasWork(indexMs: number | null): boolean {
    return (indexMs === 0 || this.#queue.has(this.gathers)) && !this.isSuspended && !this.#options.signal.aborted;
  }

  /** Results and moves to the index alternate, so an event is never stored and finished at the same time. */
  async #run(): Promise<void> {
    const { seams, onChange, intake } = this.#options;
    do {
      this.#busySinceMs = seams.clock.elapsedMs();
      await this.#commit(this.#takeGroup());
      intake.dropReassigned();
      let indexMs = this.index.waitMs();
      if (indexMs === 0) {
        onChange();
        await this.index.write();
        indexMs = this.index.waitMs();
      }
      if (!this.#hasWork(indexMs)) break;
      onChange();
    } while (this.#hasWork(this.index.waitMs()));
    this.#busySinceMs = null;
    onChange();
  }

  /** Takes as many commits from the queue as fit into one transaction. */
  #takeGroup(): readonly Commit[] {
    const { topics, letters, intake, replies } = this.#options;
    const group: Commit[] = [];
    const rooms = new Map<string, number>();
    // For a dashboard with many keys, larger transactions write a fifth fewer bytes, but raise the host's p99 by a quarter or more.
    const fits = (topic: string, count: number): boolean => {
      if (count === 0) return true;
      const room = (rooms.get(topic) ?? topics.get(topic)?.batchMax ?? Infinity) - count;
      rooms.set(topic, room);
      return room >= 0;
    };
    const paths = new Set<string>();
    const keys = new Set<string>();
    let joined: JoinedChanges | undefined;
    this.#queue.takeBack();
    for (let next = this.#queue.peek(); next !== undefined; next = this.#queue.peek()) {
      const { result } = next;
      if (result.znodes !== undefined) for (const { path } of result.znodes) paths.add(path);
      let records = this.#parts.countOf(next, keys);
      const tables = next.batch?.changes?.tables;
      if (tables !== undefined) {
        joined ??= new JoinedChanges();
        records += joined.growthBy(tables);
      }
      let isFitting = paths.size <= GROUP_ZNODES_MAX && fits(intake.store.topic.name, records);
      if (result.events !== undefined) for (const { topic } of result.events) isFitting &&= fits(topic, 1);
      const letterCount = lettersOf(next).length;
      if (letterCount > 0 && letters.place !== null) isFitting &&= fits(letters.place.name, letterCount);
      if (result.replies?.length) isFitting &&= fits(replies.topic, result.replies.length);
      if (!isFitting && group.length > 0) break;
      group.push(next);
      if (tables !== undefined) joined?.add(tables);
      this.#queue.shift();
      if (!isFitting || group.length === GROUP_COMMITS.max) break;
      // Commits of one key stay together, because the last one often replaces the records of the others.
      if (group.length >= this.#groupSize.max && this.#queue.peek()?.events[0]?.queue !== next.events[0]?.queue) break;
    }
    this.#joined = joined === undefined ? null : { group, changes: joined };
    return group;
  }

  /** Commits the group, or splits it to find the commit that is refused. It rejects only if an invariant is broken. */
  async #commit(taken: readonly Commit[]): Promise<void> {
    const { signal, intake } = this.#options;
    const group = this.#queue.withoutWaiting(taken);
    if (group.length === 0 || signal.aborted) return;
    intake.dropReassigned();
    // A discarded commit rolls back what is uncommitted, so those before it have to be committed first.
    const firstDiscarded = group.findIndex(isDiscarded);
    if (firstDiscarded >= 0) return await this.#commitAround(group, firstDiscarded);
    try {
      await this.#transact(group);
    } catch (error) {
      // Once the sink has closed, the effects may be applied or not, and nothing here needs to know.
      if (intake.haltIfBug(error) || signal.aborted) return;
      if (error instanceof SetAside) return await this.#commit(error.others);
      const [only] = group;
      if (only !== undefined && group.length === 1) return await this.#refuseUnlessBlamed(only, error);
      await this.#commit(group.slice(0, group.length >>> 1));
      await this.#commit(group.slice(group.length >>> 1));
    }
  }

  /** Writes the group in one transaction. @throws if that is refused */
  async #transact(group: readonly Commit[]): Promise<void> {
    const { writer, intake, room, seams } = this.#options;
    const { kind, mirror } = intake.store;
    for (const commit of group) requireResults(commit);
    if (this.#checksOrder) checkOrder(group);
    const { znodes, publishes, earlier, draft } = await this.#compose(group);
    const records = draft.records();
    const isStored = records.length > 0 && (await this.#canStore(records));
    // If there is nothing else to commit, the propagator may commit offsets in its own, cheaper way.
    const hasEffects =
      znodes.length > 0 || publishes.length > 0 || (isStored && kind === 'durable') || group.some(hasReplies);
    const hasOffsets = hasEffects && intake.subscription.isTransactional;
    if (hasOffsets) for (const commit of group) addOffsets(commit, draft);
    const [settles, guards] = hasOffsets ? [draft.settles, draft.guards] : [[], new Set<number>()];
    const isCurrent = (): boolean => {
      intake.dropReassigned();
      return !group.some(isDiscarded) && draft.conditions.every((holds) => holds());
    };
    const times = { sentMs: 0, writtenMs: 0 };
    const write = async (stored: readonly TopicEvents[]): Promise<void> => {
      times.sentMs = seams.clock.elapsedMs();
      await writer.apply(znodes, { publishes: [...publishes, ...stored], settles, guards: [...guards], isCurrent });
      times.writtenMs = seams.clock.elapsedMs();
      if (group.length >= GROUP_COMMITS.min) countAsWork(seams.clock);
    };
    const release = room.claim(group, records);
    this.#publishes = publishes;
    try {
      if (earlier.length > 0) {
        await this.#publishEarlier(group, earlier, draft.emission);
        if (!isCurrent()) throw new FencedError('a partition has moved');
      }
      await (isStored ? mirror.commit(records, write) : write([]));
    } finally {
      release();
      this.#publishes = [];
    }
    if (!isStored && records.length > 0) mirror.apply(records);
    if (!hasOffsets) this.settle(draft.settles);
    this.#conclude(group, draft.emission.later, hasOffsets);
    this.#resizeGroups(group.length, times);
  }

  /** Gathers what the group's transaction will write. It throws if any of that can never be committed. */
  async #compose(group: readonly Commit[]): Promise<Composed> {
    const { topics, letters, pipeline, intake, seams } = this.#options;
    const [znodes, emitted, deadLetters]: [ZnodeEffect[], EmittedEvent[], DeadLetter[]] = [[], [], []];
    if (this.#options.lookUpTopics !== null) await this.#options.lookUpTopics(group);
    for (const commit of group) {
      if (commit.result.tasks !== undefined) this.#options.address(commit);
      append(znodes, commit.result.znodes);
      append(emitted, commit.result.events);
      append(deadLetters, lettersOf(commit));
    }
    const from = intake.subscription.isTransactional ? null : intake.topic;
    const changes = changeRecordsOf(group, this.#joined?.group === group ? this.#joined.changes : undefined);
    this.#joined = null;
    const isEmpty = emitted.length === 0 && changes === undefined;
    const isLarge = recordsOfOperatorsIn(group) >= LARGE_RECORDS;
    if (isLarge && isTurnOver(seams.clock)) await takeTurn(seams.clock);
    const emission = isEmpty ? NO_EMISSION : await topics.emissionOf(emitted, pipeline, from, changes);
    if (typeof emission === 'string') {
      // A deploy may be about to add a topic. Otherwise a retry would repeat the handler's work, for the same refusal.
      const retryable = emitted.some(({ topic }) => topics.get(topics.currentName(topic)) === undefined);
      throw Object.assign(new Error(emission), { retryable });
    }
    if (isLarge && isTurnOver(seams.clock)) await takeTurn(seams.clock);
    const publishes = [...emission.publishes];
    if (deadLetters.length > 0) publishes.push(...(await letters.forTransaction(deadLetters, this.#options.signal)));
    const { mirror } = intake.store;
    const draftOf = (): Draft => this.#draftOf(group, emission);
    const draft = (mirror.halted === null ? mirror.attempt(draftOf) : undefined) ?? (await mirror.whenReady(draftOf));
    if (group.some(hasReplies)) publishes.push(...(await this.#repliesOf(group)));
    const { joint = [], earlier = [] } = Object.groupBy(publishes, ({ topic }) =>
      topic.canPrepare ? 'joint' : 'earlier',
    );
    return { znodes, publishes: joint, earlier, draft };
  }

  #draftOf(group: readonly Commit[], emission: Draft['emission']): Draft {
    const { intake, seams } = this.#options;
    this.#requireRoom(group);
    const draft = new Draft(intake.store, emission, seams.clock.now());
    for (const commit of group) this.#parts.addRecords(commit, draft);
    return draft;
  }

  /** The transaction is committed. Commits that have nothing to follow it end now. */
  #conclude(group: readonly Commit[], later: readonly TopicEvent[], hasOffsets: boolean): void {
    const { intake, letters, topics } = this.#options;
    const areLettersStored = letters.topic?.isDurable === true;
    const following = new Set(later.map(({ topic }) => topic.name));
    const done: Commit[] = [];
    let at = 0;
    for (const commit of group) {
      const { events, result } = commit;
      commit.batch?.staged?.committed();
      this.#parts.onCommitted(commit);
      if (areLettersStored) for (const letter of lettersOf(commit)) letters.add(letter);
      const outside =
        later.length === 0
          ? []
          : result.events?.filter(({ topic }) => following.has(topic) || !topics.get(topic)?.isDurable);
      const own = later.slice(at, at + (outside?.length ?? 0));
      const unstored = areLettersStored ? [] : lettersOf(commit);
      at += own.length;
      const queue = intake.settings.by === 'partition' ? this : events[0]?.queue;
      if (own.length + unstored.length === 0 && !this.#publishing.has(queue)) done.push(commit);
      else
        this.#follow(
          queue,
          () => this.#publish(commit, own, unstored),
          () => this.#finish([commit], hasOffsets),
        );
    }
    this.#finish(done, hasOffsets);
  }

  #finish(commits: readonly Commit[], hasOffsets: boolean): void {
    const { listener, replies } = this.#options;
    if (!hasOffsets) {
      const unsettled: Delivery[] = [];
      for (const { events } of commits) for (const one of events) if (one.hasCredit) addSettles(one, unsettled);
      this.settle(unsettled);
    }
    listener().onCommitted(commits);
    for (const { result } of commits)
      if (result.replies !== undefined) for (const reply of result.replies) replies.deliver(reply);
  }

  /**
   * The store takes a transaction in one piece, and the host's requests wait meanwhile (E374). With a slow disk or broker, small
   * transactions would leave this thread idle, so a piece may also take half as long as a write. Only the fastest recent write
   * counts: a response also waits for this thread, so long pieces would excuse longer ones.
   */
  #resizeGroups(commits: number, { sentMs, writtenMs }: Record<'sentMs' | 'writtenMs', number>): void {
    const tookMs = this.#options.seams.clock.elapsedMs() - writtenMs;
    this.#fastestWriteMs = Math.min(writtenMs - sentMs, this.#fastestWriteMs + 0.1);
    this.#groupSize.onDone(commits, { tookMs, allowedMs: Math.max(TURN_MS, this.#fastestWriteMs / 2) });
  }

  // A commit that is refused or discarded

  /**
   * The commit is refused by itself. A batch may blame one of its dead letters or results for that (batch-outcomes.ts, E540). Its events
   * are then not at fault: the commit is discarded, the state returns to the last commit, and they run again without using an attempt.
   */
  async #refuseUnlessBlamed(commit: Commit, error: unknown): Promise<void> {
    const { signal, listener } = this.#options;
    if (error instanceof EventTooLargeError) commit.batch?.describe?.(error);
    const blameResult = error instanceof FencedError ? undefined : commit.batch?.blameResult;
    if (blameResult === undefined) return this.#refuse(commit, error);
    const isBlamed = await blameResult();
    if (signal.aborted) return;
    if (isBlamed) listener().onDiscarded(this.#undo(commit));
    else this.#refuse(commit, error);
  }

  /** Usually the commit's events then fail. A commit that has only a dead letter is tried again after a pause instead. */
  #refuse(commit: Commit, error: unknown): void {
    const { seams, signal, letters, listener } = this.#options;
    if (error instanceof LeftError) {
      const text = 'a result is discarded, because its publish still fails: its event runs again after the next start';
      logFailure(seams.log, { kind: text, text }, { message: error.message });
      return listener().onDiscarded(this.#undo(commit));
    }
    // A dead letter cannot wait here: an erase waits for the commits of its keys' events.
    if (error instanceof NoRoomError && commit.type !== 'records') {
      logFailure(
        seams.log,
        { kind: 'no room', text: 'a call runs again once there is space' },
        { message: error.message },
      );
      return listener().onDiscarded(this.#undo(commit));
    }
    if (!isRetried(commit) || error instanceof FencedError || error instanceof NoLettersTopicError)
      return listener().onRefused(this.#undo(commit), error);
    const refusals = (this.#refusals.get(commit) ?? 0) + 1;
    this.#refusals.set(commit, refusals);
    const what =
      lettersOf(commit).length > 0 ? `topic ${letters.topic?.name} refuses a dead letter` : 'a commit is refused';
    if (refusals === 1)
      logFailure(seams.log, { kind: what, text: `${what}, and is tried again` }, { message: String(error) });
    this.retrying += 1;
    pauseAfter(refusals, seams, signal).then(
      () => {
        this.retrying -= 1;
        this.#queue.push(commit);
        this.run();
      },
      () => {}, // The pipeline has closed.
    );
  }

  /** Commits what comes before the first discarded commit, drops the discarded ones, and continues with the rest. */
  async #commitAround(group: readonly Commit[], firstDiscarded: number): Promise<void> {
    await this.#commit(group.slice(0, firstDiscarded));
    const rest: Commit[] = [];
    for (const commit of group.slice(firstDiscarded)) {
      if (this.#options.signal.aborted) return;
      if (isDiscarded(commit) && (commit.batch?.staged === undefined || rest.length === 0))
        this.#options.listener().onDiscarded(this.#undo(commit));
      else rest.push(commit);
    }
    await this.#commit(rest);
  }

  #undo(commit: Commit): Commit {
    this.#parts.onUndone(commit);
    return commit;
  }

  // Replies, and the room in the store

  async #repliesOf(group: readonly Commit[]): Promise<readonly DurableEvents[]> {
    const { replies, topics, pipeline } = this.#options;
    const events = group.flatMap((commit) => replyEventsOf(commit, replies));
    const topic = events.length === 0 ? null : await replies.open();
    if (topic === null) return [];
    return [{ topic, events: topics.completeAll(events, `/pipelines/${pipeline}`) }];
  }

  /** A cluster that forbids creating topics must not stop a pipeline that has no state. */
  async #canStore(records: readonly StoreRecord[]): Promise<boolean> {
    const { intake, seams, signal } = this.#options;
    const { store } = intake;
    if (store.kind === 'memory' || store.topic.own.current !== null || records[0]?.type !== 'note') return true;
    // Entries are as durable as state.
    if (records.some((one) => one.type === 'note' && one.expiresMs === NEVER)) return true;
    if (this.#areNotesInMemory) return false;
    try {
      if (store.kind === 'none') throw new Error(whyNoStore(this.#options.intake));
      await store.topic.own.create();
      return true;
    } catch (error) {
      signal.throwIfAborted();
      this.#areNotesInMemory = true;
      seams.log.warn(
        `a restart loses cancels, the marks of erases, earlier replies and the timeline, because topic ${store.topic.name} cannot be created: ${String(error)}`,
      );
      return false;
    }
  }

  /** Throws if the group does not fit into the store. Only a store in memory has such a limit. */
  #requireRoom(group: readonly Commit[]): void {
    const { intake } = this.#options;
    const { mirror, keys } = intake.store;
    if (mirror.isOnDisk) return;
    let growth = 0;
    for (const commit of group) {
      growth += commit.result.entries?.bytes ?? 0;
      for (const { name, task } of commit.result.tasks ?? []) growth += keyBytes(name, task?.data ?? null);
      if (commit.type !== 'handled' || commit.record === undefined) continue;
      const { key } = addressOf(commit.events);
      growth += keyBytes(key, commit.record) - keyBytes(key, keys.committed(key));
    }
    if (growth > 0 && growth > intake.storeRoom)
      throw new RangeError(`state and waiting events have reached ${intake.storeLimit}: raise it, or delete state`);
  }

  // Topics that cannot join the transaction

  /** Waits for as long as a topic is unavailable. @throws SetAside */
  async #publishEarlier(
    group: readonly Commit[],
    earlier: readonly DurableEvents[],
    { publishes: emitted }: Draft['emission'],
  ): Promise<void> {
    const { signal, letters } = this.#options;
    this.#outbox ??= new Outbox({
      ...this.#options,
      queue: this.#queue,
      holdKeys: (one) => this.#holdKeys(one),
      patienceWith: (one) => this.#patienceWith(one),
    });
    const others = await this.#outbox.publish(
      group,
      earlier.filter((one) => emitted.includes(one)),
    );
    if (others.length < group.length) throw new SetAside(others);
    try {
      for (const required of earlier.filter((one) => !emitted.includes(one))) {
        this.#awaited = required.topic;
        await this.#publishRequired(group, required);
      }
      this.#awaited = letters.topic;
      // Before the commit, because nothing would bring these events back after it.
      await letters.write(this.#lettersFor(this.#outbox.takeLost(group)), signal);
    } finally {
      this.#awaited = null;
    }
  }

  /** The keys start nothing more. Their events may move to the index, and leave their credits to other keys. */
  #holdKeys({ events }: Commit): () => void {
    const { scheduler } = this.#options.intake;
    const releases = events.map((event) => scheduler.hold(event));
    for (const event of events) scheduler.index.setAside.add(event);
    return () => {
      for (const event of events) scheduler.index.setAside.delete(event);
      for (const release of releases) release();
    };
  }

  /** Dead letters and replies are never given up. If a refusal would count against a handler's result, the commit waits here. */
  async #publishRequired(group: readonly Commit[], { topic, events }: DurableEvents): Promise<void> {
    const { seams, signal } = this.#options;
    await retry(() => publishWithRetries(events, { topic, seams }, signal), {
      time: seams,
      signal,
      passes: () => group.length === 1 && !group.some(isRetried),
      onFailure: (error) => logRepeat(seams.log, topic, error),
    });
  }

  #follow(queue: unknown, publish: () => Promise<void>, finish: () => void): void {
    void this.#publishing.run(queue, publish).then(() => {
      if (this.#options.signal.aborted) return;
      finish();
      this.#options.onChange();
    });
  }

  async #publish(commit: Commit, events: readonly TopicEvent[], unstored: readonly DeadLetter[]): Promise<void> {
    const { topics, signal, letters } = this.#options;
    const undeliverable = this.#lettersFor(await topics.publishLater(events, signal, this.#patienceWith(commit)));
    if (unstored.length + undeliverable.length > 0)
      await letters.write([...unstored, ...undeliverable], signal).catch(() => {}); // The pipeline has closed.
  }

  /** An emitted event that is given up becomes a dead letter of its own. The event that emitted it counts as handled. */
  #lettersFor(events: readonly LostEvent[]): readonly DeadLetter[] {
    const { pipeline, seams } = this.#options;
    return events.map(({ lost: { topic, event }, message }) => {
      const [time, cause] = [new Date(seams.clock.now()).toISOString(), { plugin: pipeline, hook: 'emit', message }];
      return { pipeline, topic: topic.name, partition: null, offset: null, event, attempts: 1, time, cause };
    });
  }

  #patienceWith(commit: Commit): ResultPatience {
    return this.patience.with(() => this.#keysOf(commit));
  }

  /** Operators' results build on each other, so they all keep their order. */
  #keysOf(commit: Commit): readonly unknown[] {
    if (this.#options.intake.settings.by === 'partition') return [this];
    if (commit.type === 'records') return commit.key === undefined ? [] : [commit.key];
    return commit.events.flatMap(({ delivery }) => delivery.key ?? []);
  }
}

/** Adds each event's offset. A timer or a stored event has none, so the transaction checks that we still own its partition. */
function addOffsets(commit: Commit, { settles, guards }: Draft): void {
  const partitions = commit.batch?.staged?.partitions;
  if (partitions !== undefined) for (const partition of partitions) guards.add(partition);
  for (const event of commit.events) {
    if (event.hasCredit) addSettles(event, settles);
    else guards.add(event.partition);
  }
}

/** What the group's batches write to the change log of their operators. */
function changeRecordsOf(group: readonly Commit[], joined?: JoinedChanges): OwnWrite | undefined {
  let batches: BatchChanges[] | undefined;
  for (const commit of group) {
    const changes = commit.batch?.changes;
    if (changes === undefined || changes.tables.length === 0) continue;
    batches ??= [];
    batches.push(changes);
  }
  return batches?.[0]?.log?.recordsOf(batches, joined);
}

function append<Item>(list: Item[], more: readonly Item[] | undefined): void {
  if (more !== undefined) for (const item of more) list.push(item);
}

function requireResults({ events }: Commit): void {
  for (const { status } of events)
    invariant(status === 'committing', 'E1: an event is committed once, and only with its result');
}

/** Checks that no commit overtakes an earlier event of its key. This is expensive, so only tests run it. */
function checkOrder(group: readonly Commit[]): void {
  for (const commit of group) {
    const [event] = commit.events;
    if (event === undefined || commit.record === undefined) continue;
    const { key, cursor } = queueOf(event);
    const isOvertaking = cursor !== null && cursor.sequence < event.sequence;
    invariant(!isOvertaking, 'E83: no state is committed while an earlier event of its key waits', { key });
  }
}

function hasReplies({ result }: Commit): boolean {
  return result.replies?.some(isFinal) === true;
}

/** The events for the reply topic. Each has the key of its request, or else of the event that replies to it. */
function replyEventsOf({ events, result }: Commit, target: Replies): EventInit[] {
  const replies = result.replies?.filter((reply) => isFinal(reply) && target.needsTopic(reply)) ?? [];
  if (replies.length === 0) return [];
  const keys = eventCount(events) > 1 ? new Map(events.map(({ delivery }) => [delivery.replyId, delivery.key])) : null;
  return replies.map((reply) =>
    replyEvent(reply, (keys === null ? events[0]?.delivery.key : keys.get(reply.id)) ?? null),
  );
}

function isFinal({ isLater }: Reply): boolean {
  return isLater !== true;
}

/** A refused commit that cannot count as a failed attempt is retried for as long as the pipeline runs. */
function isRetried(commit: Commit): boolean {
  if (commit.type === 'records') return commit.isRetried;
  return commit.type === 'dropped' || (commit.type === 'given-up' && !commit.hasResult);
}

function recordsOfOperatorsIn(group: readonly Commit[]): number {
  let records = 0;
  for (const commit of group) {
    const tables = commit.batch?.changes?.tables;
    if (tables !== undefined) records += countChanges(tables) + (commit.result.events?.length ?? 0);
  }
  return records;
}
