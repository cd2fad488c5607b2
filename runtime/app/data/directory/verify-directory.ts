/** Checks every file of a data directory: the replicas, the journals, the partitions of all topics, and the stores of keys. Changes nothing. */

import { existsSync, readdirSync, statSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import type { DataTree } from '../../../../core/ensemble/index.ts';
import { nextOffsetOf, readBatchHeader } from '../../../../core/events/batch-bytes/batch-header.ts';
import { type OffsetRange, OffsetRanges } from '../../../../core/events/records/offset-ranges.ts';
import { topicPath } from '../../../../core/events/topics/names.ts';
import { parseTopic } from '../../../../core/events/topics/topic-settings.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { toPeerId } from '../../../../core/kit/ids.ts';
import { type Finding, needsResync, SPARE_FILE, type VerifiedReplica, verifyReplica } from '../../../ensemble/files.ts';
import {
  checkHistoryFiles,
  historyOf,
  MY_ID_ADVICE,
  myIdProblem,
  type ReplicaDirectories,
  readMyId,
  readSessionSecret,
  SESSION_SECRET_FILE,
  VERSION_DIRECTORY,
} from '../../../ensemble/replicas.ts';
import {
  JOURNAL_EXTENSION,
  JOURNAL_FOLDER,
  type JournalPiece,
  readJournal,
  verifyPartition,
  WRITTEN_FOLDER,
  WrittenPartitions,
} from '../../../events/files.ts';
import { verifyStore } from '../../../events/store/open-store.ts';
import { STORE_FILE } from '../../../events/store/sqlite-engine.ts';
import { wallMs } from '../../../kit/clock.ts';
import { refuseIfInUse } from '../../../kit/files/directory-lock.ts';
import { type FileSystem, nodeFileSystem } from '../../../kit/files/file-system.ts';
import { DataDirectoryError } from '../../../kit/files/storage-errors.ts';
import { MANIFEST_FILE, PARTIAL_FOLDER, readManifest, unfinishedStep } from './folder.ts';

export interface VerifyOptions {
  readonly directory: string;
  /** The directory of the txn logs. */
  readonly logDirectory: string;
  /** The stores of keys, if they are outside the directory. */
  readonly storeDirectory?: string | undefined;
  /** Called after each read, with the bytes so far and in all. */
  readonly onProgress: (bytes: number, totalBytes: number) => void;
}

export interface Verdict {
  readonly files: number;
  readonly bytes: number;
  readonly findings: readonly Finding[];
}

/** What other files say about the topics. The maps are by `topic/partition`, and are filled before the topics are checked. */
interface KnownTopics {
  readonly tree: DataTree | null;
  readonly endOffsets: Map<string, number>;
  readonly journaled: Map<string, OffsetRange[]>;
}

/** What a recovery has put aside. */
const PUT_ASIDE = /(\.damaged|\.log\.cut-\d+)(-\d+)?$/;

/**
 * @throws DataDirectoryError if it is not a data directory; DirectoryInUseError; a system error if a folder cannot be
 * listed
 */
export function verifyDirectory({
  directory,
  logDirectory,
  storeDirectory = directory,
  onProgress,
}: VerifyOptions): Verdict {
  const unfinished = unfinishedStep(directory);
  if (unfinished !== null) throw new DataDirectoryError(directory, `it cannot be checked yet, because ${unfinished}`);
  const replicas = ['', ...numberedIn(directory)].filter((folder) =>
    existsSync(join(directory, folder, VERSION_DIRECTORY)),
  );
  if (replicas.length === 0) {
    throw new DataDirectoryError(directory, `neither it nor a numbered folder in it has ${VERSION_DIRECTORY}`);
  }
  refuseIfInUse(directory, wallMs());
  const sizes = new Map(
    [...new Set([directory, logDirectory, storeDirectory])].flatMap((root) => [...filesBelow(root)]),
  );
  const bytes = [...sizes.values()].reduce((sum, size) => sum + size, 0);
  const files = counting((read) => onProgress(read, bytes));
  const { findings, tree } = verifyEnsemble(files, replicas, { directory, logDirectory });
  const events = join(directory, 'events');
  const paths = [...sizes.keys()];
  const known: KnownTopics = { tree, endOffsets: new Map(), journaled: new Map() };
  return {
    files: sizes.size,
    bytes,
    findings: [
      ...findings,
      ...verifySecret(directory),
      ...guarded(directory, () => verifyBackup(directory, sizes, known)),
      ...paths
        .filter((path) => path.endsWith(JOURNAL_EXTENSION))
        .flatMap((path) => guarded(path, () => verifyJournal(files, path, known))),
      ...foldersIn(events)
        .filter((name) => name !== JOURNAL_FOLDER && name !== WRITTEN_FOLDER)
        .flatMap((topic) => verifyTopic(files, join(events, topic), known)),
      ...guarded(events, () => findMissingPartitions(events)),
      ...paths.filter((path) => basename(path) === STORE_FILE).flatMap((path) => guarded(path, () => verifyKeys(path))),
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
    const place = { replicaPath: join(directory, folder), logPath: join(logDirectory, folder) };
    const { state, damage, notes } = verifyReplica(files, historyOf(place));
    if (state !== null && state.lastZxid >= (latest.state?.lastZxid ?? 0)) latest.state = state;
    const refusal = refusalOf(place);
    const all = refusal === null || damage.length > 0 ? damage : [{ path: place.replicaPath, problem: refusal }];
    const others = [...notes, ...verifyMyId(place.replicaPath, folder)];
    return { place, damage: all, others, isRefused: refusal !== null, isWhole: state !== null && refusal === null };
  };
  const results = replicas.map(check);
  const voters = results.filter(({ isWhole, place }) => isWhole && !needsResync({ ...place, fileSystem: files }));
  const adviceFor = ({ place, isWhole, isRefused }: (typeof results)[number], path: string): string => {
    if (isWhole) return path === historyOf(place).snapshots ? 'the replica starts all the same' : SPARE_FILE;
    if (voters.length <= replicas.length / 2)
      return 'restore the data directory from a backup: too few replicas are whole';
    const folders = [...new Set([place.replicaPath, place.logPath])].join(' and ');
    const step = isRefused ? `move ${folders} out of the data directory, and start` : 'start as it is';
    return `${step}: the replica gets the history from the others`;
  };
  const findings = results.flatMap((result) => [
    ...result.damage.map((one) => ({ level: 'damage' as const, ...one, advice: adviceFor(result, one.path) })),
    ...result.others,
  ]);
  return { findings, tree: latest.state?.tree ?? null };
}

/** Why the process would not start with a replica's history; null if it would. */
function refusalOf(place: ReplicaDirectories): string | null {
  try {
    checkHistoryFiles(place);
    return null;
  } catch (error) {
    return messageOf(error);
  }
}

function verifyMyId(path: string, folder: string): Finding[] {
  return guarded(path, () => {
    const problem = myIdProblem(path, toPeerId(folder === '' ? (readMyId(path) ?? 1) : Number(folder)));
    return problem === null ? [] : [{ level: 'damage', path: join(path, 'myid'), problem, advice: MY_ID_ADVICE }];
  });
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
function* verifyBackup(
  directory: string,
  sizes: ReadonlyMap<string, number>,
  known: KnownTopics,
): Generator<Finding, void> {
  const partial = join(directory, PARTIAL_FOLDER);
  if (existsSync(partial)) {
    const isWhole = existsSync(join(directory, MANIFEST_FILE));
    const problem = `a backup into this folder is unfinished${isWhole ? ', so it still holds the one before' : ''}`;
    yield {
      level: isWhole ? 'note' : 'damage',
      path: partial,
      problem,
      advice: 'run the backup again, which completes it',
    };
  }
  const { files = [], endOffsets = {} } = readManifest(directory) ?? {};
  for (const [folder, offset] of Object.entries(endOffsets))
    known.endOffsets.set(folder.replace('events/', ''), offset);
  for (const { path: name, bytes } of files) {
    const path = join(directory, name);
    if (sizes.get(path) === bytes || PUT_ASIDE.test(name)) continue;
    const problem = `the backup wrote ${bytes} bytes, and ${sizes.get(path) ?? 'none'} are there`;
    yield { level: 'damage', path, problem, advice: 'take a new backup into an empty folder' };
  }
}

function* verifyJournal(files: FileSystem, path: string, { journaled }: KnownTopics): Generator<Finding, void> {
  const { pieces, unreadAt, readTo } = readJournal(files, path);
  for (const piece of pieces) {
    const name = `${piece.topic}/${piece.partition}`;
    const ranges = journaled.getOrInsert(name, []);
    ranges.push(rangeOf(piece));
  }
  const [first] = unreadAt;
  if (first === undefined) return;
  if (first >= readTo) {
    const problem = `it ends with an unfinished write at byte ${first}`;
    return yield { level: 'note', path, problem, advice: 'the next start puts it aside' };
  }
  const advice = 'start as it is: the segments have the same events, unless the machine went down';
  yield { level: 'damage', path, problem: `it cannot be read at byte ${unreadAt.join(', ')}`, advice };
}

function rangeOf({ bytes }: JournalPiece): OffsetRange {
  const { baseOffset: first } = readBatchHeader(bytes, 0);
  let last = 0;
  for (let at = 0; at < bytes.length; at += readBatchHeader(bytes, at).bytes) last = at;
  return { first, next: nextOffsetOf(readBatchHeader(bytes, last)) };
}

function verifyTopic(files: FileSystem, folder: string, { tree, endOffsets, journaled }: KnownTopics): Finding[] {
  return guarded(folder, () => {
    const name = basename(folder);
    const path = topicPath(name);
    const row = tree?.find(path) ?? -1;
    const data = row < 0 ? null : (tree?.data(row) ?? null);
    const topic = data === null || data.length === 0 ? null : parseTopic(path, data);
    const known = { topic: name, topicId: topic?.id ?? null, forceSync: topic?.settings.fsync ?? true };
    return numberedIn(folder).flatMap((partition) => {
      const directory = join(folder, partition);
      const endOffset = endOffsets.get(`${name}/${partition}`);
      const inJournals = new OffsetRanges(journaled.get(`${name}/${partition}`));
      const isJournaled = (loss: OffsetRange): boolean => inJournals.covers(loss);
      return guarded(directory, () => verifyPartition(files, { directory, ...known, endOffset, isJournaled }));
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

function* verifyKeys(path: string): Generator<Finding, void> {
  const [problem] = verifyStore(dirname(path)).problems;
  if (problem === undefined) return;
  const advice = `nothing is lost: delete ${dirname(path)}, and the next start rebuilds it from the pipeline's state topic`;
  yield { level: 'damage', path, problem: `this store of keys is damaged: ${problem}`, advice };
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
