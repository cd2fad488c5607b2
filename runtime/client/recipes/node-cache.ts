/**
 * NodeCache: one znode, kept in memory with its data and Stat (Curator's NodeCache). It always gets the last state, even
 * after lost connections and changes of leader; it may skip states in between. To get every commit, use
 * `client.watch$(path, { since })`.
 */

import { Observable } from '../../kit/rxjs.ts';
import type { Client } from '../client.ts';
import { MirrorCache } from './mirror-cache.ts';
import type { CachedZnode } from './znode-mirror.ts';

/**
 * Caches one znode, with its data and Stat.
 *
 *     const cache = new NodeCache(client, '/config');
 *     await cache.start();
 *     console.log(cache.current?.data?.toString());
 *     cache.znode$.subscribe((znode) => console.log(znode?.stat.version ?? 'absent'));
 */
export class NodeCache {
  readonly path: string;
  readonly #cache: MirrorCache;

  /** Reads nothing until `start`. */
  constructor(client: Client, path: string) {
    this.path = path;
    this.#cache = new MirrorCache(client, path, { depth: 0 });
  }

  /**
   * Resolves once the znode has been read, or is known not to exist. Idempotent.
   * @throws EnsembleError SESSION_EXPIRED, also if the cache is closed first; NO_AUTH; BAD_ARGUMENTS for an invalid
   * path
   * @example
   * await client.create('/config', 'v1');
   * const cache = new NodeCache(client, '/config');
   * await cache.start();
   * cache.current.data.toString(); // → 'v1'
   * await cache.close();
   */
  start(): Promise<void> {
    return this.#cache.start();
  }

  /**
   * The znode as last read. Undefined before `start`, or if it does not exist.
   * @example
   * await client.create('/config', 'v1');
   * const cache = new NodeCache(client, '/config');
   * cache.current; // → undefined
   * await cache.start();
   * cache.current.stat.version; // → 0
   * await cache.close();
   */
  get current(): CachedZnode | undefined {
    return this.#cache.mirror.get(this.path);
  }

  /**
   * Emits the znode, or null if it does not exist: first as soon as it is known, then after each change that is read.
   * Hot. Completes when the cache or its client is closed, and errors with SESSION_EXPIRED if the session is lost.
   * Unsubscribing does not stop the cache.
   * @example
   * import { firstValueFrom, map, take, toArray } from 'rxjs';
   * await client.create('/config', 'v1');
   * const cache = new NodeCache(client, '/config');
   * const texts = cache.znode$.pipe(map((znode) => znode.data.toString()));
   * const two = firstValueFrom(texts.pipe(take(2), toArray()));
   * await cache.start();
   * await client.setData('/config', 'v2');
   * await two; // → ['v1', 'v2']
   * await cache.close();
   */
  get znode$(): Observable<CachedZnode | null> {
    return new Observable((subscriber) => {
      let hasEmitted = false;
      const emit = (znode: CachedZnode | null): void => {
        hasEmitted = true;
        subscriber.next(znode);
      };
      return this.#cache.events$.subscribe({
        next: (event) => {
          if (event.type !== 'initialized') emit(event.type === 'removed' ? null : event.znode);
          else if (!hasEmitted) emit(null);
        },
        error: (error: unknown) => subscriber.error(error),
        complete: () => subscriber.complete(),
      });
    });
  }

  /**
   * Removes the watch. The last data stays readable. Idempotent.
   * @example
   * await client.create('/config', 'v1');
   * const cache = new NodeCache(client, '/config');
   * await cache.start();
   * await cache.close();
   * cache.current.data.toString(); // → 'v1'
   */
  async close(): Promise<void> {
    this.#cache.close();
  }
}
