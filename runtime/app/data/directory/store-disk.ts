/**
 * Watches the disk of a process whose topics are on Kafka. It still has the stores of keys there, and perhaps its replicas.
 * It only warns, because it cannot refuse events that go to Kafka. An event log that is open has its own watch.
 */

import { FIXES } from '../../../../core/events/disk/disk-text.ts';
import type { DiskStatus } from '../../../ensemble/replicas.ts';
import { seamsWith } from '../../../events/shared/seams.ts';
import { type Directories, Disks } from '../../../events/topics.ts';
import type { Log } from '../../../kit/logger.ts';
import { periodicChecks } from '../../../kit/periodic-checks.ts';

const LOOK_EVERY_MS = 1000;

interface StoreDiskOptions {
  /** A reload can change it. */
  readonly isNeeded: () => boolean;
  readonly log: Log;
  readonly signal: AbortSignal;
}

/** @returns a function that gives the status */
export function watchStoreDisk(
  directories: Directories,
  { isNeeded, log, signal }: StoreDiskOptions,
): () => DiskStatus | null {
  const options = { seams: seamsWith(log), onlyWarns: true, fixOf: () => FIXES.unused, onChange: () => {} };
  const disks = new Disks(directories, options);
  const status = (): DiskStatus | null => (isNeeded() ? disks.status : null);
  periodicChecks.add(LOOK_EVERY_MS, status, signal);
  return status;
}
