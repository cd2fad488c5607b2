/** Checks every file of a data directory: the replicas, the journals, and the partitions of all topics. Changes nothing. */

import { existsSync, readdirSync, statSync } from 'node:fs';
import { basename, join } from 'node:path';
import type { DataTree } from '../../core/ensemble/tree/data-tree.ts';
import { JOURNAL_EXTENSION, JOURNAL_FOLDER } from '../../core/events/log/journal-record.ts';
import { topicPath } from '../../core/events/topics/names.ts';
import { parseTopic } from '../../core/events/topics/topic-settings.ts';
import { messageOf } from '../../core/kit/errors.ts';
import { toPeerId } from '../../core/kit/ids.ts';
import { checkDataDirectory, type DataDirectorySpec } from '../ensemble/storage/data-directory.ts';
import { refuseIfInUse } from '../ensemble/storage/directory-lock.ts';
import { DataDirectoryError } from '../ensemble/storage/errors.ts';
import { type FileSystem, nodeFileSystem } from '../ensemble/storage/file-system.ts';
import { readMyId } from '../ensemble/storage/my-id.ts';
import { VERSION_DIRECTORY } from '../ensemble/storage/replica-place.ts';
import { readSessionSecret, SESSION_SECRET_FILE } from '../ensemble/storage/session-secret.ts';
import { type Finding, type VerifiedReplica, verifyReplica } from '../ensemble/storage/verify-replica.ts';
import { readJournal } from '../events/broker/journal-replay.ts';
import { verifyPartition } from '../events/storage/partition/verify-partition.ts';
import { WRITTEN_FOLDER, WrittenPartitions } from '../events/storage/partition/written-partitions.ts';
import { wallMs } from '../kit/clock.ts';
import { PARTIAL_FOLDER, readManifest } from './backup/folder.ts';

export interface VerifyOptions {
  readonly directory: string;
  /** The directory of the txn logs. */
  readonly logDirectory: string;
  /** Called after each read, with the bytes so far and in all. */
  readonly onProgress: (bytes: number, totalBytes: number) => void;
}

export interface Verdict {
  readonly files: number;
  readonly bytes: number;
  readonly findings: readonly Finding[];
}

/** What a recovery has put aside. */
const PUT_ASIDE = /(\.damaged|\.log\.cut-\d+)(-\d+)?$/;

/**
 * @throws DataDirectoryError if it is not a data directory; DirectoryInUseError; a system error if a folder cannot be
 * listed
 */
export function verifyDirectory({ directory, logDirectory, onProgress }: VerifyOptions): Verdict {
  const replicas = ['', ...numberedIn(directory)].filter((folder) =>
    existsSync(join(directory, folder, VERSION_DIRECTORY)),
  );
  if (replicas.length === 0) {
    throw new DataDirectoryError(directory, `neither it nor a numbered folder in it has ${VERSION_DIRECTORY}`);
  }
  refuseIfInUse(directory, wallMs());
  const sizes = new Map([...new Set([directory, logDirectory])].flatMap((root) => [...filesBelow(root)]));
  const bytes = [...sizes.values()].reduce((sum, size) => sum + size, 0);
  const files = counting((read) => onProgress(read, bytes));
  const { findings, tree } = verifyEnsemble(files, replicas, { directory, logDirectory });
  const events = join(directory, 'events');
  const paths = [...sizes.keys()];
  return {
    files: sizes.size,
    bytes,
    findings: [
      ...findings,
      ...verifySecret(directory),
      ...guarded(directory, () => verifyBackup(directory, sizes)),
      ...paths
        .filter((path) => path.endsWith(JOURNAL_EXTENSION))
        .flatMap((path) => guarded(path, () => verifyJournal(files, path))),
      ...foldersIn(events)
        .filter((name) => name !== JOURNAL_FOLDER && name !== WRITTEN_FOLDER)
        .flatMap((topic) => verifyTopic(files, join(events, topic), tree)),
      ...guarded(events, () => findMissingPartitions(events)),
      ...paths.filter((path) => PUT_ASIDE.test(path)).map(putAsideNote),
    ],
  };
}

/** @returns also the latest tree */
function verifyEnsemble(
  files: FileSystem,
  replicas: readonly string[],
  { directory, logDirectory }: Omit<VerifyOptions, 'onProgress'>,
): { readonly findings: readonly Finding[]; readonly tree: DataTree | null } {
  // Only one tree is kept in memory.
  const latest: { state: VerifiedReplica['state'] } = { state: null };
  const check = (folder: string) => {
    const [path, logPath] = [join(directory, folder), join(logDirectory, folder)];
    const place = { snapshots: join(path, VERSION_DIRECTORY), logs: join(logPath, VERSION_DIRECTORY) };
    const { state, damage, notes } = verifyReplica(files, place);
    if (state !== null && state.lastZxid >= (latest.state?.lastZxid ?? 0)) latest.state = state;
    const id = folder === '' ? (readMyId(path) ?? 0) : Number(folder);
    const refusal = refusalOf({ path, logPath, layout: { single: toPeerId(id) } });
    const all = refusal === null || damage.length > 0 ? damage : [{ path, problem: refusal }];
    return { path, damage: all, notes, isRefused: refusal !== null, isWhole: state !== null && refusal === null };
  };
  const results = replicas.map(check);
  const hasQuorum = results.filter(({ isWhole }) => isWhole).length > replicas.length / 2;
  const adviceFor = ({ path, isWhole, isRefused }: (typeof results)[number]): string => {
    if (isWhole) return 'the replica starts all the same, but `history` may reach less far back';
    if (!hasQuorum) return 'restore the data directory from a backup: too few replicas are whole';
    const step = isRefused ? `move ${path} out of the data directory, and start` : 'start as it is';
    return `${step}: the replica gets the history from the others`;
  };
  const findings = results.flatMap((result) => [
    ...result.damage.map((one) => ({ level: 'damage' as const, ...one, advice: adviceFor(result) })),
    ...result.notes,
  ]);
  return { findings, tree: latest.state?.tree ?? null };
}

/** Why the process would not start with a replica's folder; null if it would. */
function refusalOf(place: DataDirectorySpec): string | null {
  try {
    checkDataDirectory(place);
    return null;
  } catch (error) {
    return messageOf(error);
  }
}

function* verifySecret(directory: string): Generator<Finding, void> {
  try {
    readSessionSecret(directory);
  } catch {
    const advice = 'restore it, or remove it to get a new one: clients then need new sessions';
    yield { level: 'damage', path: join(directory, SESSION_SECRET_FILE), problem: 'it cannot be read', advice };
  }
}

/** A backup lists its files, so even those that nothing else would miss are noticed. */
function* verifyBackup(directory: string, sizes: ReadonlyMap<string, number>): Generator<Finding, void> {
  const partial = join(directory, PARTIAL_FOLDER);
  if (existsSync(partial)) {
    const advice = 'run the backup again, which completes it, and then verify again';
    return yield { level: 'damage', path: partial, problem: 'a backup into this folder is unfinished', advice };
  }
  for (const { path: name, bytes } of readManifest(directory)?.files ?? []) {
    const path = join(directory, name);
    if (sizes.get(path) === bytes || PUT_ASIDE.test(name)) continue;
    const problem = `the backup wrote ${bytes} bytes, and ${sizes.get(path) ?? 'none'} are there`;
    yield { level: 'damage', path, problem, advice: 'take a new backup into an empty folder' };
  }
}

function* verifyJournal(files: FileSystem, path: string): Generator<Finding, void> {
  const { unreadAt } = readJournal(files, path);
  if (unreadAt.length === 0) return;
  const problem = `it cannot be read at byte ${unreadAt.join(', ')}; after a crash that may be an unfinished write`;
  const advice = 'start as it is: the segments have the same events, unless the machine went down';
  yield { level: 'damage', path, problem, advice };
}

function verifyTopic(files: FileSystem, folder: string, tree: DataTree | null): Finding[] {
  return guarded(folder, () => {
    const path = topicPath(basename(folder));
    const row = tree?.find(path) ?? -1;
    const data = row < 0 ? null : (tree?.data(row) ?? null);
    const topic = data === null || data.length === 0 ? null : parseTopic(path, data);
    const known = { topicId: topic?.id ?? null, forceSync: topic?.settings.fsync ?? true };
    return numberedIn(folder).flatMap((partition) => {
      const directory = join(folder, partition);
      return guarded(directory, () => verifyPartition(files, { directory, ...known }));
    });
  });
}

function* findMissingPartitions(events: string): Generator<Finding, void> {
  const written = new WrittenPartitions(nodeFileSystem, events);
  for (const partition of written.list()) {
    const missing = written.findMissing(partition);
    if (missing !== null) yield { level: 'damage', ...missing };
  }
}

function putAsideNote(path: string): Finding {
  return {
    level: 'note',
    path,
    problem: 'a recovery has put it aside',
    advice: 'remove it once you no longer need it',
  };
}

/** What cannot be read does not keep the rest from being checked. */
function guarded(path: string, verify: () => Iterable<Finding>): Finding[] {
  const findings: Finding[] = [];
  try {
    for (const finding of verify()) findings.push(finding);
  } catch (error) {
    const advice = 'check the permissions and the disk, then verify again';
    findings.push({ level: 'damage', path, problem: `it cannot be checked: ${messageOf(error)}`, advice });
  }
  return findings;
}

function foldersIn(path: string): string[] {
  if (statSync(path, { throwIfNoEntry: false })?.isDirectory() !== true) return [];
  return readdirSync(path)
    .filter((name) => statSync(join(path, name), { throwIfNoEntry: false })?.isDirectory())
    .sort();
}

function numberedIn(path: string): string[] {
  return foldersIn(path)
    .filter((name) => /^\d+$/.test(name))
    .sort((a, b) => Number(a) - Number(b));
}

/** Paths with their sizes. A folder that was put aside counts as an empty file. */
function* filesBelow(folder: string): Generator<readonly [string, number], void> {
  // `lost+found` belongs to the file system, and only root may read it.
  for (const name of readdirSync(folder).filter((one) => one !== 'lost+found')) {
    const path = join(folder, name);
    const stat = statSync(path, { throwIfNoEntry: false });
    if (stat === undefined || PUT_ASIDE.test(name)) yield [path, 0];
    else if (stat.isDirectory()) yield* filesBelow(path);
    else yield [path, stat.size];
  }
}

/** Adds up how far each file was read. */
function counting(onRead: (bytes: number) => void): FileSystem {
  const paths = new Map<number, string>();
  const reached = new Map<string, number>();
  let bytes = 0;
  return {
    ...nodeFileSystem,
    open(path, mode) {
      const fd = nodeFileSystem.open(path, mode);
      paths.set(fd, path);
      return fd;
    },
    read(fd, target, offset, length, position) {
      const count = nodeFileSystem.read(fd, target, offset, length, position);
      const path = paths.get(fd) ?? '';
      const before = reached.get(path) ?? 0;
      const more = Math.max(0, Math.min(count, position + count - before));
      reached.set(path, before + more);
      bytes += more;
      onRead(bytes);
      return count;
    },
  };
}
