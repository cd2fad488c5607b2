/** A key's tasks as programs see them, one page at a time, and as an export has them. */

import { keptChunks } from '../key-streams/stream-notes.ts';
import type { KeyStore } from '../state/key-store.ts';
import { keyNoteRange } from '../state/record-format.ts';
import { endIn, isOpen, type StoredTask, TASK_VALUE_MAX, taskIn, valueIn, valueNameOf } from '../tasks/task-record.ts';

/** A page ends after so many characters, so that it fits into one response. */
const PAGE_CHARS_MAX = 1 << 19;

/** A task whose outcome `onTask` has not handled yet. */
export interface KeyTask {
  readonly name: string;
  readonly id: string;
  /** `ended`: its outcome waits for `onTask`. `dead-letter`: that has failed. */
  readonly status: 'waiting' | 'running' | 'ended' | 'dead-letter';
  /** The number of its current, next or last attempt. */
  readonly attempt: number;
  readonly data?: unknown;
  /** For a request: where it went. */
  readonly request?: { readonly topic: string; readonly key: string | null };
  /** When its attempt started, its backoff ends, its request times out, or it ended, in milliseconds since 1970. */
  readonly atMs?: number;
  /** The message of its last failure. */
  readonly failure?: string;
  /** Why a `waiting` task may be running: it names the processes that did not respond. */
  readonly doubt?: string;
  /** It is aborted, and has not ended yet. */
  readonly isAborted?: true;
  /** @internal Only for an export: the setting with which `setState` continues it. */
  readonly setting?: object;
}

export interface TaskPageRequest {
  readonly key: string;
  /** The `next` of the page before. */
  readonly after: string | null;
  readonly limit: number;
  /** Adds each task's `setting`. */
  readonly raw?: boolean | undefined;
}

export interface TaskPage {
  readonly entries: readonly KeyTask[];
  readonly next: string | null;
}

export function hasTasks(records: KeyStore, key: string): boolean {
  return records.noteNames({ ...keyNoteRange('j', key), limit: 1 }).length > 0;
}

/** @param startOf  when a running task has started */
export function taskPageOf(
  records: KeyStore,
  { key, after, limit, raw }: TaskPageRequest,
  startOf: (ref: string) => number | undefined,
): TaskPage {
  const { from, before } = keyNoteRange('j', key);
  const refs = records.noteNames({ from: after === null ? from : `${from}${after}\0`, before, limit });
  const entries: KeyTask[] = [];
  let chars = 0;
  for (const ref of refs) {
    const task = taskIn(records.note(ref));
    if (task === null) continue;
    const value = (raw && records.note(valueNameOf(ref))?.text) || '';
    const chunks = raw ? keptChunks(records, { key, taskId: task.id }, TASK_VALUE_MAX - Buffer.byteLength(value)) : [];
    entries.push({ ...shown(task, startOf(ref)), ...(raw && { setting: settingOf(task, value, chunks) }) });
    chars += ref.length + task.data.length + value.length + JSON.stringify(chunks).length;
    if (chars > PAGE_CHARS_MAX || entries.length === limit) return { entries, next: ref.slice(from.length) };
  }
  return { entries, next: null };
}

function shown(
  { name, id, status, attempt, data, dueMs, failure, isAborted, request }: StoredTask,
  startedMs?: number,
): KeyTask {
  const open = startedMs === undefined ? 'waiting' : 'running';
  const atMs = Math.floor(startedMs ?? dueMs);
  return {
    name,
    id,
    status: ({ blocked: 'waiting', ready: open, ended: 'ended', dead: 'dead-letter' } as const)[status],
    attempt,
    ...(data !== '' && { data: valueIn(data) }),
    ...(request && { request: { topic: request.topic, key: request.key } }),
    ...(atMs > 0 && { atMs }),
    ...(failure !== undefined && { failure }),
    ...(isAborted && isOpen({ status }) && { isAborted }),
  };
}

/** task-changes.ts reads it. An export has no dead letters, so such an outcome goes to `onTask` again. */
function settingOf(task: StoredTask, value: string, chunks: readonly unknown[]): object {
  const { data, timeoutMs, retry, id, attempt, dueMs, isAborted, isUncertain } = task;
  const end = isOpen(task) ? null : endIn(value);
  const content = end === null ? valueIn(value) : end.type === 'done' ? valueIn(end.result) : end.error;
  const progress = {
    id,
    attempt,
    dueMs,
    isAborted,
    isUncertain,
    origin: { ...task.lineage, order: task.order },
    end: end?.type,
    value: content,
    ...(chunks.length > 0 && { chunks }),
  };
  const { partitions: _, ...request } = task.request ?? {};
  return { data: valueIn(data), timeoutMs, retry, limiter: task.limiter, request: task.request && request, progress };
}
