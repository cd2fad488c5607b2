/**
 * The files that are currently followed: finds new ones, notices rotation, and closes those that are complete.
 *
 * It follows one file by its name, or every file of a directory whose name matches, and their backups. A file is identified by
 * device and inode, so a renamed one is read to its end. One that was emptied or rewritten in place is read from its beginning. If a
 * new backup is a copy of it (copytruncate), reading continues there. A file that has been quiet for `QUIET_MS` has ended: its last
 * line counts even without a line feed, and a backup is closed.
 * Bound: `FILES_MAX` open files; the others wait, with one warning.
 */

import { messageOf } from '../../../core/hooks/index.ts';
import { type FollowedNames, type FoundFile, isLogOrBackup, listFiles } from './found-files.ts';
import type { Line } from './line-splitter.ts';
import { BEGINNING, type FilePosition, TailedFile, type TailedFileOptions } from './tailed-file.ts';

const FILES_MAX = 500;
export const QUIET_MS = 5000;
/** Closed backups beyond this number are forgotten, so that a checkpoint stays below 64 KiB. */
const PLACES_MAX = 750;

/** Positions by file identity, including those of closed backups that are still in the directory. */
export type FilePositions = ReadonlyMap<string, FilePosition>;

interface TailedFilesOptions extends FollowedNames, TailedFileOptions {
  readonly warn: (text: string) => void;
  /** Where to begin in files that exist at the very first scan. */
  readonly from: 'start' | 'end';
}

/** The content of a checkpoint. */
export interface TailCheckpoint {
  readonly places: FilePositions;
  /** Whether it includes backups. If not, the existing ones count as read, as they do without a checkpoint. */
  readonly knowsBackups: boolean;
}

export class TailedFiles {
  readonly #options: TailedFilesOptions;
  readonly #byIdentity = new Map<string, TailedFile>();
  readonly #places: Map<string, FilePosition>;
  /** Copies of files that are followed themselves, by identity: their size, and since when they have had it. */
  readonly #copies = new Map<string, { readonly size: number; readonly sinceMs: number }>();
  /** The names that the known files had when we last had to search for one. */
  #knownNames = new Set<string>();
  #hasNews = false;
  #isFirstScan: boolean;
  #knowsBackups: boolean;
  #hasWarnedOfBound = false;
  #problem: string | null = null;

  /** @param reached  null where there was no checkpoint */
  constructor(options: TailedFilesOptions, reached: TailCheckpoint | null) {
    this.#options = options;
    this.#places = new Map(reached?.places);
    this.#isFirstScan = reached === null;
    this.#knowsBackups = reached?.knowsBackups === true;
  }

  /** The last found first: backups are found after their originals, and hold older lines. */
  get files(): readonly TailedFile[] {
    return [...this.#byIdentity.values()].reverse();
  }

  /** What the last scan could not open, and why; null if it could open everything. The next scan tries again. */
  get problem(): string | null {
    return this.#problem;
  }

  /** Whether files appeared, disappeared or were rewritten since the last checkpoint. */
  get hasNews(): boolean {
    return this.#hasNews;
  }

  /** For the next checkpoint. */
  takePlaces(): FilePositions {
    this.#hasNews = false;
    return this.#places;
  }

  /** Whether a file was rewritten: the next scan starts it from the beginning. */
  get hasRewritten(): boolean {
    return this.files.some(({ isRewritten }) => isRewritten);
  }

  /** Whether a file will have ended after `QUIET_MS` of silence. */
  get awaitsSilence(): boolean {
    return this.files.some(({ hasUnfinishedLine, replacedSinceMs }) => hasUnfinishedLine || replacedSinceMs !== null);
  }

  /** The next lines of a file; null when there is nothing new. */
  async read(file: TailedFile, nowMs: number): Promise<readonly Line[] | null> {
    const lines = await file.read();
    if (lines !== null) {
      file.changedMs = nowMs;
      return lines;
    }
    if (file.isRewritten || nowMs - Math.max(file.changedMs, file.replacedSinceMs ?? 0) < QUIET_MS) return null;
    const rest = file.takeUnfinishedLine();
    if (rest !== null) return [rest];
    if (file.replacedSinceMs !== null) await this.#closeBackup(file);
    return null;
  }

  /** Advances the file's position past these lines of the last read. */
  advance(file: TailedFile, lines: readonly Line[]): void {
    const last = lines.at(-1);
    if (last !== undefined) this.#places.set(file.identity, file.placeAfter(last));
  }

  /** Looks at the directory: opens new files, marks replaced ones, and restarts rewritten ones. */
  async scan(nowMs: number): Promise<void> {
    this.#problem = null;
    const present = await this.#tried(() => this.#list());
    if (present === null) return;
    for (const found of present) await this.#followKnown(found, nowMs);
    for (const file of this.files) if (file.isRewritten) await this.#restart(file, present, nowMs);
    if (!this.#knowsBackups) await this.#skipOldBackups(present, nowMs);
    for (const found of present.filter((one) => this.#isNew(one, present))) await this.#followNew(found, nowMs);
    const followed = new Set(present.filter(({ isFollowed }) => isFollowed).map(({ identity }) => identity));
    for (const file of this.files) {
      if (followed.has(file.identity)) file.replacedSinceMs = null;
      else file.replacedSinceMs ??= nowMs;
    }
    this.#forgetAbsent(new Set(present.map(({ identity }) => identity)));
    this.#isFirstScan = false;
    this.#knowsBackups = true;
  }

  async close(): Promise<void> {
    await Promise.all(this.files.map((file) => file.close()));
    this.#byIdentity.clear();
  }

  /** The directory may have thousands of other files. They matter only if a known file is missing, because it may have been renamed. */
  async #list(): Promise<readonly FoundFile[]> {
    const isLikely = (name: string) => isLogOrBackup(this.#options, name) || this.#knownNames.has(name);
    const likely = await listFiles(this.#options, isLikely);
    const found = new Set(likely.map(({ identity }) => identity));
    if (this.#places.keys().every((identity) => found.has(identity))) return likely;
    const all = await listFiles(this.#options, () => true);
    this.#knownNames = new Set(all.filter(({ identity }) => this.#places.has(identity)).map(({ name }) => name));
    return all;
  }

  /** Updates the name of an open file, or reopens a known one where reading stopped. */
  async #followKnown(found: FoundFile, nowMs: number): Promise<void> {
    const open = this.#byIdentity.get(found.identity);
    if (open !== undefined) open.name = found.name;
    const place = this.#places.get(found.identity);
    if (open !== undefined || place === undefined || isUnchanged(found, place)) return;
    const file = await this.#open(found);
    if (file === null) return;
    const isSame = await file.holds(place);
    const isLog = found.isFollowed && found.original === null;
    if (!isLog && (!isSame || place.position === 0)) {
      // Backups are never rewritten: this may be another file, with the inode of a deleted one.
      this.#places.delete(found.identity);
      return await file.close();
    }
    if (isSame) await file.seek(place.position);
    else file.isRewritten = true;
    this.#add(file, place, nowMs);
  }

  /**
   * Its unread content is lost, unless a new backup is its copy. The copy is read from the same position, or not at all
   * if it ends before that.
   */
  async #restart(file: TailedFile, present: readonly FoundFile[], nowMs: number): Promise<void> {
    const place = this.#places.get(file.identity) ?? BEGINNING;
    let isCopied = false;
    for (const found of present) {
      if (found.original !== file.name || this.#places.has(found.identity)) continue;
      const copy = await this.#open(found);
      if (copy === null) continue;
      const goesOn: boolean = !isCopied && (await copy.holds(place));
      if (goesOn || (await copy.isPartOfPast(file, place))) {
        await this.#follow(copy, goesOn ? place.position : 'end', nowMs);
        isCopied ||= goesOn;
      } else await copy.close();
    }
    file.restart(isCopied ? 'is elsewhere' : 'was a line');
    this.#note(file.identity, BEGINNING);
  }

  /** Without a known backup, the youngest one of each file counts as read: backups older than a known one are never read. */
  async #skipOldBackups(present: readonly FoundFile[], nowMs: number): Promise<void> {
    for (const found of present) {
      if (!isOnlyBackup(found) || this.#knownBackups(found, present).length > 0) continue;
      const file = await this.#open(found);
      if (file !== null) await this.#follow(file, 'end', nowMs);
    }
  }

  #isNew(found: FoundFile, present: readonly FoundFile[]): boolean {
    if (this.#places.has(found.identity)) return false;
    if (!isOnlyBackup(found)) return found.isFollowed;
    const known = this.#knownBackups(found, present);
    return known.length === 0 || known.some(({ changedAtMs }) => changedAtMs < found.changedAtMs);
  }

  #knownBackups({ original }: FoundFile, present: readonly FoundFile[]): readonly FoundFile[] {
    return present.filter((other) => other.original === original && this.#places.has(other.identity));
  }

  async #followNew(found: FoundFile, nowMs: number): Promise<void> {
    // A second name of a file that was opened by its first one.
    if (this.#places.has(found.identity)) return;
    const file = await this.#open(found);
    if (file === null) return;
    const original = this.files.find(({ name }) => name === found.original);
    if (original !== undefined && (await file.isPartOf(original))) return await this.#skipCopy(file, original, nowMs);
    // If the original has just been emptied, this may be its copy: the next scan finds out.
    if (original !== undefined && (await original.checkRewritten())) return await file.close();
    const isSkipped = this.#isFirstScan && this.#options.from === 'end';
    await this.#follow(file, isSkipped ? 'end' : 0, nowMs);
  }

  /** A copy is not read while its original exists. Once it stops growing and the original was read as far, it counts as read. */
  async #skipCopy(copy: TailedFile, original: TailedFile, nowMs: number): Promise<void> {
    const { identity } = copy;
    await copy.seek('end');
    const size = copy.place.position;
    const seen = this.#copies.get(identity);
    if (seen?.size !== size) this.#copies.set(identity, { size, sinceMs: nowMs });
    else if (nowMs - seen.sinceMs >= QUIET_MS && original.place.position >= size) {
      this.#note(identity, await copy.lastPlace());
    }
    await copy.close();
  }

  /** Null if it no longer exists, or has to wait. */
  async #open({ path, name, identity }: FoundFile): Promise<TailedFile | null> {
    const { directory, warn } = this.#options;
    if (this.#byIdentity.size >= FILES_MAX) {
      if (!this.#hasWarnedOfBound) warn(`file-tail: more than ${FILES_MAX} files in ${directory}: the others wait`);
      this.#hasWarnedOfBound = true;
      return null;
    }
    const file = await this.#tried(() => TailedFile.open(path, name, this.#options));
    // Renamed between the scan and the opening: the next scan finds both.
    if (file === null || file.identity === identity) return file;
    await file.close();
    return null;
  }

  /** Returns null on a system error, because a missing permission or too many open files may be temporary. */
  async #tried<Result>(open: () => Promise<Result>): Promise<Result | null> {
    try {
      return await open();
    } catch (error) {
      this.#problem = messageOf(error);
      return null;
    }
  }

  async #follow(file: TailedFile, position: number | 'end', nowMs: number): Promise<void> {
    await file.seek(position);
    this.#add(file, file.place, nowMs);
  }

  #add(file: TailedFile, place: FilePosition, nowMs: number): void {
    file.changedMs = nowMs;
    this.#byIdentity.set(file.identity, file);
    this.#note(file.identity, place);
  }

  #note(identity: string, place: FilePosition): void {
    this.#hasNews = true;
    this.#places.set(identity, place);
  }

  async #closeBackup(file: TailedFile): Promise<void> {
    this.#byIdentity.delete(file.identity);
    this.#note(file.identity, await file.lastPlace());
    await file.close();
  }

  /** Forgets files that have left the directory, and the oldest closed ones beyond the bound. */
  #forgetAbsent(present: ReadonlySet<string>): void {
    for (const identity of this.#copies.keys()) {
      if (!present.has(identity) || this.#places.has(identity)) this.#copies.delete(identity);
    }
    const { directory, warn } = this.#options;
    for (const [identity, { closedAtMs }] of this.#places) {
      const isOver = closedAtMs !== undefined;
      if (this.#byIdentity.has(identity)) continue;
      if (present.has(identity) && (!isOver || this.#places.size <= PLACES_MAX)) continue;
      this.#places.delete(identity);
      this.#hasNews = true;
      if (!isOver) warn(`file-tail: a file is gone from ${directory}; its unread lines are lost`);
    }
  }
}

/** A backup whose own name does not match. */
function isOnlyBackup({ isFollowed, original }: FoundFile): boolean {
  return !isFollowed && original !== null;
}

function isUnchanged({ size, changedAtMs }: FoundFile, { position, closedAtMs }: FilePosition): boolean {
  return position === size && closedAtMs === Math.floor(changedAtMs);
}
