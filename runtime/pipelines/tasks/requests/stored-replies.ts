/**
 * The replying side of requests between keys (E200). Every pipeline has it, and it does nothing until a task sends it a request.
 *
 *     a result's reply ──▶ a note, in the same commit ──▶ the caller commits its outcome ──▶ a sweep removes the note
 *
 * Each pipeline writes only its own store, so a caller that is paused, loading or removed holds up nobody. A new note is offered to its
 * caller at once. Sweeps offer what was missed, and run only while there are notes.
 */

import { earlierReply, replyNoteText } from '../../../../core/events/results/earlier-reply.ts';
import { REPLY_MAX, type Reply, staysOpen } from '../../../../core/events/results/reply.ts';
import type { KeyStore } from '../../../../core/events/state/key-store.ts';
import { pieceNamesOf } from '../../../../core/events/state/large-notes.ts';
import { NEVER, type StoreRecord } from '../../../../core/events/state/record-format.ts';
import {
  addressInId,
  addressInNote,
  callersIn,
  isOfLetter,
  notesAfter,
  notesOf,
  type ReplyNoteKind,
  replyNoteOf,
  type TaskAddress,
  taskReplyId,
  valueNoteOf,
} from '../../../../core/events/task-requests/task-reply.ts';
import type { SentRequest } from '../../../../core/events/tasks/task-record.ts';
import { backoffMs } from '../../../../core/kit/retry.ts';
import { systemTimer } from '../../../events/shared/seams.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { retry } from '../../../kit/retry.ts';
import type { SinkContext } from '../../base/handler/sink-context.ts';
import {
  addressOf,
  type Commit,
  type CommitPart,
  type Commits,
  type RecordWriter,
  valueRecordsOf,
} from '../../event-path/commit/commit.ts';
import type { Draft } from '../../event-path/commit/draft.ts';
import { redrivesPath } from '../../event-path/dead-letters/resend.ts';
import type { Intake } from '../../event-path/intake/intake.ts';
import { openRequests } from './open-requests.ts';
import type { ReadablePeer, RequestPeers } from './request-peers.ts';

const PAGE = 500;
/** Each open request adds this to the pause between sweeps of receipts. */
const RECEIPT_PAUSE_MS = 100;
/** Each request that waits for a redrive adds this to the pause between all sweeps. */
const HELD_PAUSE_MS = 5;
/** Records for each request: a receipt, a reply, and the pieces of its value. */
const REQUEST_RECORDS_MAX = 20;
/** Sweeps get rarer while no new reply comes. */
const SWEEP = { delayMs: 1000, maxDelayMs: 3_600_000 };

interface StoredRepliesOptions extends SinkContext {
  readonly intake: Pick<Intake, 'store' | 'pipeline' | 'partitionOf'>;
  readonly peers: Pick<RequestPeers, 'all' | 'isKnown' | 'otherPools'>;
  readonly commits: Pick<Commits, 'add'>;
  readonly isPaused: () => boolean;
}

export class StoredReplies implements CommitPart {
  readonly #options: StoredRepliesOptions;
  #stopTimer: (() => void) | null = null;
  /** Sweeps since the last new reply. */
  #sweeps = 0;
  #sweep: 'idle' | 'running' | 'again' = 'idle';
  /** The elapsed time from which a sweep also reads the receipts. Most of them go with their replies. */
  #receiptsMs = 0;
  /** How many requests the last sweep has found waiting for a redrive. */
  #held = 0;
  #isFollowing = false;

  constructor(options: StoredRepliesOptions) {
    this.#options = options;
    const stop = options.intake.store.listen({
      notes: 'r',
      onRecord: (record) => this.#onRecord(record),
      onLoaded: () => this.sweep(),
    });
    const close = (): void => {
      stop();
      this.#stopTimer?.();
    };
    options.signal.addEventListener('abort', close, { once: true });
  }

  countOf({ result: { replies } }: Commit): number {
    if (replies === undefined) return 0;
    let count = 0;
    for (const { id, json = '' } of replies) if (addressInId(id) !== null) count += 1 + valueRecordsOf(json.length);
    return count;
  }

  addRecords({ events, result: { replies } }: Commit, draft: Draft): void {
    if (replies === undefined) return;
    for (const given of replies) {
      const address = addressInId(given.id);
      const first = address && draft.noteOf(replyNoteOf(address));
      // The first reply counts.
      if (address === null || (first !== null && !isOfLetter(first))) continue;
      const reply = this.#withLetterId(given, draft);
      const { key = null } =
        (events.find(({ delivery }) => delivery.replyId === reply.id) ?? events[0])?.delivery ?? {};
      const { partition } = first ?? addressOf(events);
      const add = (name: string, text: string) => draft.add({ type: 'note', partition, name, text, expiresMs: NEVER });
      const isLarge = (reply.json?.length ?? 0) > REPLY_MAX;
      const name = replyNoteOf(address, reply.isLater ? 'receipt' : 'reply');
      const text = replyNoteText(key, isLarge ? { id: reply.id, isLater: true } : reply);
      // First, because another process may read only a part of the transaction.
      if (isLarge) add(valueNoteOf({ name, text }), replyNoteText(key, reply));
      add(name, text);
    }
  }

  #withLetterId(reply: Reply, { nowMs }: Draft): Reply {
    if (reply.error?.reason !== 'dead-letter' || !staysOpen(reply.id)) return reply;
    const parts = [nowMs, this.#options.seams.random() * 2 ** 48];
    return { ...reply, error: { ...reply.error, letterId: parts.map((one) => Math.floor(one).toString(36)).join('') } };
  }

  /** The committed reply. Null before its commit, and while the store is loading. */
  replyTo(address: TaskAddress): Reply | null {
    const { store } = this.#options.intake;
    const read = (name: string): Reply | null => {
      const note = store.noteOf(name);
      const reply = note && earlierReply('', note.text);
      return note && reply?.isLater ? read(valueNoteOf(note)) : reply;
    };
    return store.mirror.attempt(() => read(replyNoteOf(address))) ?? null;
  }

  /** Commits errors for requests whose events end without a commit. Ignores those of programs. @throws Error once the sink has closed */
  async refuse(refusals: readonly Reply[]): Promise<void> {
    const { pipeline, store } = this.#options.intake;
    const left = refusals.filter(({ id }) => addressInId(id) !== null);
    // It makes the other processes read the state topic.
    const notice = store.isShared
      ? [{ type: 'put', path: redrivesPath(pipeline), data: left[0]?.id ?? '' } as const]
      : [];
    const writer = { countOf: () => 0, addRecords() {} };
    const commits: Promise<void>[] = [];
    while (left.length > 0) commits.push(this.#commit(writer, { replies: left.splice(0, this.#page), znodes: notice }));
    await Promise.all(commits);
  }

  /** Gives the error `cancelled` to this pipeline's own open requests that match, in all processes. */
  async refuseOwn(matches: (request: SentRequest) => boolean, message: string): Promise<void> {
    const { store, pipeline: caller } = this.#options.intake;
    const error = { reason: 'cancelled', message } as const;
    for await (const page of openRequests(store)) {
      const ended = page.filter(({ request }) => matches(request));
      await this.refuse(ended.map(({ id: taskId }) => ({ id: taskReplyId({ caller, taskId }), error })));
    }
  }

  /** From now on, reads the replies that other processes commit. */
  follow(): void {
    const { intake, seams, signal } = this.#options;
    const { topic, mirror, isShared } = intake.store;
    if (!isShared || this.#isFollowing) return;
    this.#isFollowing = true;
    let problem = '';
    const onFailure = (error: unknown): void => {
      if (problem !== String(error) && !signal.aborted)
        seams.log.warn(`cannot read the replies in topic ${topic.name} yet; retrying: ${String(error)}`);
      problem = String(error);
    };
    const follow = () => topic.own.create().then(() => topic.follow(signal, () => mirror.catchUp()));
    retry(follow, { time: seams, signal, passes: () => true, onFailure }).catch(() => {}); // closed
  }

  /** Offers all replies to their callers, and removes those that no task waits for. */
  sweep(): void {
    if (this.#sweep === 'idle') void this.#sweepAll();
    else this.#sweep = 'again';
  }

  #onRecord(record: StoreRecord): void {
    if (record.type !== 'note' || record.text === null) return;
    if (this.#stopTimer === null && addressInNote(record.name, 'receipt') !== null) this.#sweepLater(0);
    const address = addressInNote(record.name);
    if (address === null) return;
    this.#callerNamed(address.caller)?.requests?.lookFor(address.taskId);
    if (this.#stopTimer === null || this.#sweeps > 0) this.#sweepLater(0);
  }

  #sweepLater(sweeps: number): void {
    const { seams, signal } = this.#options;
    const { startTimer = systemTimer } = seams;
    this.#stopTimer?.();
    if (signal.aborted) return;
    this.#sweeps = sweeps;
    this.#stopTimer = startTimer(backoffMs(SWEEP, sweeps + 1) + this.#held * HELD_PAUSE_MS, () => {
      this.#stopTimer = null;
      this.sweep();
    });
  }

  async #sweepAll(): Promise<void> {
    const { intake, seams, signal } = this.#options;
    const { mirror } = intake.store;
    const callers = (kind: ReplyNoteKind): readonly string[] =>
      signal.aborted ? [] : (mirror.attempt(() => mirror.read((records) => callersIn(records, kind))) ?? []);
    const hasNotes = (): boolean => callers('reply').length > 0 || callers('receipt').length > 0;
    if (!hasNotes()) return;
    const kinds: ReplyNoteKind[] = ['reply'];
    if (seams.clock.elapsedMs() >= this.#receiptsMs) {
      this.#receiptsMs = seams.clock.elapsedMs();
      kinds.push('receipt');
    }
    this.#sweep = 'running';
    this.#held = 0;
    // It fails if a pipeline closes or the ensemble is away. The next sweep repeats it.
    for (const kind of kinds) await Promise.allSettled(callers(kind).map((caller) => this.#sweepOf(caller, kind)));
    const isOver = this.#sweep === 'running';
    this.#sweep = 'idle';
    if (!isOver) this.sweep();
    else if (this.#stopTimer === null && hasNotes()) this.#sweepLater(this.#sweeps + 1);
  }

  async #sweepOf(name: string, kind: ReplyNoteKind): Promise<void> {
    const { peers } = this.#options;
    let caller: ReadablePeer | undefined = this.#callerNamed(name);
    if (caller === undefined && (await peers.isKnown(name))) {
      caller = peers.otherPools?.peerOf(name);
      // A removed pipeline may come back.
      if (caller === undefined) return;
    }
    for (let last: TaskAddress | undefined = { caller: name, taskId: '' }; last !== undefined;) {
      const after: TaskAddress = last;
      const page = await this.#read((records) => notesAfter(records, kind, after, this.#page));
      const awaited = caller === undefined || page.length === 0 ? [] : await awaitedIn(caller.intake.store, page);
      if (kind === 'receipt') this.#receiptsMs += awaited.length * RECEIPT_PAUSE_MS;
      else for (const { taskId } of awaited) caller?.requests?.lookFor(taskId);
      await caller?.requests?.untilLooked();
      if (kind === 'reply') this.#held += awaited.filter((one) => this.replyTo(one)?.error?.letterId).length;
      await this.#remove(page.filter((one) => !awaited.includes(one)));
      last = page[this.#page - 1];
    }
  }

  async #remove(addresses: readonly TaskAddress[]): Promise<void> {
    const { intake, isPaused } = this.#options;
    const notes = await this.#read((records) =>
      addresses
        .flatMap((address) => notesOf(records, address))
        .filter(({ partition }) => intake.partitionOf(partition) !== null),
    );
    // A stop and a move pause the pipeline, and expect no more commits.
    if (notes.length === 0 || isPaused()) return;
    const addRecords = (_: Commit, draft: Draft): void => {
      for (const note of notes) draft.add({ type: 'note', ...note, text: null });
    };
    const count = notes.length + notes.flatMap(pieceNamesOf).length;
    await this.#commit({ countOf: () => count, addRecords }, {});
  }

  async #commit(writer: RecordWriter, result: Commit['result']): Promise<void> {
    const { commits, signal, onChange } = this.#options;
    const settled = new Promise((onSettled) =>
      commits.add({ type: 'records', what: 'replies', events: [], result, writer, isRetried: true, onSettled }),
    );
    queueMicrotask(onChange);
    await raceAbort(settled, signal);
  }

  /** How many requests one commit can take. */
  get #page(): number {
    const records = this.#options.intake.store.topic.own.current?.batchMax ?? Infinity;
    return Math.max(1, Math.min(PAGE, Math.floor(records / REQUEST_RECORDS_MAX)));
  }

  #callerNamed(name: string) {
    return this.#options.peers.all().find(({ intake }) => intake.pipeline === name);
  }

  #read<Result>(use: (records: KeyStore) => Result): Promise<Result> {
    const { intake, signal } = this.#options;
    signal.throwIfAborted();
    return intake.store.mirror.whenReady(() => intake.store.mirror.read(use));
  }
}

/** A reply can be there before the caller has learned that its request is committed, so this waits for the caller's commits. */
async function awaitedIn(store: Intake['store'], addresses: readonly TaskAddress[]): Promise<readonly TaskAddress[]> {
  await store.mirror.settled();
  return await store.query(() =>
    store.mirror.read(({ tasks }) => addresses.filter(({ taskId }) => tasks.refOfRequest(taskId) !== null)),
  );
}
