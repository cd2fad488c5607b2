/**
 * The reply to a task's request. It waits in the store of the pipeline that has given it, until the caller has taken it.
 *
 *     replyid     threadkeeper-task:<caller>/<task id>
 *     note        r/task/<caller>/<task id>       with the text of earlier-reply.ts, so an erase finds it by the key that replied
 *     receipt     r/later/<caller>/<task id>      the handler has the request, and has called `replyLater`
 *     value       v/"<key>"/<the note's name>     the text of a large reply, whose note then has only the key
 *
 * The caller is a pipeline's stored name. An address has no key, because the other key may keep it in its state.
 */

import { earlierReply, keyOfReplyNote, replyNoteText } from '../results/earlier-reply.ts';
import { RefusedError } from '../results/failure.ts';
import { ID_MAX, type Reply, type RequestError, refusalMessage, TASK_REQUEST } from '../results/reply.ts';
import type { KeyStore } from '../state/key-store.ts';
import { keyNoteRange, type Note, type StoreRecord } from '../state/record-format.ts';
import type { PlainError, StoredTask, TaskEnd, TaskProgress } from '../tasks/task-record.ts';

const NOTE_PREFIX = { reply: 'r/task/', receipt: 'r/later/' };
const ID_IN_TEXT = new RegExp(String.raw`${TASK_REQUEST}[\w.-]+/([\w-]+)`, 'g');
/** Any producer can write a `replyid`. */
const ADDRESS = /^(?!\.{1,2}\/)([\w.-]+)\/([\w-]+)$/;
/** With these, the other key may have acted, or may still act. The rest say that it has failed or will not try. */
const UNCERTAIN: readonly string[] = ['timeout', 'cancelled', 'duplicate'];

export type ReplyNoteKind = keyof typeof NOTE_PREFIX;

export interface TaskAddress {
  readonly caller: string;
  readonly taskId: string;
}

export interface RequestEnd {
  readonly progress: Partial<TaskProgress>;
  readonly end: TaskEnd;
}

export function taskReplyId({ caller, taskId }: TaskAddress): string {
  const id = `${TASK_REQUEST}${caller}/${taskId}`;
  if (id.length <= ID_MAX) return id;
  throw new RefusedError(`the pipeline's name is ${id.length - ID_MAX} characters too long to send requests`);
}

export function replyNoteOf({ caller, taskId }: TaskAddress, kind: ReplyNoteKind = 'reply'): string {
  return `${NOTE_PREFIX[kind]}${caller}/${taskId}`;
}

/** Only a note that is named by a key can be split. */
export function valueNoteOf(reply: Pick<Note, 'name' | 'text'>): string {
  return keyNoteRange('v', keyOfReplyNote(reply) ?? '').from + reply.name;
}

/** The tasks whose addresses a stored event has. */
export function taskIdsIn(text: string): string[] {
  return Array.from(text.matchAll(ID_IN_TEXT), ([, taskId = '']) => taskId);
}

/** Null for the id of any other request. */
export function addressInId(replyId: string): TaskAddress | null {
  return addressAfter(TASK_REQUEST, replyId);
}

/** Null for any other note. */
export function addressInNote(name: string, kind: ReplyNoteKind = 'reply'): TaskAddress | null {
  return addressAfter(NOTE_PREFIX[kind], name);
}

function addressAfter(prefix: string, text: string): TaskAddress | null {
  if (!text.startsWith(prefix)) return null;
  const [, caller, taskId] = ADDRESS.exec(text.slice(prefix.length)) ?? [];
  return caller === undefined || taskId === undefined ? null : { caller, taskId };
}

/** The pipelines for which a store has such notes. */
export function callersIn(records: KeyStore, kind: ReplyNoteKind): string[] {
  const callers: string[] = [];
  const prefix = NOTE_PREFIX[kind];
  for (let from = prefix; ; from = `${prefix}${callers.at(-1)}0`) {
    const [name = ''] = records.noteNames({ from, before: `${prefix.slice(0, -1)}0`, limit: 1 });
    const address = addressInNote(name, kind);
    if (address === null) return callers;
    callers.push(address.caller);
  }
}

/** A page of one caller's notes. An empty task id begins with the first. */
export function notesAfter(records: KeyStore, kind: ReplyNoteKind, last: TaskAddress, limit: number): TaskAddress[] {
  const range = { from: `${replyNoteOf(last, kind)}\0`, before: `${NOTE_PREFIX[kind]}${last.caller}0`, limit };
  return records.noteNames(range).flatMap((name) => addressInNote(name, kind) ?? []);
}

/** All notes of a request, without the text of a large one. */
export function notesOf(records: KeyStore, address: TaskAddress): Note[] {
  const reply = records.noteHead(replyNoteOf(address));
  const value = reply && records.noteHead(valueNoteOf(reply));
  return [records.noteHead(replyNoteOf(address, 'receipt')), reply, value].filter((note) => note !== null);
}

/** For the commit of a redrive: the request waits for its handler again, so a receipt replaces the news of its dead letter. */
export function reopening(records: KeyStore, replyId: string): StoreRecord[] {
  const address = addressInId(replyId);
  const note = address && records.note(replyNoteOf(address));
  if (address === null || note === null || !isOfLetter(note)) return [];
  const text = replyNoteText(keyOfReplyNote(note), { id: replyId, isLater: true });
  return [
    { ...note, type: 'note', name: replyNoteOf(address, 'receipt'), text },
    { ...note, type: 'note', text: null },
  ];
}

/** Whether a reply's note only says that the request, which stays open, has become a dead letter. */
export function isOfLetter({ text }: Pick<Note, 'text'>): boolean {
  return earlierReply('', text).error?.letterId !== undefined;
}

export function afterReply({ request }: Pick<StoredTask, 'request'>, { json = '', error }: Reply): RequestEnd {
  if (error === undefined) return { progress: {}, end: { type: 'done', result: json } };
  return requestFailure(error.reason, refusalMessage(request?.pipeline ?? '', error), error.cause);
}

export function afterTimeout({ request, timeoutMs }: StoredTask): RequestEnd {
  const message = `pipeline ${request?.pipeline} did not reply within ${timeoutMs} ms; it may still handle the event`;
  return requestFailure('timeout', message);
}

export function requestFailure(
  code: RequestError['reason'] | 'discarded',
  message: string,
  cause?: PlainError,
): RequestEnd {
  const progress = { failure: message, isUncertain: UNCERTAIN.includes(code) };
  return { progress, end: { type: 'failed', error: { name: 'RequestError', message, code, ...(cause && { cause }) } } };
}
