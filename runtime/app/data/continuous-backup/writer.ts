/**
 * Writes a continuous backup, on a thread of its own (writer-thread.ts): holds the lease, sends the changes of each moment, and removes
 * what is too old.
 *
 *     examine and check (changes.ts) ─▶ put blocks ─▶ put the moment ─▶ commit it in the head (lease.ts)
 *
 * Objects never change, and count only once the head names them, so an upload may fail anywhere.
 */

import fs from 'node:fs';
import { messageOf } from '../../../../core/kit/errors.ts';
import { formatZxid } from '../../../../core/kit/zxid.ts';
import type { BackupSettings } from '../../../ensemble/settings.ts';
import { machineMs, monotonicMs } from '../../../kit/clock.ts';
import { systemCodeOf } from '../../../kit/files/storage-errors.ts';
import { checkContinues } from '../backup/check.ts';
import type { BackupPoint } from '../backup/moment.ts';
import { lastExpired, readClock } from './backup-clock.ts';
import { type ExaminedFile, examineMoment, readRange } from './changes.ts';
import {
  checkCurrent,
  type FoundHead,
  type Head,
  Lease,
  type LeaseOptions,
  MissingHeadError,
  readHead,
  SupersededError,
  takenError,
  watchMsOf,
} from './lease.ts';
import { forEachAtOnce, type Location, type Traffic, UnreachableError } from './location.ts';
import {
  type Block,
  basesFor,
  blockName,
  type Contents,
  DamagedObjectError,
  encodeMoment,
  isSame,
  NO_BYTES,
  numberOf,
  objectsOf,
  readMoments,
  type StoredFile,
  type StoredMoment,
  sizeOfFile,
  timeOf,
} from './moments.ts';
import { dateMoments } from './old-backups.ts';
import { offsetsOf } from './restore.ts';

/** A longer tail becomes a block. */
const TAIL_BYTES_MAX = 1 << 20;
/** Beyond this sum, the longest tails become blocks too. It bounds the memory, and the size of a full moment. */
const ALL_TAILS_BYTES_MAX = 16 << 20;
const BLOCK_BYTES_MAX = 8 << 20;
/** Retention removes an eighth of `keepMs` at a time. */
const CUTS_PER_KEEP = 8;
const FOLDERS = ['moments', 'blocks'] as const;
const REMOVALS_AT_ONCE = 1000;
const REMOVE_AGAIN_AFTER_MS = 60_000;

export interface WriterReport extends Readonly<Traffic> {
  /** Null: the call has succeeded. */
  readonly problem: string | null;
  /** Whether the process must end. */
  readonly isSuperseded: boolean;
  /** Whether the earlier moments can no longer be restored. */
  readonly isLost: boolean;
}

export class BackupWriter {
  readonly #location: Location;
  readonly #keepMs: number;
  readonly #lease: Lease;
  /** The head as this thread first saw it, so that its clock runs on while the lease cannot be taken. */
  #found: FoundHead | null = null;
  #taking: Promise<Head> | null = null;
  /** The newest moment, last, and those that later ones can be based on. */
  #moments: readonly StoredMoment[] = [];
  /** Its files, if this thread has sent it. */
  #examined: ReadonlyMap<string, ExaminedFile> = new Map();
  /** Blocks of attempts that have failed since the last commit. */
  readonly #sent = new Set<string>();
  /** And their moments. */
  readonly #uncommitted = new Set<string>();
  /** Everything before this moment is removed. */
  #removedTo: string | null = null;
  #removeAtMs = 0;
  #removalProblem: string | null = null;

  constructor(options: LeaseOptions & Pick<BackupSettings, 'keepMs'>) {
    this.#location = options.location;
    this.#keepMs = options.keepMs;
    this.#lease = new Lease(options);
  }

  /** Takes or renews the lease, and starts the removal of old moments. Call it often, also during `send`. */
  maintain(): Promise<WriterReport> {
    return this.#reported(async () => {
      // First, because a full disk refuses the renewal.
      this.#removeIfDue(await this.#head());
      await this.#lease.renew();
      return this.#removalProblem;
    });
  }

  /**
   * Succeeds once the backup has the moment.
   * @param links  its folders of links, which are removed afterwards
   * @param takenMs  when it was taken, by `machineMs`
   */
  send(moment: BackupPoint, links: readonly string[], takenMs = machineMs()): Promise<WriterReport> {
    return this.#reported(async () => {
      try {
        await this.#send(moment, takenMs);
        this.#lease.noteSafe(moment.timeMs);
        return null;
      } catch (error) {
        if (['ENOSPC', 'EDQUOT'].includes(systemCodeOf(error) ?? '')) await this.#removeUncommitted();
        if (error instanceof MissingHeadError && (await this.#clearIfEmptied()))
          throw new MissingHeadError(`${this.#location.name} was emptied, so everything is sent again`);
        throw error;
      } finally {
        for (const folder of links) fs.rmSync(folder, { recursive: true, force: true });
      }
    });
  }

  release(): Promise<WriterReport> {
    return this.#reported(() => this.#lease.release().then(() => null));
  }

  keepsVersions(): Promise<boolean> {
    return this.#location.keepsVersions();
  }

  async #reported(work: () => Promise<string | null>): Promise<WriterReport> {
    const outcome = await work().then(
      (problem) => ({ problem, isSuperseded: false, isLost: false }),
      (error) => ({
        problem: messageOf(error),
        isSuperseded: error instanceof SupersededError,
        isLost: error instanceof MissingHeadError,
      }),
    );
    return { ...outcome, ...this.#location.traffic };
  }

  async #head(): Promise<Head> {
    if (this.#lease.head !== null) return this.#lease.head;
    this.#taking ??= this.#take().finally(() => {
      this.#taking = null;
    });
    return await this.#taking;
  }

  async #take(): Promise<Head> {
    const [location, lease] = [this.#location, this.#lease];
    const found = await readHead(location);
    if (found === null) await location.checkConditions();
    else {
      checkCurrent(found.head, lease.claim, location.name);
      if (watchMsOf(found, lease.claim) > 0) throw takenError(location, found.head);
      if (this.#found?.tag !== found.tag) {
        this.#found = { ...found, head: { ...found.head, clock: readClock(found.head.clock, found.ageMs) } };
      }
      // A full disk has no room for the lease, and a removal needs none: it harms no later moment.
      this.#removeIfDue(this.#found.head);
    }
    this.#sent.clear();
    if ((await lease.take(found)) && lease.head !== null) return lease.head;
    throw new UnreachableError(`the lease of ${location.name} has changed while this process took it`);
  }

  async #send(moment: BackupPoint, takenMs: number): Promise<void> {
    const head = await this.#head();
    const before = await this.#newest(head);
    const number = numberOf(head.newest) + 1;
    const files = await examineMoment(moment, { contents: before, examined: this.#examined });
    if (before !== null && this.#examined.size === 0) checkEventsSurvive(before, moment, files);
    const contents: Contents = {
      origin: moment.origin,
      zxid: formatZxid(moment.zxid),
      files: await this.#sendBlocks(files, number),
      ends: new Map(moment.ends.map((end) => [end.folder, end])),
    };
    const { timeMs } = moment;
    const lastCut = head.cuts.at(-1);
    const elapsedMs = head.clock.elapsedMs + Math.floor(takenMs) - head.clock.machineMs;
    const isCutDue = lastCut === undefined || elapsedMs - (head.takenAt[lastCut] ?? 0) >= this.#keepMs / CUTS_PER_KEEP;
    // An idle backup ends with a full moment, so that retention can remove what came before.
    if (before === null || !isSame(contents, before) || (isCutDue && before.name !== lastCut)) {
      const step = before === null || isCutDue ? 0 : before.step + 1;
      const bases = basesFor(step, this.#moments);
      const place = { number, timeMs, elapsedMs, step, base: bases.at(-1), previous: head.newest };
      const { name, body } = encodeMoment(contents, place);
      await this.#location.put(name, body);
      this.#uncommitted.add(name);
      const cuts = head.cuts.filter((cut) => cut >= (this.#removedTo ?? ''));
      const takenAt = dateMoments([...cuts, name], { ...head.takenAt, [name]: elapsedMs }, head.clock);
      await this.#lease.commit(head.newest, { newest: name, takenAt, cuts: step === 0 ? [...cuts, name] : cuts });
      this.#moments = [...bases, { ...contents, name, step }];
      this.#uncommitted.clear();
      this.#sent.clear();
    }
    this.#examined = new Map(
      files.map((file) => [file.path, { ...file, kept: contents.files.get(file.path) ?? file.kept }]),
    );
  }

  /** Null: the next moment has to send everything. */
  async #newest({ newest }: Head): Promise<StoredMoment | null> {
    if (newest !== (this.#moments.at(-1)?.name ?? null)) {
      this.#examined = new Map();
      this.#moments = newest === null ? [] : await readMoments(this.#location, newest).catch(emptyIfDamaged);
      if (newest === null) this.#removedTo = null;
    }
    return this.#moments.at(-1) ?? null;
  }

  async #sendBlocks(files: readonly ExaminedFile[], number: number): Promise<ReadonlyMap<string, StoredFile>> {
    const long = withLongTails(files);
    const blocks = new Map<ExaminedFile, Block[]>([...long].map((file) => [file, [...file.kept.blocks]]));
    const parts = [...long].flatMap((file) => {
      const first = file.bytes - tailBytesOf(file);
      return Array.from({ length: Math.ceil(tailBytesOf(file) / BLOCK_BYTES_MAX) }, (_, index) => {
        return { file, index: file.kept.blocks.length + index, start: first + index * BLOCK_BYTES_MAX };
      });
    });
    await forEachAtOnce(parts, async ({ file, index, start }) => {
      const body = bytesOf(file, start, Math.min(file.bytes, start + BLOCK_BYTES_MAX));
      const name = blockName(number, body);
      if (!this.#sent.has(name)) await this.#location.put(name, body);
      this.#sent.add(name);
      const row = blocks.get(file) ?? [];
      row[index] = { name, bytes: body.length };
    });
    return new Map(
      files.map((file) => {
        const row = blocks.get(file) ?? file.kept.blocks;
        const tail = long.has(file) ? NO_BYTES : bytesOf(file, file.bytes - tailBytesOf(file), file.bytes);
        return [file.path, { copies: file.copies, stamp: row.length === 0 ? '' : file.stamp, blocks: row, tail }];
      }),
    );
  }

  /** An upload to an emptied location looks like a backup without its head, and would block every later one. */
  async #clearIfEmptied(): Promise<boolean> {
    for await (const name of this.#location.list('moments')) if (!this.#uncommitted.has(name)) return false;
    const names = [...this.#sent, ...this.#uncommitted];
    this.#sent.clear();
    for (const name of names) await this.#location.remove(name);
    return true;
  }

  /** On a full disk, failed attempts would use up all the room that retention frees. */
  async #removeUncommitted(): Promise<void> {
    const names: string[] = [];
    for (const folder of FOLDERS) for await (const name of this.#location.list(folder)) names.push(name);
    // After the listing, so that it has no upload of a successor.
    const head = (await readHead(this.#location))?.head;
    if (head === undefined || head.session !== this.#lease.head?.session) return;
    this.#sent.clear();
    for (const name of names) if (numberOf(name) > numberOf(head.newest)) await this.#location.remove(name);
  }

  #removeIfDue({ takenAt, clock }: Head): void {
    const cut = lastExpired(takenAt, readClock(clock).elapsedMs - this.#keepMs);
    if (cut === undefined || cut <= (this.#removedTo ?? '') || monotonicMs() < this.#removeAtMs) return;
    this.#removeAtMs = Number.POSITIVE_INFINITY;
    removeBefore(this.#location, cut).then(
      () => {
        [this.#removedTo, this.#removeAtMs, this.#removalProblem] = [cut, 0, null];
      },
      (error) => {
        this.#removeAtMs = monotonicMs() + Math.min(REMOVE_AGAIN_AFTER_MS, this.#keepMs);
        this.#removalProblem = `old moments cannot be removed: ${messageOf(error)}`;
      },
    );
  }
}

/** The directory has everything, so a damaged backup is written again. */
function emptyIfDamaged(error: unknown): readonly StoredMoment[] {
  if (error instanceof DamagedObjectError) return [];
  throw error;
}

/** A power cut may shorten every partition, but it leaves their files. @throws BackupError if the folder `events` was lost */
function checkEventsSurvive(before: StoredMoment, moment: BackupPoint, files: readonly ExaminedFile[]): void {
  const hasSurvivor = files.some(({ path, link, bytes, kept }) => {
    const stored = path.endsWith('.log') ? before.files.get(path) : undefined;
    if (stored === undefined) return false;
    const length = Math.min(bytes, stored.tail.length, 64);
    return stored.blocks.length > 0
      ? kept.blocks.length > 0
      : length > 0 && stored.tail.subarray(0, length).equals(readRange(link, 0, length));
  });
  if (!hasSurvivor) checkContinues({ ...offsetsOf(before), time: new Date(timeOf(before.name)).toISOString() }, moment);
}

function tailBytesOf({ bytes, kept }: ExaminedFile): number {
  return bytes - sizeOfFile(kept) + kept.tail.length;
}

function withLongTails(files: readonly ExaminedFile[]): ReadonlySet<ExaminedFile> {
  const tails = files.map((file) => ({ file, bytes: tailBytesOf(file) })).sort((a, b) => a.bytes - b.bytes);
  let sum = 0;
  const long = tails.filter(({ bytes }) => {
    sum += bytes;
    return bytes > TAIL_BYTES_MAX || sum > ALL_TAILS_BYTES_MAX;
  });
  return new Set(long.map(({ file }) => file));
}

/** A part after the file's blocks. What the backup already has comes from memory, because only the rest was checked on disk. */
function bytesOf({ link, kept }: ExaminedFile, start: number, end: number): Buffer {
  const keptBytes = sizeOfFile(kept);
  if (start >= keptBytes) return readRange(link, start, end);
  return end === keptBytes ? kept.tail : Buffer.concat([kept.tail, readRange(link, keptBytes, end)]);
}

/** A moment takes its blocks and bases from the one before it, so no later moment needs an older object that this one does not. */
async function removeBefore(location: Location, cut: string): Promise<void> {
  const needed = await objectsOf(location, cut);
  for (const folder of FOLDERS) {
    const names: string[] = [];
    const remove = (): Promise<void> => forEachAtOnce(names.splice(0), (name) => location.remove(name));
    for await (const name of location.list(folder)) {
      if (numberOf(name) >= numberOf(cut)) break;
      if (numberOf(name) > 0 && !needed.has(name)) names.push(name);
      if (names.length === REMOVALS_AT_ONCE) await remove();
    }
    await remove();
  }
}
