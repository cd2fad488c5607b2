/**
 * Reads quotas, and keeps their zookeeper_stats up to date: on each change of a znode, after the tree has applied it,
 * and when a snapshot has been loaded. This changes no Stat, fires no watch, and does not count for the digest.
 *
 * Usage is counted from scratch when the zookeeper_stats znode is created and after loading; in between, changes are
 * added.
 */

import {
  addUsage,
  formatUsage,
  type Limits,
  limitsPath,
  parseLimits,
  type QuotaTable,
  statsPath,
  subtreeOfLimits,
  subtreeOfStats,
} from './quota-table.ts';
import type { TreeState } from './tree-state.ts';
import { Int, NO_ROW, type Row } from './znode-records.ts';

export interface Quota {
  /** The root of the subtree. */
  readonly subtree: string;
  /** -1: no limit. */
  readonly limits: Limits;
  readonly used: { readonly count: number; readonly bytes: number };
}

/** The quota that a write at `path` counts for, or null. It has no effect unless both of its znodes exist. */
export function quotaOver(state: TreeState, path: string): Quota | null {
  const subtree = state.quotas.covering(path);
  if (subtree === null) return null;
  const limits = textAt(state, limitsPath(subtree));
  const used = textAt(state, statsPath(subtree));
  return limits === null || used === null ? null : { subtree, limits: parseLimits(limits), used: parseLimits(used) };
}

function textAt(state: TreeState, path: string): string | null {
  const row = state.find(path);
  return row === NO_ROW ? null : (state.store.data(row)?.toString('utf8') ?? '');
}

const QUOTAS = '/zookeeper/quota';

export class QuotaKeeper {
  readonly #state: TreeState;
  readonly #quotas: QuotaTable;

  constructor(state: TreeState) {
    this.#state = state;
    this.#quotas = state.quotas;
  }

  onCreated(path: string, dataBytes: number): void {
    if (path.startsWith(QUOTAS)) this.#onQuotaCreated(path);
    if (!this.#quotas.isEmpty) this.#addUsage(path, { count: 1, bytes: dataBytes });
  }

  onDeleted(path: string, dataBytes: number): void {
    const subtree = path.startsWith(QUOTAS) ? subtreeOfLimits(path) : null;
    if (subtree !== null) this.#quotas.delete(subtree);
    if (!this.#quotas.isEmpty) this.#addUsage(path, { count: -1, bytes: -dataBytes });
  }

  /** @param moreBytes  how much the data has grown */
  onDataChanged(path: string, moreBytes: number): void {
    if (!this.#quotas.isEmpty) this.#addUsage(path, { count: 0, bytes: moreBytes });
  }

  /** Finds the quotas in a loaded tree. */
  load(): void {
    const { store } = this.#state;
    const top = this.#state.find(QUOTAS);
    if (top === NO_ROW) return;
    // Collected first, because counting looks up other paths.
    const subtrees: string[] = [];
    this.#visit(top, (row) => {
      const subtree = subtreeOfLimits(store.path(row));
      if (subtree !== null) subtrees.push(subtree);
    });
    for (const subtree of subtrees) {
      this.#recount(subtree);
      this.#quotas.add(subtree);
    }
  }

  #onQuotaCreated(path: string): void {
    const limited = subtreeOfLimits(path);
    if (limited !== null) this.#quotas.add(limited);
    const counted = subtreeOfStats(path);
    if (counted !== null) this.#recount(counted);
  }

  #addUsage(path: string, more: { readonly count: number; readonly bytes: number }): void {
    const subtree = this.#quotas.covering(path);
    if (subtree === null) return;
    const row = this.#state.find(statsPath(subtree));
    if (row !== NO_ROW) this.#write(row, addUsage(this.#textOf(row), more));
  }

  #recount(subtree: string): void {
    const { records } = this.#state.store;
    let count = 0;
    let bytes = 0;
    const top = this.#state.find(subtree);
    if (top !== NO_ROW) {
      this.#visit(top, (row) => {
        count += 1;
        bytes += Math.max(records.int(row, Int.dataLength), 0);
      });
    }
    const row = this.#state.find(statsPath(subtree));
    if (row !== NO_ROW) this.#write(row, formatUsage({ count, bytes }));
  }

  #textOf(row: Row): string {
    return this.#state.store.data(row)?.toString('utf8') ?? '';
  }

  #write(row: Row, text: string): void {
    this.#state.setData(row, Buffer.from(text));
  }

  /** Visits a znode and its descendants, parents first. */
  #visit(top: Row, visitor: (row: Row) => void): void {
    const { records } = this.#state.store;
    for (let row = top; ;) {
      visitor(row);
      const child = records.int(row, Int.firstChild);
      if (child !== NO_ROW) {
        row = child;
        continue;
      }
      while (row !== top && records.int(row, Int.nextSibling) === NO_ROW) row = records.int(row, Int.parent);
      if (row === top) return;
      row = records.int(row, Int.nextSibling);
    }
  }
}
