/**
 * What a pipeline remembers of a request with `onDuplicate: 'reply'`: one note, committed with the request's result.
 *
 *     name      r/<fingerprint>
 *     text      [key]                  the reply is still to come
 *               [key, null]            another pipeline of the topic replies
 *               [key, { reply }]       the reply, if the handler gave one
 *               [key, { error }]       the refusal
 *
 * The fingerprint is a hash of the event's topic, source and id. It is part of the `replyid`, so a request and its duplicates
 * have one `replyid`, and one reply reaches all their callers.
 */

import type { Reply } from './reply.ts';

/** How long a reply is kept, and how long a request may wait for a later reply. */
export const REPLY_KEEP_MS = 3_600_000;
export const WAITING_KEEP_MS = 90 * 24 * 3_600_000;

const NOTE_PREFIX = 'r/';

type Row = readonly [key: string | null, answer?: { readonly reply?: unknown; readonly error?: Reply['error'] } | null];

export function replyNoteName(fingerprint: string): string {
  return NOTE_PREFIX + fingerprint;
}

/** @param reply  null: another pipeline replies */
export function replyNoteText(key: string | null, reply: Reply | null): string {
  if (reply === null) return JSON.stringify([key, null]);
  const { isLater, json, error } = reply;
  if (json !== undefined) return `[${JSON.stringify(key)},{"reply":${json}}]`;
  return JSON.stringify(isLater ? [key] : [key, { error }]);
}

/** What a duplicate gets. */
export function earlierReply(id: string, text: string): Reply {
  const [, answer]: Row = JSON.parse(text);
  if (answer === undefined) return { id, isLater: true };
  if (answer === null)
    return { id, error: { reason: 'duplicate', message: 'the first request was sent to another pipeline' } };
  return answer.error === undefined ? { id, json: JSON.stringify(answer.reply) } : { id, error: answer.error };
}

/** Null for a request without a key, and for any other note. */
export function keyOfReplyNote({ name, text }: { readonly name: string; readonly text: string }): string | null {
  return name.startsWith(NOTE_PREFIX) ? JSON.parse(text)[0] : null;
}
