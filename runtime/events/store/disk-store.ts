/** The ordered store on an engine: a checked tree, and the queue of its saves. */

import { unwrittenBytesFor } from '../../../core/events/disk/disk-level.ts';
import { CheckedTree, EMPTY_HEAD, type Head, type RecordChanges } from '../../../core/events/store/checked-tree.ts';
import type { KeyRange, OrderedStore } from '../../../core/events/store/ordered-store.ts';
import type { TreeCache } from '../../../core/events/store/store-cache.ts';
import { SerialQueue } from '../../../core/kit/serial-queue.ts';

/** Keeps numbered records. The store makes one asynchronous call at a time, and may read during any of them. */
export interface Engine {
  /** On its disk, as of the last write. Default: plenty. */
  readonly freeBytes?: number;
  read(id: number): string | undefined;
  write(records: RecordChanges): Promise<void>;
  purge(): Promise<void>;
  clear(): Promise<void>;
  close(): void;
}

interface Save {
  readonly records: RecordChanges;
  readonly mark: string;
  bytes: number;
}

const RECORD_BYTES = 64;

function bytesOf(records: RecordChanges): number {
  let bytes = 0;
  for (const text of records.values()) bytes += RECORD_BYTES + (text?.length ?? 0);
  return bytes;
}

function throwClosed(): never {
  throw new Error('the store of keys is closed');
}

export class DiskStore implements OrderedStore {
  mark: string | null;
  readonly #engine: Engine;
  readonly #cache: TreeCache;
  /** Null after `close`. */
  #openTree: CheckedTree | null;
  /** Saves that wait, run or have failed, oldest first. Their records hide the engine's. */
  #unwritten: Save[] = [];
  readonly #queue = new SerialQueue();

  constructor(engine: Engine, head: Head, cache: TreeCache) {
    this.mark = head.mark;
    this.#engine = engine;
    this.#cache = cache;
    this.#openTree = new CheckedTree(head, (id) => this.#read(id), cache);
  }

  get unsavedBytes(): number {
    return this.#unwritten.reduce((sum, { bytes }) => sum + bytes, this.#openTree?.changedBytes ?? 0);
  }

  get growthBytes(): number {
    return this.#openTree?.growthBytes ?? 0;
  }

  get unsavedBytesMax(): number {
    return unwrittenBytesFor(this.#engine.freeBytes ?? Infinity);
  }

  get(key: string): string | null {
    return this.#tree.get(key);
  }

  keys(range: KeyRange): string[] {
    return this.#tree.keys(range);
  }

  set(key: string, value: string | null): void {
    (this.#openTree ?? throwClosed()).set(key, value);
  }

  add(key: string, value: string): boolean {
    return (this.#openTree ?? throwClosed()).add(key, value);
  }

  prepareSave(bytes: number): boolean {
    return this.#tree.prepareChanges(bytes);
  }

  async save(mark: string): Promise<void> {
    const records = this.#tree.takeChanges(mark);
    const save = { records, mark, bytes: bytesOf(records) };
    this.#unwritten.push(save);
    await this.#queue.run(() => this.#writeUpTo(save));
  }

  async purge(): Promise<void> {
    if (this.#openTree === null) throwClosed();
    const last = this.#unwritten.at(-1);
    await this.#queue.run(async () => {
      if (last !== undefined) await this.#writeUpTo(last);
      await this.#engine.purge();
    });
  }

  async clear(): Promise<void> {
    this.#tree.close();
    this.#openTree = new CheckedTree(EMPTY_HEAD, (id) => this.#read(id), this.#cache);
    this.#unwritten = [];
    this.mark = null;
    await this.#queue.run(() => this.#engine.clear());
  }

  close(): Promise<void> {
    this.#openTree?.close();
    this.#openTree = null;
    return this.#queue.run(async () => this.#engine.close());
  }

  get #tree(): CheckedTree {
    return this.#openTree ?? throwClosed();
  }

  #read(id: number): string | undefined {
    const save = this.#unwritten.findLast(({ records }) => records.has(id));
    return save === undefined ? this.#engine.read(id) : (save.records.get(id) ?? undefined);
  }

  /** Earlier saves that are still here have failed, and are written with this save. */
  async #writeUpTo(save: Save): Promise<void> {
    const unwritten = this.#unwritten;
    const count = unwritten.indexOf(save) + 1;
    // The save was written already, or the store was cleared.
    if (count === 0) return;
    for (const failed of unwritten.splice(0, count - 1).reverse()) {
      for (const [id, text] of failed.records) if (!save.records.has(id)) save.records.set(id, text);
    }
    if (count > 1) save.bytes = bytesOf(save.records);
    await this.#engine.write(save.records);
    unwritten.shift();
    if (unwritten === this.#unwritten) this.mark = save.mark;
  }
}
