/**
 * The tree as it will be once all outstanding proposals are committed (PrepRequestProcessor.outstandingChanges).
 *
 * The leader checks requests against this future state: a second setData with version 3 must fail while the first still
 * waits for acks. Each znode that a proposal touches has a record here until the proposal is applied. A multi works on
 * a draft on top of these records, so that its ops see each other and a failure leaves no trace.
 */

import { type SessionId, sessionIdEquals } from '../../../kit/ids.ts';
import { ZXID_ZERO, type Zxid } from '../../../kit/zxid.ts';
import type { Acl } from '../../jute/acl.ts';
import type { DataTree } from '../../tree/data-tree.ts';
import type { OwnerKind } from '../../tree/ephemeral-owner.ts';

export interface ZnodeRecord {
  readonly exists: boolean;
  readonly version: number;
  /** Stored form: counts created children. */
  readonly cversion: number;
  readonly aversion: number;
  readonly childCount: number;
  /** 0 for null data. */
  readonly dataLength: number;
  readonly kind: OwnerKind;
  /** Stored form; a session only if `kind` is ephemeral. */
  readonly owner: SessionId;
  readonly acl: readonly Acl[];
}

export interface ZnodeRecords {
  /** The record of an existing znode, or null. */
  get(path: string): ZnodeRecord | null;
  set(path: string, record: ZnodeRecord): void;
}

interface Entry {
  readonly record: ZnodeRecord;
  readonly zxid: Zxid;
}

export class OutstandingChanges implements ZnodeRecords {
  readonly #tree: DataTree;
  // Entries are not deleted one by one (kit/transient-map.ts says why): the older map goes as a whole once all of it is applied.
  #older = new Map<string, Entry>();
  #newer = new Map<string, Entry>();
  /** No entry of the older map is later. */
  #olderZxid = ZXID_ZERO;
  #appliedZxid = ZXID_ZERO;
  #zxid: Zxid;

  constructor(tree: DataTree) {
    this.#tree = tree;
    this.#zxid = tree.lastProcessedZxid;
  }

  /** Records set from now on belong to this proposal. */
  begin(zxid: Zxid): void {
    this.#zxid = zxid;
  }

  get(path: string): ZnodeRecord | null {
    const pending = this.#outstanding(path);
    if (pending !== undefined) return pending.exists ? pending : null;
    return recordOf(this.#tree, path);
  }

  set(path: string, record: ZnodeRecord): void {
    this.#newer.set(path, { record, zxid: this.#zxid });
  }

  /** Whether an outstanding proposal changes this znode. */
  isOutstanding(path: string): boolean {
    return this.#outstanding(path) !== undefined;
  }

  /** Records of applied proposals no longer count: the tree has them now. */
  onApplied(zxid: Zxid): void {
    this.#appliedZxid = zxid;
    if (zxid < this.#olderZxid) return;
    this.#older = this.#newer;
    this.#olderZxid = this.#zxid;
    this.#newer = new Map();
  }

  /** The ephemerals of a session after all outstanding proposals. */
  ephemeralsOf(session: SessionId): string[] {
    const paths = new Set(this.#tree.ephemeralsOf(session));
    for (const entries of [this.#older, this.#newer]) {
      for (const [path, { record, zxid }] of entries) {
        if (zxid <= this.#appliedZxid) continue;
        const isOwned = record.kind === 'ephemeral' && sessionIdEquals(record.owner, session);
        if (record.exists && isOwned) paths.add(path);
        else paths.delete(path);
      }
    }
    return [...paths];
  }

  #outstanding(path: string): ZnodeRecord | undefined {
    const entry = this.#newer.get(path) ?? this.#older.get(path);
    return entry !== undefined && entry.zxid > this.#appliedZxid ? entry.record : undefined;
  }
}

/** The records of one multi: reads fall back to the shared ones, writes stay here until `commit`. */
export class DraftChanges implements ZnodeRecords {
  readonly #base: ZnodeRecords;
  readonly #records = new Map<string, ZnodeRecord>();

  constructor(base: ZnodeRecords) {
    this.#base = base;
  }

  get(path: string): ZnodeRecord | null {
    const drafted = this.#records.get(path);
    if (drafted !== undefined) return drafted.exists ? drafted : null;
    return this.#base.get(path);
  }

  set(path: string, record: ZnodeRecord): void {
    this.#records.set(path, record);
  }

  commit(): void {
    for (const [path, record] of this.#records) this.#base.set(path, record);
  }
}

function recordOf(tree: DataTree, path: string): ZnodeRecord | null {
  const row = tree.find(path);
  if (row < 0) return null;
  return {
    exists: true,
    version: tree.version(row),
    cversion: tree.storedCversion(row),
    aversion: tree.aversion(row),
    childCount: tree.childCount(row),
    dataLength: tree.dataLength(row),
    kind: tree.ownerKind(row),
    owner: tree.ephemeralOwner(row),
    acl: tree.acl(row),
  };
}
