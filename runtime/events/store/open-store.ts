/** Opens, verifies and removes the ordered store in a directory. */

import { existsSync } from 'node:fs';
import { rmdir } from 'node:fs/promises';
import { join } from 'node:path';
import { CheckedTree, EMPTY_HEAD, HEAD, type Head, parseHead } from '../../../core/events/store/checked-tree.ts';
import { type OrderedStore, StoreDamageError } from '../../../core/events/store/ordered-store.ts';
import { TreeBudgets } from '../../../core/events/store/store-cache.ts';
import { threadBudget } from '../../kit/thread-memory.ts';
import { DiskStore } from './disk-store.ts';
import { removeFiles, SqliteEngine, STORE_FILE } from './sqlite-engine.ts';

export { StoreLockedError } from './sqlite-engine.ts';

const MIB = 1024 * 1024;
const MAX_PROBLEMS = 10;

const budgets = new TreeBudgets(threadBudget);

/** The default for `cacheBytes`: a twelfth of the thread's limit, and at most 64 MiB. */
export function storeCacheBytes(): number {
  return Math.min(Math.floor(threadBudget.limitBytes / 12), 64 * MIB);
}

export interface StoreOptions {
  readonly directory: string;
  /** All open stores share one cache, as large as the largest of their values. */
  readonly cacheBytes: number;
}

function openEngine(directory: string, mode: 'read' | 'write'): { engine: SqliteEngine; head: Head } {
  const engine = new SqliteEngine(directory, mode);
  try {
    const text = engine.read(HEAD);
    if (text === undefined && !engine.isEmpty()) throw new StoreDamageError('the head record is missing');
    return { engine, head: text === undefined ? EMPTY_HEAD : parseHead(text) };
  } catch (error) {
    engine.close();
    throw error;
  }
}

/**
 * Creates the store if it is missing. Rejects with `StoreDamageError` (call `removeStore`, and open it again), `StoreLockedError`,
 * or the error of the disk.
 */
export async function openStore({ directory, cacheBytes }: StoreOptions): Promise<OrderedStore> {
  const { engine, head } = openEngine(directory, 'write');
  return new DiskStore(engine, head, budgets.share(cacheBytes));
}

/** Deletes the store's files, and its directory unless that has other files. */
export async function removeStore(directory: string): Promise<void> {
  removeFiles(directory);
  await rmdir(directory).catch(() => {}); // missing, or not empty
}

export interface StoreReport {
  mark: string | null;
  /** The keys that were read and are sound. */
  keys: number;
  /** The first few. */
  readonly problems: string[];
}

/** Reads and checks everything in a closed store, and changes nothing. A missing store is empty. */
export function verifyStore(directory: string): StoreReport {
  const report: StoreReport = { mark: null, keys: 0, problems: [] };
  try {
    if (!existsSync(join(directory, STORE_FILE))) return report;
    const { engine, head } = openEngine(directory, 'read');
    try {
      report.mark = head.mark;
      const tree = new CheckedTree(head, (id) => engine.read(id), new TreeBudgets().share(0));
      for (const found of tree.check()) {
        if (typeof found === 'number') report.keys += found;
        else if (report.problems.push(found.message) === MAX_PROBLEMS) break;
      }
    } finally {
      engine.close();
    }
  } catch (error) {
    if (!(error instanceof StoreDamageError)) throw error;
    report.problems.push(error.message);
  }
  return report;
}
