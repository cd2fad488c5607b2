/**
 * The note through which a task's call reaches its partition's owner, once it runs in another process than that one (E357). The two
 * take turns, so they never write it at the same time:
 *
 *     running ──▶ write ──the owner commits it──▶ written ──▶ … ──▶ ended ──the owner takes the end──▶ removed
 *
 * The owner also removes the note if the task has ended meanwhile, or if the call's process has stopped renewing its sign of life.
 */

import { NEVER, type StoreRecord } from '../state/record-format.ts';
import type { ChunkPosition } from '../streams/stream-notes.ts';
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
  /** As in a task, if the call has ignored its abort. */
  readonly lingersMs?: number | undefined;
}

export type CallStage =
  | { readonly type: 'running' }
  | { readonly type: 'write'; readonly write: CallWrite }
  /** With the sequence of the chunks, or null if the write was refused. */
  | { readonly type: 'written'; readonly sequence: number | null }
  | CallEnd;

/** The first three name the attempt. */
export interface CallNote extends Pick<StoredTask, 'id' | 'attempt' | 'dueMs'> {
  /** The name of the note with its process's sign of life. */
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

/** It has the task's key, so that an erase finds it, and so that it may be large. */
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
