/**
 * The reply to a task's request. It waits in the store of the pipeline that has given it, until the caller has taken it.
 *
 *     replyid     threadkeeper-task:<caller>/<task id>
 *     note        r/task/<caller>/<task id>       with the text of earlier-reply.ts, so an erase finds it by the key that replied
 *
 * The caller is a pipeline's stored name. An address has no key, because the other key may keep it in its state.
 */

import { NonRetryableError } from '../results/failure.ts';
import { ID_MAX, type Reply, type RequestError, refusalMessage } from '../results/reply.ts';
import type { KeyStore } from '../state/key-store.ts';
import type { StoredTask, TaskEnd, TaskProgress } from '../tasks/task-record.ts';

const ID_PREFIX = 'threadkeeper-task:';
const NOTE_PREFIX = 'r/task/';
/** Any producer can write a `replyid`. */
const ADDRESS = /^(?!\.{1,2}\/)([\w.-]+)\/([\w-]+)$/;
/** With these, the other key may have acted, or may still act. The rest say that it has failed or will not try. */
const UNCERTAIN: readonly RequestError['reason'][] = ['timeout', 'cancelled', 'duplicate'];

export interface TaskAddress {
  readonly caller: string;
  readonly taskId: string;
}

export interface RequestEnd {
  readonly progress: Partial<TaskProgress>;
  readonly end: TaskEnd;
}

export function taskReplyId({ caller, taskId }: TaskAddress): string {
  const id = `${ID_PREFIX}${caller}/${taskId}`;
  if (id.length <= ID_MAX) return id;
  throw new NonRetryableError(`the pipeline's name is ${id.length - ID_MAX} characters too long to send requests`);
}

export function replyNoteOf({ caller, taskId }: TaskAddress): string {
  return `${NOTE_PREFIX}${caller}/${taskId}`;
}

/** Null for the id of any other request. */
export function addressInId(replyId: string): TaskAddress | null {
  return addressAfter(ID_PREFIX, replyId);
}

/** Null for any other note. */
export function addressInNote(name: string): TaskAddress | null {
  return addressAfter(NOTE_PREFIX, name);
}

function addressAfter(prefix: string, text: string): TaskAddress | null {
  if (!text.startsWith(prefix)) return null;
  const [, caller, taskId] = ADDRESS.exec(text.slice(prefix.length)) ?? [];
  return caller === undefined || taskId === undefined ? null : { caller, taskId };
}

/** The pipelines for which a store has replies. */
export function callersIn(records: KeyStore): string[] {
  const callers: string[] = [];
  for (let from = NOTE_PREFIX; ; from = `${NOTE_PREFIX}${callers.at(-1)}0`) {
    const [name = ''] = records.noteNames({ from, before: 'r/task0', limit: 1 });
    const address = addressInNote(name);
    if (address === null) return callers;
    callers.push(address.caller);
  }
}

/** A page of one caller's replies. An empty task id begins with the first. */
export function repliesAfter(records: KeyStore, last: TaskAddress, limit: number): TaskAddress[] {
  const range = { from: `${replyNoteOf(last)}\0`, before: `${NOTE_PREFIX}${last.caller}0`, limit };
  return records.noteNames(range).flatMap((name) => addressInNote(name) ?? []);
}

export function afterReply({ request }: Pick<StoredTask, 'request'>, { json = '', error }: Reply): RequestEnd {
  if (error === undefined) return { progress: {}, end: { type: 'done', result: json } };
  return requestFailure(error.reason, refusalMessage(request?.pipeline ?? '', error));
}

export function afterTimeout({ request, timeoutMs }: StoredTask): RequestEnd {
  const message = `pipeline ${request?.pipeline} did not reply within ${timeoutMs} ms; it may still handle the event`;
  return requestFailure('timeout', message);
}

export function requestFailure(code: RequestError['reason'], message: string): RequestEnd {
  const progress = { failure: message, isUncertain: UNCERTAIN.includes(code) };
  return { progress, end: { type: 'failed', error: { name: 'RequestError', message, code } } };
}
