/**
 * Which part of a topic is replayed, and how far the replay has come: its checkpoint.
 *
 * `end` is fixed at the first start, so a replay ends even if the topic keeps growing. If the options change what is replayed, the
 * checkpoint no longer applies and the replay starts again.
 */

import { type Field, parseTime, type TopicPlace, type TopicReader } from 'threadkeeper/plugin';

/** Below every date of eight digits. */
const SMALL_TIME = 1e7;

export interface Selection {
  readonly topic: string;
  readonly from: TopicPlace;
  readonly to: TopicPlace;
  /** Empty: all. */
  readonly partitions: readonly number[];
}

/** What is left to replay of one partition: from `next` up to, but not including, `end`. */
export interface ReplayRange {
  readonly partition: number;
  readonly next: number;
  readonly end: number;
}

export interface ReplayCheckpoint {
  /** The selection as text. */
  readonly selection: string;
  /** Distinguishes this replay from others of the same events. Part of new ids. */
  readonly run: string;
  readonly stretches: readonly ReplayRange[];
}

/** An option for a position in a topic. */
export function place(otherwise: 'start' | 'end'): Field<TopicPlace> {
  const expected = 'start, end, {"offset": N}, or {"time": "2024-01-01T00:00:00Z"}';
  return {
    expected,
    otherwise: { value: otherwise },
    read(value, path, issues) {
      try {
        return readPlaceOption(value);
      } catch (error) {
        const reason = error instanceof RangeError ? `: ${error.message}` : '';
        issues.push({ message: `expected ${expected}, found ${JSON.stringify(value)}${reason}`, path });
        return undefined;
      }
    },
  };
}

/** @throws TypeError, RangeError for a time */
function readPlaceOption(value: unknown): TopicPlace {
  if (value === 'start' || value === 'end') return value;
  if (typeof value === 'object' && value !== null && Object.keys(value).length === 1) {
    if ('offset' in value && isOffset(value.offset)) return { offset: value.offset };
    if ('time' in value && typeof value.time === 'string') return { timeMs: parseTime(value.time) };
    if ('time' in value && typeof value.time === 'number') return { timeMs: timeOfNumber(value.time) };
  }
  throw new TypeError('no place');
}

/** Small numbers are milliseconds since 1970, for recordings on a virtual clock. */
function timeOfNumber(time: number): number {
  return Math.abs(time) < SMALL_TIME ? time : parseTime(String(time));
}

/** @throws RangeError for a partition that does not exist */
export async function beginReplay(selection: Selection, reader: TopicReader, run: string): Promise<ReplayCheckpoint> {
  const { from, to, partitions } = selection;
  const all = Array.from({ length: reader.partitions }, (_, partition) => partition);
  const chosen = partitions.length === 0 ? all : [...new Set(partitions)].sort((a, b) => a - b);
  const stretches = await Promise.all(
    chosen.map(async (partition): Promise<ReplayRange> => {
      const [next, end] = await Promise.all([reader.offsetAt(partition, from), reader.offsetAt(partition, to)]);
      return { partition, next, end };
    }),
  );
  return { selection: JSON.stringify(selection), run, stretches };
}

/** Null for a checkpoint of another selection. */
export function readReplayPlace(checkpoint: unknown, selection: Selection): ReplayCheckpoint | null {
  if (typeof checkpoint !== 'object' || checkpoint === null) return null;
  if (!('selection' in checkpoint) || checkpoint.selection !== JSON.stringify(selection)) return null;
  if (!('run' in checkpoint) || typeof checkpoint.run !== 'string') return null;
  if (!('stretches' in checkpoint) || !Array.isArray(checkpoint.stretches)) return null;
  const stretches: readonly unknown[] = checkpoint.stretches;
  if (!stretches.every(isStretch)) return null;
  return { selection: checkpoint.selection, run: checkpoint.run, stretches };
}

function isStretch(value: unknown): value is ReplayRange {
  if (typeof value !== 'object' || value === null) return false;
  if (!('partition' in value) || !('next' in value) || !('end' in value)) return false;
  return isOffset(value.partition) && isOffset(value.next) && isOffset(value.end);
}

function isOffset(value: unknown): value is number {
  return typeof value === 'number' && Number.isSafeInteger(value) && value >= 0;
}
