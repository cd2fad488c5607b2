/**
 * The `file-tail` generator: emits an event for each line that is appended to a file, or to the files in a directory. It skips blank lines.
 *
 *     { "use": "file-tail", "options": { "path": "/var/log/nginx", "match": "access", "format": "text" } }
 *
 * It follows logs that are rotated by renaming, `copytruncate` or compression, and emits each line once, even across restarts. It ignores
 * compressed files. If it cannot open a file or directory, it waits, and `status` and `/readyz` report that.
 *
 * Only a line feed ends a line, because progress bars write lone carriage returns. A line that is too long or in the wrong
 * encoding becomes a dead letter with its raw bytes. These cases have limits:
 *
 * | situation | result |
 * |---|---|
 * | a log is truncated, rewritten, removed or compressed before its last lines are read | those lines are lost. With `compress`, add `delaycompress`, so that the newest rotated file stays readable |
 * | a log is truncated and refilled with the same bytes | only the lines after those bytes are emitted. A file is identified by its first 256 bytes and the 1,024 bytes before the read position |
 * | a log is copied and removed, or replaced by a longer copy of itself (some editors, `rsync`) | its lines are emitted again |
 * | a program stops in the middle of a line | after 5 seconds, the partial line is emitted. The rest later becomes a separate line |
 */

import { stat } from 'node:fs/promises';
import { basename, dirname, resolve } from 'node:path';
import { MessageChannel } from 'node:worker_threads';
import { type FSWatcher, watch } from 'chokidar';
import {
  type CheckpointedEvents,
  type Clock,
  checked,
  defineGenerator,
  fields,
  markAsOwn,
  messageOf,
  number,
  oneOf,
  optional,
  type StepContext,
  text,
} from 'threadkeeper/plugin';
import { oldTailCheckpointIn } from '../../compat/generators/old-checkpoints.ts';
import { type FollowedNames, isCompressed, isLogOrBackup } from './found-files.ts';
import { LINE_FIELDS, type LineOptions, lineReader, type ReadLines } from './line-event.ts';
import type { FilePosition } from './tailed-file.ts';
import { type FilePositions, QUIET_MS, type TailCheckpoint, TailedFiles } from './tailed-files.ts';

/** Default if the context has no `batchSize`. */
const BATCH_SIZE = 256;

const options = fields({
  /** A file or a directory, relative to the configuration file. */
  path: text(),
  /** For a directory: a regular expression for the file names. By default, all files whose names do not start with a dot. */
  match: optional(checked(text(), patternFault)),
  /** Where to start reading files that already exist on the first run. */
  from: oneOf(['start', 'end'], 'end'),
  /** Polling interval, for changes that the operating system does not report. */
  pollMs: number({ min: 10, max: 3_600_000, whole: true, otherwise: 1000 }),
  ...LINE_FIELDS,
});

export default defineGenerator({
  name: 'file-tail',
  instances: 'one-per-machine',
  options,
  async *generate({ path, match, ...how }, context) {
    const place = resolve(context.directory, path);
    let reached = reachedBy(context.checkpoint);
    while (!context.signal.aborted) {
      yield* follow({ place, names: await followedNames(place, match), reached, how }, context);
      // A directory has appeared where nothing was: everything in it is new.
      reached = { places: new Map(), knowsBackups: true };
    }
  },
});

interface TailSetup {
  readonly place: string;
  readonly names: FollowedNames;
  readonly reached: TailCheckpoint | null;
  readonly how: LineOptions & {
    readonly from: 'start' | 'end';
    readonly pollMs: number;
  };
}

/** Ends when a directory appears where a file was expected. */
async function* follow(
  { place, names, reached, how: { from, pollMs, ...line } }: TailSetup,
  { log, clock, signal, report, batchSize = BATCH_SIZE }: StepContext,
): AsyncGenerator<CheckpointedEvents> {
  const warn = (message: string): void => log.warn(message);
  const { lineBytesMax, encoding } = line;
  const files = new TailedFiles({ ...names, from, lineBytesMax, encoding, warn }, reached);
  const readLines = lineReader(line, log);
  const bell = await DirectoryBell.at(names);
  try {
    while (!signal.aborted && (names.directory === place || !(await isDirectory(place)))) {
      bell.reset();
      await files.scan(clock.elapsedMs());
      reportOn(files, report);
      const nextScanMs = clock.elapsedMs() + pollMs;
      let hasRead = true;
      while (hasRead && !signal.aborted && clock.elapsedMs() <= nextScanMs)
        hasRead = yield* readOnce(files, readLines, { clock, batchSize });
      if (hasRead || files.hasRewritten) continue;
      if (files.hasNews) yield { events: [], checkpoint: checkpointOf(files.takePlaces()) };
      const waitMs = files.awaitsSilence ? Math.min(pollMs, QUIET_MS) : pollMs;
      await untilChange(bell, { clock, waitMs, signal });
    }
  } finally {
    await bell.close();
    await files.close();
  }
}

/** @throws Error for a file that cannot be opened, if there is no `report` */
function reportOn({ problem, files }: TailedFiles, report: StepContext['report']): void {
  if (problem === null) return report?.({ state: 'ok' });
  if (report === undefined) throw new Error(problem);
  report({ state: files.length === 0 ? 'failing' : 'degraded', detail: `${problem}; retrying` });
}

/** Reads at most one chunk of each file. @returns whether there was anything new */
async function* readOnce(
  files: TailedFiles,
  readLines: ReadLines,
  { clock, batchSize }: { readonly clock: Clock; readonly batchSize: number },
): AsyncGenerator<CheckpointedEvents, boolean> {
  let hasRead = false;
  for (const file of files.files) {
    const lines = await files.read(file, clock.elapsedMs());
    hasRead ||= lines !== null;
    for (let at = 0; lines !== null && at < lines.length; at += batchSize) {
      const batch = lines.slice(at, at + batchSize);
      files.advance(file, batch);
      yield { events: readLines(batch, file.name), checkpoint: checkpointOf(files.takePlaces()) };
    }
  }
  return hasRead;
}

function patternFault(pattern: string): string | null {
  try {
    new RegExp(pattern);
    return null;
  } catch (error) {
    return `a regular expression (${messageOf(error)})`;
  }
}

async function followedNames(path: string, match: string | null): Promise<FollowedNames> {
  if (!(await isDirectory(path))) return { directory: dirname(path), matches: (name) => name === basename(path) };
  const pattern = match === null ? /^[^.]/ : new RegExp(match);
  return { directory: path, matches: (name) => pattern.test(name) && !isCompressed(name) };
}

async function isDirectory(path: string): Promise<boolean> {
  return await stat(path).then(
    (stats) => stats.isDirectory(),
    () => false,
  );
}

interface WaitOptions {
  readonly clock: Clock;
  readonly waitMs: number;
  readonly signal: AbortSignal;
}

async function untilChange(bell: DirectoryBell, { clock, waitMs, signal }: WaitOptions): Promise<void> {
  if (signal.aborted) return;
  // Not `AbortSignal.any`, with which the generator's signal would keep an entry for each wait.
  const over = new AbortController();
  const end = (): void => over.abort();
  signal.addEventListener('abort', end);
  await Promise.race([clock.wait(waitMs, over.signal).catch(() => {}), bell.rung]);
  signal.removeEventListener('abort', end);
  end();
}

/**
 * How far each file was read: `{ "<device>:<inode>": [position, head, tail] }`. A file that was read to its end and closed also has
 * the time of its last change.
 */
function checkpointOf(places: FilePositions): unknown {
  return Object.fromEntries([...places].map(([identity, place]) => [identity, written(place)]));
}

function written({ position, prints, closedAtMs }: FilePosition): readonly unknown[] {
  return [position, prints?.head ?? null, prints?.tail ?? null, ...(closedAtMs === undefined ? [] : [closedAtMs])];
}

/** Null for the checkpoint of another generator. */
function reachedBy(checkpoint: unknown): TailCheckpoint | null {
  if (typeof checkpoint !== 'object' || checkpoint === null || Array.isArray(checkpoint)) return null;
  const places = new Map<string, FilePosition>();
  for (const [identity, value] of Object.entries(checkpoint)) {
    const place = Array.isArray(value) ? placeOf(value) : null;
    if (place !== null) places.set(identity, place);
  }
  return oldTailCheckpointIn(checkpoint) ?? { places, knowsBackups: true };
}

function placeOf([position, head, tail, closedAtMs]: readonly unknown[]): FilePosition | null {
  if (typeof position !== 'number') return null;
  const prints = typeof head === 'string' && typeof tail === 'string' ? { head, tail } : null;
  return { position, prints, ...(typeof closedAtMs === 'number' ? { closedAtMs } : {}) };
}

/**
 * Signals when something changes in a directory. A signal between `reset` and the wait is not lost: `rung` is already
 * resolved then. Systems drop notifications under load, so the directory is polled as well.
 */
class DirectoryBell {
  readonly #watcher: FSWatcher;
  /** Keeps the process alive in place of chokidar's handles, which we cannot reach to mark them. */
  readonly #keepAlive = markAsOwn(new MessageChannel().port1);
  #rung: Promise<void> = Promise.resolve();
  #ring: () => void = () => {};

  private constructor(watcher: FSWatcher) {
    this.#watcher = watcher;
    this.#keepAlive.ref();
    watcher.on('all', () => this.#ring());
    // A directory that cannot be watched is polled.
    watcher.on('error', () => {});
  }

  /** Resolves once the watch is set. */
  static async at(names: FollowedNames): Promise<DirectoryBell> {
    const { directory } = names;
    // Chokidar tracks each file that is not ignored, and each change of one would start a scan.
    const ignored = (path: string): boolean => {
      const isInside = resolve(path) !== directory && resolve(path, '..') === directory;
      return isInside && !isLogOrBackup(names, basename(path));
    };
    // On Windows, a watcher fails when its directory is removed, and chokidar catches that only for a persistent one.
    const watcher = watch(directory, {
      depth: 0,
      ignored,
      ignoreInitial: true,
      persistent: process.platform === 'win32',
    });
    const bell = new DirectoryBell(watcher);
    await new Promise<void>((resolve) => {
      watcher.once('ready', resolve);
      watcher.once('error', () => resolve());
    });
    return bell;
  }

  /** Resolves at the first change since the last `reset`. */
  get rung(): Promise<void> {
    return this.#rung;
  }

  reset(): void {
    this.#rung = new Promise((resolve) => {
      this.#ring = resolve;
    });
  }

  close(): Promise<void> {
    this.#keepAlive.close();
    return this.#watcher.close();
  }
}
