/**
 * A client that serves reads in the calling thread, from the tree of a local observer (local-observer.ts). A replica in
 * another thread holds its session, over the bus, so the session does not expire if this thread blocks.
 *
 * The guarantees are the same as for any client of an observer. Reads never go back in time, show the client's own
 * acknowledged writes, and may lag behind the leader until a `sync`. `peek`, `peekStat` and `peekChildren` read
 * synchronously from the commits that the observer has applied, and don't wait for pending writes.
 *
 * A read goes to the replica instead if an earlier request is still pending, the read sets a watch or is linearizable,
 * this thread knows too little about the session's identities to check the ACL, or the observer has no leader. It then
 * syncs first, so that it is not older than earlier local reads.
 */

import { digestId } from '../../../core/ensemble/auth/hash.ts';
import { OPEN_ACL, Permission } from '../../../core/ensemble/jute/acl.ts';
import type { Identity } from '../../../core/ensemble/jute/quorum.ts';
import type { Stat } from '../../../core/ensemble/jute/stat.ts';
import { RUNTIME_IDENTITY } from '../../../core/ensemble/server/access/auth-policy.ts';
import { isAllowed } from '../../../core/ensemble/server/access/authorize.ts';
import { type DataTree, NO_ROW, type Row } from '../../../core/ensemble/tree/data-tree.ts';
import { EnsembleError } from '../../../core/kit/errors.ts';
import { checkOptionNames } from '../../../core/kit/option-names.ts';
import { hash } from '../../ensemble/security/auth-policy.ts';
import { parseConnectString } from '../connection/connect-string.ts';
import { type ClientOptions, ObservableClient, type ZnodeChildren, type ZnodeData } from '../index.ts';
import type { CallOptions, ZnodeReadOptions } from '../requests/call-options.ts';
import { ZNODE_READ_OPTIONS } from '../requests/call-options.ts';
import { type Data, toBytes } from '../requests/data.ts';
import { Chroot, checkPath } from '../requests/path.ts';
import { gatedTransport } from './gated-transport.ts';
import type { LocalObserver } from './local-observer.ts';

/** What the ensemble's servers take every client of this process for. */
const OF_THIS_PROCESS: Identity = { scheme: 'ip', id: '127.0.0.1' };
const NO_BYTES = Buffer.alloc(0);

export class LocalClient extends ObservableClient {
  readonly #observer: LocalObserver;
  readonly #chroot: Chroot;
  readonly #hasChroot: boolean;
  readonly #rows = new HotRows();
  #identities: readonly Identity[] = [OF_THIS_PROCESS, RUNTIME_IDENTITY];

  constructor(connectString: string, options: ClientOptions, observer: LocalObserver) {
    const { openTransport } = options;
    super(
      connectString,
      openTransport === undefined ? options : { ...options, openTransport: gatedTransport(openTransport, observer) },
    );
    const { chroot } = parseConnectString(connectString);
    this.#observer = observer;
    this.#hasChroot = chroot !== '';
    this.#chroot = new Chroot(chroot);
    for (const { scheme, auth } of options.credentials ?? []) this.#learn(scheme, auth);
  }

  /**
   * Reads a znode's data synchronously. Returns a copy, null if the znode has no data, or undefined if it does not
   * exist.
   * @throws EnsembleError NO_AUTH; CONNECTION_LOSS before the observer has a tree; SESSION_EXPIRED after the session has
   *   ended; BAD_ARGUMENTS for an invalid path
   * @example
   * const local = await ensemble.client({ reads: 'local' }); // or runtime.client
   * await local.create('/app', 'v1');
   * local.peek('/app').toString(); // → 'v1'
   * local.peek('/nothing'); // → undefined
   */
  peek(path: string): Buffer | null | undefined {
    const tree = this.#tree(path);
    const row = this.#find(tree, path);
    return row < 0 ? undefined : copyOfData(tree, row);
  }

  /**
   * Reads a znode's Stat synchronously, or returns null if it does not exist. Throws like `peek`.
   * @example
   * const local = await ensemble.client({ reads: 'local' });
   * await local.create('/app', 'v1');
   * local.peekStat('/app').dataLength; // → 2
   * local.peekStat('/nothing'); // → null
   */
  peekStat(path: string): Stat | null {
    const tree = this.#tree(path);
    const row = this.#find(tree, path);
    return row < 0 ? null : tree.stat(row);
  }

  /**
   * Reads the names of a znode's children synchronously, unordered. Returns null if the znode does not exist. Throws
   * like `peek`.
   * @example
   * const local = await ensemble.client({ reads: 'local' });
   * await local.create('/app');
   * await local.create('/app/db');
   * local.peekChildren('/app'); // → ['db']
   */
  peekChildren(path: string): readonly string[] | null {
    const tree = this.#tree(path);
    const row = this.#find(tree, path);
    return row < 0 ? null : tree.childNames(row);
  }

  override async getData(path: string, options: ZnodeReadOptions = {}): Promise<ZnodeData> {
    checkOptionNames('getData', options, ZNODE_READ_OPTIONS);
    const tree = this.#readable(path, options);
    if (tree === null) return await this.#behindSync(path, options, () => super.getData(path, options));
    const row = this.#rowAt(tree, path);
    return { data: copyOfData(tree, row), stat: tree.stat(row) };
  }

  override async exists(path: string, options: ZnodeReadOptions = {}): Promise<Stat | null> {
    checkOptionNames('exists', options, ZNODE_READ_OPTIONS);
    const tree = this.#readable(path, options);
    if (tree === null) return await this.#behindSync(path, options, () => super.exists(path, options));
    const row = tree.find(this.#chroot.toServer(path));
    return row < 0 ? null : tree.stat(row);
  }

  override async getChildren(path: string, options: ZnodeReadOptions = {}): Promise<ZnodeChildren> {
    checkOptionNames('getChildren', options, ZNODE_READ_OPTIONS);
    const tree = this.#readable(path, options);
    if (tree === null) return await this.#behindSync(path, options, () => super.getChildren(path, options));
    const row = this.#rowAt(tree, path);
    return { children: tree.childNames(row), stat: tree.stat(row) };
  }

  override async addAuth(scheme: string, auth: Data, options: CallOptions = {}): Promise<void> {
    await super.addAuth(scheme, auth, options);
    this.#learn(scheme, auth);
  }

  /** Remembers digest identities for local ACL checks. Other schemes are checked over the bus. */
  #learn(scheme: string, auth: Data): void {
    const bytes = toBytes(auth);
    const algorithm = this.#observer.digestAlgorithm;
    if (scheme !== 'digest' || bytes === null || algorithm === null) return;
    this.#identities = [...this.#identities, { scheme, id: digestId(bytes, hash, algorithm) }];
  }

  /** @throws EnsembleError where nothing may be read here */
  #tree(path: string): DataTree {
    const { state } = this;
    if (state === 'lost' || state === 'closed') throw new EnsembleError('SESSION_EXPIRED', path);
    const { tree } = this.#observer;
    if (tree === null) throw new EnsembleError('CONNECTION_LOSS', path, 'the observer of this thread has no tree');
    return tree;
  }

  #find(tree: DataTree, path: string): Row {
    const row = this.#rows.find(tree, this.#hasChroot ? this.#chroot.toServer(path) : path);
    if (row < 0) checkPath(path);
    else if (!this.#mayRead(tree, row)) throw new EnsembleError('NO_AUTH', path);
    return row;
  }

  #rowAt(tree: DataTree, path: string): Row {
    const row = tree.find(this.#chroot.toServer(path));
    if (row < 0) throw new EnsembleError('NO_NODE', path);
    return row;
  }

  #mayRead(tree: DataTree, row: Row): boolean {
    const acl = tree.acl(row);
    return acl === OPEN_ACL || this.#observer.skipsAcl || isAllowed(acl, Permission.read, this.#identities);
  }

  /** The tree, if this read may be answered from it; null: it goes over the bus. */
  #readable(path: string, { watch, linearizable, signal }: ZnodeReadOptions): DataTree | null {
    checkPath(path);
    signal?.throwIfAborted();
    const isUp = this.state === 'connected' || this.state === 'reconnected';
    if (linearizable === true) return null;
    if (!isUp || watch !== undefined || !this.isIdle || !this.#observer.isActive) return null;
    const { tree } = this.#observer;
    const row = tree === null ? -1 : tree.find(this.#chroot.toServer(path));
    return tree === null || (row >= 0 && !this.#mayRead(tree, row)) ? null : tree;
  }

  /** Both are sent at once, and answered in order. What comes of the sync, the read shows as well. */
  #behindSync<Value>(path: string, { signal }: CallOptions, read: () => Promise<Value>): Promise<Value> {
    this.sync(path, { signal }).catch(() => undefined);
    return read();
  }
}

function copyOfData(tree: DataTree, row: Row): Buffer | null {
  const { store } = tree.state;
  const length = tree.dataLength(row);
  if (length === 0) return store.data(row) === null ? null : NO_BYTES;
  const copy = Buffer.allocUnsafe(length);
  const start = store.dataStart(row);
  store.dataPage(row).copy(copy, 0, start, start + length);
  return copy;
}

const PATHS_MAX = 4096;

interface CachedRow {
  readonly row: Row;
  readonly czxid: number;
}

/**
 * A cache from paths that are read often to their rows in the tree, which saves hashing the path and comparing names. An
 * entry is valid only for the znode that was found: if its row was freed and reused, the new znode has a later czxid.
 *
 * Limit: `PATHS_MAX` paths. When it is full, it accepts no new ones until there have been as many misses; then it is
 * cleared. So random reads do not evict frequent ones, and old entries do not stay forever.
 */
export class HotRows {
  readonly #found = new Map<string, CachedRow>();
  #tree: DataTree | null = null;
  #misses = 0;

  /** As `tree.find`. */
  find(tree: DataTree, path: string): Row {
    if (tree !== this.#tree) this.#begin(tree);
    const found = this.#found.get(path);
    if (found !== undefined && tree.holds(found.row, found.czxid)) return found.row;
    return this.#search(tree, path);
  }

  #search(tree: DataTree, path: string): Row {
    const row = tree.find(path);
    if (row === NO_ROW) {
      this.#found.delete(path);
      return row;
    }
    if (this.#found.size >= PATHS_MAX && ++this.#misses > PATHS_MAX) this.#begin(tree);
    if (this.#found.size < PATHS_MAX) this.#found.set(path, { row, czxid: tree.czxid(row) });
    return row;
  }

  #begin(tree: DataTree): void {
    this.#tree = tree;
    this.#found.clear();
    this.#misses = 0;
  }
}
