/**
 * Cleans a partition (`PartitionLog.clean`): removes old segments, or runs a compaction pass, a bounded slice with each call. Retention
 * waits while a pass runs, because the pass needs its segments. An erase is a pass too, but runs without pauses.
 *
 * A small tombstone can delete a large value, so the share of new bytes says little about a pipeline's state. That is also compacted
 * by time (`reclaimTo`, E381).
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { reclaimEveryMs } from '../../../../core/events/disk/disk-level.ts';
import {
  cleanToOf,
  compactionReach,
  countExpired,
  isWorthCompacting,
  segmentsBeforeTail,
} from '../../../../core/events/log/partition/compaction.ts';
import { SerialQueue } from '../../../../core/kit/serial-queue.ts';
import { CompactionPass } from './compaction-pass.ts';
import { type ErasedRecords, ErasePass, type EraseSelection } from './erase-pass.ts';
import { quietly } from './partition-files.ts';
import type { CleaningOptions, RewritePass } from './rewrite-pass.ts';
import type { Segment } from './segment.ts';

/** What a call of `clean` did. */
export interface CleanReport {
  readonly removedSegments: number;
  readonly removedBytes: number;
  /** Bytes by which compaction made the log smaller. */
  readonly compactedBytes: number;
  /** Whether there is more to do: now, or once the disk is ready. */
  readonly hasMore: boolean;
}

/** Segments that one call removes: the system may take a millisecond for each. */
const REMOVED_MAX = 8;
/** A store of keys recognizes its topic by one of the last records, which may be a tombstone (store-trust.ts). */
const ANCHOR_OFFSETS = 16;

export class Cleaner {
  readonly #options: CleaningOptions;
  #pass: RewritePass | null = null;
  readonly #erases = new SerialQueue();
  #isClosed = false;
  /** Passes run until everything below `to` is compacted, or one gets no further than `cleanTo`. */
  #reclaim: { readonly to: number; cleanTo: number } | null = null;
  /** When the last pass began, and below which offset passes have removed tombstones. */
  #passAtMs = 0;
  #sweptTo = 0;
  /** The ends of what retention and compaction would have removed, but for `keptFrom`. */
  readonly #sparedTo = { segments: 0, tombstones: 0 };

  constructor(options: CleaningOptions) {
    this.#options = options;
  }

  /** Events that are due for removal end at this offset, and stay only for a stream that has not read them. */
  get overdueTo(): number {
    return Math.max(this.#sparedTo.segments, this.#sparedTo.tombstones);
  }

  /**
   * Whether retention is about to remove every segment: the log then needs a new one first, which keeps the next offset.
   * @param sealed  how many of the oldest segments are sealed and decided
   */
  empties(sealed: number, nowMs: number): boolean {
    return (
      this.#pass === null && sealed === this.#options.segments.length && this.#countExpired(sealed, nowMs) === sealed
    );
  }

  /** The offset up to which the log has to be sealed, because a compaction by time is due; 0 if none is. */
  reclaimTo(nowMs: number): number {
    const { segments, settings, cleanup, spaceRules } = this.#options;
    const { isState, level } = spaceRules();
    if (!isState || settings.cleanup === 'delete' || this.#pass !== null) return 0;
    if (this.#reclaim !== null) return this.#reclaim.to;
    const facts = segments.map((segment) => segment.facts);
    const bytes = facts.reduce((sum, one) => sum + one.bytes, 0);
    const lastMs = this.#passAtMs || (cleanup.seen.offset > 0 ? cleanup.seen.sinceMs : (facts[0]?.atMs ?? nowMs));
    if (Math.abs(nowMs - lastMs) <= reclaimEveryMs(level, bytes)) return 0;
    const to = facts.at(-1)?.endOffset ?? 0;
    const hasOldTombstones = this.#sweptTo < to && nowMs - cleanup.seen.sinceMs > settings.tombstoneMs;
    if (cleanToOf(facts) >= to && !hasOldTombstones) return 0;
    this.#reclaim = { to, cleanTo: -1 };
    return to;
  }

  /** @throws a system error, EpochFencedError; nothing was lost */
  clean(sealed: number, nowMs: number): CleanReport {
    const { settings } = this.#options;
    if (this.#erases.size > 0) return report([], 0, false);
    if (this.#pass === null) {
      const removed = this.#remove(Math.min(this.#countExpired(sealed, nowMs), REMOVED_MAX));
      if (removed.length > 0) return report(removed, 0, true);
      this.#pass = settings.cleanup === 'delete' ? null : this.#compacting(this.#compactable(sealed), nowMs);
      if (this.#pass === null) return report([], 0, false);
    }
    const pass = this.#pass;
    const before = pass.freedBytes;
    let isDone = true;
    try {
      isDone = pass.step(settings.cleanSliceBytes);
    } finally {
      if (isDone) this.#pass = null;
    }
    return report([], pass.freedBytes - before, !isDone);
  }

  /** Ends a running pass after its present step on the disk. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#erases.settled();
    await this.#pass?.close();
    this.#pass = null;
  }

  /** Calls run one after the other. @returns null if the log was closed first @throws a system error, EpochFencedError */
  erase(selection: EraseSelection, covers: (segment: Segment) => boolean): Promise<ErasedRecords | null> {
    const erase = async (): Promise<ErasedRecords | null> => {
      // A compaction that ends early may leave the files that it has replaced.
      if (!(await this.#finishPass())) return null;
      const pass = new ErasePass(this.#options, selection, this.#options.segments.filter(covers));
      this.#pass = pass;
      return (await this.#finishPass()) ? pass.result : null;
    };
    return this.#erases.run(erase);
  }

  /** @returns false if the log was closed first */
  async #finishPass(): Promise<boolean> {
    for (let pass = this.#pass; pass !== null && !this.#isClosed; pass = this.#pass) {
      // A pass that throws is over.
      this.#pass = null;
      if (!pass.step(this.#options.settings.cleanSliceBytes)) this.#pass = pass;
      await pass.ready;
      await nextTurn();
    }
    return !this.#isClosed;
  }

  #countExpired(sealed: number, nowMs: number): number {
    const { segments, settings, cleanup } = this.#options;
    const candidates = segments.slice(0, sealed);
    const kept = candidates.findIndex(({ endOffset }) => endOffset > cleanup.startOffset);
    const deleted = kept < 0 ? sealed : kept;
    if (settings.cleanup === 'compact') return deleted;
    const { retentionMs, retentionBytes } = settings;
    const totalBytes = segments.reduce((sum, { bytes }) => sum + bytes, 0);
    const { keptFrom = Infinity } = this.#options.spaceRules();
    const read = candidates.filter(({ endOffset }) => endOffset <= keptFrom);
    const expired = countExpired(candidates, { retentionMs, retentionBytes, nowMs, totalBytes });
    this.#sparedTo.segments = expired > read.length ? (candidates[expired - 1]?.endOffset ?? 0) : 0;
    return Math.max(deleted, Math.min(expired, read.length));
  }

  #remove(count: number): Segment[] {
    if (count === 0) return [];
    const { place, segments, producers, cleanup, growing } = this.#options;
    place.files.checkFence();
    cleanup.startOffset = Math.max(cleanup.startOffset, segments[count - 1]?.endOffset ?? 0);
    const sealed = segments.filter((segment) => segment !== growing()).map(({ facts }) => facts);
    const checkpoint = (): boolean => quietly(() => place.files.writeCheckpoint({ ...cleanup, segments: sealed }));
    // Without the new start, the next opening would report these segments as lost. A full disk has room for it only afterwards.
    const isWritten = checkpoint();
    const removed = segments.splice(0, count);
    // Oldest first, so that a crash in between leaves no gap.
    for (const segment of removed) segment.remove();
    if (!isWritten) checkpoint();
    producers.transactions.forgetBelow(segments[0]?.baseOffset ?? 0);
    return removed;
  }

  /** The compaction by time, and one for a disk that is low, take the tail too. */
  #compactable(sealed: number): readonly Segment[] {
    const { segments, spaceRules } = this.#options;
    const { keepsTail = false, level } = spaceRules();
    if (!keepsTail || level !== 'ok' || this.#reclaim !== null) return segments.slice(0, sealed);
    const written = segments.filter(({ baseOffset, endOffset }) => endOffset > baseOffset);
    return segments.slice(0, Math.min(sealed, segmentsBeforeTail(written.map(({ facts }) => facts))));
  }

  #compacting(sealed: readonly Segment[], nowMs: number): CompactionPass | null {
    const { place, settings, cleanup } = this.#options;
    const cleanTo = cleanToOf(sealed.map((segment) => segment.facts));
    const { compactionLagMsMin: lagMsMin, compactionOverdueMs: overdueMs } = settings;
    const { count, isOverdue } = compactionReach(sealed, { cleanTo, nowMs, lagMsMin, overdueMs });
    const segments = sealed.slice(0, count);
    const facts = segments.map((segment) => segment.facts);
    const endOffset = facts.at(-1)?.endOffset ?? 0;
    if (cleanup.seen.offset === 0) cleanup.seen = { offset: endOffset, sinceMs: nowMs };
    const isReclaiming = this.#isReclaiming(sealed.at(-1)?.endOffset ?? 0, cleanTo);
    const dirtyRatioMin = isOverdue ? 0 : settings.dirtyRatioMin;
    if (!isReclaiming && !isWorthCompacting(facts, { cleanTo, dirtyRatioMin })) return null;
    place.files.checkFence();
    const wereSeen = nowMs - cleanup.seen.sinceMs > settings.tombstoneMs;
    this.#passAtMs = nowMs;
    if (wereSeen) this.#sweptTo = Math.min(cleanup.seen.offset, cleanTo);
    const anchorFrom = this.#options.spaceRules().isState ? endOffset - ANCHOR_OFFSETS : endOffset;
    const tombstonesTo = wereSeen ? Math.min(this.#sweptTo, anchorFrom) : 0;
    if (wereSeen) cleanup.seen = { offset: endOffset, sinceMs: nowMs };
    const isAwaited = (): boolean => this.#erases.size > 0 || this.#options.spaceRules().level !== 'ok';
    const { keptFrom = Infinity } = this.#options.spaceRules();
    const onSpared = (offset: number): void => {
      this.#sparedTo.tombstones = Math.max(this.#sparedTo.tombstones, offset + 1);
    };
    const limits = { cleanTo, tombstonesTo, keptFrom };
    return new CompactionPass({ ...this.#options, ...limits, sources: segments, onSpared, isAwaited });
  }

  /** Whether the compaction by time needs a pass now. One may not hold all keys, and none gets past a damaged segment. */
  #isReclaiming(sealedTo: number, cleanTo: number): boolean {
    const reclaim = this.#reclaim;
    if (reclaim === null || sealedTo < reclaim.to) return false;
    const needsPass = reclaim.cleanTo < 0 || (cleanTo > reclaim.cleanTo && cleanTo < reclaim.to);
    reclaim.cleanTo = cleanTo;
    if (!needsPass) this.#reclaim = null;
    return needsPass;
  }
}

function report(removed: readonly Segment[], compactedBytes: number, hasMore: boolean): CleanReport {
  const removedBytes = removed.reduce((sum, { bytes }) => sum + bytes, 0);
  return { removedSegments: removed.length, removedBytes, compactedBytes, hasMore };
}
