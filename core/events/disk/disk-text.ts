/** The words for a disk that runs out: how bad it is, and what would free each large part of the data directory. */

import type { TopicSettings } from '../topics/topic-settings.ts';
import type { DiskLevel, DiskSpace } from './disk-level.ts';

const UNITS = ['bytes', 'KiB', 'MiB', 'GiB', 'TiB'];

export function sizeText(bytes: number): string {
  const unit = Math.min(UNITS.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return `${unit === 0 ? bytes : (bytes / 1024 ** unit).toFixed(1)} ${UNITS[unit]}`;
}

/** A run that cannot finish never expires, so waiting or a lower `keepMs` may free nothing. */
const WAY_OUT =
  'Only finished runs expire: delete other files, enlarge the disk, cancel runs, or erase keys (threadkeeper events erase)';

const EFFECTS = {
  full: 'New events are refused until there is space',
  tight: `New events are refused and tasks run one at a time until there is space. ${WAY_OUT}`,
  critical: `New events are refused, and tasks and backlogs wait until there is space. ${WAY_OUT}`,
};

interface DiskPlace extends DiskSpace {
  readonly path: string;
  /** Null if it only warns. */
  readonly reserveBytes: number | null;
  readonly hasStores: boolean;
}

export function diskProblem(
  level: DiskLevel,
  { path, freeBytes, totalBytes, reserveBytes, hasStores }: DiskPlace,
): string | null {
  if (level === 'ok') return null;
  const free = `${path} has ${sizeText(freeBytes)} of ${sizeText(totalBytes)} free`;
  if (reserveBytes === null)
    return `the disk is running out: ${free}. Once it is full, ${hasStores ? 'the stores of keys cannot save, and pipelines may stop' : 'its replicas refuse writes'}`;
  if (level === 'low')
    return `the disk is running out: ${free}. Below ${sizeText(reserveBytes)}, new events are refused`;
  return `the disk is full: ${free}, and the reserve is ${sizeText(reserveBytes)}. ${EFFECTS[level]}`;
}

export function partText({ name, bytes, fix }: { name: string; bytes: number; fix: string }): string {
  return `${name} takes ${sizeText(bytes)}: ${fix}`;
}

export const FIXES = {
  state: 'lower keepMs of its runs, streams or timeline, or erase keys',
  letters: 'set retentionMs on this topic of dead letters',
  replies: 'its replies expire after an hour',
  unused: 'nothing has it open: delete it if you no longer need it',
  others: 'enlarge the disk, move any backup to another one, or delete files that you no longer need',
  stores: 'it shrinks with the state topics',
  ensemble: 'lower ensemble.snapCount, or run threadkeeper purge',
};

/** @param holder  the group that keeps `keepHandledMs` from removing old events; null if the topic has no group */
export function fixOfTopic(settings: TopicSettings, holder: string | null | undefined): string {
  if (settings.cleanup === 'compact') return 'delete or erase keys';
  if (settings.keepHandledMs == null || settings.cleanup === 'both') {
    const hasRetention = (settings.retentionMs ?? settings.retentionBytes) !== null;
    return hasRetention ? 'lower its retentionMs or retentionBytes' : 'set keepHandledMs or retentionMs';
  }
  if (holder === undefined) return 'lower its keepHandledMs';
  if (holder === null) return 'no group reads it, so keepHandledMs removes nothing: set retentionMs';
  return `group ${holder} has not handled its old events: run it, or remove it (threadkeeper events forget, for a pipeline)`;
}
