/**
 * TreeCache: a znode and everything below it, kept in memory with data and Stats (Curator's TreeCache). It always gets
 * the last state of each znode, even after lost connections and changes of leader. It may skip states in between, and the
 * states of two znodes may be from different moments. Each znode has two watches; for a large tree, `client.watchTree$`
 * costs the servers less.
 */

import type { Observable } from 'rxjs';
import { checkOptionNames } from '../../../core/kit/option-names.ts';
import type { Client } from '../client.ts';
import { type CacheOptions, MirrorCache } from './mirror-cache.ts';
import type { CachedZnode, CacheEvent } from './znode-mirror.ts';

/** The options of a cache of a whole subtree. */
export interface TreeCacheOptions extends CacheOptions {
  /** How many levels of descendants to cache. 0 caches only the znode itself. Default: all. */
  readonly depthMax?: number | undefined;
}

/**
 * Caches a znode and its descendants, with their data and Stats.
 *
 *     const tree = new TreeCache(client, '/config');
 *     await tree.start();
 *     console.log(tree.get('/config/db')?.data?.toString(), tree.childNames('/config'));
 */
export class TreeCache {
  readonly path: string;
  readonly #cache: MirrorCache;

  /** Reads nothing until `start`. The znode does not have to exist yet. */
  constructor(client: Client, path: string, options: TreeCacheOptions = {}) {
    checkOptionNames('TreeCache', options, ['depthMax', 'znodesMax']);
    const { depthMax = Number.POSITIVE_INFINITY, ...others } = options;
    this.path = path;
    this.#cache = new MirrorCache(client, path, { ...others, depth: depthMax });
  }

  /**
   * Resolves once all znodes have been read. Idempotent. Throws like `ChildrenCache.start`.
   * @example
   * await client.create('/config');
   * await client.create('/config/db', 'here');
   * const cache = new TreeCache(client, '/config');
   * await cache.start();
   * [...cache.znodes()].length; // → 2
   * await cache.close();
   */
  start(): Promise<void> {
    return this.#cache.start();
  }

  /**
   * Returns a znode as last read, or undefined if it does not exist or is not cached.
   * @example
   * await client.create('/config');
   * await client.create('/config/db', 'here');
   * const cache = new TreeCache(client, '/config');
   * await cache.start();
   * cache.get('/config/db').data.toString(); // → 'here'
   * await cache.close();
   */
  get(path: string): CachedZnode | undefined {
    return this.#cache.mirror.get(path);
  }

  /**
   * Returns the sorted names of the cached children, or undefined if the znode does not exist.
   * @example
   * await client.create('/config');
   * await client.create('/config/db', 'here');
   * const cache = new TreeCache(client, '/config');
   * await cache.start();
   * cache.childNames('/config'); // → ['db']
   * cache.childNames('/nothing'); // → undefined
   * await cache.close();
   */
  childNames(path: string): readonly string[] | undefined {
    return this.#cache.mirror.childNames(path)?.toSorted();
  }

  /**
   * All cached znodes, parents before their children.
   * @example
   * await client.create('/config');
   * await client.create('/config/db', 'here');
   * const cache = new TreeCache(client, '/config');
   * await cache.start();
   * Array.from(cache.znodes(), ({ path }) => path); // → ['/config', '/config/db']
   * await cache.close();
   */
  znodes(): Iterable<CachedZnode> {
    return this.#cache.mirror.znodes();
  }

  /**
   * Events for added, changed and removed znodes. It starts with `added` for each existing znode, and `initialized` once
   * all have been read. Parents are added before their children and removed after them. Hot; ends like
   * `NodeCache.znode$`.
   * @example
   * await client.create('/config');
   * await client.create('/config/db', 'here');
   * const cache = new TreeCache(client, '/config');
   * const types = [];
   * cache.events$.subscribe(({ type }) => types.push(type));
   * await cache.start();
   * types; // → ['added', 'added', 'initialized']
   * await cache.close();
   */
  get events$(): Observable<CacheEvent> {
    return this.#cache.events$;
  }

  /**
   * Removes the watches. The last data stays readable. Idempotent.
   * @example
   * await client.create('/config');
   * await client.create('/config/db', 'here');
   * const cache = new TreeCache(client, '/config');
   * await cache.start();
   * await cache.close();
   * cache.get('/config/db').data.toString(); // → 'here'
   */
  async close(): Promise<void> {
    this.#cache.close();
  }
}
