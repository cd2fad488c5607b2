/**
 * Checks the files of a moment before any of them is copied, as `verify` would check the backup afterwards.
 *
 * It reads the segments that the backup does not have yet, and notices missing ones. Damage in a file that is not copied does the
 * backup no harm. It knows nothing of where the backup goes.
 */

import { basename, dirname, join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { type Finding, SPARE_FILE, verifyReplica } from '../../../ensemble/files.ts';
import { VERSION_DIRECTORY } from '../../../ensemble/replicas.ts';
import { parseOffsetFileName, verifyPartition } from '../../../events/files.ts';
import { type FileSystem, nodeFileSystem } from '../../../kit/files/file-system.ts';
import { BackupError, type Manifest } from '../directory/folder.ts';
import type { BackupPoint } from './moment.ts';

export interface CheckedFile {
  /** Its path in the backup. */
  readonly path: string;
  /** Its path in the data directory. */
  readonly source: string;
  readonly link: string;
  /** Only these belong to the moment. */
  readonly bytes: number;
  /** False if the backup already has it. */
  readonly isNew: boolean;
}

/** About so much is read before timers get a turn. */
const BYTES_PER_TURN = 64 << 20;
const SHOWN_MAX = 10;

/** @param onChecked  gets the bytes of each step @throws BackupError with each damage and its remedy; a system error */
export async function checkMoment(
  moment: BackupPoint,
  files: readonly CheckedFile[],
  onChecked: (bytes: number) => void,
): Promise<void> {
  const view = viewOf(files);
  const damage = [...checkHistory(view, files, moment.dataDir)];
  const byFolder = groupByFolder(files, ({ path }) => path);
  const ends = new Map(moment.ends.map((end) => [end.folder, end]));
  for (const folder of new Set([...ends.keys(), ...byFolder.keys()])) {
    const [, topic, index] = /^events\/([^/]+)\/(\d+)$/.exec(folder) ?? [];
    if (topic === undefined) continue;
    const { topicId = null, endOffset } = ends.get(folder) ?? {};
    const partition = { directory: join(moment.dataDir, folder), topic, topicId, forceSync: true, endOffset };
    // What the process has found may be in a file that looks unchanged.
    const isSuspect = moment.damaged.includes(`${topic}/${index}`);
    const segments = (byFolder.get(folder) ?? []).filter(
      ({ path, isNew }) => (isNew || isSuspect) && parseOffsetFileName(basename(path))?.kind === 'log',
    );
    for (const step of stepsOf(segments)) {
      const isToRead = (path: string): boolean => step.some(({ source }) => source === join(path));
      const found = [...verifyPartition(view, { ...partition, isToRead })].filter(({ level }) => level === 'damage');
      for (const finding of found) damage.push(finding);
      onChecked(step.reduce((sum, { bytes }) => sum + bytes, 0));
      await nextTurn();
      if (found.length > 0) break;
    }
  }
  if (damage.length > 0) throw damageError(damage);
}

/**
 * If the whole folder `events` is lost, every partition looks new, and only the earlier backup shows that it had records.
 * @throws BackupError
 */
export function checkContinues(
  { endOffsets, topicIds, time }: Pick<Manifest, 'endOffsets' | 'topicIds' | 'time'>,
  { ends, dataDir }: BackupPoint,
): void {
  const known = ends.filter(({ folder, topicId }) => topicIds[folder] === topicId && (endOffsets[folder] ?? 0) > 0);
  if (known.length === 0 || known.some(({ folder, endOffset }) => endOffset >= (endOffsets[folder] ?? 0))) return;
  const problem = `every partition ends before it did in the backup from ${time}`;
  const advice = 'restore that backup. To accept the loss, back up into another folder';
  throw damageError([{ path: join(dataDir, 'events'), problem, advice }]);
}

export function damageError(damage: readonly Omit<Finding, 'level'>[]): BackupError {
  const lines = damage.slice(0, SHOWN_MAX).map(({ path, problem, advice }) => `${path}\n  ${problem}\n  ${advice}`);
  const more = damage.length > SHOWN_MAX ? [`and ${damage.length - SHOWN_MAX} more`] : [];
  const head = 'the data directory is damaged, so nothing was copied, and an earlier backup stays as it is';
  return new BackupError([head, ...lines, ...more].join('\n'));
}

/** What to do depends on the other replicas, whose files the moment lacks. */
export function historyAdvice(dataDir: string): string {
  return `stop the process, and follow the advice of \`threadkeeper verify ${dataDir}\``;
}

function* checkHistory(view: FileSystem, files: readonly CheckedFile[], dataDir: string): Generator<Finding, void> {
  const history = files.filter(({ path }) => basename(dirname(path)) === VERSION_DIRECTORY);
  const [snapshot, log = snapshot] = ['snapshot.', 'log.'].map((kind) =>
    history.find(({ path }) => basename(path).startsWith(kind)),
  );
  if (snapshot === undefined || log === undefined) return;
  const place = { snapshots: dirname(snapshot.source), logs: dirname(log.source) };
  const fresh = new Set(history.filter(({ isNew }) => isNew).map(({ source }) => source));
  const { state, damage } = verifyReplica(view, place, (path) => fresh.has(join(path)));
  for (const one of damage) {
    if (state === null) yield { level: 'damage', ...one, advice: historyAdvice(dataDir) };
    else if (one.path !== place.snapshots) yield { level: 'damage', ...one, advice: SPARE_FILE };
  }
}

/** At least one step, because a partition may lack segments. */
function* stepsOf(segments: readonly CheckedFile[]): Generator<readonly CheckedFile[], void> {
  let step: CheckedFile[] = [];
  let bytes = 0;
  for (const segment of segments) {
    if (bytes >= BYTES_PER_TURN) {
      yield step;
      [step, bytes] = [[], 0];
    }
    step.push(segment);
    bytes += segment.bytes;
  }
  yield step;
}

function groupByFolder(
  files: Iterable<CheckedFile>,
  pathOf: (file: CheckedFile) => string,
): ReadonlyMap<string, readonly CheckedFile[]> {
  const groups = new Map<string, CheckedFile[]>();
  for (const file of files) {
    const group = groups.getOrInsert(dirname(pathOf(file)), []);
    group.push(file);
  }
  return groups;
}

/** The data directory as it was at the moment, for reading. */
function viewOf(files: readonly CheckedFile[]): FileSystem {
  const bySource = new Map(files.map((file) => [file.source, file]));
  const byFolder = groupByFolder(bySource.values(), ({ source }) => source);
  const sizes = new Map<number, number>();
  return {
    ...nodeFileSystem,
    exists: (path) => bySource.has(join(path)),
    list: (path) => (byFolder.get(join(path)) ?? []).map(({ source }) => basename(source)),
    open(path) {
      const file = bySource.get(join(path));
      if (file === undefined) throw Object.assign(new Error(`${path} is missing`), { code: 'ENOENT' });
      const fd = nodeFileSystem.open(file.link, 'read');
      sizes.set(fd, Math.min(file.bytes, nodeFileSystem.size(fd)));
      return fd;
    },
    size: (fd) => sizes.get(fd) ?? 0,
    read(fd, target, offset, length, position) {
      const left = Math.min(length, (sizes.get(fd) ?? 0) - position);
      return left <= 0 ? 0 : nodeFileSystem.read(fd, target, offset, left, position);
    },
  };
}
