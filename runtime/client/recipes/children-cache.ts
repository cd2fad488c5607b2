/**
 * ChildrenCache: the children of one znode, kept in memory with their data and Stats (Curator's PathChildrenCache). It
 * always gets the last state of each, even after lost connections and changes of leader; it may skip states in between.
 */

import type { Observable } from 'rxjs';
import { checkOptionNames } from '../../../core/kit/option-names.ts';
import { baseName } from '../../../core/kit/path.ts';
import { filter } from '../../kit/rxjs.ts';
import type { Client } from '../client.ts';
import { childOf } from '../requests/path.ts';
import { type CacheOptions, MirrorCache } from './mirror-cache.ts';
import type { CachedZnode, CacheEvent } from './znode-mirror.ts';

/**
 * Caches the children of a znode, with their data and Stats.
 *
 *     const members = new ChildrenCache(client, '/members');
 *     members.events$.subscribe((event) => console.log(event.type));
 *     await members.start();
 *     for (const [name, { data }] of members.current) console.log(name, data?.toString());
 */
export class ChildrenCache {
  readonly path: string;
  readonly #cache: MirrorCache;

  /** Reads nothing until `start`. The znode does not have to exist yet. */
  constructor(client: Client, path: string, options: CacheOptions = {}) {
    checkOptionNames('ChildrenCache', options, ['znodesMax']);
    this.path = path;
    this.#cache = new MirrorCache(client, path, { ...options, depth: 1 });
  }

  /**
   * Resolves once all children have been read. Idempotent.
   * @throws EnsembleError SESSION_EXPIRED, also if the cache is closed first; NO_AUTH for the parent; BAD_ARGUMENTS for
   * an invalid path or more than `znodesMax` znodes
   * @example
   * await client.create('/members');
   * await client.create('/members/anna', 'here');
   * const cache = new ChildrenCache(client, '/members');
   * await cache.start();
   * [...cache.current.keys()]; // → ['anna']
   * await cache.close();
   */
  start(): Promise<void> {
    return this.#cache.start();
  }

  /**
   * A copy of the cached children, by name. Empty before `start`.
   * @example
   * await client.create('/members');
   * await client.create('/members/anna', 'here');
   * const cache = new ChildrenCache(client, '/members');
   * cache.current.size; // → 0
   * await cache.start();
   * cache.current.get('anna').data.toString(); // → 'here'
   * await cache.close();
   */
  get current(): ReadonlyMap<string, CachedZnode> {
    const children = new Map<string, CachedZnode>();
    for (const znode of this.#cache.mirror.znodes()) {
      if (znode.path !== this.path) children.set(baseName(znode.path), znode);
    }
    return children;
  }

  /**
   * Returns a child by name, or undefined if it does not exist.
   * @example
   * await client.create('/members');
   * await client.create('/members/anna', 'here');
   * const cache = new ChildrenCache(client, '/members');
   * await cache.start();
   * cache.get('anna').stat.version; // → 0
   * cache.get('bert'); // → undefined
   * await cache.close();
   */
  get(name: string): CachedZnode | undefined {
    return this.#cache.mirror.get(childOf(this.path, name));
  }

  /**
   * Events for added, changed and removed children. It starts with `added` for each existing child, and `initialized`
   * once all have been read. Hot; ends like `NodeCache.znode$`.
   * @example
   * await client.create('/members');
   * await client.create('/members/anna', 'here');
   * const cache = new ChildrenCache(client, '/members');
   * const types = [];
   * cache.events$.subscribe(({ type }) => types.push(type));
   * await cache.start();
   * types; // → ['added', 'initialized']
   * await cache.close();
   */
  get events$(): Observable<CacheEvent> {
    return this.#cache.events$.pipe(filter((event) => event.type === 'initialized' || event.znode.path !== this.path));
  }

  /**
   * Removes the watches. The last data stays readable. Idempotent.
   * @example
   * await client.create('/members');
   * await client.create('/members/anna', 'here');
   * const cache = new ChildrenCache(client, '/members');
   * await cache.start();
   * await cache.close();
   * cache.current.size; // → 1
   */
  async close(): Promise<void> {
    this.#cache.close();
  }
}
