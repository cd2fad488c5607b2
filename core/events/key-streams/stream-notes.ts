/**
 * A key's stream as it is stored, in notes of the key.
 *
 *     s/"<key>"/<sequence>/<task id>     a batch: the task's name and the type of its chunks, then the data of one chunk on each line
 *     g/"<key>"/<task id>                the span of a task that has written and has not ended
 *     h/"<key>"/<task id>                the same after its end. It expires, and takes the task's batches with it
 *
 * Sequences grow with each batch of a key, and start from the wall time in microseconds. So none is used again after an expiry, an erase
 * or a restore.
 */

import type { KeyStore } from '../state/key-store.ts';
import { keyInNoteName, keyNoteRange, type Note, type StoreRecord } from '../state/record-format.ts';
import { ORDER_DIGITS, orderText } from '../tasks/lineage.ts';

export const STREAM_KEEP_MS = 3_600_000;
export const SEQUENCES_PER_MS = 1000;
const PAGE = 1000;
/** The task id of the reset that a result's `stream: null` adds. */
export const CLEARED = 'cleared';

export interface BatchAddress {
  readonly key: string;
  readonly sequence: number;
  readonly taskId: string;
}

export interface Batch {
  /** The task's name; null for `CLEARED`. */
  readonly task: string | null;
  readonly type: 'data' | 'reset' | 'end';
  /** JSON lines. A reset has a `ChunkPosition`, or null. */
  readonly lines: string;
}

/** After so many chunks of a batch. */
export interface ChunkPosition {
  readonly sequence: number;
  readonly count: number;
}

/** Where a task's batches are. */
export interface Span {
  readonly task: string;
  /** The sequences of its first batch, and of its end. */
  readonly first: number;
  readonly last?: number;
  /** Its last chunk before its checkpoint. */
  readonly kept?: ChunkPosition;
  /** Another task has ended meanwhile, so chunks between its own expire earlier. */
  readonly isOverlapped?: true;
}

export function batchName({ key, sequence, taskId }: BatchAddress): string {
  return `${keyNoteRange('s', key).from}${orderText(sequence)}/${taskId}`;
}

export function batchText({ task, type, lines }: Batch): string {
  return `${JSON.stringify([task, type])}\n${lines}`;
}

export function batchIn({ text }: Note): Batch {
  const newline = text.indexOf('\n');
  const [task, type] = JSON.parse(text.slice(0, newline));
  return { task, type, lines: text.slice(newline + 1) };
}

export function spanName(status: 'open' | 'ended', key: string, taskId: string): string {
  return keyNoteRange(status === 'open' ? 'g' : 'h', key).from + taskId;
}

export function spanIn(note: Note | null): Span | null {
  return note && JSON.parse(note.text);
}

/** By task id. */
export function openSpans(records: KeyStore, key: string): ReadonlyMap<string, Span> {
  const range = { ...keyNoteRange('g', key), limit: Infinity };
  return new Map(records.notes(range).map(({ name, text }) => [name.slice(range.from.length), JSON.parse(text)]));
}

/** Returns the last span with a checkpoint, among the key's open and ended tasks of this name. */
export function lastCheckpointedSpan(
  records: KeyStore,
  key: string,
  task: string,
): (Span & { readonly kept: ChunkPosition }) | undefined {
  const notes = (['g', 'h'] as const).flatMap((kind) => records.notes({ ...keyNoteRange(kind, key), limit: Infinity }));
  const spans = notes.map(({ text }) => JSON.parse(text)).filter((span) => span.task === task && span.kept);
  const [last] = spans.sort((a, b) => b.kept.sequence - a.kept.sequence);
  return last?.kept.sequence >= firstSequence(records, key) ? last : undefined;
}

export function batchesOf(
  records: KeyStore,
  key: string,
  { first = 0, ...rest }: { readonly first?: number; readonly limit: number; readonly reverse?: boolean },
): BatchAddress[] {
  const { from, before } = keyNoteRange('s', key);
  return records.noteNames({ from: from + orderText(first), before, ...rest }).map((name) => ({
    key,
    sequence: Number.parseInt(name.slice(from.length, from.length + ORDER_DIGITS), 36),
    taskId: name.slice(from.length + ORDER_DIGITS + 1),
  }));
}

/** The chunks that an open task's next attempt does not write again. Empty if they have more bytes than `bytesMax`. */
export function keptChunks(
  records: KeyStore,
  { key, taskId }: Omit<BatchAddress, 'sequence'>,
  bytesMax: number,
): unknown[] {
  const { first = 0, kept } = spanIn(records.note(spanName('open', key, taskId))) ?? {};
  if (kept === undefined) return [];
  const batches: string[] = [];
  let [until, bytes] = [kept.sequence, 0];
  for (const address of batchesOf(records, key, { first, limit: Infinity, reverse: true })) {
    const note = address.taskId === taskId && address.sequence <= until ? records.note(batchName(address)) : null;
    if (note === null) continue;
    const { type, lines } = batchIn(note);
    if (type === 'reset') until = JSON.parse(lines)?.sequence ?? 0;
    if (type !== 'data') continue;
    batches.push(lines);
    bytes += Buffer.byteLength(lines) + 1;
    if (bytes >= bytesMax) return [];
  }
  return batches
    .reverse()
    .flatMap((lines) => lines.split('\n'))
    .map((line) => JSON.parse(line));
}

/** The sequence after the last `stream: null`, or 0. */
export function firstSequence(records: KeyStore, key: string): number {
  const cleared = batchesOf(records, key, { limit: Infinity, reverse: true }).find(({ taskId }) => taskId === CLEARED);
  return cleared === undefined ? 0 : cleared.sequence + 1;
}

/** 0 if the key has no batch. */
export function lastSequence(records: KeyStore, key: string): number {
  return batchesOf(records, key, { limit: 1, reverse: true })[0]?.sequence ?? 0;
}

/** The key whose readers have to look again: it has a new batch, or a task is no longer open. Otherwise null. */
export function keyOfChunkRecord(record: StoreRecord): string | null {
  if (record.type !== 'note') return null;
  return record.name.startsWith(record.text === null ? 'g/' : 's/') ? keyInNoteName(record.name) : null;
}

/** The first batches that expire with a note. Empty unless that is a span. */
export function batchesExpiringWith(records: KeyStore, name: string, limit: number): string[] {
  const key = name.startsWith('h/') ? keyInNoteName(name) : null;
  if (key === null) return [];
  const { first = 0, last = 0 } = spanIn(records.note(name)) ?? {};
  const taskId = name.slice(name.lastIndexOf('/') + 1);
  const names: string[] = [];
  for (let [next, size] = [first, 8]; next <= last && names.length < limit; size = Math.min(PAGE, 4 * size)) {
    const page = batchesOf(records, key, { first: next, limit: size });
    for (const one of page) if (one.taskId === taskId && one.sequence <= last) names.push(batchName(one));
    next = (page.at(-1)?.sequence ?? last) + 1;
  }
  return names.slice(0, limit);
}
