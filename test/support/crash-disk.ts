/**
 * A disk in a machine that loses power. Synced data survives. Of unsynced data, a random subset of sectors survives,
 * and of a directory's changes, a random prefix. Files opened before the crash only return errors afterwards. All
 * randomness comes from the seed.
 */

import { memoryFileSystem } from '../../runtime/events/storage/segments/memory-file-system.ts';
import type { FileSystem, SyncCallback } from '../../runtime/kit/files/file-system.ts';

const SECTOR = 512;

/** Where chance comes from: the simulation's generator, for instance. */
export interface Chance {
  /** 0 … count-1. */
  below(count: number): number;
  chance(probability: number): boolean;
}

export interface Change {
  readonly position: number;
  /** Null: the file was cut at `position`. */
  readonly bytes: Buffer | null;
}

/** The content of a file. */
export class Bytes {
  size = 0;
  /** Zeros from `size` on. */
  #room = Buffer.alloc(0);

  get view(): Buffer {
    return this.#room.subarray(0, this.size);
  }

  apply({ position, bytes }: Change): void {
    const size = bytes === null ? position : Math.max(this.size, position + bytes.length);
    if (size > this.#room.length) this.#room = Buffer.concat([this.view], Math.max(size, 2 * this.size));
    if (size < this.size) this.#room.fill(0, size, this.size);
    bytes?.copy(this.#room, position);
    this.size = size;
  }
}

/** A file as it is on the platter, and what has not got there yet. */
export class Inode {
  readonly durable = new Bytes();
  #pending: Change[] = [];

  change(change: Change): void {
    this.#pending.push(change);
  }

  /** What is written while a sync is under way is not part of it. @returns a function that ends the sync */
  beginSync(): () => void {
    const last = this.#pending.at(-1);
    return () => {
      const count = last === undefined ? 0 : this.#pending.indexOf(last) + 1;
      for (const change of this.#pending.splice(0, count)) this.durable.apply(change);
    };
  }

  crash(prng: Chance): void {
    for (const { position, bytes } of this.#pending) {
      if (bytes === null) {
        if (prng.chance(0.5)) this.durable.apply({ position, bytes });
        continue;
      }
      const fate = prng.below(3);
      for (let at = 0; at < bytes.length;) {
        const end = Math.min(bytes.length, at + SECTOR - ((position + at) % SECTOR));
        const isKept = fate === 0 || (fate === 1 && prng.chance(0.5));
        if (isKept) this.durable.apply({ position: position + at, bytes: bytes.subarray(at, end) });
        at = end;
      }
    }
    this.#pending = [];
  }
}

type Entries = Map<string, Inode>;

export class CrashDisk {
  /** Changes made and syncs begun so far: the points at which a crash can come. */
  steps = 0;
  /** The crash comes when this many steps were made. */
  crashAt = Number.POSITIVE_INFINITY;
  readonly #prng: Chance;
  #durable: Entries = new Map();
  /** Names as the running machine sees them, and the changes that are not durable. */
  #names: Entries = new Map();
  #renames: ((entries: Entries) => void)[] = [];
  #cache = memoryFileSystem();
  #isDown = false;

  constructor(prng: Chance) {
    this.#prng = prng;
  }

  get isDown(): boolean {
    return this.#isDown;
  }

  /** The machine starts again, with what the disk kept. */
  restart(): void {
    const kept = this.#renames.slice(0, this.#prng.below(this.#renames.length + 1));
    for (const change of kept) change(this.#durable);
    this.#renames = [];
    for (const inode of new Set([...this.#durable.values(), ...this.#names.values()])) inode.crash(this.#prng);
    this.#names = new Map(this.#durable);
    this.#cache = memoryFileSystem();
    for (const [path, inode] of this.#names) {
      const fd = this.#cache.open(path, 'create');
      this.#cache.write(fd, inode.durable.view, 0, inode.durable.size, 0);
      this.#cache.close(fd);
    }
    this.#isDown = false;
    this.crashAt = Number.POSITIVE_INFINITY;
  }

  /** The files until the machine goes down. Call it again after each start. */
  files(): FileSystem {
    const cache = this.#cache;
    const inodes = new Map<number, Inode>();
    const inodeOf = (fd: number): Inode => inodes.get(fd) ?? down();
    const check = (): void => {
      if (this.#isDown || cache !== this.#cache) down();
    };
    const step = (): void => {
      check();
      this.steps += 1;
      this.#isDown = this.steps >= this.crashAt;
    };
    const change = (apply: (entries: Entries) => void): void => {
      apply(this.#names);
      this.#renames.push(apply);
    };
    const later = (callback: SyncCallback, act: () => void): void => {
      setImmediate(() => {
        try {
          check();
          act();
        } catch (error) {
          callback(error instanceof Error ? error : new Error(String(error)));
          return;
        }
        callback(null);
      });
    };
    const syncNames = (): void => {
      for (const apply of this.#renames) apply(this.#durable);
      this.#renames = [];
    };
    return {
      ...cache,
      open: (path, mode) => {
        check();
        if (mode === 'create') step();
        const fd = cache.open(path, mode);
        const inode = mode === 'create' ? new Inode() : (this.#names.get(path) ?? down());
        inodes.set(fd, inode);
        if (mode === 'create') change((entries) => void entries.set(path, inode));
        return fd;
      },
      read: (fd, target, offset, length, position) => {
        check();
        return cache.read(fd, target, offset, length, position);
      },
      write: (fd, source, offset, length, position) => {
        step();
        const bytes = Buffer.from(source.subarray(offset, offset + length));
        inodeOf(fd).change({ position, bytes });
        return cache.write(fd, source, offset, length, position);
      },
      truncate: (fd, size) => {
        step();
        inodeOf(fd).change({ position: size, bytes: null });
        cache.truncate(fd, size);
      },
      datasync: (fd, callback) => {
        step();
        later(callback, inodeOf(fd).beginSync());
      },
      datasyncSync: (fd) => {
        step();
        inodeOf(fd).beginSync()();
      },
      syncDirectory: (_path, callback) => {
        step();
        later(callback, syncNames);
      },
      syncDirectorySync: () => {
        step();
        syncNames();
      },
      rename: (from, to) => {
        step();
        cache.rename(from, to);
        change((entries) => {
          const inode = entries.get(from);
          if (inode === undefined) return;
          entries.set(to, inode);
          entries.delete(from);
        });
      },
      remove: (path) => {
        check();
        if (!cache.exists(path)) return;
        step();
        cache.remove(path);
        change((entries) => void entries.delete(path));
      },
    };
  }
}

function down(): never {
  throw Object.assign(new Error('EIO: the machine is down'), { code: 'EIO' });
}
