/**
 * The `file` handler: appends events to a file, one JSON object per line, and rotates it by size and age.
 *
 *     { "use": "file", "options": { "file": "./archive/orders.ndjson", "part": "data" } }
 *
 * A batch is on disk before it counts as handled. Delivery is at least once: after a crash, the last batch may be written again with the
 * same ids, and one line may be incomplete. Rotated files are named `<file>.1`, `<file>.2` …, where 1 is the newest. If another program
 * moves, removes or truncates the file, the next batch starts a new one. Only one thread may write to a file. While the disk is full,
 * events wait without using up attempts. The file can also be a named pipe or a device.
 *
 * Only you can read a new file or folder. To let a group read new files, give it their folder, with `chmod 2750`. A file that exists keeps
 * its mode.
 */

import { type FileHandle, mkdir, open, rename, rm, stat } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import {
  type Clock,
  type CloudEvent,
  defineHandler,
  fields,
  hasCode,
  isError,
  NonRetryableError,
  number,
  optional,
  partOf,
  text,
  UnavailableError,
} from 'threadkeeper/plugin';

const options = fields({
  /** Path of the file, relative to the configuration file. Its directory is created if necessary. */
  file: text(),
  /** Part of the event to write. By default, the whole event. An event that has data, but not this part, becomes a dead letter. */
  part: optional(text()),
  /** Size at which the file is rotated. */
  bytesMax: number({ min: 1, whole: true, otherwise: 64 * 1024 * 1024 }),
  /** Age at which the file is rotated. */
  ageMsMax: optional(number({ min: 1, whole: true })),
  /** Number of rotated files to keep. Older ones are deleted. By default, all are kept. */
  keep: optional(number({ min: 0, max: 10_000, whole: true })),
});

type Options = NonNullable<(typeof options)['~standard']['types']>['output'];
type RotationRules = Omit<Options, 'file' | 'part'>;

/** Errors that are not the event's fault, and that clear once space is freed or the disk is remounted. */
const TEMPORARY = new Set<unknown>(['ENOSPC', 'EDQUOT', 'EMFILE', 'ENFILE', 'EROFS', 'ESTALE']);

export default defineHandler({
  name: 'file',
  options,
  create({ file, part, ...rules }, { directory, clock }) {
    const output = new RotatingFile(resolve(directory, file), rules, clock);
    return {
      async handleBatch(events) {
        const lines = events.map((event) => `${JSON.stringify(part === null ? event : partToWrite(event, part))}\n`);
        await output.append(Buffer.from(lines.join(''))).catch((cause: unknown) => {
          if (!(isError(cause) && 'code' in cause && TEMPORARY.has(cause.code))) throw cause;
          throw new UnavailableError(`${file}: ${cause.message}`, { cause });
        });
        return undefined;
      },
      close: () => output.close(),
    };
  },
});

/** @throws NonRetryableError if the line would lose the event's data */
function partToWrite(event: CloudEvent, part: string): unknown {
  const value = partOf(event, part);
  if (value !== undefined || (event.data ?? event.data_base64) === undefined) return value ?? null;
  throw new NonRetryableError(`event ${event.id} has no ${part} to write`);
}

const NEWLINE = 0x0a;

interface OpenFile {
  readonly handle: FileHandle;
  /** When its first line was written, in elapsed time, as far as this process knows. */
  readonly sinceMs: number;
}

/**
 * Owns one file that grows at its end, and rotates it by size and age.
 *
 * An append opens the file if necessary, also when its name now belongs to another file, and ends a line that a crash cut off. One
 * append at a time, each synced. An append that fails, because the disk is full for instance, is removed again, so that the next one
 * begins on a new line.
 */
class RotatingFile {
  readonly #path: string;
  readonly #rules: RotationRules;
  readonly #clock: Clock;
  #file: OpenFile | null = null;

  constructor(path: string, rules: RotationRules, clock: Clock) {
    this.#path = path;
    this.#rules = rules;
    this.#clock = clock;
  }

  /** Resolves when the bytes, whole lines, are on disk. Rejects with the system's error, having written nothing. */
  async append(bytes: Buffer): Promise<void> {
    let file = await this.#current();
    const stats = await file.handle.stat();
    // A pipe or a device can be neither synced nor cut.
    if (!stats.isFile()) return await file.handle.appendFile(bytes);
    let { size } = stats;
    if (this.#isDue(file, size, bytes.length)) {
      await this.#rotate();
      file = await this.#current();
      size = 0;
    }
    try {
      await file.handle.appendFile(bytes);
      await file.handle.datasync();
    } catch (error) {
      await file.handle.truncate(size);
      throw error;
    }
  }

  async close(): Promise<void> {
    await this.#file?.handle.close();
    this.#file = null;
  }

  #isDue({ sinceMs }: OpenFile, bytes: number, more: number): boolean {
    const { bytesMax, ageMsMax } = this.#rules;
    return (
      bytes > 0 && (bytes + more > bytesMax || (ageMsMax !== null && this.#clock.elapsedMs() - sinceMs >= ageMsMax))
    );
  }

  /** The file that has the name now: other programs may have moved or removed the open one. */
  async #current(): Promise<OpenFile> {
    if (this.#file !== null && !(await isAt(this.#path, this.#file.handle))) await this.close();
    this.#file ??= await this.#open();
    return this.#file;
  }

  async #open(): Promise<OpenFile> {
    const created = await mkdir(dirname(this.#path), { recursive: true, mode: 0o700 });
    const handle = await open(this.#path, 'a+', await modeIn(dirname(this.#path)));
    await syncNames(this.#path, created ?? this.#path);
    const { size, birthtimeMs, mtimeMs } = await handle.stat();
    const elapsedMs = this.#clock.elapsedMs();
    if (size === 0) return { handle, sinceMs: elapsedMs };
    const last = Buffer.alloc(1);
    await handle.read(last, 0, 1, size - 1);
    if (last[0] !== NEWLINE) await handle.appendFile('\n');
    // Not every file system records when a file was created.
    const bornMs = birthtimeMs > 0 ? birthtimeMs : mtimeMs;
    return { handle, sinceMs: elapsedMs - Math.max(0, this.#clock.now() - bornMs) };
  }

  async #rotate(): Promise<void> {
    await this.close();
    const { keep } = this.#rules;
    if (keep === 0) return await rm(this.#path, { force: true });
    // The files move up to the first free number. With `keep`, the last rename replaces the oldest file.
    let last = 1;
    while (last !== keep && (await unlessAbsent(stat(this.#numbered(last)))) !== null) last += 1;
    for (let number = last; number > 1; number -= 1)
      await renameIfThere(this.#numbered(number - 1), this.#numbered(number));
    await renameIfThere(this.#path, this.#numbered(1));
  }

  #numbered(number: number): string {
    return `${this.#path}.${number}`;
  }
}

/** As in the data directory, only the group can get access, and only by a folder that is closed to everybody else. */
async function modeIn(folder: string): Promise<number> {
  const { mode } = await stat(folder);
  return (mode & 0o040) !== 0 && (mode & 0o007) === 0 ? 0o640 : 0o600;
}

/** A power cut loses a new file or folder, unless its parent was synced. @param first  the outermost new one */
async function syncNames(path: string, first: string): Promise<void> {
  for (let name = path; name.length >= first.length && name !== dirname(name); name = dirname(name)) {
    // Not every folder can be synced: those of Windows and of devices, or one that we may only write to.
    const parent = await open(dirname(name), 'r').catch(() => null);
    await parent?.sync().catch(() => undefined);
    await parent?.close();
  }
}

async function isAt(path: string, handle: FileHandle): Promise<boolean> {
  const there = await unlessAbsent(stat(path, { bigint: true }));
  const ours = await handle.stat({ bigint: true });
  return there?.ino === ours.ino && there.dev === ours.dev;
}

async function renameIfThere(from: string, to: string): Promise<void> {
  await unlessAbsent(rename(from, to));
}

/** Null if there is no such file. */
async function unlessAbsent<Result>(work: Promise<Result>): Promise<Result | null> {
  try {
    return await work;
  } catch (error) {
    if (hasCode(error, 'ENOENT')) return null;
    throw error;
  }
}
