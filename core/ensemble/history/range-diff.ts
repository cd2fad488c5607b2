/**
 * The difference between two states of the tree, computed from the txns between them: which znodes were created,
 * deleted or changed, and the last txn that touched each. In: the changes of every txn in the range, ascending. Out:
 * one row for each path that differs, sorted by path. A znode that was created and deleted within the range gives no
 * row.
 *
 * Bound: `DIFF_PATHS_MAX` paths in one range. Beyond that `take` throws, and the caller has to ask for less.
 */

import type { Acl } from '../jute/acl.ts';
import type { TxnHeader } from '../jute/txn.ts';
import { markOf, type TxnMark, type ZnodeChange } from './txn-changes.ts';

const DIFF_PATHS_MAX = 1 << 20;

/** A znode that differs between two points in history. */
export interface PathChange {
  readonly path: string;
  /** `recreated`: deleted and created again, so it is a different znode with the same name. */
  readonly type: 'created' | 'changed' | 'recreated' | 'deleted';
  /** Whether its data was written within the range, not counting its creation. */
  readonly dataSet: boolean;
  /** Whether its ACL was set within the range, not counting its creation. */
  readonly aclSet: boolean;
  /** The last transaction in the range that touched it. */
  readonly by: TxnMark;
}

/** More paths changed than a diff may hold. */
export class DiffTooLargeError extends Error {
  constructor() {
    super(`more than ${DIFF_PATHS_MAX} znodes changed: ask for a shorter range, or for a path further down`);
    this.name = 'DiffTooLargeError';
  }
}

interface Touched {
  readonly existedBefore: boolean;
  exists: boolean;
  wasDeleted: boolean;
  dataSet: boolean;
  aclSet: boolean;
  by: TxnMark;
  /** The ACL of a deleted znode, just before the deletion. */
  lastAcl: readonly Acl[] | null;
}

export class RangeDiff {
  readonly #root: string;
  readonly #prefix: string;
  readonly #touched = new Map<string, Touched>();

  /** @param root  only znodes at this path and below it are counted */
  constructor(root = '/') {
    this.#root = root;
    this.#prefix = root === '/' ? '/' : `${root}/`;
  }

  /**
   * @param aclOf  the ACL of a znode before the txn; null if there is no such znode
   * @throws DiffTooLargeError
   */
  take(header: TxnHeader, changes: readonly ZnodeChange[], aclOf: (path: string) => readonly Acl[] | null): void {
    for (const change of changes) {
      if (!this.#covers(change.path)) continue;
      const touched = this.#touch(change, markOf(header, change.op));
      if (change.kind === 'deleted') touched.lastAcl = aclOf(change.path);
    }
  }

  /** Sorted by UTF-16 code units. `lastAcl` is that of a deleted znode, just before its deletion. */
  rows(): readonly (PathChange & { readonly lastAcl: readonly Acl[] | null })[] {
    const rows: (PathChange & { readonly lastAcl: readonly Acl[] | null })[] = [];
    for (const [path, touched] of this.#touched) {
      const type = typeOf(touched);
      if (type === null) continue;
      const { dataSet, aclSet, by, lastAcl } = touched;
      rows.push({ path, type, dataSet, aclSet, by, lastAcl: touched.exists ? null : lastAcl });
    }
    return rows.sort((a, b) => (a.path < b.path ? -1 : 1));
  }

  #covers(path: string): boolean {
    return path === this.#root || path.startsWith(this.#prefix);
  }

  #touch({ path, kind }: ZnodeChange, by: TxnMark): Touched {
    let touched = this.#touched.get(path);
    if (touched === undefined) {
      if (this.#touched.size >= DIFF_PATHS_MAX) throw new DiffTooLargeError();
      const existedBefore = kind !== 'created';
      const blank = { wasDeleted: false, dataSet: false, aclSet: false, lastAcl: null };
      touched = { ...blank, existedBefore, exists: existedBefore, by };
      this.#touched.set(path, touched);
    }
    touched.by = by;
    if (kind === 'created') {
      touched.exists = true;
      touched.dataSet = false;
      touched.aclSet = false;
    } else if (kind === 'deleted') {
      touched.exists = false;
      touched.wasDeleted = true;
    } else if (kind === 'dataSet') touched.dataSet = true;
    else touched.aclSet = true;
    return touched;
  }
}

function typeOf({ existedBefore, exists, wasDeleted }: Touched): PathChange['type'] | null {
  if (!exists) return existedBefore ? 'deleted' : null;
  if (!existedBefore) return 'created';
  return wasDeleted ? 'recreated' : 'changed';
}
