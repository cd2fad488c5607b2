/**
 * What a start does about its continuous backup, before it opens the data directory.
 *
 *     no data                     waits for the backup and its lease, and restores the newest moment
 *     data, and the lease is its  nothing: a takeover, or a restart after a crash, makes no request
 *     other data                  refuses a directory that is older than the backup, and waits for another's lease. If the backup does
 *                                 not respond at first, it starts, and the writer checks later
 */

import fs from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { isSystemError, messageOf } from '../../../../core/kit/errors.ts';
import { checkDataDirectory, makePrivateDirectory, VERSION_DIRECTORY } from '../../../ensemble/replicas.ts';
import type { BackupSettings, EnsembleConfig } from '../../../ensemble/settings.ts';
import { monotonicMs, wallMs } from '../../../kit/clock.ts';
import { lockDirectory } from '../../../kit/files/directory-lock.ts';
import { nodeFileSystem } from '../../../kit/files/file-system.ts';
import { DataDirectoryError, DirectoryInUseError } from '../../../kit/files/storage-errors.ts';
import type { Log } from '../../../kit/logger.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { placesOf } from '../directory/data-directories.ts';
import { BackupError, PARTIAL_FOLDER, unfinishedStep } from '../directory/folder.ts';
import { firstOffsetAfter } from '../directory/last-restore.ts';
import { CLAIM_FILE, type Claim, isInForce, NO_HISTORY, readClaim } from './claim.ts';
import { type BackupPlan, ContinuousBackup, type CrashBefore, maintainEveryMs } from './continuous-backup.ts';
import {
  checkCurrent,
  type FoundHead,
  type Head,
  isReleased,
  Lease,
  LeaseWatch,
  readHead,
  SupersededError,
  watchMsOf,
} from './lease.ts';
import { type Location, UnreachableError } from './location.ts';
import { DamagedObjectError, timeOf } from './moments.ts';
import { openLocation } from './open-location.ts';
import { type Download, download } from './restore.ts';

/** How long a start that has its data waits for a response. */
const CHECK_MS_MAX = 3000;
const POLL_MS = 2000;
const STANDBY_POLL_MS = 250;
const PROGRESS_EVERY_MS = 2000;

export interface PrepareOptions {
  readonly config: EnsembleConfig;
  readonly settings: BackupSettings;
  readonly env: BackupPlan['env'];
  readonly log: Log;
  /** Ends the waiting and the download. */
  readonly signal: AbortSignal | undefined;
  /** Whether this process is meant to replace the lease's holder. That can change while it waits. */
  readonly isStandby?: (() => boolean) | undefined;
}

/** @throws DataDirectoryError with the cause, DirectoryInUseError, the signal's reason */
export async function prepareBackup(options: PrepareOptions): Promise<ContinuousBackup> {
  const { config, settings, log } = options;
  const { dataDir } = config;
  const env = Object.fromEntries(Object.entries(options.env).filter(([name]) => name.startsWith('AWS_')));
  return await withLocation(options, async (location) => {
    let replaced: Head | null = null;
    if (!hasData(dataDir)) replaced = await fill(location, options);
    else if (await check(options, 'owner')) await waitForLease(location, options);
    return new ContinuousBackup({ settings, dataDir, env }, log, crashBefore(replaced));
  });
}

/** @param replaced  the head whose lease this start has taken for a restore */
function crashBefore(replaced: Head | null): CrashBefore {
  if (replaced === null || isReleased(replaced)) return 'none';
  return replaced.writer === replaced.holder ? 'first' : 'repeated';
}

/** For a guest: finds what would fail its takeover, and leaves the lease alone. @throws as `prepareBackup` */
export async function checkBackup(options: PrepareOptions): Promise<void> {
  await withLocation(options, () => check(options, 'guest'));
}

/** For a standby: whether its start has to wait for another machine. If so, it checks what it can. @throws as `prepareBackup` */
export async function isLeasedElsewhere(options: PrepareOptions): Promise<boolean> {
  const {
    config: { dataDir },
    settings: { to },
  } = options;
  return await withLocation(options, async (location) => {
    try {
      const found = await readHead(location);
      const claim = readClaim(dataDir, to);
      if (found === null || isReleased(found.head) || watchMsOf(found, claim) === 0) return false;
      if (hasData(dataDir)) checkCurrent(found.head, claim, to);
      await location.checkConditions();
      return true;
    } catch (error) {
      if (error instanceof UnreachableError) return false;
      throw error;
    }
  });
}

async function withLocation<Result>(
  { config: { dataDir }, settings, env, log, signal }: PrepareOptions,
  use: (location: Location) => Promise<Result>,
): Promise<Result> {
  const onStall = (message: string): void => log('warn', `the start waits for its backup: ${message}`);
  try {
    return await use(await openLocation({ ...settings, env, onStall, signal }));
  } catch (cause) {
    signal?.throwIfAborted();
    if (!(cause instanceof BackupError) && !isSystemError(cause)) throw cause;
    const advice =
      cause instanceof DamagedObjectError
        ? ': restore an earlier moment with threadkeeper restore --at TIME, unless you still have the old data directory: then start on that, with a new location'
        : '';
    const problem =
      cause instanceof SupersededError ? cause.message : `its backup cannot be used: ${cause.message}${advice}`;
    throw new DataDirectoryError(dataDir, problem, { cause });
  }
}

function hasData(dataDir: string): boolean {
  if (fs.statSync(dataDir, { throwIfNoEntry: false })?.isDirectory() !== true) return false;
  const folders = ['', ...nodeFileSystem.list(dataDir)];
  return (
    folders.some((name) => fs.existsSync(join(dataDir, name, VERSION_DIRECTORY))) || unfinishedStep(dataDir) !== null
  );
}

/**
 * An owner also takes back a lease that its directory has released.
 * @returns whether another directory has the lease. False if the backup does not respond
 */
async function check(options: PrepareOptions, role: 'owner' | 'guest'): Promise<boolean> {
  const { config, settings, env, log, signal } = options;
  let claim = readClaim(config.dataDir, settings.to);
  if (isInForce(claim)) return false;
  const timeout = AbortSignal.timeout(CHECK_MS_MAX);
  const location = await openLocation({ ...settings, env, signal: timeout });
  try {
    const found = await raceAbort(readHead(location), timeout);
    if (found === null) return await location.checkConditions().then(() => false);
    // After the head, because a running owner changes them in the opposite order.
    claim = readClaim(config.dataDir, settings.to);
    checkCurrent(found.head, claim, settings.to);
    if (found.head.holder !== claim.id) return true;
    return role === 'owner' && isReleased(found.head) && !(await takeLease(location, found, claim, options));
  } catch (error) {
    if (error instanceof SupersededError || error instanceof DirectoryInUseError || signal?.aborted) throw error;
    const isOutage = timeout.aborted || error instanceof UnreachableError;
    // A backup that has never worked is a mistake in the configuration. One that has must not keep the application down.
    if (!isOutage && claim.safeAtMs === null) throw error;
    const cause = timeout.aborted ? `${settings.to} does not respond` : messageOf(error);
    log('warn', `starting without a check of the backup: ${cause}`);
    return false;
  }
}

/** The start takes the lease itself: the writer has not watched it expire, and would take its holder for a successor. */
async function waitForLease(location: Location, options: PrepareOptions): Promise<void> {
  const {
    config: { dataDir },
    settings,
  } = options;
  const waiter = new LeaseWaiter(location, options);
  await waiter.persist(`another process has the lease of ${settings.to}`, async () => {
    const found = await readHead(location);
    if (found === null) return true;
    const claim = readClaim(dataDir, settings.to);
    checkCurrent(found.head, claim, settings.to);
    return (await waiter.isFree(found, claim)) && (await takeLease(location, found, claim, options));
  });
}

/** @returns false if the head has changed meanwhile */
async function takeLease(
  location: Location,
  found: FoundHead,
  claim: Claim,
  options: PrepareOptions,
): Promise<boolean> {
  const { dataDir } = options.config;
  const lock = lockDirectory(dataDir, { onLost: () => undefined, now: wallMs });
  return await new Lease({ location, dataDir, claim, leaseMs: options.settings.leaseMs })
    .take(found)
    .finally(lock.release);
}

/** Waits until a lease is free, through outages of the store. */
class LeaseWaiter {
  readonly #location: Location;
  readonly #options: PrepareOptions;
  readonly #watch = new LeaseWatch();
  #pauseMs = 0;
  #resumedMs = monotonicMs();
  #named = '';

  constructor(location: Location, options: PrepareOptions) {
    this.#location = location;
    this.#options = options;
  }

  /** Repeats an attempt until it returns true. @param why  the start needs the store */
  async persist(why: string, attempt: () => Promise<boolean>): Promise<void> {
    const { log, signal } = this.#options;
    for (let told = ''; ;) {
      try {
        if (await attempt()) return;
      } catch (error) {
        if (!(error instanceof UnreachableError)) throw error;
        this.#watch.onFailure();
        if (told !== error.message) log('warn', `${why}, so the start waits for its backup: ${error.message}`);
        told = error.message;
        await pause(POLL_MS, undefined, { signal });
      }
    }
  }

  /** If not, it waits a little. */
  async isFree(found: FoundHead, claim: Claim): Promise<boolean> {
    const { head } = found;
    const isEager = this.#options.isStandby?.() === true;
    const since = {
      pauseMs: this.#pauseMs,
      requestMs: monotonicMs() - this.#resumedMs,
      slowestMs: this.#location.takeSlowestMs?.(),
    };
    const waitMs = this.#watch.look(found, claim, since);
    [this.#pauseMs, this.#resumedMs] = [0, monotonicMs()];
    if (waitMs === 0 || (isEager && isReleased(head))) return true;
    if (this.#named !== head.holder) this.#tell(head, { needsAdvice: !isEager && !isReleased(head) });
    // The renewal is overdue, and a store may serve reads while it fails writes.
    if (waitMs < head.validMs / 2 && !isReleased(head)) await this.#location.checkWrites?.();
    const pauseMs = Math.min(waitMs, isEager ? STANDBY_POLL_MS : POLL_MS, head.validMs / 4);
    await pause(pauseMs, undefined, { signal: this.#options.signal });
    [this.#pauseMs, this.#resumedMs] = [pauseMs, this.#resumedMs + pauseMs];
    return false;
  }

  #tell({ host, holder, validMs }: Head, { needsAdvice }: { readonly needsAdvice: boolean }): void {
    const { settings, log } = this.#options;
    const advice = needsAdvice
      ? '. If your platform stops it only once this process listens, use app.start({ standby: true })'
      : '';
    const until = `waiting until it stops, or is silent for ${validMs / 1000} s`;
    log('info', `a process on ${host} has the lease of ${settings.to}: ${until}${advice}`);
    this.#named = holder;
  }
}

/** @returns the head that it has found; null if there was none, or another process has filled the directory */
async function fill(location: Location, options: PrepareOptions): Promise<Head | null> {
  const { config, settings } = options;
  const { dataDir } = config;
  const isInterrupted = fs.existsSync(join(dataDir, CLAIM_FILE));
  if (!isInterrupted) for (const place of placesOf(config)) checkDataDirectory(place);
  makePrivateDirectory(dataDir);
  const lock = lockDirectory(dataDir, { onLost: () => undefined, now: wallMs });
  try {
    // Before the lock, another process could fill it.
    if (hasData(dataDir)) return null;
    fs.rmSync(join(dataDir, PARTIAL_FOLDER), { recursive: true, force: true });
    for (const place of placesOf(config)) checkDataDirectory(place);
    const waiter = new LeaseWaiter(location, options);
    let replaced: Head | null = null;
    await waiter.persist(`${dataDir} is empty`, async () => {
      const found = await readHead(location);
      // A claim may have outlived its data.
      const claim = { ...readClaim(dataDir, settings.to), ...NO_HISTORY };
      if (found !== null && !(await waiter.isFree(found, claim))) return false;
      await location.checkConditions();
      const lease = new Lease({ location, dataDir, claim, leaseMs: settings.leaseMs });
      if (!(await lease.take(found))) return false;
      replaced ??= found?.head ?? null;
      await restore({ location, isFinal: found !== null && isReleased(found.head) }, lease, options);
      return true;
    });
    return replaced;
  } finally {
    lock.release();
  }
}

async function restore(
  { location, isFinal }: Pick<Download, 'location' | 'isFinal'>,
  lease: Lease,
  { config, settings, log }: PrepareOptions,
): Promise<void> {
  const moment = lease.head?.newest ?? null;
  if (moment === null) return log('info', `${location.name} has no moment yet, so this process starts with no data`);
  log('info', `restoring the moment of ${new Date(timeOf(moment)).toISOString()} from ${location.name}`);
  lease.save({ restored: moment, safeAtMs: timeOf(moment) });
  let dueMs = monotonicMs() + PROGRESS_EVERY_MS;
  const onProgress = (bytes: number, totalBytes: number): void => {
    if (monotonicMs() < dueMs) return;
    dueMs = monotonicMs() + PROGRESS_EVERY_MS;
    log('info', `restored ${Math.floor(bytes / 2 ** 20)} of ${Math.ceil(totalBytes / 2 ** 20)} MiB`);
  };
  // This disk may be lost before its first moment, and the next machine's clock may be behind.
  const reserve: Download['reserve'] = async (ends) => {
    const firstOffset = firstOffsetAfter(ends, lease.head?.firstOffset);
    await lease.reserve(firstOffset);
    return firstOffset;
  };
  const timer = setInterval(() => lease.renew().catch(() => undefined), maintainEveryMs(settings));
  try {
    await download({ location, moment, folder: config.dataDir, onProgress, reserve, isFinal });
  } finally {
    clearInterval(timer);
    // Waits for a renewal that is under way. If the lease was lost meanwhile, the start must not serve.
    await lease.renew().catch((error) => {
      if (error instanceof SupersededError) throw error;
    });
  }
}
