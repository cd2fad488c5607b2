/**
 * Keeps a request with `onDuplicate: 'reply'` from being handled twice (E130).
 *
 * The first one to start claims its fingerprint until it is finished, and from its commit on a note has its reply
 * (results/earlier-reply.ts). So memory holds only unfinished events. Every pipeline of the topic does this, not only the one that
 * replies.
 */

import {
  earlierReply,
  keyOfReplyNote,
  REPLY_KEEP_MS,
  repliedNoteName,
  replyNoteName,
  replyNoteText,
  WAITING_KEEP_MS,
} from '../../../core/events/results/earlier-reply.ts';
import { fingerprintIn, type Reply } from '../../../core/events/results/reply.ts';
import type { PendingEvent } from '../../../core/events/scheduling/pending-event.ts';
import type { Note } from '../../../core/events/state/record-format.ts';
import type { Commit, CommitPart } from './commit/commit.ts';
import type { Draft } from './commit/draft.ts';

const SWEEP_MIN = 1024;

export class Duplicates implements CommitPart {
  readonly #noteOf: (name: string) => Note | null;
  readonly #dedupeMs: () => number;
  /** By fingerprint. A finished event holds no claim, and stays until the next sweep at most. */
  readonly #claims = new Map<string, PendingEvent>();
  #sweepAt = SWEEP_MIN;

  /** @param noteOf  reads a committed note  @param dedupeMs  of the topic that gets the requests */
  constructor(noteOf: (name: string) => Note | null, dedupeMs: () => number) {
    this.#dedupeMs = dedupeMs;
    this.#noteOf = noteOf;
  }

  /** Call it before the event starts or is refused. If it is not a duplicate, later ones are. */
  isDuplicate(event: PendingEvent): boolean {
    const { fingerprint } = event.delivery;
    if (fingerprint === undefined) return false;
    const first = this.#claims.get(fingerprint);
    if (first !== undefined && first !== event && first.status !== 'done') return true;
    if (this.#noteOf(replyNoteName(fingerprint)) !== null) return true;
    if (this.#claims.size >= this.#sweepAt) this.#sweep();
    this.#claims.set(fingerprint, event);
    return false;
  }

  /** The committed reply to the first request; null if it has not been handled. */
  replyTo(replyId: string): Reply | null {
    const fingerprint = fingerprintIn(replyId);
    const note = fingerprint === undefined ? null : this.#noteOf(replyNoteName(fingerprint));
    return note === null ? null : earlierReply(replyId, note.text);
  }

  /** Whether the first request has got its reply. Known only on a topic whose `dedupeMs` outlasts replies. */
  hasReplied(replyId: string): boolean {
    return this.#noteOf(repliedNoteName(fingerprintIn(replyId) ?? '')) !== null;
  }

  /**
   * Gives a duplicate the first one's reply, if there is one yet. Otherwise that reply will reach this caller too. It is read at the
   * commit, because it may have passed before this caller began to listen.
   */
  #addReply({ events: [event], result }: Commit): void {
    const { replyId } = event?.delivery ?? {};
    const reply = replyId === undefined ? null : this.replyTo(replyId);
    if (reply !== null) Object.assign(result, { replies: [reply] });
  }

  countOf(commit: Commit): number {
    if (!concernsRequest(commit)) return 0;
    const { events, result } = commit;
    let count = 0;
    for (const { id } of result.replies ?? []) count += fingerprintIn(id) === undefined ? 1 : 2;
    for (const { delivery } of events) if (delivery.fingerprint !== undefined) count += 1;
    return count;
  }

  addRecords(commit: Commit, draft: Draft): void {
    if (commit.type === 'dropped' && commit.reason === 'duplicate') return this.#addReply(commit);
    if (!concernsRequest(commit)) return;
    for (const { delivery } of commit.events) {
      const { fingerprint, replyId: id, partition, key } = delivery;
      if (fingerprint === undefined) continue;
      // Without a reply below, operators have passed it on to the pipeline of their handler.
      const text = replyNoteText(key, id === undefined ? null : { id, isLater: true });
      const expiresMs = draft.nowMs + REPLY_KEEP_MS;
      draft.add({ type: 'note', partition, name: replyNoteName(fingerprint), text, expiresMs });
    }
    for (const reply of commit.result.replies ?? []) {
      const fingerprint = fingerprintIn(reply.id);
      if (fingerprint === undefined) continue;
      const note = draft.noteOf(replyNoteName(fingerprint));
      // The first reply counts.
      if (note === null || earlierReply(reply.id, note.text).isLater !== true) continue;
      const expiresMs = draft.nowMs + (reply.isLater ? WAITING_KEEP_MS : REPLY_KEEP_MS);
      draft.add({ type: 'note', ...note, text: replyNoteText(keyOfReplyNote(note), reply), expiresMs });
      const dedupeMs = this.#dedupeMs();
      if (reply.isLater || dedupeMs <= REPLY_KEEP_MS) continue;
      const name = repliedNoteName(fingerprint);
      draft.add({ type: 'note', partition: note.partition, name, text: 'true', expiresMs: draft.nowMs + dedupeMs });
    }
  }

  onCommitted({ events }: Commit): void {
    if (!events.some(hasFingerprint)) return;
    for (const event of events) {
      const { fingerprint } = event.delivery;
      if (fingerprint !== undefined && this.#claims.get(fingerprint) === event) this.#claims.delete(fingerprint);
    }
  }

  /** Events of a partition that has moved end without a commit. */
  #sweep(): void {
    for (const [fingerprint, { status }] of this.#claims) if (status === 'done') this.#claims.delete(fingerprint);
    this.#sweepAt = Math.max(SWEEP_MIN, 2 * this.#claims.size);
  }
}

function concernsRequest({ events, result }: Commit): boolean {
  return result.replies !== undefined || events.some(hasFingerprint);
}

function hasFingerprint({ delivery }: PendingEvent): boolean {
  return delivery.fingerprint !== undefined;
}
