/**
 * A disk with folders, hard links and a capacity. A power cut keeps what was synced, some sectors of the rest (support/crash-disk.ts),
 * and the oldest of the changes to folders since the last sync of one.
 */

import { basename, dirname } from 'node:path';
import { Bytes, type Chance, type Change, Inode } from '../../support/crash-disk.ts';
import type { Disk } from './contracts.ts';

export const BLOCK_BYTES = 4096;

const MESSAGES = {
  EBADF: 'bad file descriptor',
  EEXIST: 'file already exists',
  EINVAL: 'invalid argument',
  EIO: 'i/o error',
  EISDIR: 'illegal operation on a directory',
  ENOENT: 'no such file or directory',
  ENOSPC: 'no space left on device',
  ENOTDIR: 'not a directory',
  ENOTEMPTY: 'directory not empty',
  ESRCH: 'no such process',
};

export function systemError(code: keyof typeof MESSAGES, syscall: string, path = ''): Error {
  return Object.assign(new Error(`${code}: ${MESSAGES[code]}, ${syscall} '${path}'`), { code, syscall, path });
}

export class Node {
  readonly ino: number;
  mode: number;
  mtimeMs = 0;
  birthtimeMs = 0;
  /** Its names and open descriptors. Without any, it takes no space. */
  uses = 0;

  constructor(ino: number, mode: number) {
    this.ino = ino;
    this.mode = mode;
  }
}

export class File extends Node {
  content = new Bytes();
  readonly platter = new Inode();
}

export class Folder extends Node {
  entries = new Map<string, Node>();
  readonly durable = new Map<string, Node>();
}

/** A null node removes the name. */
type Naming = readonly [folder: Folder, name: string, node: Node | null];

const blocksOf = (bytes: number): number => Math.ceil(bytes / BLOCK_BYTES) * BLOCK_BYTES;

export class WorldDisk implements Disk {
  capacityBytes = 64 * 2 ** 30;
  othersBytes = 0;
  usedBytes = 0;
  readonly #root = new Folder(1, 0o755);
  readonly #written = new Map<string, number>();
  /** Each entry is atomic. */
  #journal: (readonly Naming[])[] = [];
  #inodes = 1;

  get freeBytes(): number {
    return Math.max(0, this.capacityBytes - this.othersBytes - this.usedBytes);
  }

  /** @param path  absolute and normalized, as in all methods */
  at(path: string): Node | undefined {
    let node: Node | undefined = this.#root;
    for (const name of path.split('/'))
      if (name !== '') node = node instanceof Folder ? node.entries.get(name) : undefined;
    return node;
  }

  create<Kind extends Node>(Kind: new (ino: number, mode: number) => Kind, path: string, mode: number): Kind {
    const node = new Kind(++this.#inodes, mode);
    this.link(path, node);
    return node;
  }

  makeFolders(path: string, mode = 0o700): void {
    if (this.at(path) !== undefined) return;
    this.makeFolders(dirname(path), mode);
    this.create(Folder, path, mode);
  }

  link(path: string, node: Node): void {
    if (this.at(path) !== undefined) throw systemError('EEXIST', 'open', path);
    this.#name([this.#naming(path, node)]);
  }

  rename(from: string, to: string): void {
    const [node, old] = [this.at(from), this.at(to)];
    if (node === undefined) throw systemError('ENOENT', 'rename', from);
    if (old instanceof Folder && old.entries.size > 0) throw systemError('ENOTEMPTY', 'rename', to);
    if (node !== old) this.#name([this.#naming(to, node), this.#naming(from, null)]);
  }

  remove(path: string): void {
    const node = this.at(path);
    if (node instanceof Folder) for (const name of [...node.entries.keys()]) this.remove(`${path}/${name}`);
    if (node !== undefined) this.#name([this.#naming(path, null)]);
  }

  use(node: Node, count: 1 | -1): void {
    node.uses += count;
    if (node instanceof File && node.uses === (count === 1 ? 1 : 0))
      this.usedBytes += count * blocksOf(node.content.size);
  }

  /** @returns how many bytes fit @throws ENOSPC if none does */
  write(file: File, path: string, position: number, source: Uint8Array): number {
    const room = blocksOf(file.content.size) + this.freeBytes - (this.freeBytes % BLOCK_BYTES) - position;
    if (room <= 0 && source.length > 0) throw systemError('ENOSPC', 'write', path);
    const bytes = Buffer.from(source.subarray(0, room));
    this.change(file, { position, bytes });
    this.#written.set(path, (this.#written.get(path) ?? 0) + bytes.length);
    return bytes.length;
  }

  change(file: File, change: Change): void {
    this.usedBytes -= blocksOf(file.content.size);
    file.content.apply(change);
    file.platter.change(change);
    this.usedBytes += blocksOf(file.content.size);
  }

  /** @returns a function that ends the sync */
  beginSync(node: Node): () => void {
    if (node instanceof File) return node.platter.beginSync();
    const last = this.#journal.at(-1);
    return () => this.#commit(last === undefined ? 0 : this.#journal.indexOf(last) + 1);
  }

  sync(node: Node = this.#root): void {
    this.beginSync(node)();
  }

  cutPower(chance: Chance): void {
    this.#commit(chance.below(this.#journal.length + 1));
    this.#journal = [];
    this.usedBytes = 0;
    const seen = new Set<Node>();
    const recover = (node: Node): void => {
      if (!seen.has(node)) {
        seen.add(node);
        node.uses = 0;
        if (node instanceof Folder) node.entries = new Map(node.durable);
        if (node instanceof Folder) node.entries.forEach(recover);
        if (node instanceof File) recoverFile(node, chance);
      }
      this.use(node, 1);
    };
    recover(this.#root);
  }

  writtenBytes(paths: RegExp): number {
    return [...this.#written].reduce((sum, [path, bytes]) => sum + (paths.test(path) ? bytes : 0), 0);
  }

  find(text: string): string[] {
    return [...this.walk('')].flatMap(([path, node]) =>
      node instanceof File && node.content.view.includes(text) ? path : [],
    );
  }

  copyTo(other: Disk, from: string, to: string): void {
    if (!(other instanceof WorldDisk)) throw new TypeError('expected a simulated disk');
    for (const [path, node] of [...this.walk(from)]) {
      const target = to + path.slice(from.length);
      other.makeFolders(node instanceof File ? dirname(target) : target);
      if (!(node instanceof File)) continue;
      const copy = other.create(File, target, node.mode);
      other.change(copy, { position: 0, bytes: Buffer.from(node.content.view) });
      other.sync(copy);
    }
    other.sync();
  }

  *walk(path: string): Generator<readonly [string, Node]> {
    const node = this.at(path);
    if (node !== undefined) yield [path, node];
    if (node instanceof Folder) for (const name of node.entries.keys()) yield* this.walk(`${path}/${name}`);
  }

  #naming(path: string, node: Node | null): Naming {
    const folder = this.at(dirname(path));
    if (!(folder instanceof Folder)) throw systemError(folder === undefined ? 'ENOENT' : 'ENOTDIR', 'open', path);
    return [folder, basename(path), node];
  }

  #name(namings: readonly Naming[]): void {
    for (const [folder, name, node] of namings) {
      const old = folder.entries.get(name);
      if (node !== null) this.use(node, 1);
      if (old !== undefined) this.use(old, -1);
      setName(folder.entries, name, node);
    }
    this.#journal.push(namings);
  }

  #commit(count: number): void {
    for (const [folder, name, node] of this.#journal.splice(0, count).flat()) setName(folder.durable, name, node);
  }
}

function setName(entries: Map<string, Node>, name: string, node: Node | null): void {
  if (node === null) entries.delete(name);
  else entries.set(name, node);
}

function recoverFile(file: File, chance: Chance): void {
  file.platter.crash(chance);
  file.content = new Bytes();
  file.content.apply({ position: 0, bytes: file.platter.durable.view });
}
