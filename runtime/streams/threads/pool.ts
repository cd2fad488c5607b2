/**
 * The threads that an app's streams share. There are as many as the largest `threads` asks for, and each starts with its first use.
 *
 * A thread imports a module only once. So after a reload, an edited stream gets a new pool, and the old one ends with its last user.
 */

import type { PluginSource } from '../../pipelines/base/plugins/plugin-code.ts';
import { PoolThread } from './pool-thread.ts';

const pools = new WeakMap<object, Set<Pool>>();

export class Pool {
  /** The modules at which threads have entered an import cycle. See handler-file.ts. */
  readonly importers = new Set<string>();
  readonly #siblings: Set<Pool>;
  /** The code that its threads run, by URL. */
  readonly #files = new Map<string, Uint8Array>();
  readonly #threads = new Map<number, PoolThread>();
  /** The threads of each stream. */
  readonly #seats = new Set<readonly number[]>();
  #size = 0;

  /** @param app  any object that lives as long as the app */
  static for(app: object, sources: readonly PluginSource[]): Pool {
    const all = pools.get(app) ?? new Set();
    const files = sources.flatMap(({ code }) => [...(code?.files ?? [])]);
    const fits = (pool: Pool) =>
      files.every(([url, content]) => Buffer.compare(pool.#files.get(url) ?? content, content) === 0);
    const pool = [...all].find(fits) ?? new Pool(all);
    pools.set(app, all.add(pool));
    for (const [url, content] of files) pool.#files.set(url, content);
    return pool;
  }

  private constructor(siblings: Set<Pool>) {
    this.#siblings = siblings;
  }

  /** A thread holds the code that its first stream brings (`holdCode`), so each brings that of all. */
  withAllCode(source: PluginSource): PluginSource {
    return source.code === undefined ? source : { ...source, code: { ...source.code, files: this.#files } };
  }

  /** @param needed  how many of them it can use now @returns the numbers of `count` threads, the least used first */
  take(count: number, needed: number): { readonly numbers: readonly number[]; release(): void } {
    this.#size = Math.max(this.#size, count);
    const usersOf = (number: number): number => [...this.#seats].filter((seats) => seats.includes(number)).length;
    const all = Array.from({ length: this.#size }, (_, at) => at + 1);
    const numbers = all.sort((a, b) => usersOf(a) - usersOf(b)).slice(0, count);
    const seats = numbers.slice(0, needed);
    this.#seats.add(seats);
    const release = (): void => {
      this.#seats.delete(seats);
      if (this.#seats.size === 0) this.retire();
    };
    return { numbers, release };
  }

  /** It gets no further streams. */
  retire(): void {
    this.#siblings.delete(this);
  }

  /** @throws if the system has no thread left */
  thread(number: number): PoolThread {
    const known = this.#threads.get(number);
    const thread = known === undefined || known.isEnding ? new PoolThread() : known;
    this.#threads.set(number, thread);
    return thread;
  }
}
