/**
 * `threadkeeper doctor [FILE]`: checks whether `start` would run on this machine with this configuration, and run well. Exit code 0
 * without failures, 1 with a failure, 2 for a configuration error.
 *
 * It binds each port for a moment, and creates a few small files and a socket on the disk of each data directory, and deletes them
 * again. It changes nothing else.
 */

import {
  accessSync,
  closeSync,
  constants,
  existsSync,
  fdatasyncSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeSync,
} from 'node:fs';
import { freemem } from 'node:os';
import { dirname, join } from 'node:path';
import { ConfigError, messageOf } from '../../core/kit/errors.ts';
import { type LoadedConfig, loadConfigForTool } from '../app/config/load.ts';
import { FolderLocation } from '../app/data/continuous-backup/folder-location.ts';
import { isBucket } from '../app/data/continuous-backup/open-location.ts';
import { placesOf } from '../app/data/directory/data-directories.ts';
import { backupProblem, unfinishedStep } from '../app/data/directory/folder.ts';
import { holdsSockets } from '../app/data/directory/join-folder.ts';
import { adjustFor, commandOptions } from '../app/start/define-app/app-config.ts';
import { checkDataDirectory, type DataDirectorySpec, readSessionSecret } from '../ensemble/replicas.ts';
import type { EnsembleConfig } from '../ensemble/settings.ts';
import { allPorts } from '../ensemble/settings.ts';
import { preciseMs, wallMs } from '../kit/clock.ts';
import { ignoresCase } from '../kit/disk-traits.ts';
import { refuseIfInUse } from '../kit/files/directory-lock.ts';
import { DataDirectoryError, DirectoryInUseError } from '../kit/files/storage-errors.ts';
import { spaceAt } from '../kit/free-space.ts';
import { listenError } from '../kit/listen-error.ts';
import { readVersion } from '../kit/package-version.ts';
import { limitMemory, processBytes } from '../kit/thread-memory.ts';
import { ExitCode } from './base/exit-code.ts';
import { starterAppIn } from './base/starter-app.ts';
import {
  type DirectoryFact,
  type Finding,
  judgeCache,
  judgeClock,
  judgeDirectory,
  judgeDisk,
  judgeFiles,
  judgeMemory,
  judgePort,
  judgeRunning,
  type PortFact,
} from './doctor-findings.ts';
import { lookAtCache } from './warm-cache.ts';

/** Writes per directory; the median counts. */
const SYNCS = 9;

/** @param files  empty: search for the configuration, as `start` does */
export async function runDoctor(files: readonly string[], { json }: { readonly json: boolean }): Promise<ExitCode> {
  try {
    const { config, warnings, notes } = await configToCheck(files);
    const findings = [...notes, ...(await examine(config.ensemble)), ...warnings.map(toFinding)];
    const version = readVersion();
    const own: Finding = { check: 'version', level: 'ok', found: `Threadkeeper ${version}`, advice: null };
    console.log(
      json ? JSON.stringify({ version, findings }, null, 2) : [own, ...findings].map(formatFinding).join('\n'),
    );
    return findings.some(({ level }) => level === 'fail') ? ExitCode.failure : ExitCode.ok;
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    console.error(error.message);
    return ExitCode.usage;
  }
}

/** Until its first start, only its module shows that a project is an app, which has one replica and no ports. */
async function configToCheck(files: readonly string[]): Promise<LoadedConfig & { readonly notes: readonly Finding[] }> {
  const options = await commandOptions(files);
  const loaded = await loadConfigForTool(options);
  const hasData = loaded.config.ensemble.servers.some(({ dataDir }) => existsSync(dataDir));
  const isKnown = files.length > 0 || options.adjust !== undefined || hasData;
  const app = isKnown ? undefined : starterAppIn(loaded.directory);
  if (app === undefined) return { ...loaded, notes: [] };
  const advice = 'to check for `threadkeeper start` instead, pass the rc file to this command';
  const note: Finding = { check: 'config', level: 'ok', found: `these checks are for the app in ${app}`, advice };
  const adjust = adjustFor({ handlers: [], plugins: [] }, loaded);
  return { ...(await loadConfigForTool({ ...options, adjust })), notes: [note] };
}

async function examine(ensemble: EnsembleConfig): Promise<readonly Finding[]> {
  const nowMs = wallMs();
  const places = ensemble.inMemory ? [] : placesOf(ensemble);
  const holders = places.flatMap((place) => holderOf(place, nowMs) ?? []);
  const isRunning = holders.length > 0;
  // The files of a running ensemble change all the time, and it has passed these checks.
  const refused = isRunning ? [] : places.flatMap((place) => whyRefused(place) ?? []);
  const directories = refused.length > 0 ? refused : directoriesOf(ensemble).map(lookAtDirectory);
  const ports: PortFact[] = [];
  // One after the other: two settings may name the same port.
  for (const { key, use, host, port } of allPorts(ensemble)) {
    const error = port === 0 ? null : await listenError(host, port);
    const isOptional = key === 'ui' || (key === 'kafkaPort' && ensemble.kafkaPortFallback);
    ports.push({
      use,
      host,
      port,
      isOptional,
      isRunning,
      error: error === null ? null : (error.code ?? error.message),
    });
  }
  return [
    // On one that is too old, the command has already ended.
    { check: 'node', level: 'ok', found: `Node.js ${process.versions.node}`, advice: null },
    judgeCache(lookAtCache()),
    judgeMemory(availableBytes(ensemble), ensemble.servers.length),
    judgeFiles(openFilesLimit()),
    judgeClock(nowMs, directories),
    ...holders.map(judgeRunning),
    ...ports.map(judgePort),
    ...directories.map(judgeDirectory),
    ...directories.slice(0, 1).flatMap(judgeDisk),
    ...(await examineBackup(ensemble)),
  ];
}

/** Only a folder: the doctor connects to nothing. */
async function examineBackup({ backup }: EnsembleConfig): Promise<readonly Finding[]> {
  if (backup === null || isBucket(backup.to)) return [];
  try {
    await new FolderLocation(backup.to).readHead();
    accessSync(nearestExisting(backup.to), constants.W_OK | constants.X_OK);
    return [{ check: 'backup', level: 'ok', found: `${backup.to} can be used`, advice: null }];
  } catch (error) {
    return [{ check: 'backup', level: 'fail', found: messageOf(error), advice: null }];
  }
}

function directoriesOf({ inMemory, servers }: EnsembleConfig): readonly string[] {
  if (inMemory) return [];
  const paths = servers.flatMap(({ dataDir, dataLogDir }) => (dataLogDir === null ? [dataDir] : [dataDir, dataLogDir]));
  return [...new Set(paths)];
}

function toFinding(warning: string): Finding {
  return { check: 'config', level: 'warn', found: warning, advice: null };
}

function formatFinding({ check, level, found, advice }: Finding): string {
  return `${level.padEnd(4)}  ${check.padEnd(9)}  ${found}${advice === null ? '' : `\n                 ${advice}`}`;
}

/** This process's limit on open files. Null if unlimited or unknown. */
function openFilesLimit(): number | null {
  try {
    const limit = /^Max open files\s+(\S+)/m.exec(readFileSync('/proc/self/limits', 'utf8'))?.[1];
    return limit === undefined || limit === 'unlimited' ? null : Number(limit);
  } catch {
    return null;
  }
}

/** Memory that this process may still allocate, limited by the machine, its container or the setting. */
function availableBytes({ memoryLimitMiB }: EnsembleConfig): number {
  limitMemory(memoryLimitMiB);
  return Math.min(readMemAvailable() ?? freemem(), processBytes());
}

/** Unlike free memory, this includes caches that the system can drop. */
function readMemAvailable(): number | null {
  try {
    const kibibytes = /^MemAvailable:\s+(\d+) kB/m.exec(readFileSync('/proc/meminfo', 'utf8'))?.[1];
    return kibibytes === undefined ? null : Number(kibibytes) * 1024;
  } catch {
    return null;
  }
}

/** Names the process that runs on the directory. */
function holderOf({ path, logPath = path }: DataDirectorySpec, nowMs: number): string | null {
  try {
    for (const root of new Set([path, logPath])) {
      if (statSync(root, { throwIfNoEntry: false })?.isDirectory()) refuseIfInUse(root, nowMs);
    }
    return null;
  } catch (error) {
    // `whyRefused` reports a directory that cannot be read.
    return error instanceof DirectoryInUseError ? error.message : null;
  }
}

/** Why `start` would refuse a data directory: of another layout, or damaged. Null: it would not. */
function whyRefused(place: DataDirectorySpec): DirectoryFact | null {
  const { path } = place;
  try {
    // A start completes the last step of a backup, and only then are its files in place.
    if (unfinishedStep(path) !== null) return null;
    const problem = backupProblem(place);
    if (problem !== null) throw new DataDirectoryError(path, problem);
    checkDataDirectory(place);
    readSessionSecret(path);
    return null;
  } catch (error) {
    return { path, freeBytes: null, syncMs: null, newestMs: null, problem: messageOf(error) };
  }
}

export function lookAtDirectory(path: string): DirectoryFact {
  const nothing = { path, freeBytes: null, syncMs: null, newestMs: null };
  try {
    const existing = nearestExisting(path);
    if (!statSync(existing).isDirectory()) return { ...nothing, problem: `${existing} is not a directory` };
    accessSync(existing, constants.W_OK | constants.X_OK);
    const disk = {
      freeBytes: spaceAt(existing)?.freeBytes ?? null,
      // Windows has pipes instead.
      lacksSockets: process.platform !== 'win32' && !holdsSockets(existing),
      ignoresCase: ignoresCase(existing),
    };
    // `start` creates missing directories.
    if (existing !== path) return { ...nothing, problem: null, ...disk };
    return { path, problem: null, ...disk, syncMs: measureSync(path), newestMs: newestIn(path) };
  } catch (error) {
    return { ...nothing, problem: messageOf(error) };
  }
}

function nearestExisting(path: string): string {
  let at = path;
  while (statSync(at, { throwIfNoEntry: false }) === undefined && dirname(at) !== at) at = dirname(at);
  return at;
}

function measureSync(directory: string): number {
  const path = join(directory, `threadkeeper.doctor.${process.pid}`);
  const file = openSync(path, 'w', 0o600);
  try {
    const times: number[] = [];
    for (let round = 0; round < SYNCS; round++) {
      const startedMs = preciseMs();
      writeSync(file, Buffer.alloc(512, round));
      fdatasyncSync(file);
      times.push(preciseMs() - startedMs);
    }
    return times.sort((a, b) => a - b)[Math.floor(SYNCS / 2)] ?? 0;
  } finally {
    closeSync(file);
    rmSync(path);
  }
}

/** The latest mtime of the files in it and in `version-2`, where logs and snapshots are. */
function newestIn(directory: string): number | null {
  const times = [directory, join(directory, 'version-2')].flatMap((folder) => {
    if (statSync(folder, { throwIfNoEntry: false }) === undefined) return [];
    return readdirSync(folder, { withFileTypes: true })
      .filter((entry) => entry.isFile())
      .flatMap(({ name }) => statSync(join(folder, name), { throwIfNoEntry: false })?.mtimeMs ?? []);
  });
  return times.length === 0 ? null : Math.max(...times);
}
