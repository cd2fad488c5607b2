/** Opens, verifies and removes the ordered store in a directory. */

import { getHeapStatistics } from 'node:v8';
import { CheckedTree, EMPTY_HEAD, HEAD, type Head, parseHead } from '../../../core/events/store/checked-tree.ts';
import { type OrderedStore, StoreDamageError } from '../../../core/events/store/ordered-store.ts';
import { CacheBudget } from '../../../core/events/store/store-cache.ts';
import { DiskStore } from './disk-store.ts';
import { LevelEngine, validGeneration } from './level-engine.ts';

export { removeStore, StoreEngineError, StoreLockedError } from './level-engine.ts';

const MIB = 1024 * 1024;
const MAX_PROBLEMS = 10;

const budget = new CacheBudget();

/** The default for `cacheBytes`: an eighth of the heap's limit, and at most 64 MiB. */
export function storeCacheBytes(): number {
  return Math.min(Math.floor(getHeapStatistics().heap_size_limit / 8), 64 * MIB);
}

export interface StoreOptions {
  readonly directory: string;
  /** All open stores share one cache, as large as the largest of their values. */
  readonly cacheBytes: number;
}

async function openEngine(directory: string): Promise<{ engine: LevelEngine; head: Head }> {
  const engine = await LevelEngine.open(directory);
  try {
    const text = engine.read(HEAD);
    if (text === undefined && !(await engine.isEmpty())) throw new StoreDamageError('the head record is missing');
    return { engine, head: text === undefined ? EMPTY_HEAD : parseHead(text) };
  } catch (error) {
    await engine.close();
    throw error;
  }
}

/**
 * Creates the store if it is missing. Rejects with `StoreDamageError` (call `removeStore`, and open it again), `StoreEngineError`,
 * `StoreLockedError`, or the error of the disk.
 */
export async function openStore({ directory, cacheBytes }: StoreOptions): Promise<OrderedStore> {
  const { engine, head } = await openEngine(directory);
  return new DiskStore(engine, head, { budget, limitBytes: cacheBytes });
}

export interface StoreReport {
  mark: string | null;
  /** The keys that were read and are sound. */
  keys: number;
  /** The first few. */
  readonly problems: string[];
}

/** Reads and checks everything in a closed store. A missing store is empty. */
export async function verifyStore(directory: string): Promise<StoreReport> {
  const report: StoreReport = { mark: null, keys: 0, problems: [] };
  try {
    if (validGeneration(directory) === null) return report;
    const { engine, head } = await openEngine(directory);
    try {
      report.mark = head.mark;
      const tree = new CheckedTree(head, (name) => engine.read(name), { budget: new CacheBudget(), limitBytes: 0 });
      for (const found of tree.check()) {
        if (typeof found === 'number') report.keys += found;
        else if (report.problems.push(found.message) === MAX_PROBLEMS) break;
      }
    } finally {
      await engine.close();
    }
  } catch (error) {
    if (!(error instanceof StoreDamageError)) throw error;
    report.problems.push(error.message);
  }
  return report;
}
