/**
 * A file system in memory, for ensembles without a data directory. Writes are durable at once, until the process ends. Files grow by
 * pages, so that a large one is never copied, and a small one takes little memory. A removed file can be read while it is open.
 */

import type { FileSystem, SyncCallback } from '../../../kit/files/file-system.ts';

const PAGE_BYTES = 64 << 10;
const NOTHING = Buffer.alloc(0);

class MemoryFile {
  size = 0;
  readonly #pages: Buffer[] = [];

  read(target: Uint8Array, offset: number, length: number, position: number): number {
    const count = Math.max(Math.min(length, this.size - position), 0);
    for (let done = 0; done < count;) {
      const { page, at, part } = this.#pageOf(position + done, count - done);
      target.set(page.subarray(at, at + part), offset + done);
      done += part;
    }
    return count;
  }

  write(source: Uint8Array, offset: number, length: number, position: number): number {
    for (let done = 0; done < length;) {
      const { page, at, part } = this.#pageOf(position + done, length - done);
      page.set(source.subarray(offset + done, offset + done + part), at);
      done += part;
    }
    this.size = Math.max(this.size, position + length);
    return length;
  }

  copy(): Uint8Array {
    const bytes = new Uint8Array(this.size);
    this.read(bytes, 0, this.size, 0);
    return bytes;
  }

  truncate(size: number): void {
    const count = Math.ceil(size / PAGE_BYTES);
    this.#pages.length = Math.min(this.#pages.length, count);
    const last = this.#pages[count - 1];
    if (size < this.size && size % PAGE_BYTES !== 0) last?.fill(0, Math.min(size % PAGE_BYTES, last.length));
    this.size = size;
  }

  /** The page of a position, with room for as many of `length` bytes as belong to it. */
  #pageOf(position: number, length: number): { readonly page: Buffer; readonly at: number; readonly part: number } {
    const index = Math.floor(position / PAGE_BYTES);
    const at = position % PAGE_BYTES;
    const part = Math.min(length, PAGE_BYTES - at);
    while (this.#pages.length <= index) this.#pages.push(NOTHING);
    const page = this.#pages[index] as Buffer;
    if (page.length >= at + part) return { page, at, part };
    const larger = Buffer.alloc(Math.min(Math.max(at + part, page.length * 2), PAGE_BYTES));
    larger.set(page);
    this.#pages[index] = larger;
    return { page: larger, at, part };
  }
}

/** The content of each file, by path. */
export type FileImage = Readonly<Record<string, Uint8Array>>;

export function memoryFileSystem(): FileSystem {
  return filesFromImage({});
}

/** Begins with these files. Its `image` is a copy of all files at that moment. */
export function filesFromImage(image: FileImage): FileSystem & { image(): FileImage } {
  const files = new Map<string, MemoryFile>();
  const directories = new Set<string>();
  const open = new Map<number, MemoryFile>();
  let lastFd = 0;
  const opened = (fd: number): MemoryFile => open.get(fd) ?? fail('EBADF', `descriptor ${fd}`);
  const succeed = (callback: SyncCallback): void => queueMicrotask(() => callback(null));
  const makeDirectory = (path: string): void => {
    for (let at = path; at !== ''; at = dirOf(at)) directories.add(at);
  };
  for (const [path, bytes] of Object.entries(image)) {
    const file = new MemoryFile();
    file.write(bytes, 0, bytes.length, 0);
    files.set(path, file);
    makeDirectory(dirOf(path));
  }
  return {
    image: () => Object.fromEntries(Array.from(files, ([path, file]) => [path, file.copy()])),
    open(path, mode) {
      if (mode === 'create' && files.has(path)) fail('EEXIST', path);
      const file = mode === 'create' ? new MemoryFile() : (files.get(path) ?? fail('ENOENT', path));
      files.set(path, file);
      lastFd += 1;
      open.set(lastFd, file);
      return lastFd;
    },
    close: (fd) => void (open.delete(fd) || fail('EBADF', `descriptor ${fd}`)),
    read: (fd, target, offset, length, position) => opened(fd).read(target, offset, length, position),
    write: (fd, source, offset, length, position) => opened(fd).write(source, offset, length, position),
    truncate: (fd, size) => opened(fd).truncate(size),
    size: (fd) => opened(fd).size,
    datasync: (_fd, callback) => succeed(callback),
    datasyncSync: (fd) => void opened(fd),
    syncDirectory: (_path, callback) => succeed(callback),
    syncDirectorySync: () => undefined,
    rename(from, to) {
      files.set(to, files.get(from) ?? fail('ENOENT', from));
      files.delete(from);
    },
    remove: (path) => void files.delete(path),
    removeTree(path, callback) {
      for (const name of files.keys()) if (name.startsWith(`${path}/`)) files.delete(name);
      for (const name of directories) if (name === path || name.startsWith(`${path}/`)) directories.delete(name);
      succeed(callback);
    },
    list: (path) => [...files.keys()].filter((name) => dirOf(name) === path).map((name) => name.slice(path.length + 1)),
    exists: (path) => files.has(path) || directories.has(path),
    makeDirectory,
    makeUnsyncedDirectory: makeDirectory,
  };
}

function dirOf(path: string): string {
  return path.slice(0, path.lastIndexOf('/'));
}

function fail(code: string, what: string): never {
  throw Object.assign(new Error(`${code}: ${what}`), { code });
}
