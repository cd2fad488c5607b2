/**
 * The tree as the event log uses it: it creates parents, commits exactly once (`commitOnce`), and waits while the
 * ensemble is unavailable, until `signal` aborts.
 */

import type { ZnodeOp } from '../../../core/events/results/znode-op.ts';
import { hasCode } from '../../../core/kit/errors.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import { retry } from '../../kit/retry.ts';
import type { Seams } from './seams.ts';
import { commitOnce, parentsOf, type Znodes, type ZnodeValue } from './znodes.ts';

const NOTHING = new Uint8Array(0);

/** Children that are removed at the same time. */
const REMOVED_AT_ONCE = 64;

/** `Znodes` with bulk reads and child listings. */
export interface ZnodesWithChildren extends Znodes {
  /** Like `read`, but for several small znodes in one request. */
  readMany(paths: readonly string[]): Promise<readonly (ZnodeValue | null)[]>;
  /** The children's names, unordered. Empty if the znode does not exist. */
  children(path: string): Promise<readonly string[]>;
}

export class EventZnodes {
  readonly #znodes: ZnodesWithChildren;
  readonly #seams: Seams;
  readonly #signal: AbortSignal;
  /** By path: otherwise a thousand topics that are opened together would each create their common parent. */
  readonly #ensuring = new Map<string, Promise<ZnodeValue>>();

  constructor(znodes: ZnodesWithChildren, seams: Seams, signal: AbortSignal) {
    this.#znodes = znodes;
    this.#seams = seams;
    this.#signal = signal;
  }

  read(path: string): Promise<ZnodeValue | null> {
    return this.#patiently(() => this.#znodes.read(path));
  }

  /** Like `read`, but for several small znodes in one request. */
  readMany(paths: readonly string[]): Promise<readonly (ZnodeValue | null)[]> {
    return this.#patiently(() => this.#znodes.readMany(paths));
  }

  children(path: string): Promise<readonly string[]> {
    return this.#patiently(() => this.#znodes.children(path));
  }

  /**
   * Applies the operations atomically. At least one must set or create a znode. On abort, it rejects with the signal's
   * reason, and the outcome is unknown.
   */
  commit(ops: readonly ZnodeOp[]): Promise<'committed' | 'conflict'> {
    return commitOnce(this.#znodes, ops, (call) => this.#patiently(call));
  }

  /** Creates a znode and its parents if they don't exist. @returns the znode's content */
  ensure(path: string, data: Uint8Array = NOTHING): Promise<ZnodeValue> {
    const sameCall = this.#ensuring.get(path);
    if (sameCall !== undefined) return sameCall;
    const ensuring = this.#ensure(path, data).finally(() => this.#ensuring.delete(path));
    this.#ensuring.set(path, ensuring);
    return ensuring;
  }

  async #ensure(path: string, data: Uint8Array): Promise<ZnodeValue> {
    const paths = [...parentsOf(path), path];
    for (;;) {
      const found = await this.readMany(paths);
      const there = found.at(-1) ?? null;
      if (there !== null) return there;
      const ops = creationsOf(paths, found, (missing) => (missing === path ? data : NOTHING));
      if ((await this.commit(ops)) === 'committed') return { data, version: 0 };
    }
  }

  /** Deletes a childless znode if its version matches. Safe to retry after a lost response. */
  async remove(path: string, version: number): Promise<void> {
    await this.#patiently(() => this.#znodes.commit([{ type: 'delete', path, version }]));
  }

  /**
   * Deletes a znode and its descendants, deepest first. Does nothing if it does not exist. It also deletes znodes that
   * are added in the meantime, so nothing may keep adding them.
   */
  async removeTree(path: string): Promise<void> {
    for (;;) {
      const found = await this.read(path);
      if (found === null) return;
      const children = (await this.children(path)).map((name) => `${path}/${name}`);
      for (let at = 0; at < children.length; at += REMOVED_AT_ONCE) {
        const some = children.slice(at, at + REMOVED_AT_ONCE);
        await Promise.all(some.map((child) => this.removeTree(child)));
      }
      // Repeated after a lost answer, it is a conflict, and the znode no longer exists.
      await this.#patiently(() => this.#znodes.commit([{ type: 'delete', path, version: found.version }])).catch(
        (error: unknown) => {
          // A child was added meanwhile.
          if (!hasCode(error, 'NOT_EMPTY')) throw error;
        },
      );
    }
  }

  #patiently<Result>(call: () => Promise<Result>): Promise<Result> {
    const { log } = this.#seams;
    return retry(() => this.#unlessAborted(call()), {
      time: this.#seams,
      signal: this.#signal,
      onFailure: (error, attempt) => {
        if (attempt === 5) log.warn(`the event log waits for the ensemble: ${String(error)}`);
      },
    });
  }

  /** An ensemble without disk space may hold an answer back for as long as that lasts: closing does not wait for it. */
  async #unlessAborted<Result>(answer: Promise<Result>): Promise<Result> {
    return await (this.#signal.aborted ? answer : raceAbort(answer, this.#signal));
  }
}

/** Operations that create the znodes that were not found. `found` may be shorter than `paths`: the others are missing too. */
export function creationsOf(
  paths: readonly string[],
  found: readonly (ZnodeValue | null)[],
  dataOf: (path: string) => Uint8Array,
): readonly ZnodeOp[] {
  const missing = paths.filter((_, index) => (found[index] ?? null) === null);
  return missing.map((path) => ({ type: 'create', path, data: dataOf(path) }));
}
