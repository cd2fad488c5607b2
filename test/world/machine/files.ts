/** A thread's `node:fs` and `node:fs/promises` on a simulated disk, as far as the product uses them. It never reaches a real file. */

import { constants } from 'node:fs';
import { posix } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { WorldClock } from './clock.ts';
import type { Thread } from './contracts.ts';
import { BLOCK_BYTES, File, Folder, type Node, systemError, type WorldDisk } from './disk.ts';

export const WORKING_DIRECTORY = '/world/app';

const { O_APPEND, O_CREAT, O_EXCL, O_TRUNC, S_IFDIR, S_IFREG } = constants;
const FLAGS: Readonly<Record<string, number>> = { w: O_CREAT | O_TRUNC, a: O_CREAT | O_APPEND, x: O_EXCL };
export const USER_ID = 1000;

type Path = string | URL;
type Callback = (error: unknown, result?: unknown) => void;

interface Descriptor {
  readonly node: Node;
  readonly path: string;
  position: number;
  /** Each write goes to the file's end, also after a truncation. */
  readonly appends: boolean;
}

interface WriteOptions {
  readonly flag?: string;
  readonly mode?: number;
  readonly flush?: boolean;
}

export interface FilesParts {
  readonly thread: Thread;
  readonly clock: WorldClock;
  readonly disk: WorldDisk;
  /** How long a sync takes. */
  readonly syncMs: number;
  /** The text of a file or link that is not on the disk, such as those in `/proc`. */
  readonly special: (path: string) => string | undefined;
}

/** Each method is the function of `node:fs` with `Sync` after its name. */
class Calls {
  readonly #parts: FilesParts;
  readonly #open = new Map<number, Descriptor>();
  #descriptors = 2;

  constructor(parts: FilesParts) {
    this.#parts = parts;
    parts.thread.onEnd(() => {
      for (const { node } of this.#open.values()) parts.disk.use(node, -1);
    });
  }

  exists(path: Path): boolean {
    return this.#disk.at(absolute(path)) !== undefined;
  }

  access(path: Path): void {
    this.#node(path, 'access');
  }

  realpath(path: Path): string {
    this.#node(path, 'lstat');
    return absolute(path);
  }

  readlink(path: Path): string {
    return this.#parts.special(absolute(path)) ?? raise(systemError('ENOENT', 'readlink', absolute(path)));
  }

  stat(path: Path, options: { readonly throwIfNoEntry?: boolean; readonly bigint?: boolean } = {}): object | undefined {
    if (options.throwIfNoEntry === false && !this.exists(path)) return undefined;
    return statsOf(this.#node(path, 'stat'), options.bigint);
  }

  lstat(path: Path, options = {}): object | undefined {
    return this.stat(path, options);
  }

  fstat(fd: number): object {
    return statsOf(this.#descriptor(fd).node);
  }

  statfs(path: Path): object {
    this.#node(path, 'statfs');
    const { capacityBytes, freeBytes } = this.#disk;
    const [blocks, bavail] = [capacityBytes, freeBytes].map((bytes) => Math.floor(bytes / BLOCK_BYTES));
    return { type: 0xef53, frsize: BLOCK_BYTES, blocks, bfree: bavail, bavail };
  }

  readdir(path: Path, { withFileTypes = false } = {}): unknown[] {
    const node = this.#node(path, 'scandir');
    if (!(node instanceof Folder)) throw systemError('ENOTDIR', 'scandir', absolute(path));
    const entries = [...node.entries].sort(([a], [b]) => (a < b ? -1 : 1));
    return entries.map(([name, child]) => (withFileTypes ? { name, ...kindOf(child) } : name));
  }

  mkdir(path: Path, options: number | { readonly recursive?: boolean; readonly mode?: number } = {}): void {
    const { recursive = false, mode = 0o755 } = typeof options === 'number' ? { mode: options } : options;
    if (recursive) this.#step().makeFolders(absolute(path), mode);
    else this.#step().create(Folder, absolute(path), mode);
  }

  mkdtemp(prefix: string): string {
    const path = prefix + this.#parts.clock.chance.next().toString(36);
    this.mkdir(path, 0o700);
    return path;
  }

  chmod(path: Path, mode: number): void {
    this.#node(path, 'chmod').mode = mode;
  }

  utimes(path: Path, _accessed: unknown, changed: number | Date): void {
    this.#node(path, 'utime').mtimeMs = typeof changed === 'number' ? changed * 1000 : changed.getTime();
  }

  link(from: Path, to: Path): void {
    this.#step().link(absolute(to), this.#node(from, 'link'));
  }

  rename(from: Path, to: Path): void {
    this.#step().rename(absolute(from), absolute(to));
  }

  unlink(path: Path): void {
    this.rm(path);
  }

  rmdir(path: Path): void {
    if (this.readdir(path).length > 0) throw systemError('ENOTEMPTY', 'rmdir', absolute(path));
    this.rm(path, { recursive: true });
  }

  rm(path: Path, { force = false, recursive = false } = {}): void {
    if (force && !this.exists(path)) return;
    if (this.#node(path, 'unlink') instanceof Folder && !recursive) throw systemError('EISDIR', 'rm', absolute(path));
    this.#step().remove(absolute(path));
  }

  open(given: Path, flags: string | number = 'r', mode = 0o644): number {
    const path = absolute(given);
    const bits = typeof flags === 'number' ? flags : [...flags].reduce((all, flag) => all | (FLAGS[flag] ?? 0), 0);
    const isNew = (bits & O_EXCL) !== 0 || ((bits & O_CREAT) !== 0 && !this.exists(path));
    const node = isNew ? this.#step().create(File, path, mode) : this.#node(path, 'open');
    if (isNew) node.birthtimeMs = node.mtimeMs = this.#parts.thread.now();
    const fd = ++this.#descriptors;
    this.#disk.use(node, 1);
    this.#open.set(fd, { node, path, position: 0, appends: (bits & O_APPEND) !== 0 });
    if (bits & O_TRUNC && !isNew) this.ftruncate(fd);
    return fd;
  }

  close(fd: number): void {
    this.#disk.use(this.#descriptor(fd).node, -1);
    this.#open.delete(fd);
  }

  read(fd: number, target: Uint8Array, offset: number, length: number, position: number | null): number {
    const descriptor = this.#descriptor(fd);
    const start = position ?? descriptor.position;
    const bytes = this.#file(fd).content.view.subarray(start, start + length);
    target.set(bytes, offset);
    if (position === null) descriptor.position += bytes.length;
    return bytes.length;
  }

  write(fd: number, source: Uint8Array, offset = 0, length = source.length - offset, position?: number | null): number {
    const [descriptor, file] = [this.#descriptor(fd), this.#file(fd)];
    const bytes = source.subarray(offset, offset + length);
    if (descriptor.appends) descriptor.position = this.#sizeOf(file);
    const count = this.#step().write(file, descriptor.path, position ?? descriptor.position, bytes);
    if (typeof position !== 'number') descriptor.position += count;
    file.mtimeMs = this.#parts.thread.now();
    return count;
  }

  ftruncate(fd: number, size = 0): void {
    this.#step().change(this.#file(fd), { position: size, bytes: null });
    this.#file(fd).mtimeMs = this.#parts.thread.now();
  }

  fsync(fd: number): void {
    this.beginSync(fd)();
    this.#parts.clock.nowMs += this.#parts.syncMs;
  }

  fdatasync(fd: number): void {
    this.fsync(fd);
  }

  beginSync(fd: number): () => void {
    return this.#step().beginSync(this.#descriptor(fd).node);
  }

  readFile(path: Path, options?: BufferEncoding | { readonly encoding?: BufferEncoding }): string | Buffer {
    const encoding = typeof options === 'string' ? options : options?.encoding;
    const special = this.#parts.special(absolute(path));
    const bytes = Buffer.from(special ?? this.#with(this.open(path), (fd) => this.#file(fd).content.view));
    return encoding === undefined ? bytes : bytes.toString(encoding);
  }

  writeFile(path: Path | number, data: string | Uint8Array, { flag = 'w', mode, flush }: WriteOptions = {}): void {
    const bytes = Buffer.from(data);
    const write = (fd: number): void => {
      for (let done = 0; done < bytes.length;) done += this.write(fd, bytes, done);
      if (flush) this.fsync(fd);
    };
    if (typeof path === 'number') write(path);
    else this.#with(this.open(path, flag, mode), write);
  }

  appendFile(path: Path, data: string | Uint8Array): void {
    this.writeFile(path, data, { flag: 'a' });
  }

  /** The task that was running when its thread ended goes on, but can do nothing. */
  get #disk(): WorldDisk {
    return this.#parts.thread.isAlive ? this.#parts.disk : raise(systemError('EIO', 'any'));
  }

  #step(): WorldDisk {
    const { isAlive, computer } = this.#parts.thread;
    if (isAlive) computer.beforeStep?.();
    return this.#disk;
  }

  #node(path: Path, syscall: string): Node {
    return this.#disk.at(absolute(path)) ?? raise(systemError('ENOENT', syscall, absolute(path)));
  }

  #sizeOf(node: Node): number {
    return node instanceof File ? node.content.size : 0;
  }

  #descriptor(fd: number): Descriptor {
    return this.#open.get(fd) ?? raise(systemError('EBADF', 'fstat'));
  }

  #file(fd: number): File {
    const { node, path } = this.#descriptor(fd);
    return node instanceof File ? node : raise(systemError('EISDIR', 'read', path));
  }

  #with<Result>(fd: number, act: (fd: number) => Result): Result {
    try {
      return act(fd);
    } finally {
      this.close(fd);
    }
  }
}

export function filesOf(parts: FilesParts): { readonly promises: object } {
  const { thread, clock, syncMs } = parts;
  const calls = new Calls(parts);
  const names = Object.getOwnPropertyNames(Calls.prototype).filter((name) => name !== 'constructor');
  const now = (name: string, args: readonly unknown[]): unknown => Reflect.apply(Reflect.get(calls, name), calls, args);
  const later = (name: string, args: readonly unknown[]): Promise<unknown> => {
    const isSync = name === 'fsync' || name === 'fdatasync';
    return (async () => {
      const act = isSync ? calls.beginSync(Number(args[0])) : () => now(name, args);
      await thread.sleep((isSync ? syncMs : 0.02) * (1 + clock.chance.skewed(0, 20)));
      return act();
    })();
  };
  const withCallback = (name: string, args: unknown[]): void => {
    const callback = args.pop() as Callback;
    later(name, args).then((result) => callback(null, result), callback);
  };
  const each = (suffix: string, call: (name: string, args: unknown[]) => unknown): object =>
    Object.fromEntries(names.map((name) => [name + suffix, (...args: unknown[]) => call(name, args)]));
  const open = async (...args: unknown[]) => handleOf(Number(await later('open', args)), later);
  const promises = { ...each('', later), open, constants };
  return Object.assign({ promises, constants }, each('Sync', now), each('', withCallback));
}

function handleOf(fd: number, later: (name: string, args: readonly unknown[]) => Promise<unknown>): object {
  return {
    fd,
    read: async (...args: unknown[]) => ({ bytesRead: await later('read', [fd, ...args]), buffer: args[0] }),
    write: async (...args: unknown[]) => ({ bytesWritten: await later('write', [fd, ...args]) }),
    writeFile: (data: unknown) => later('writeFile', [fd, data]),
    appendFile: (data: unknown) => later('appendFile', [fd, data]),
    truncate: (size: number) => later('ftruncate', [fd, size]),
    stat: () => later('fstat', [fd]),
    sync: () => later('fsync', [fd]),
    datasync: () => later('fsync', [fd]),
    close: () => later('close', [fd]),
    [Symbol.asyncDispose]: () => later('close', [fd]),
  };
}

function absolute(path: Path): string {
  // Most paths are normalized already, and `resolve` is slow.
  if (typeof path === 'string' && /^(\/[^/.][^/]*)+$/.test(path)) return path;
  return posix.resolve(WORKING_DIRECTORY, typeof path === 'string' ? path : fileURLToPath(path));
}

function kindOf(node: Node): object {
  return { isFile: () => node instanceof File, isDirectory: () => node instanceof Folder, isSymbolicLink: () => false };
}

function statsOf(node: Node, isBig = false): object {
  const { ino, mtimeMs, birthtimeMs } = node;
  const size = node instanceof File ? node.content.size : BLOCK_BYTES;
  const mode = node.mode | (node instanceof File ? S_IFREG : S_IFDIR);
  const numbers = { dev: 1, ino, uid: USER_ID, mode, size, mtimeMs, birthtimeMs };
  if (!isBig) return Object.assign(numbers, kindOf(node));
  const all = Object.entries({ ...numbers, mtimeNs: mtimeMs * 1e6, birthtimeNs: birthtimeMs * 1e6 });
  return { ...Object.fromEntries(all.map(([name, value]) => [name, BigInt(Math.floor(value))])), ...kindOf(node) };
}

function raise(error: Error): never {
  throw error;
}
