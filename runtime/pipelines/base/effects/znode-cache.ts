/**
 * What znodes hold, as one writer last read or wrote them: most transactions then need no read. Other writers may have
 * changed them since; a conflict shows that, and the znodes are read again.
 * Bound: `CACHE_MAX` znodes; the least recently read or written goes first.
 */

import type { Znodes } from '../../../events/shared/znodes.ts';
import type { Plan, ZnodeSnapshot } from './effect-plan.ts';

const CACHE_MAX = 4096;
/** Reads that share a round trip to the ensemble. */
export const READS_AT_ONCE = 500;

export class ZnodeCache {
  readonly #znodes: Znodes;
  readonly #known = new Map<string, ZnodeSnapshot>();

  constructor(znodes: Znodes) {
    this.#znodes = znodes;
  }

  async read(paths: Iterable<string>): Promise<ReadonlyMap<string, ZnodeSnapshot>> {
    const known = new Map<string, ZnodeSnapshot>();
    const missing: string[] = [];
    for (const path of paths) {
      const cached = this.#known.get(path);
      if (cached === undefined) missing.push(path);
      else known.set(path, cached);
    }
    if (missing.length > 0) for (const [path, found] of await this.#readAll(missing)) known.set(path, found);
    return known;
  }

  /** Reads every znode again. @returns whether one of them has changed */
  async hasChanged(known: ReadonlyMap<string, ZnodeSnapshot>): Promise<boolean> {
    const found = await this.#readAll([...known.keys()]);
    return found.some(([path, now]) => now?.version !== known.get(path)?.version);
  }

  /** Updates the cache after the plan was committed. */
  applied({ after }: Plan): void {
    for (const [path, value] of after) this.#remember(path, value);
  }

  async #readAll(paths: readonly string[]): Promise<readonly (readonly [path: string, known: ZnodeSnapshot])[]> {
    const all: [string, ZnodeSnapshot][] = [];
    for (let at = 0; at < paths.length; at += READS_AT_ONCE) {
      const some = paths.slice(at, at + READS_AT_ONCE);
      all.push(...(await Promise.all(some.map((path) => this.#readOne(path)))));
    }
    for (const [path, known] of all) this.#remember(path, known);
    return all;
  }

  async #readOne(path: string): Promise<[path: string, known: ZnodeSnapshot]> {
    const found = await this.#znodes.read(path);
    return [path, found === null ? null : { data: Buffer.from(found.data).toString('utf8'), version: found.version }];
  }

  #remember(path: string, known: ZnodeSnapshot): void {
    this.#known.delete(path);
    this.#known.set(path, known);
    if (this.#known.size <= CACHE_MAX) return;
    const [oldest] = this.#known.keys();
    if (oldest !== undefined) this.#known.delete(oldest);
  }
}
