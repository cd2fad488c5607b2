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
import type { BackupSettings } from '../../../ensemble/replica/ensemble-config.ts';
import { monotonicMs, wallMs } from '../../../kit/clock.ts';
import { checkContinues } from '../check.ts';
import type { BackupPoint } from '../moment.ts';
import { type ExaminedFile, examineMoment, readRange } from './changes.ts';
import {
  checkCurrent,
  type Head,
  Lease,
  type LeaseOptions,
  LeaseWatch,
  readHead,
  SupersededError,
  takenError,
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
  readMoments,
  type StoredFile,
  type StoredMoment,
  sizeOfFile,
  timeOf,
} from './moments.ts';
import { offsetsOf } from './restore.ts';

/** A longer tail becomes a block. */
const TAIL_BYTES_MAX = 1 << 20;
/** Beyond this sum, the longest tails become blocks too. It bounds the memory, and the size of a full moment. */
const ALL_TAILS_BYTES_MAX = 16 << 20;
const BLOCK_BYTES_MAX = 8 << 20;
/** Retention removes an eighth of `keepMs` at a time. */
const CUTS_PER_KEEP = 8;
const REMOVALS_AT_ONCE = 1000;
const REMOVE_AGAIN_AFTER_MS = 60_000;

export interface WriterReport extends Readonly<Traffic> {
  /** Null: the call has succeeded. */
  readonly problem: string | null;
  /** Whether the process must end. */
  readonly isSuperseded: boolean;
}

export class BackupWriter {
  readonly #location: Location;
  readonly #keepMs: number;
  readonly #lease: Lease;
  readonly #watch = new LeaseWatch();
  #taking: Promise<Head> | null = null;
  /** The newest moment, last, and those that later ones can be based on. */
  #moments: readonly StoredMoment[] = [];
  /** Its files, if this thread has sent it. */
  #examined: ReadonlyMap<string, ExaminedFile> = new Map();
  /** Blocks of attempts that have failed since the last commit. */
  readonly #sent = new Set<string>();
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
      const head = await this.#head();
      await this.#lease.renew();
      this.#removeIfDue(head);
      return this.#removalProblem;
    });
  }

  /** Succeeds once the backup has the moment. @param links  its folders of links, which are removed afterwards */
  send(moment: BackupPoint, links: readonly string[]): Promise<WriterReport> {
    return this.#reported(async () => {
      try {
        await this.#send(moment);
        this.#lease.noteSafe(moment.timeMs);
        return null;
      } finally {
        for (const folder of links) fs.rmSync(folder, { recursive: true, force: true });
      }
    });
  }

  release(): Promise<WriterReport> {
    return this.#reported(() => this.#lease.release().then(() => null));
  }

  async #reported(work: () => Promise<string | null>): Promise<WriterReport> {
    const outcome = await work().then(
      (problem) => ({ problem, isSuperseded: false }),
      (error) => ({ problem: messageOf(error), isSuperseded: error instanceof SupersededError }),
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
      if (this.#watch.waitMs(found, lease.claim) > 0) throw takenError(location, found.head);
    }
    this.#sent.clear();
    if ((await lease.take(found)) && lease.head !== null) return lease.head;
    throw new UnreachableError(`the lease of ${location.name} has changed while this process took it`);
  }

  async #send(moment: BackupPoint): Promise<void> {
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
    // A clock that was wrong must not put off the next one.
    const isCutDue = lastCut === undefined || Math.abs(timeMs - timeOf(lastCut)) >= this.#keepMs / CUTS_PER_KEEP;
    // An idle backup ends with a full moment, so that retention can remove what came before.
    if (before === null || !isSame(contents, before) || (isCutDue && before.name !== lastCut)) {
      const step = before === null || isCutDue ? 0 : before.step + 1;
      const bases = basesFor(step, this.#moments);
      const { name, body } = encodeMoment(contents, { number, timeMs, step, base: bases.at(-1) });
      await this.#location.put(name, body);
      const cuts = head.cuts.filter((cut) => cut >= (this.#removedTo ?? ''));
      await this.#lease.commit(head.newest, { newest: name, cuts: step === 0 ? [...cuts, name] : cuts });
      this.#moments = [...bases, { ...contents, name, step }];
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

  #removeIfDue({ cuts }: Head): void {
    const cut = lastExpired(cuts, this.#keepMs);
    if (cut === undefined || cut === this.#removedTo || monotonicMs() < this.#removeAtMs) return;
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

/** A clock may have been wrong: an old time after a recent one does not count, and neither does a time in the future. */
function lastExpired(cuts: readonly string[], keepMs: number): string | undefined {
  const past = cuts.filter((cut) => timeOf(cut) <= wallMs());
  const recent = past.findIndex((cut) => timeOf(cut) > wallMs() - keepMs);
  return recent < 0 ? past.at(-1) : past[recent - 1];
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

/** A moment takes blocks only from the one before it, so no moment after a full one needs an older block that this one lacks. */
async function removeBefore(location: Location, cut: string): Promise<void> {
  const [full] = await readMoments(location, cut);
  const needed = new Set([...(full?.files.values() ?? [])].flatMap(({ blocks }) => blocks.map(({ name }) => name)));
  for (const folder of ['moments', 'blocks'] as const) {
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
