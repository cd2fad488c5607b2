/**
 * The replying side of requests between keys (E200). Every pipeline has it, and it does nothing until a task sends it a request.
 *
 *     a result's reply ──▶ a note, in the same commit ──▶ the caller commits its outcome ──▶ a sweep removes the note
 *
 * Each pipeline writes only its own store, so a caller that is paused, loading or removed holds up nobody. A new note is offered to its
 * caller at once. Sweeps offer what was missed, and run only while there are notes.
 */

import { earlierReply, replyNoteText } from '../../../../core/events/results/earlier-reply.ts';
import type { Reply } from '../../../../core/events/results/reply.ts';
import type { KeyStore } from '../../../../core/events/state/key-store.ts';
import { NEVER, type StoreRecord } from '../../../../core/events/state/record-format.ts';
import {
  addressInId,
  addressInNote,
  callersIn,
  repliesAfter,
  replyNoteOf,
  type TaskAddress,
  taskReplyId,
} from '../../../../core/events/task-requests/task-reply.ts';
import { type SentRequest, taskIn } from '../../../../core/events/tasks/task-record.ts';
import { backoffMs } from '../../../../core/kit/retry.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { retry } from '../../../kit/retry.ts';
import { type Seams, systemTimer } from '../../shared/seams.ts';
import { addressOf, type Commit, type CommitPart, type Commits, type RecordWriter } from '../commit/commit.ts';
import type { Draft } from '../commit/draft.ts';
import { redrivesPath } from '../dead-letters/resend.ts';
import type { Intake } from '../intake/intake.ts';
import { valueRecordsOf } from '../tasks/task-records.ts';
import type { RequestPeers } from './request-peers.ts';

const PAGE = 500;
/** Sweeps get rarer while no new reply comes. */
const SWEEP = { delayMs: 1000, maxDelayMs: 3_600_000 };

interface StoredRepliesOptions {
  readonly intake: Pick<Intake, 'store' | 'pipeline' | 'partitionOf'>;
  readonly peers: RequestPeers;
  readonly commits: Pick<Commits, 'add'>;
  readonly isPaused: () => boolean;
  readonly seams: Seams;
  /** Aborted when the sink closes. */
  readonly signal: AbortSignal;
  readonly onChange: () => void;
}

export class StoredReplies implements CommitPart {
  readonly #options: StoredRepliesOptions;
  #stopTimer: (() => void) | null = null;
  /** Sweeps since the last new reply. */
  #sweeps = 0;
  #sweep: 'idle' | 'running' | 'again' = 'idle';
  #isFollowing = false;

  constructor(options: StoredRepliesOptions) {
    this.#options = options;
    const stop = options.intake.store.listen({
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
    for (const reply of replies) {
      const address = reply.isLater ? null : addressInId(reply.id);
      // The first reply counts.
      if (address === null || draft.noteOf(replyNoteOf(address)) !== null) continue;
      const event = events.find(({ delivery }) => delivery.replyId === reply.id) ?? events[0];
      const text = replyNoteText(event?.delivery.key ?? null, reply);
      const { partition } = addressOf(events);
      draft.add({ type: 'note', partition, name: replyNoteOf(address), text, expiresMs: NEVER });
    }
  }

  /** The committed reply. Null before its commit, and while the store is loading. */
  replyTo(address: TaskAddress): Reply | null {
    const { store } = this.#options.intake;
    const note = store.mirror.attempt(() => store.noteOf(replyNoteOf(address)));
    return note ? earlierReply('', note.text) : null;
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
    for (let after: string | undefined = ''; after !== undefined; ) {
      const from: string = after;
      const page = await store.query(() =>
        store.mirror.read((records) =>
          records.tasks
            .requestsAfter(from, PAGE)
            .map(({ id, ref }) => ({ id, sent: taskIn(records.note(ref))?.request })),
        ),
      );
      const error = { reason: 'cancelled', message } as const;
      const ended = page.filter(({ sent }) => sent !== undefined && matches(sent));
      await this.refuse(ended.map(({ id: taskId }) => ({ id: taskReplyId({ caller, taskId }), error })));
      after = page[PAGE - 1]?.id;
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
    const address = record.type === 'note' && record.text !== null ? addressInNote(record.name) : null;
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
    this.#stopTimer = startTimer(backoffMs(SWEEP, sweeps + 1), () => {
      this.#stopTimer = null;
      this.sweep();
    });
  }

  async #sweepAll(): Promise<void> {
    const { intake, signal } = this.#options;
    const { mirror } = intake.store;
    const callers = (): readonly string[] =>
      signal.aborted ? [] : (mirror.attempt(() => mirror.read(callersIn)) ?? []);
    const found = callers();
    if (found.length === 0) return;
    this.#sweep = 'running';
    // It fails if a pipeline closes or the ensemble is away. The next sweep repeats it.
    await Promise.allSettled(found.map((caller) => this.#sweepOf(caller)));
    const isOver = this.#sweep === 'running';
    this.#sweep = 'idle';
    if (!isOver) this.sweep();
    else if (this.#stopTimer === null && callers().length > 0) this.#sweepLater(this.#sweeps + 1);
  }

  async #sweepOf(name: string): Promise<void> {
    const caller = this.#callerNamed(name);
    // A removed pipeline may come back.
    if (caller === undefined && (await this.#options.peers.isKnown(name))) return;
    for (let last: TaskAddress | undefined = { caller: name, taskId: '' }; last !== undefined; ) {
      const after: TaskAddress = last;
      const page = await this.#read((records) => repliesAfter(records, after, this.#page));
      const awaited = caller === undefined || page.length === 0 ? [] : await awaitedIn(caller.intake.store, page);
      for (const { taskId } of awaited) caller?.requests?.lookFor(taskId);
      await caller?.requests?.untilLooked();
      await this.#remove(page.filter((one) => !awaited.includes(one)));
      last = page[this.#page - 1];
    }
  }

  async #remove(addresses: readonly TaskAddress[]): Promise<void> {
    const { intake, isPaused } = this.#options;
    const tombstones = await this.#read((records) =>
      addresses.flatMap((address): StoreRecord[] => {
        const note = records.noteHead(replyNoteOf(address));
        return note !== null && intake.partitionOf(note.partition) !== null
          ? [{ type: 'note', ...note, text: null }]
          : [];
      }),
    );
    // A stop and a move pause the pipeline, and expect no more commits.
    if (tombstones.length === 0 || isPaused()) return;
    const addRecords = (_: Commit, draft: Draft): void => {
      for (const tombstone of tombstones) draft.add(tombstone);
    };
    await this.#commit({ countOf: () => tombstones.length, addRecords }, {});
  }

  async #commit(writer: RecordWriter, result: Commit['result']): Promise<void> {
    const { commits, signal, onChange } = this.#options;
    const settled = new Promise((onSettled) =>
      commits.add({ type: 'records', what: 'replies', events: [], result, writer, isRetried: true, onSettled }),
    );
    queueMicrotask(onChange);
    await raceAbort(settled, signal);
  }

  get #page(): number {
    return Math.min(PAGE, this.#options.intake.store.topic.own.current?.batchMax ?? Infinity);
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
