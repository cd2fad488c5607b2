/**
 * A task's call keeps running when its partition moves to another process (E357). Only the partition's new owner may change the task.
 * So the calling process passes its writes and its end to the owner in a stored note. The two processes take turns, so they never
 * write the note at the same time:
 *
 *     running ──▶ write ──the owner commits it──▶ written ──▶ … ──▶ ended ──the owner takes the end──▶ removed
 *
 * The owner also removes the note if the task has ended meanwhile, or if the calling process has stopped renewing its sign of life.
 */

import type { ChunkPosition } from '../key-streams/stream-notes.ts';
import { NEVER, type StoreRecord } from '../state/record-format.ts';
import type { StoredTask } from '../tasks/task-record.ts';
import type { AttemptEnd } from './task-retry.ts';

export const CALL_NOTES = { from: 'o/', before: 'o0', limit: Infinity } as const;

/** What a running call stores. Null for `lines` is a reset. */
export type CallWrite =
  | { readonly type: 'checkpoint'; readonly text: string; readonly kept: ChunkPosition | null }
  | { readonly type: 'chunks'; readonly lines: string | null };

export interface CallEnd {
  readonly type: 'ended';
  readonly end: AttemptEnd;
  /** Set if the call has ignored its abort. It means the same as a stored task's `lingersMs`. */
  readonly lingersMs?: number | undefined;
}

export type CallStage =
  | { readonly type: 'running' }
  | { readonly type: 'write'; readonly write: CallWrite }
  /** With the sequence of the chunks, or null if the write was refused. */
  | { readonly type: 'written'; readonly sequence: number | null }
  | CallEnd;

/** `id`, `attempt` and `dueMs` identify the attempt. If the stored task has other values, the note is outdated. */
export interface CallNote extends Pick<StoredTask, 'id' | 'attempt' | 'dueMs'> {
  /** The name of another note, which the calling process keeps renewing to show that it is alive. */
  readonly sign: string;
  readonly startedMs: number;
  readonly stage: CallStage;
}

/** What the owner does about a note. */
export type CallStep = 'remove' | 'give up' | 'hold' | 'write' | 'conclude';

interface CallFacts {
  readonly task: StoredTask | null;
  readonly isAlive: boolean;
  /** Whether the owner runs the task itself, or is committing the end of an attempt. */
  readonly isBusy: boolean;
}

export function nextCallStep({ id, attempt, dueMs, stage }: CallNote, { task, isAlive, isBusy }: CallFacts): CallStep {
  if (task?.status !== 'ready' || task.id !== id || task.attempt !== attempt || task.dueMs !== dueMs) return 'remove';
  if (stage.type === 'ended') return isBusy ? 'hold' : 'conclude';
  if (isBusy) return 'remove';
  if (!isAlive) return 'give up';
  return stage.type === 'write' ? 'write' : 'hold';
}

/** The name contains the task's key. So an erase of the key finds the note, and the note may be large. */
export function callNoteName(ref: string): string {
  return `o${ref.slice(1)}`;
}

/** Null unless it is the name of such a note. */
export function refOfCallNote(name: string): string | null {
  return name.startsWith(CALL_NOTES.from) ? `j${name.slice(1)}` : null;
}

/** @param note  null removes it */
export function callRecord(ref: string, partition: number, note: CallNote | null): StoreRecord {
  return { type: 'note', partition, name: callNoteName(ref), text: note && JSON.stringify(note), expiresMs: NEVER };
}
