/**
 * Reads a key's stream from the store, a page at a time (E202). A chunk's id has all that a reader needs to continue, in any process.
 *
 * A new reader skips the tasks that had ended when it began. If their chunks lie between those of running tasks, its ids also say when
 * that was, so that it still skips them after a reconnect.
 */

import type { KeyStore } from '../state/key-store.ts';
import {
  type BatchAddress,
  batchesOf,
  batchIn,
  batchName,
  type ChunkPosition,
  firstSequence,
  lastSequence,
  openSpans,
  SEQUENCES_PER_MS,
  type Span,
  STREAM_KEEP_MS,
  spanIn,
  spanName,
} from './stream-notes.ts';

const PAGE_BATCHES = 256;
const PAGE_CHARS = 1 << 18;
const ID = /^([0-9a-z]{1,11})-([0-9a-z]{1,6})(?:-([0-9a-z]{1,11})-([0-9a-z]{1,11}))?$/;
const HELD = '.held';
/** Continuing after it starts over. */
const NO_ID = '0';

/** A part of a key's stream. `task` is a task's name, and `id` is what you pass as `after`. */
export type StreamChunk<Data = unknown> =
  /** What the task gave to `write`. */
  | { readonly id: string; readonly task: string; readonly type: 'data'; readonly data: Data }
  /** Voids the task's chunks after the id in `data`, or all of them. `task` is null if it voids the chunks of all tasks. */
  | { readonly id: string; readonly task: string | null; readonly type: 'reset'; readonly data: string | null }
  | {
      readonly id: string;
      readonly task: string;
      readonly type: 'end';
      readonly data: 'done' | 'failed' | 'cancelled';
    };

/** The options of `stream`. */
export interface StreamOptions {
  /**
   * The id of the last chunk that you have. Default: you get the chunks of running tasks from their start.
   *
   * An unknown or expired id gives a `reset` for each running task that has written, and then its chunks. Without such
   * a task, the `reset` has `task: null`.
   */
  readonly after?: string | null | undefined;
}

/** The id of a `StreamEnd`. */
export const ENDED = 'ended';

/** The last chunk of a stream with `untilStatus`. */
export interface StreamEnd<Status extends string = string> {
  readonly id: string;
  readonly task: null;
  readonly type: 'ended';
  readonly data: Status;
}

/** With `holds`: the key's label `status` has become `held`, or is no longer. */
export interface StreamHold {
  readonly id: string;
  readonly task: null;
  readonly type: 'held' | 'resumed';
  readonly data: null;
}

/** Makes `stream` and `streamResponse` follow a key's work from its start to its end. */
export interface WholeStreamOptions<Status extends string = string> {
  /** You get all chunks that the key still has, and last a `StreamEnd`, once its label `status` is one of these. */
  readonly untilStatus: readonly Status[];
}

/** `start` gives a new reader an id before its first chunk, so that it misses no task during a reconnect. */
export type StreamItem = StreamChunk | { readonly id: string; readonly type: 'start' };

interface Position extends ChunkPosition {
  /** Tasks that had ended by this sequence are skipped. */
  readonly skipsUntil: number;
  /** When the reader began, in wall time; 0 if that does not matter. */
  readonly beganMs: number;
}

export interface Reader {
  readonly key: string;
  readonly position: Position;
  /** The sequence from which it has something to read. */
  readonly next: number;
  /** The names of the tasks whose end it waits for, by id. */
  readonly open: ReadonlyMap<string, string>;
}

export interface StreamPage {
  readonly items: readonly StreamItem[];
  readonly reader: Reader;
  readonly hasMore: boolean;
}

export function openStream(records: KeyStore, key: string, after: string | null, nowMs: number): StreamPage {
  const spans = openSpans(records, key);
  const open = new Map([...spans].map(([taskId, { task }]) => [taskId, task]));
  const known = after === null ? null : positionIn(after);
  if (known !== null && canContinue(records, key, known, nowMs))
    return { items: [], reader: { key, position: known, next: known.sequence, open }, hasMore: true };
  const last = lastSequence(records, key);
  const sequence = [...spans.values()].reduce((least, { first }) => Math.min(least, first), last + 1);
  const skipsUntil = spans.values().some(({ isOverlapped }) => isOverlapped) ? last : 0;
  const position = { sequence, count: 0, skipsUntil, beganMs: Math.floor(nowMs) };
  const id = idOf(position);
  const resets = (open.size === 0 ? [null] : [...open.values()]).map(
    (task, at, all): StreamItem => ({ id: at === all.length - 1 ? id : NO_ID, task, type: 'reset', data: null }),
  );
  const items = after === null ? [{ id, type: 'start' } as const] : resets;
  return { items, reader: { key, position, next: sequence, open }, hasMore: true };
}

/** Like `openStream`, but a new reader also gets the chunks of tasks that have ended. */
export function openWholeStream(records: KeyStore, key: string, after: string | null, nowMs: number): StreamPage {
  const usual = openStream(records, key, after, nowMs);
  if (usual.items.length === 0) return usual;
  const position = { sequence: firstSequence(records, key), count: 0, skipsUntil: 0, beganMs: Math.floor(nowMs) };
  const id = idOf(position);
  const first: StreamItem = after === null ? { id, type: 'start' } : { id, task: null, type: 'reset', data: null };
  return { items: [first], reader: { ...usual.reader, position, next: position.sequence }, hasMore: true };
}

/** Whether everything after the position is still there. */
function canContinue(records: KeyStore, key: string, { sequence, count, beganMs }: Position, nowMs: number): boolean {
  const isRecent = Math.max(sequence / SEQUENCES_PER_MS, beganMs) > nowMs - STREAM_KEEP_MS;
  if (count === 0) return isRecent && sequence <= Math.max(lastSequence(records, key) + 1, nowMs * SEQUENCES_PER_MS);
  const [batch] = batchesOf(records, key, { first: sequence, limit: 1 });
  return batch?.sequence === sequence && (isRecent || !spanOf(records, batch)?.isOverlapped);
}

export function readStream(records: KeyStore, reader: Reader): StreamPage {
  const { key } = reader;
  const batches = batchesOf(records, key, { first: reader.next, limit: PAGE_BATCHES });
  const [items, open]: [StreamItem[], Map<string, string>] = [[], new Map(reader.open)];
  let { position, next } = reader;
  let chars = 0;
  for (const address of batches) {
    const { sequence, taskId } = address;
    const note = isSkipped(records, address, position) ? null : records.note(batchName(address));
    next = sequence + 1;
    if (note === null) continue;
    const { task, type, lines } = batchIn(note);
    let count = sequence === position.sequence ? position.count : 0;
    for (const line of lines.split('\n').slice(count)) {
      const value = JSON.parse(line);
      position = { ...position, sequence, count: ++count };
      const data = type === 'reset' && value !== null ? idOf({ ...position, ...value }) : value;
      items.push(
        task === null ? { id: idOf(position), task, type: 'reset', data } : { id: idOf(position), task, type, data },
      );
    }
    if (type === 'end' || task === null) open.delete(taskId);
    else open.set(taskId, task);
    chars += lines.length;
    if (chars > PAGE_CHARS) break;
  }
  const hasMore = chars > PAGE_CHARS || batches.length === PAGE_BATCHES;
  return { items, reader: { key, position, next, open }, hasMore };
}

/** An erase stores no end, so the reader makes one for each task that has vanished. The store must have whole commits. */
export function endVanished(records: KeyStore, reader: Reader): StreamPage {
  const { key, position } = reader;
  const [items, open, id]: [StreamItem[], Map<string, string>, string] = [[], new Map(), idOf(position)];
  for (const [taskId, task] of reader.open) {
    if (spanOf(records, { key, taskId }) !== null) open.set(taskId, task);
    else items.push({ id, task, type: 'reset', data: null }, { id, task, type: 'end', data: 'cancelled' });
  }
  return { items, reader: { ...reader, open }, hasMore: false };
}

/** Its id says that the key is held, so that a reader that reconnects learns if the key has resumed meanwhile. */
export function holdOf({ position }: Reader, isHeld: boolean): StreamHold {
  return { id: idOf(position) + (isHeld ? HELD : ''), task: null, type: isHeld ? 'held' : 'resumed', data: null };
}

export function isHeldAt(id: string | null): boolean {
  return id?.endsWith(HELD) === true;
}

function isSkipped(records: KeyStore, batch: BatchAddress, { skipsUntil }: Position): boolean {
  if (batch.sequence > skipsUntil) return false;
  const span = spanOf(records, batch);
  return span === null || (span.last ?? Infinity) <= skipsUntil;
}

function spanOf(records: KeyStore, { key, taskId }: Omit<BatchAddress, 'sequence'>): Span | null {
  return spanIn(records.note(spanName('open', key, taskId)) ?? records.note(spanName('ended', key, taskId)));
}

function idOf({ sequence, count, skipsUntil, beganMs }: Position): string {
  const id = `${sequence.toString(36)}-${count.toString(36)}`;
  return skipsUntil === 0 && count > 0 ? id : `${id}-${skipsUntil.toString(36)}-${beganMs.toString(36)}`;
}

function positionIn(id: string): Position | null {
  const parts = ID.exec(isHeldAt(id) ? id.slice(0, -HELD.length) : id)?.slice(1);
  if (parts === undefined) return null;
  const [sequence = 0, count = 0, skipsUntil = 0, beganMs = 0] = parts.map((part = '0') => Number.parseInt(part, 36));
  return { sequence, count, skipsUntil, beganMs };
}
