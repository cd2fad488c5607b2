/**
 * What a start does about its continuous backup, before it opens the data directory.
 *
 *     no data                     waits for the backup and its lease, and restores the newest moment
 *     data, and the lease is its  nothing: a takeover, or a restart after a crash, makes no request
 *     other data                  refuses a directory that is older than the backup. If the backup does not respond, it starts, and
 *                                 the writer checks later
 */

import fs from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { isSystemError, messageOf } from '../../../../core/kit/errors.ts';
import type { BackupSettings, EnsembleConfig } from '../../../ensemble/replica/ensemble-config.ts';
import { checkDataDirectory } from '../../../ensemble/storage/data-directory.ts';
import { lockDirectory } from '../../../ensemble/storage/directory-lock.ts';
import { DataDirectoryError, DirectoryInUseError } from '../../../ensemble/storage/errors.ts';
import { nodeFileSystem } from '../../../ensemble/storage/file-system.ts';
import { VERSION_DIRECTORY } from '../../../ensemble/storage/replica-place.ts';
import { monotonicMs, wallMs } from '../../../kit/clock.ts';
import type { Log } from '../../../kit/logger.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { placesOf } from '../../data-directories.ts';
import { BackupError, PARTIAL_FOLDER, unfinishedStep } from '../folder.ts';
import { firstOffsetAfter } from '../last-restore.ts';
import { CLAIM_FILE, type Claim, isHeld, NO_HISTORY, readClaim } from './claim.ts';
import { type BackupPlan, ContinuousBackup, maintainEveryMs } from './continuous-backup.ts';
import { checkCurrent, type FoundHead, isReleased, Lease, LeaseWatch, readHead, SupersededError } from './lease.ts';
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
    if (hasData(dataDir)) await check(options, leaseTaker(options));
    else await fill(location, options);
    return new ContinuousBackup({ settings, dataDir, env }, log);
  });
}

/** For a guest: finds what would fail its takeover, and leaves the lease alone. @throws as `prepareBackup` */
export async function checkBackup(options: PrepareOptions): Promise<void> {
  await withLocation(options, () => check(options, async () => true));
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
      if (found === null || isReleased(found.head) || new LeaseWatch().waitMs(found, claim) === 0) return false;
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
  { config: { dataDir }, settings, env, signal }: PrepareOptions,
  use: (location: Location) => Promise<Result>,
): Promise<Result> {
  try {
    return await use(await openLocation({ ...settings, env, signal }));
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

/** Deals with a lease that another directory has, or that was released. @returns false to look again */
type OnForeignLease = (location: Location, found: FoundHead, claim: Claim) => Promise<boolean>;

async function check({ config, settings, env, log, signal }: PrepareOptions, onForeign: OnForeignLease): Promise<void> {
  let claim = readClaim(config.dataDir, settings.to);
  if (isHeld(claim)) return;
  for (;;) {
    const timeout = AbortSignal.timeout(CHECK_MS_MAX);
    const location = await openLocation({ ...settings, env, signal: timeout });
    try {
      const found = await raceAbort(readHead(location), timeout);
      if (found === null) return await location.checkConditions();
      // After the head, because a running owner changes them in the opposite order.
      claim = readClaim(config.dataDir, settings.to);
      checkCurrent(found.head, claim, settings.to);
      const isOurs = found.head.holder === claim.id && !isReleased(found.head);
      if (isOurs || (await onForeign(location, found, claim))) return;
    } catch (error) {
      if (error instanceof SupersededError || error instanceof DirectoryInUseError || signal?.aborted) throw error;
      const isOutage = timeout.aborted || error instanceof UnreachableError;
      // A backup that has never worked is a mistake in the configuration. One that has must not keep the application down.
      if (!isOutage && claim.safeAtMs === null) throw error;
      const cause = timeout.aborted ? `${settings.to} does not respond` : messageOf(error);
      return log('warn', `starting without a check of the backup: ${cause}`);
    }
  }
}

/** The start takes the lease itself: the writer has not watched it expire, and would take its holder for a successor. */
function leaseTaker({ config: { dataDir }, settings, ...waiting }: PrepareOptions): OnForeignLease {
  const wait = leaseWaiter(settings.to, waiting);
  return async (location, found, claim) => {
    if (!(await wait(found, claim))) return false;
    const lock = lockDirectory(dataDir, { onLost: () => undefined, now: wallMs });
    return await new Lease({ location, dataDir, claim, leaseMs: settings.leaseMs }).take(found).finally(lock.release);
  };
}

/** @returns a function that tells whether the lease is free, and otherwise waits a little */
function leaseWaiter(to: string, { log, signal, isStandby }: Pick<PrepareOptions, 'log' | 'signal' | 'isStandby'>) {
  const watch = new LeaseWatch();
  let named = '';
  return async (found: FoundHead, claim: Claim): Promise<boolean> => {
    const waitMs = watch.waitMs(found, claim);
    const isEager = isStandby?.() === true;
    if (waitMs === 0 || (isEager && isReleased(found.head))) return true;
    const advice =
      isEager || isReleased(found.head)
        ? ''
        : '. If your platform stops it only once this process listens, use app.start({ standby: true })';
    const { host, holder, validMs } = found.head;
    if (named !== holder)
      log(
        'info',
        `a process on ${host} has the lease of ${to}: waiting until it stops, or is silent for ${validMs / 1000} s${advice}`,
      );
    named = holder;
    await pause(Math.min(waitMs, isEager ? STANDBY_POLL_MS : POLL_MS), undefined, { signal });
    return false;
  };
}

async function fill(location: Location, options: PrepareOptions): Promise<void> {
  const { config, settings, log, signal } = options;
  const { dataDir } = config;
  const isInterrupted = fs.existsSync(join(dataDir, CLAIM_FILE));
  if (!isInterrupted) for (const place of placesOf(config)) checkDataDirectory(place);
  nodeFileSystem.makeDirectory(dataDir, 0o700);
  const lock = lockDirectory(dataDir, { onLost: () => undefined, now: wallMs });
  try {
    // Before the lock, another process could fill it.
    if (hasData(dataDir)) return;
    fs.rmSync(join(dataDir, PARTIAL_FOLDER), { recursive: true, force: true });
    for (const place of placesOf(config)) checkDataDirectory(place);
    const wait = leaseWaiter(settings.to, options);
    let told = '';
    for (;;) {
      try {
        const found = await readHead(location);
        // A claim may have outlived its data.
        const claim = { ...readClaim(dataDir, settings.to), ...NO_HISTORY };
        if (found !== null && !(await wait(found, claim))) continue;
        await location.checkConditions();
        const lease = new Lease({ location, dataDir, claim, leaseMs: settings.leaseMs });
        const isFinal = found !== null && isReleased(found.head);
        if (await lease.take(found)) return await restore({ location, isFinal }, lease, options);
      } catch (error) {
        if (!(error instanceof UnreachableError)) throw error;
        if (told !== error.message)
          log('warn', `${dataDir} is empty, so the start waits for its backup: ${error.message}`);
        told = error.message;
        await pause(POLL_MS, undefined, { signal });
      }
    }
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
