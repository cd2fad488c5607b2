/**
 * What a pipeline remembers of a request with `onDuplicate: 'reply'`: one note, committed with the request's result.
 *
 *     name      r/<fingerprint>
 *     text      [key]                  the reply is still to come
 *               [key, null]            another pipeline of the topic replies
 *               [key, { reply }]       the reply, if the handler gave one
 *               [key, { error }]       the refusal
 *               [key, …, digest]       a duplicate must have the data with this hash; "later" is a reply that is still to come
 *
 * The fingerprint is a hash of the event's topic, source and id. It is part of the `replyid`, so a request and its duplicates
 * have one `replyid`, and one reply reaches all their callers. The reply's id ends with the first request's digest, so each caller
 * can compare it with its own.
 *
 * If the topic's `dedupeMs` outlasts the reply, a second note, replied/<fingerprint>, says for that long that no reply will come.
 */

import { digestIn, type Reply, withDigest } from './reply.ts';

/** How long a reply is kept, and how long a request may wait for a later reply. */
export const REPLY_KEEP_MS = 3_600_000;
export const WAITING_KEEP_MS = 90 * 24 * 3_600_000;

const NOTE_PREFIX = 'r/';

type Answer = { readonly reply?: unknown; readonly error?: Reply['error'] } | 'later' | null;
type Row = readonly [key: string | null, answer?: Answer, digest?: string];

export function repliedNoteName(fingerprint: string): string {
  return `replied/${fingerprint}`;
}

export function replyNoteName(fingerprint: string): string {
  return NOTE_PREFIX + fingerprint;
}

/** @param reply  null: another pipeline replies */
export function replyNoteText(key: string | null, reply: Reply | null): string {
  if (reply === null) return JSON.stringify([key, null]);
  const { id, isLater, json, error } = reply;
  const digest = digestIn(id);
  if (isLater && digest === undefined) return JSON.stringify([key]);
  const answer = json === undefined ? JSON.stringify(isLater ? 'later' : { error }) : `{"reply":${json}}`;
  return `[${JSON.stringify(key)},${answer}${digest === undefined ? '' : `,"${digest}"`}]`;
}

/** What a duplicate gets. It has the id of the first request. */
export function earlierReply(replyId: string, text: string): Reply {
  const [, answer = 'later', digest]: Row = JSON.parse(text);
  const id = withDigest(replyId, digest);
  if (answer === 'later') return { id, isLater: true };
  if (answer === null)
    return { id, error: { reason: 'duplicate', message: 'the first request was sent to another pipeline' } };
  return answer.error === undefined ? { id, json: JSON.stringify(answer.reply) } : { id, error: answer.error };
}

/** Null for a request without a key, and for any other note. */
export function keyOfReplyNote({ name, text }: { readonly name: string; readonly text: string }): string | null {
  return name.startsWith(NOTE_PREFIX) ? JSON.parse(text)[0] : null;
}
