/**
 * Watches one disk, logs each change of its level, and tells writers whether they may go on (E380).
 *
 * A timer would be too slow for a burst, so each caller looks at the free space if the last look could be outdated. The size of our
 * data takes longer to measure, and is only needed once the disk may be low.
 */

import {
  commitFits,
  type DiskFacts,
  type DiskLevel,
  isAtLeast,
  levelOf,
  mayBeLow,
  reserveOf,
  segmentBytesFor,
} from '../../../../core/events/disk/disk-level.ts';
import { diskProblem, FIXES, partText, sizeText } from '../../../../core/events/disk/disk-text.ts';
import type { DiskStatus } from '../../../ensemble/admin/metrics/runtime-report.ts';
import { spaceAt } from '../../../kit/free-space.ts';
import type { Seams } from '../../shared/seams.ts';
import { type DiskUsage, type Folder, usageOf } from './disk-usage.ts';

/** Until the next look, the fastest writer (1 GB per second) takes at most a sixteenth of the free space. */
const FREE_BYTES_PER_MS = 16_000_000;
const LOOK_MS_MAX = 1000;
const MEASURE_EVERY_MS = 600_000;
/** The pause after a measurement is this many times as long as the measurement. */
const PAUSE = { factor: 10, maxMs: 10_000 };
const REMIND_MS = 6 * 3_600_000;
const LARGEST_COUNT = 3;

export interface Volume {
  /** A directory on it. */
  readonly path: string;
  readonly folders: readonly Folder[];
}

export interface DiskWatchOptions {
  readonly seams: Seams;
  /** Without the event log, no reserve is kept. */
  readonly onlyWarns?: boolean;
  readonly fixOf: (topic: string) => string;
  /** `rules` has changed. */
  readonly onChange: () => void;
}

export class DiskWatch {
  rules: { readonly level: DiskLevel; readonly segmentBytesMax: number | null } = {
    level: 'ok',
    segmentBytesMax: null,
  };
  /** Its level never passes `low`. */
  readonly onlyWarns: boolean;
  readonly #volume: Volume;
  readonly #options: DiskWatchOptions;
  #facts: DiskFacts | null = null;
  #usage: DiskUsage | null = null;
  /** Elapsed times. */
  #nextLookMs = -Infinity;
  #measured = { freeBytes: Infinity, nextMs: -Infinity };
  #logged: { readonly level: DiskLevel; readonly atMs: number } = { level: 'ok', atMs: 0 };

  constructor(volume: Volume, options: DiskWatchOptions) {
    this.onlyWarns = options.onlyWarns ?? volume.folders.every(({ holds }) => holds === 'ensemble');
    this.#volume = volume;
    this.#options = options;
  }

  get freeBytes(): number {
    this.look();
    return this.#facts?.freeBytes ?? Infinity;
  }

  /** @param comingBytes  that are not on the disk yet */
  problemAt(wanted: DiskLevel, comingBytes = 0): string | null {
    this.look();
    const facts = this.#facts;
    if (facts === null) return null;
    if (isAtLeast(this.rules.level, wanted)) return this.#problemOf(facts);
    // They may reach into the reserve, so that the level, the log and the status follow before anything is refused.
    if (comingBytes === 0 || facts.freeBytes - comingBytes >= 0.75 * reserveOf(facts)) return null;
    return `the disk is too full for ${sizeText(comingBytes)} of events at once: ${this.#volume.path} has ${sizeText(facts.freeBytes)} free, and the reserve is ${sizeText(reserveOf(facts))}`;
  }

  fits(bytes: number, unsavedBytes: number): boolean {
    this.look();
    return this.#facts === null || commitFits(this.#facts, bytes, unsavedBytes);
  }

  /** Null if the file system does not report its space. */
  get status(): DiskStatus | null {
    this.look();
    const facts = this.#facts;
    if (facts === null) return null;
    const { level } = this.rules;
    return {
      state: level === 'ok' || level === 'low' ? level : 'full',
      freeBytes: facts.freeBytes,
      totalBytes: facts.totalBytes,
      problem: this.#problemOf(facts),
      largest: level === 'ok' ? [] : this.#largest(),
    };
  }

  look(): void {
    const { seams, onChange } = this.#options;
    const nowMs = seams.clock.elapsedMs();
    if (nowMs < this.#nextLookMs) return;
    const space = spaceAt(this.#volume.path);
    const freeBytes = space?.freeBytes ?? Infinity;
    this.#nextLookMs = nowMs + Math.min(LOOK_MS_MAX, 1 + freeBytes / FREE_BYTES_PER_MS);
    const { ownBytes = 0, largestSegmentBytes = 0 } = this.#usage ?? {};
    this.#facts = space && { ...space, ownBytes, largestSegmentBytes };
    const found = this.#facts === null ? 'ok' : levelOf(this.#facts, this.rules.level);
    const level = this.onlyWarns && found !== 'ok' ? 'low' : found;
    const segmentBytesMax = segmentBytesFor(freeBytes);
    if (level !== this.rules.level || segmentBytesMax !== this.rules.segmentBytesMax) {
      this.rules = { level, segmentBytesMax };
      onChange();
    }
    if (space !== null && (this.#logged.level !== 'ok' || mayBeLow(space))) void this.#measureIfDue(freeBytes, nowMs);
  }

  /** The log waits for it, so that it has the sizes of this moment. */
  async #measureIfDue(freeBytes: number, nowMs: number): Promise<void> {
    const { seams } = this.#options;
    const hasChanged = Math.abs(freeBytes - this.#measured.freeBytes) > freeBytes / 32;
    const isNews = this.#isNews;
    if (nowMs < this.#measured.nextMs + (isNews ? -PAUSE.maxMs : hasChanged ? 0 : MEASURE_EVERY_MS)) return;
    this.#measured = { freeBytes, nextMs: Infinity };
    this.#usage = await usageOf(this.#volume.folders);
    this.#nextLookMs = -Infinity;
    this.look();
    const endMs = seams.clock.elapsedMs();
    this.#measured = { freeBytes, nextMs: endMs + Math.min(PAUSE.maxMs, PAUSE.factor * (endMs - nowMs)) };
    this.#log(endMs);
  }

  /** A full disk goes up and down with each compaction, so only its worst level counts. */
  get #isNews(): boolean {
    const { level } = this.rules;
    return isAtLeast(level, 'full') ? !isAtLeast(this.#logged.level, level) : level !== this.#logged.level;
  }

  #log(nowMs: number): void {
    const { level } = this.rules;
    const before = this.#logged;
    if (this.#facts === null) return;
    if (!this.#isNews && (level === 'ok' || nowMs < before.atMs + REMIND_MS)) return;
    this.#logged = { level, atMs: nowMs };
    const { log } = this.#options.seams;
    const free = `the disk of ${this.#volume.path} has ${sizeText(this.#facts.freeBytes)} free`;
    if (isAtLeast(level, before.level) || isAtLeast(level, 'full'))
      log.warn([this.#problemOf(this.#facts), ...this.#largest().map(partText)].join('; '));
    // A warning, so that it shows wherever the refusal did.
    else if (isAtLeast(before.level, 'full')) log.warn(`${free}, and takes events again`);
    else log.info(free);
  }

  #problemOf(facts: DiskFacts): string | null {
    return diskProblem(this.rules.level, {
      ...facts,
      path: this.#volume.path,
      hasStores: this.#volume.folders.some(({ holds }) => holds === 'stores'),
      reserveBytes: this.onlyWarns ? null : reserveOf(facts),
    });
  }

  #largest(): DiskStatus['largest'] {
    if (this.#usage === null || this.#facts === null) return [];
    const { topics, stores, ensemble, ownBytes } = this.#usage;
    const others = this.#facts.totalBytes - this.#measured.freeBytes - ownBytes;
    const bySize = [...topics].sort((a, b) => b[1] - a[1]).slice(0, LARGEST_COUNT);
    const rest = [
      { name: 'the folder stores', bytes: stores, fix: FIXES.stores },
      { name: "the ensemble's history", bytes: ensemble, fix: FIXES.ensemble },
      { name: 'everything else on the disk', bytes: others, fix: FIXES.others },
    ];
    return [
      ...bySize.map(([topic, bytes]) => ({ name: `topic ${topic}`, topic, bytes, fix: this.#options.fixOf(topic) })),
      ...rest.filter(({ bytes }) => bytes > ownBytes / 5),
    ].sort((a, b) => b.bytes - a.bytes);
  }
}
