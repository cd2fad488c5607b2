/**
 * Keeps a part of the tree in memory: one znode, its children, or everything below, with data and Stat. The caches use
 * it. It reads each znode with a watch, and reports every difference from what it knew. It may skip states between fast
 * changes, but never the last one.
 *
 * Each znode always has either a pending read or a watch. After a lost connection the session sets the watches again,
 * and the server reports what has changed, so nothing else has to be read again. A deleted znode is forgotten; the
 * watch on its parent shows when it is created again. A znode that may not be read (NO_AUTH) is treated as missing.
 *
 * Limits: `READS_MAX` reads at a time, while others wait; `znodesMax` znodes. With more, the mirror ends with
 * BAD_ARGUMENTS, because an incomplete copy would be worse than none.
 */

import type { Stat } from '../../../core/ensemble/jute/stat.ts';
import { EnsembleError, isOutcome } from '../../../core/kit/errors.ts';
import { Fifo } from '../../../core/kit/fifo.ts';
import type { Client } from '../client.ts';
import { childOf } from '../requests/path.ts';
import { isClosing } from '../session/session-states.ts';
import { isWatchRemoved, type Tagged, type WatchedEvent, type WatchListener } from '../watches/watches.ts';
import { persist } from './persist.ts';

const READS_MAX = 64;

/** A znode as last read. Don't modify its data: the buffer is shared. */
export interface CachedZnode {
  readonly path: string;
  readonly data: Buffer | null;
  readonly stat: Stat;
}

/** A change in a cache of znodes, or the notice that its first load is complete. */
export type CacheEvent =
  | Tagged<'added' | 'updated' | 'removed', { znode: CachedZnode }>
  /** Everything that existed at the start has been read. Emitted once. */
  | { readonly type: 'initialized' };

interface MirrorOptions {
  /** 0: the znode alone; 1: its children too; Infinity: everything below it. */
  readonly depth: number;
  readonly znodesMax: number;
  onEvent(event: CacheEvent): void;
  /** Called once, at the end. null: the client was closed, or its watches were removed. */
  onEnd(error: unknown): void;
}

interface MirroredZnode {
  readonly path: string;
  readonly depth: number;
  znode: CachedZnode | null;
  /** The names of the children; null if they are not watched. */
  children: Set<string> | null;
  isDropped: boolean;
  readonly onData: WatchListener;
  readonly onChildren: WatchListener;
}

export class ZnodeMirror {
  readonly root: string;
  readonly #client: Client;
  readonly #options: MirrorOptions;
  readonly #places = new Map<string, MirroredZnode>();
  readonly #waiting = new Fifo<() => Promise<void>>();
  #readsUnderWay = 0;
  #isInitialized = false;
  #isOver = false;

  constructor(client: Client, root: string, options: MirrorOptions) {
    this.root = root;
    this.#client = client;
    this.#options = options;
  }

  get isInitialized(): boolean {
    return this.#isInitialized;
  }

  start(): void {
    this.#add(this.root, 0);
  }

  /** Removes all watches. Idempotent; the listener is not called again. */
  stop(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    for (const place of this.#places.values()) this.#unwatch(place);
  }

  get(path: string): CachedZnode | undefined {
    return this.#places.get(path)?.znode ?? undefined;
  }

  /** The names of the cached children, in any order; undefined if the znode does not exist. */
  childNames(path: string): readonly string[] | undefined {
    const place = this.#places.get(path);
    if (place === undefined || place.znode === null) return undefined;
    return [...(place.children ?? [])].filter((name) => this.get(childOf(path, name)) !== undefined);
  }

  /** All cached znodes, parents before their children. */
  *znodes(): Iterable<CachedZnode> {
    for (const { znode } of this.#places.values()) if (znode !== null) yield znode;
  }

  #add(path: string, depth: number): void {
    const { znodesMax } = this.#options;
    if (this.#places.size >= znodesMax) {
      const detail = `there are more than ${znodesMax} znodes: cache a smaller part, or raise znodesMax`;
      return this.#end(new EnsembleError('BAD_ARGUMENTS', this.root, detail));
    }
    const place: MirroredZnode = {
      path,
      depth,
      znode: null,
      children: null,
      isDropped: false,
      onData: (event) => this.#onEvent(event, () => this.#readData(place)),
      onChildren: (event) => this.#onEvent(event, () => this.#readChildren(place)),
    };
    this.#places.set(path, place);
    this.#read(() => this.#readData(place));
  }

  #onEvent({ type, path }: WatchedEvent, read: () => Promise<void>): void {
    if (type === 'sessionEnded') {
      this.#end(this.#client.state === 'lost' ? new EnsembleError('SESSION_EXPIRED', path) : null);
    } else if (isWatchRemoved(type)) this.#end(null);
    else this.#read(read);
  }

  #read(read: () => Promise<void>): void {
    if (this.#isOver) return;
    this.#waiting.push(read);
    this.#pump();
  }

  #pump(): void {
    while (this.#readsUnderWay < READS_MAX && !this.#isOver) {
      const read = this.#waiting.shift();
      if (read === undefined) break;
      this.#readsUnderWay += 1;
      read().then(
        () => this.#onRead(),
        (error: unknown) => this.#onFailure(error),
      );
    }
  }

  #onRead(): void {
    this.#readsUnderWay -= 1;
    this.#pump();
    if (this.#isInitialized || this.#isOver || this.#readsUnderWay > 0) return;
    this.#isInitialized = true;
    this.#options.onEvent({ type: 'initialized' });
  }

  #onFailure(error: unknown): void {
    this.#end(isClosing(this.#client, error) ? null : error);
  }

  async #readData(place: MirroredZnode): Promise<void> {
    if (place.isDropped) return;
    const { path } = place;
    const found = await this.#unlessAbsent(() => this.#client.getData(path, { watch: place.onData }), path);
    if (this.#isStale(place)) return;
    if (found !== null) return this.#setZnode(place, { path, ...found });
    if (path !== this.root) return this.#drop(place);
    this.#clear(place);
    await this.#awaitRoot(place);
  }

  /** The root has no parent whose watch would show it. */
  async #awaitRoot(place: MirroredZnode): Promise<void> {
    const stat = await persist(this.#client, () => this.#client.exists(place.path, { watch: place.onData }));
    // Made between the two reads. The watch that was just set stays: the next read would set the same.
    if (stat !== null && !this.#isStale(place)) this.#read(() => this.#readData(place));
  }

  #setZnode(place: MirroredZnode, znode: CachedZnode): void {
    const known = place.znode;
    if (known !== null && known.stat.czxid !== znode.stat.czxid) this.#clear(place);
    const isNew = place.znode === null;
    const hasChanged = place.znode?.stat.mzxid !== znode.stat.mzxid;
    place.znode = znode;
    if (isNew) this.#tell('added', znode);
    else if (hasChanged) this.#tell('updated', znode);
    if (isNew && place.depth < this.#options.depth) this.#read(() => this.#readChildren(place));
  }

  async #readChildren(place: MirroredZnode): Promise<void> {
    const { path } = place;
    if (place.isDropped || place.znode === null) return;
    const found = await this.#unlessAbsent(() => this.#client.getChildren(path, { watch: place.onChildren }), path);
    // The watch on its data reports that a znode was deleted.
    if (found === null || this.#isStale(place) || place.znode === null) return;
    const names = new Set(found.children);
    for (const name of place.children ?? []) {
      const child = names.has(name) ? undefined : this.#places.get(childOf(path, name));
      if (child !== undefined) this.#drop(child);
    }
    place.children = names;
    for (const name of names) {
      const child = childOf(path, name);
      if (!this.#places.has(child)) this.#add(child, place.depth + 1);
    }
  }

  /** Removes a deleted znode and everything below it. */
  #drop(place: MirroredZnode): void {
    this.#clear(place);
    place.isDropped = true;
    this.#places.delete(place.path);
    this.#unwatch(place);
  }

  /** Forgets the znodes at and below an entry, deepest first. The entry itself stays. */
  #clear(place: MirroredZnode): void {
    for (const name of place.children ?? []) {
      const child = this.#places.get(childOf(place.path, name));
      if (child !== undefined) this.#drop(child);
    }
    place.children = null;
    const { znode } = place;
    place.znode = null;
    if (znode !== null) this.#tell('removed', znode);
  }

  #isStale(place: MirroredZnode): boolean {
    // The mirror or this entry was stopped during the read, which has set a watch.
    if (this.#isOver || place.isDropped) this.#unwatch(place);
    return this.#isOver || place.isDropped;
  }

  #unwatch({ path, onData, onChildren }: MirroredZnode): void {
    this.#client.removeWatch(path, onData);
    this.#client.removeWatch(path, onChildren);
  }

  #tell(type: 'added' | 'updated' | 'removed', znode: CachedZnode): void {
    if (!this.#isOver) this.#options.onEvent({ type, znode });
  }

  #end(error: unknown): void {
    if (this.#isOver) return;
    this.stop();
    this.#options.onEnd(error);
  }

  /** @returns null if the znode does not exist or may not be read; for the root, the latter is an error */
  async #unlessAbsent<Value>(read: () => Promise<Value>, path: string): Promise<Value | null> {
    try {
      return await persist(this.#client, read);
    } catch (error) {
      if (isOutcome(error, 'NO_NODE') || (isOutcome(error, 'NO_AUTH') && path !== this.root)) return null;
      throw error;
    }
  }
}
