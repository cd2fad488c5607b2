/**
 * Gives a backup one writer. The head holds both the lease and the name of the newest moment, so one conditional write commits a moment
 * and proves that its writer still has the lease. Times only decide how soon another directory takes over.
 *
 * The lease belongs to a data directory, whose lock already admits one process. So the next process there takes it at once.
 */

import { randomUUID } from 'node:crypto';
import { hostname } from 'node:os';
import { SerialQueue } from '../../../../core/kit/serial-queue.ts';
import { monotonicMs } from '../../../kit/clock.ts';
import { BackupError } from '../directory/folder.ts';
import { type ClockReading, readClock, type TakenAt } from './backup-clock.ts';
import { type Claim, descendsFrom, heldFor, withSent, writeClaim } from './claim.ts';
import { type Location, SILENCE_MS_MAX, STALL_MS, type StoredHead, UnreachableError } from './location.ts';
import { FORMAT_VERSION, isMomentName, timeOf } from './moments.ts';
import { currentHeadFields, oldClaimAfter, oldLocationOf } from './old-backups.ts';

/** How long a released lease stays with its directory, so that a spare machine does not take over in the middle of a restart. */
const RELEASED_MS = 5000;
const RENEWALS_PER_LEASE = 3;
/** A request of the holder may hang for 10 s after an outage (bucket.ts), which is longer than a short lease. */
const AFTER_OUTAGE_MS_MIN = 12_000;

export interface Committed {
  readonly newest: string | null;
  /** The directory that wrote the newest moment. */
  readonly writer: string | null;
  /** Full moments, ascending. Retention removes everything before one of them. */
  readonly cuts: readonly string[];
}

export interface Head extends Committed {
  readonly version: number;
  readonly backupId: string;
  /** When this version was written. */
  readonly clock: ClockReading;
  /** Of the cuts and the newest moment. */
  readonly takenAt: TakenAt;
  /** Where the offsets continue since the last restore. */
  readonly firstOffset?: number;
  /** The directory that has the lease, its machine, and its process. */
  readonly holder: string;
  readonly host: string;
  readonly session: string;
  /** Others may take the lease once the head has not changed for this long. */
  readonly validMs: number;
  /** Makes each version differ, because tags are hashes. */
  readonly revision: number;
  /** The revision of the last clean stop. Not a flag, because earlier releases copy unknown fields into their own heads. */
  readonly releasedAt?: number;
}

export interface FoundHead extends Omit<StoredHead, 'body'> {
  readonly head: Head;
}

/** This directory must not write the backup, and its process must not continue. */
export class SupersededError extends BackupError {}

/** No moment can be restored. */
export class MissingHeadError extends BackupError {}

const NOTHING: Committed = { newest: null, writer: null, cuts: [] };

/** Null: the location is empty. @throws BackupError */
export async function readHead(location: Location): Promise<FoundHead | null> {
  const stored = await location.readHead();
  if (stored === null) {
    for await (const name of location.list('moments')) {
      // Its first writer may have begun since the first look.
      if ((await location.readHead()) !== null) return await readHead(location);
      throw new MissingHeadError(
        `${location.name} has ${name}, but its head is missing: put it back. If you still have the data directory, you can choose a new location instead`,
      );
    }
    return null;
  }
  const head = parseHead(stored.body.toString());
  if (head !== null) return { head, tag: stored.tag, ageMs: stored.ageMs };
  throw new BackupError(`the head of ${location.name} is damaged, or was written by a newer release`);
}

/** @throws SupersededError unless the directory has everything that the backup has */
export function checkCurrent({ newest, writer }: Committed, claim: Claim, to: string): void {
  if (newest === null || descendsFrom(claim, { newest, writer, to })) return;
  const backup = `the backup in ${to}, whose newest moment is from ${new Date(timeOf(newest)).toISOString()}`;
  const last = claim.sent.at(-1)?.to ?? oldLocationOf(claim.compat);
  const keep =
    "Each may have data that the other lacks, so delete neither. To continue with this directory's data, set ensemble.backup.to";
  if (last !== undefined && last !== to) {
    throw new SupersededError(`it does not continue ${backup}. ${keep} back to ${last}, or to a new location`);
  }
  const relation = last === undefined && claim.restored === null ? 'is not the source of' : 'is older than';
  const other = "To continue with the backup's data, move the directory away, keep it, and start again";
  throw new SupersededError(`it ${relation} ${backup}. ${keep} to a new location. ${other}`);
}

/** Whether its holder has stopped cleanly, so that the newest moment has everything. */
export function isReleased({ revision, releasedAt }: Head): boolean {
  return releasedAt === revision;
}

/**
 * How long a directory must watch this version of the head before it takes the lease. The head's age counts only after a clean stop:
 * otherwise the store may have been down for that time.
 */
export function watchMsOf({ head, ageMs }: FoundHead, { id }: Pick<Claim, 'id'>): number {
  if (head.holder === id) return 0;
  return isReleased(head) ? Math.max(0, head.validMs - ageMs) : head.validMs;
}

/** How the time since the last look at the head was spent. */
interface SinceLastLook {
  readonly pauseMs: number;
  /** Waiting for the store. */
  readonly requestMs: number;
  /** If that took several requests: waiting for the slowest. */
  readonly slowestMs?: number | undefined;
}

/** Counts the time in which the holder could have renewed its lease, and has not (E147). It compares no clocks of different machines. */
export class LeaseWatch {
  #tag = '';
  #leftMs = 0;
  #hasFailed = false;
  #lastSlowestMs = 0;

  /** The store has failed a request, so it may have failed the holder's too. */
  onFailure(): void {
    this.#hasFailed = true;
  }

  /** @returns how much longer to watch; 0: this directory may take the lease */
  look(found: FoundHead, claim: Pick<Claim, 'id'>, since: SinceLastLook): number {
    const { slowestMs = since.requestMs } = since;
    const wholeMs = watchMsOf(found, claim);
    // A request that hangs shows an outage, even if it succeeds in the end. A store that is always this slow has none.
    const hasHung = slowestMs >= Math.min(this.#lastSlowestMs + STALL_MS, SILENCE_MS_MAX);
    const isAfterOutage = this.#hasFailed || hasHung;
    this.#lastSlowestMs = slowestMs;
    if (isAfterOutage && !isReleased(found.head)) this.#leftMs = Math.max(wholeMs, AFTER_OUTAGE_MS_MIN);
    else if (found.tag !== this.#tag) this.#leftMs = wholeMs;
    // A store that is slow for us is slow for the holder.
    else this.#leftMs -= since.pauseMs + Math.min(since.requestMs, found.head.validMs / 10);
    [this.#tag, this.#hasFailed] = [found.tag, false];
    return wholeMs === 0 ? 0 : Math.max(0, this.#leftMs);
  }
}

export interface LeaseOptions {
  readonly location: Location;
  /** It must be locked. */
  readonly dataDir: string;
  readonly claim: Claim;
  readonly leaseMs: number;
}

export class Lease {
  readonly #options: LeaseOptions;
  readonly #session = randomUUID();
  #claim: Claim;
  #held: FoundHead | null = null;
  /** The last commit has failed, but the store may have applied it, or may yet. */
  #isInDoubt = false;
  #writtenAtMs = 0;
  /** Writes take turns, because each needs the tag of the one before. */
  readonly #writes = new SerialQueue();

  constructor(options: LeaseOptions) {
    this.#options = options;
    this.#claim = options.claim;
  }

  get claim(): Claim {
    return this.#claim;
  }

  /** Null until the lease is taken, and after the location was emptied. */
  get head(): Head | null {
    return this.#held?.head ?? null;
  }

  /** @param found  the head that may be replaced @returns false if it has changed meanwhile */
  async take(found: FoundHead | null): Promise<boolean> {
    // First, so that the directory recognizes its lease after a crash.
    this.save({});
    return await this.#writes.run(() => this.#replace(found, {}));
  }

  /** Call it often: it writes only if the lease is due. */
  async renew(): Promise<void> {
    const isDue = (): boolean => monotonicMs() - this.#writtenAtMs >= this.#options.leaseMs / RENEWALS_PER_LEASE;
    await this.#writes.run(async () => {
      if (this.#held === null || !isDue()) return;
      await this.#change(() => ({}));
      this.save({});
    });
  }

  /** Makes a stored moment the newest. @param previous  the newest until now */
  async commit(
    previous: string | null,
    moment: Omit<Committed, 'writer'> & Partial<Pick<Head, 'takenAt'>>,
  ): Promise<void> {
    await this.#writes.run(async () => {
      // The claim names only one attempt. Any successful write settles the one before.
      if (this.#isInDoubt) await this.#change(() => ({}));
      await this.#change(({ newest, backupId }) => {
        if (newest !== previous) throw new UnreachableError('an earlier upload has arrived late');
        const moments = [previous, moment.newest].filter((name) => name !== null);
        // First, so that the directory never looks older than the backup.
        this.save({
          sent: withSent(this.#claim, { to: this.#options.location.name, backupId, moments }),
          compat: oldClaimAfter(this.#claim.compat, previous, moment.newest),
        });
        this.#isInDoubt = true;
        return { ...moment, writer: this.#claim.id };
      });
    });
  }

  /** Every later head keeps it. */
  async reserve(firstOffset: number): Promise<void> {
    await this.#writes.run(() => this.#change(() => ({ firstOffset })));
  }

  async release(): Promise<void> {
    if (this.#held === null) return;
    const validMs = Math.min(RELEASED_MS, this.#options.leaseMs);
    // First: a standby may take it at once, so the next start here must ask.
    await this.#writes.run(async () => {
      this.save({ heldUntilMs: 0 });
      await this.#change(({ revision }) => ({ validMs, releasedAt: revision + 1 }));
      this.#held = null;
      this.#claim = { ...this.#claim, heldUntilMs: 0 };
    });
  }

  /** The next `save` stores it. */
  noteSafe(safeAtMs: number): void {
    this.#claim = { ...this.#claim, safeAtMs };
  }

  save(change: Partial<Claim>): void {
    this.#claim = { ...this.#claim, ...change };
    writeClaim(this.#options.dataDir, this.#claim);
  }

  /** @throws SupersededError */
  async #change(changeOf: (head: Head) => Partial<Head>): Promise<void> {
    const { location } = this.#options;
    for (let attempt = 0; attempt < 2 && this.#held !== null; attempt += 1) {
      if (await this.#replace(this.#held, changeOf(this.#held.head))) return;
      // A write whose response was lost has changed the tag too.
      const found = await readHead(location).catch((error) => {
        if (error instanceof MissingHeadError) this.#held = null;
        throw error;
      });
      if (found !== null && found.head.session !== this.#session) {
        this.#noteLoss();
        throw takenError(location, found.head);
      }
      this.#held = found;
    }
    throw new UnreachableError(`the head of ${location.name} was removed, or refuses to change`);
  }

  #noteLoss(): void {
    try {
      this.save({ heldUntilMs: 0 });
    } catch {
      // A full disk must not hide the loss.
    }
  }

  async #replace(found: FoundHead | null, change: Partial<Head>): Promise<boolean> {
    const { location, leaseMs } = this.#options;
    const lease = { holder: this.#claim.id, host: hostname(), session: this.#session, validMs: leaseMs };
    const revision = (found?.head.revision ?? 0) + 1;
    const before = found?.head ?? { ...NOTHING, backupId: randomUUID(), takenAt: {} };
    const clock = readClock(found?.head.clock, found?.ageMs);
    const head: Head = { version: FORMAT_VERSION, ...before, ...lease, clock, revision, ...change };
    const [startMs, held] = [monotonicMs(), heldFor(head.validMs)];
    const tag = await location.replaceHead(Buffer.from(JSON.stringify(head)), found?.tag ?? null);
    if (tag === null) return false;
    this.#held = { head, tag, ageMs: 0 };
    this.#isInDoubt = false;
    this.#writtenAtMs = startMs;
    this.#claim = { ...this.#claim, ...held };
    return true;
  }
}

export function takenError({ name }: Location, { host }: Head): SupersededError {
  return new SupersededError(
    `a process on ${host} has taken over the backup in ${name}, which lacks what this one did since its last safe moment`,
  );
}

function parseHead(text: string): Head | null {
  try {
    const head: Head = JSON.parse(text);
    const hasNames = (head.newest === null || isMomentName(head.newest)) && head.cuts.every(isMomentName);
    if (!(head.version === FORMAT_VERSION && hasNames && head.validMs >= 0 && head.revision > 0)) return null;
    return { ...head, ...currentHeadFields(head.newest === null ? [] : [...head.cuts, head.newest], head) };
  } catch {
    return null;
  }
}
