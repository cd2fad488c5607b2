/**
 * Keeps results out of the disk's last space (E383). A write that ran out of space would hold up the commits behind it, also those
 * that expire and erase.
 */

import { type DiskGate, SMALL_COMMIT_BYTES, SMALL_DISK_BYTES } from '../../../../core/events/disk/disk-level.ts';
import { sizeText } from '../../../../core/events/disk/disk-text.ts';
import type { StoreRecord } from '../../../../core/events/state/record-format.ts';
import { largeBytesOf } from '../../../../core/kit/large-bytes.ts';
import type { StateMirror } from '../../base/state/state-mirror.ts';
import { type Commit, lettersOf } from './commit.ts';

/** How many times its size has to fit. A task's outcome is written again by `onTask`, and other pipelines need room too. */
const MARGINS = { result: 1, outcome: 2, group: 4, resume: 2 };
const NOTHING = (): void => {};

export class NoRoomError extends Error {}

export class DiskRoom {
  /** The keys of the events and timers whose results did not fit. */
  readonly refusedKeys = new Set<string | null>();
  readonly #disk: DiskGate | undefined;
  readonly #mirror: Pick<StateMirror, 'unsavedBytes'>;
  /** The largest of those results. */
  #refusedBytes = 0;

  constructor(disk: DiskGate | undefined, mirror: Pick<StateMirror, 'unsavedBytes'>) {
    this.#disk = disk;
    this.#mirror = mirror;
  }

  /** Why the refused events should not run again yet; null if they may. */
  get problem(): string | null {
    if (this.#refusedBytes > 0 && this.#fits(MARGINS.resume * this.#refusedBytes)) this.forget();
    return this.#refusedBytes === 0 ? null : `the disk has no room for a result of ${sizeText(this.#refusedBytes)}`;
  }

  forget(): void {
    this.#refusedBytes = 0;
    this.refusedKeys.clear();
  }

  /** @returns a function to call once the transaction is over @throws NoRoomError */
  claim(group: readonly Commit[], records: readonly StoreRecord[]): () => void {
    const [disk, first] = [this.#disk, group[0]];
    if (disk === undefined || first === undefined || disk.freeBytes >= SMALL_DISK_BYTES) return NOTHING;
    let bytes = 0;
    for (const { text } of records) bytes += text?.length ?? 0;
    for (const { result } of group) bytes += largeBytesOf(result.events) + largeBytesOf(result.replies);
    for (const commit of group) bytes += largeBytesOf(lettersOf(commit)) + largeBytesOf(commit.batch?.changes?.tables);
    const kind = group.length > 1 ? 'group' : first.type === 'records' ? 'outcome' : 'result';
    if (!group.some((commit) => canWait(commit, bytes)) || this.#fits(MARGINS[kind] * bytes)) return disk.claim(bytes);
    if (kind === 'result') {
      this.#refusedBytes = Math.max(this.#refusedBytes, bytes);
      for (const { delivery } of first.events) this.refusedKeys.add(delivery.key);
    }
    throw new NoRoomError('the disk has no room for its result');
  }

  #fits(bytes: number): boolean {
    return this.#disk?.fits(bytes, this.#mirror.unsavedBytes) !== false;
  }
}

/** A small result that deletes its key frees more than it takes. */
function canWait(commit: Commit, bytes: number): boolean {
  if (commit.type === 'handled') return bytes > (commit.record === null ? SMALL_COMMIT_BYTES : 0);
  if (commit.type === 'given-up') return largeBytesOf(lettersOf(commit)) > SMALL_COMMIT_BYTES;
  return commit.type === 'records' && commit.isRetried && bytes > SMALL_COMMIT_BYTES;
}
