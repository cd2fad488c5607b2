/**
 * Where processes share a pipeline with state, a key's home is the partition that its hash names. When the topic grows, the homes change,
 * and all partitions take these steps together (E353):
 *
 *     running ──▶ stopped ──all have stopped──▶ records and unread events go home ──▶ sorted ──all are sorted──▶ running
 *
 * Each partition's owner records its step in the note `homes/<partition>`, so the next owner continues after a crash.
 */

import { partitionOfKey } from '../envelope/partitioner.ts';
import { NEVER, type StoreRecord } from './record-format.ts';

export const HOME_NOTES = { from: 'homes/', before: 'homes0', limit: Infinity } as const;
/** Above every `forwardedDueMs`. */
export const FORWARDED_MS_MAX = 1 << 20;

export interface TopicShape {
  readonly topicId: string;
  readonly partitions: number;
}

export interface HomeNote extends TopicShape {
  readonly isSorted: boolean;
  /** The partition's last seek when it stopped. */
  readonly seek: number;
  /** Of that seek. */
  readonly keptBelow?: number | undefined;
  /** How many events it has forwarded. */
  readonly sent: number;
}

export type HomeStep =
  | { readonly type: 'run' }
  | { readonly type: 'note'; readonly partitions: readonly number[]; readonly isSorted: boolean }
  | { readonly type: 'sort' | 'wait'; readonly partitions: readonly number[] };

interface HomeFacts {
  readonly shape: TopicShape;
  readonly notes: ReadonlyMap<number, HomeNote>;
  /** The partitions that this process has, and does not run yet. */
  readonly own: readonly number[];
  /** Before the first note: whether a record is not in its key's home. */
  readonly hasStrays: boolean;
}

/** Whether some partition has not taken all steps of the growth to this many partitions. */
export function isGrowing(notes: ReadonlyMap<number, HomeNote>, partitions: number): boolean {
  return [...notes].some(([one, note]) => one < partitions && (note.partitions !== partitions || !note.isSorted));
}

export function nextHomeStep({ shape, notes, own, hasStrays }: HomeFacts): HomeStep {
  const ahead = [...notes].filter(([, one]) => one.topicId === shape.topicId && one.partitions > shape.partitions);
  // The broker that this process has asked does not know of the new partitions yet.
  if (ahead.length > 0 || own.some((one) => one >= shape.partitions)) return { type: 'wait', partitions: own };
  const all = Array.from({ length: shape.partitions }, (_, partition) => partition);
  const isBehind = (partition: number): boolean => notes.get(partition)?.partitions !== shape.partitions;
  const isUnsorted = (partition: number): boolean => notes.get(partition)?.isSorted === false;
  const isSorting = hasStrays || isGrowing(notes, shape.partitions);
  if (own.some(isBehind)) return { type: 'note', partitions: own.filter(isBehind), isSorted: !isSorting };
  if (!isSorting) return { type: 'run' };
  if (all.some(isBehind)) return { type: 'wait', partitions: all.filter(isBehind) };
  if (own.some(isUnsorted)) return { type: 'sort', partitions: own.filter(isUnsorted) };
  return { type: 'wait', partitions: all.filter(isUnsorted) };
}

export function homeNoteOf(partition: number, note: HomeNote): StoreRecord {
  return { type: 'note', partition, name: HOME_NOTES.from + partition, text: JSON.stringify(note), expiresMs: NEVER };
}

/** Without a key, it stays in its partition if that exists. */
export function homeOf(found: { readonly key: string | null; readonly partition: number }, partitions: number): number {
  return found.key === null ? found.partition % partitions : partitionOfKey(found.key, partitions);
}

/** Any partition may forward, so each has its own ids. They lie between those of redriven events and 0. */
export function forwardedId(from: number, sent: number): number {
  return -(2 ** 52) + sent * 2 ** 16 + from;
}

/**
 * A forwarded event is stored as a delayed one that is long due, so this is an order and no time. What a producer has placed before the
 * growth goes first, and an earlier growth goes before a later one (E354).
 */
export function forwardedDueMs(partitions: number, origin: 'home' | 'elsewhere'): number {
  return 2 * partitions + Number(origin === 'home');
}
