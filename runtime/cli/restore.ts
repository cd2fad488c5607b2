/** `threadkeeper restore DIR`: downloads a moment of a continuous backup. It takes no lease, and changes nothing in the backup. */

import { resolve } from 'node:path';
import { InvalidArgumentError } from 'commander';
import { ConfigError, isSystemError, messageOf } from '../../core/kit/errors.ts';
import { loadConfigForTool } from '../app/config/load.ts';
import { readClaim, writeClaim } from '../app/data/continuous-backup/claim.ts';
import { findMoment } from '../app/data/continuous-backup/find-moment.ts';
import { readHead } from '../app/data/continuous-backup/lease.ts';
import type { Location } from '../app/data/continuous-backup/location.ts';
import { timeOf } from '../app/data/continuous-backup/moments.ts';
import { isBucket, openLocation } from '../app/data/continuous-backup/open-location.ts';
import { download } from '../app/data/continuous-backup/restore.ts';
import { BackupError, PARTIAL_FOLDER } from '../app/data/directory/folder.ts';
import { whatIsUndone } from '../app/data/directory/last-restore.ts';
import { commandOptions } from '../app/start/define-app/app-config.ts';
import { makePrivateDirectory } from '../ensemble/replicas.ts';
import type { BackupSettings } from '../ensemble/settings.ts';
import { wallMs } from '../kit/clock.ts';
import { lockDirectory } from '../kit/files/directory-lock.ts';
import { nodeFileSystem } from '../kit/files/file-system.ts';
import { isStorageError } from '../kit/files/storage-errors.ts';
import { ExitCode } from './base/exit-code.ts';
import { progressLine } from './base/progress.ts';
import { parsePlace } from './events/arguments.ts';

export interface RestoreFlags {
  readonly from?: string;
  readonly at?: string;
  readonly config?: string;
}

/** What an interrupted restore, or a new volume, may contain. */
const HARMLESS_NAMES = /^(\..*|lost\+found|threadkeeper\.lock\..*)$/;

export async function runRestore(given: string, flags: RestoreFlags): Promise<ExitCode> {
  try {
    const folder = resolve(given);
    const others = nodeFileSystem.list(folder).filter((name) => !HARMLESS_NAMES.test(name) && name !== PARTIAL_FOLDER);
    if (others.length > 0) {
      throw new InvalidArgumentError(
        `${folder} holds files (${others.slice(0, 3).join(', ')}): choose a new or empty directory`,
      );
    }
    const { location, moment, isNewest } = await restoreInto(folder, flags);
    writeClaim(folder, { ...readClaim(folder, location.name), restored: moment });
    console.log(`${folder} holds the moment of ${new Date(timeOf(moment)).toISOString()} from ${location.name}`);
    console.log(`If you start on it, ${whatIsUndone(timeOf(moment))}.`);
    const condition = isNewest ? 'If the backup gets later moments,' : 'The backup has later moments, so';
    console.log(`${condition} set ensemble.backup.to to a new location before you start on this directory.`);
    return ExitCode.ok;
  } catch (error) {
    return reportFailure(error);
  }
}

/** @throws BackupError, ConfigError, InvalidArgumentError, a storage or system error */
export async function restoreInto(
  folder: string,
  flags: RestoreFlags,
): Promise<{ readonly location: Location; readonly moment: string; readonly isNewest: boolean }> {
  const atMs = flags.at === undefined ? Number.POSITIVE_INFINITY : timeIn(flags.at);
  const location = await openLocation({ ...(await settingsOf(flags)), env: process.env });
  const found = await readHead(location);
  if (found === null) throw new BackupError(`${location.name} holds no continuous backup`);
  const moment = await findMoment(location, found.head, atMs, (text) => console.error(`threadkeeper: ${text}`));
  makePrivateDirectory(folder);
  const lock = lockDirectory(folder, { onLost: () => undefined, now: wallMs });
  const progress = progressLine('downloaded');
  try {
    await download({ location, moment, folder, onProgress: progress.show });
  } finally {
    progress.end();
    lock.release();
  }
  return { location, moment, isNewest: moment === found.head.newest };
}

/** Prints an expected error, and rethrows any other. */
export function reportFailure(error: unknown): ExitCode {
  const isUsage = error instanceof ConfigError || error instanceof InvalidArgumentError || isStorageError(error);
  if (!isUsage && !(error instanceof BackupError) && !isSystemError(error)) throw error;
  console.error(`threadkeeper: ${messageOf(error)}`);
  return isUsage ? ExitCode.usage : ExitCode.failure;
}

function timeIn(text: string): number {
  try {
    const place = parsePlace(text, wallMs());
    if (typeof place === 'object' && 'timeMs' in place) return place.timeMs;
  } catch {
    // Its message offers offsets too.
  }
  throw new InvalidArgumentError(
    `--at expects a time (2024-05-01T10:00:00Z) or an age (90s, 15m, 2h, 1d), found ${text}`,
  );
}

/** The configuration's endpoint, region and credentials also apply to another location. */
async function settingsOf({
  from,
  config: file,
}: RestoreFlags): Promise<Pick<BackupSettings, 'to' | 'endpoint' | 'region' | 'credentials'>> {
  if (from !== undefined && !isBucket(from)) return { to: resolve(from), endpoint: null, region: null };
  const { backup } = (await loadConfigForTool(await commandOptions(file))).config.ensemble;
  const to = from ?? backup?.to;
  if (to === undefined)
    throw new InvalidArgumentError('the configuration has no ensemble.backup: name the backup with --from');
  return {
    to,
    endpoint: backup?.endpoint ?? null,
    region: backup?.region ?? null,
    credentials: backup?.credentials ?? null,
  };
}
