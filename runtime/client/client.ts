/**
 * The client of a ZooKeeper ensemble: the operations of the protocol as promises. It works with Threadkeeper's replicas
 * and with Apache ZooKeeper. The requests are built in `operations/`, the session is in session-handle.ts, reads of the
 * past are in past.ts. Observables are in observe.ts, so that a program that does not use them does not load RxJS.
 */

import type { Acl, ClientInfo } from '../../core/ensemble/jute/acl.ts';
import { Capability, type CapabilityName } from '../../core/ensemble/jute/extensions.ts';
import { OpCode } from '../../core/ensemble/jute/op-code.ts';
import type { Stat } from '../../core/ensemble/jute/stat.ts';
import { checkOptionNames, faultInOptionNames } from '../../core/kit/option-names.ts';
import { writeNothing } from './connection/frame-writer.ts';
import { CONFIG_PATH, type EnsembleConfig, getConfig, type Reconfiguration, reconfig } from './ensemble-config.ts';
import * as bulk from './operations/bulk.ts';
import { type CommitListener, type FollowOptions, followCommits } from './operations/following.ts';
import {
  type AddWatchOptions,
  addWatch,
  checkWatches,
  type RemoveWatchesOptions,
  removeListener,
  removeWatches,
  type WatchSelection,
} from './operations/watching.ts';
import * as znodes from './operations/znodes.ts';
import type { ClientOptions } from './options.ts';
import type {
  CallOptions,
  ReadOptions,
  VersionOptions,
  WriteOptions,
  ZnodeReadOptions,
} from './requests/call-options.ts';
import { ZNODE_READ_OPTIONS } from './requests/call-options.ts';
import type { CreateOptions } from './requests/create-request.ts';
import type { Data } from './requests/data.ts';
import {
  ACL_REPLY,
  COUNT_REPLY,
  type CreatedZnode,
  createdReply,
  IDENTITIES_REPLY,
  NO_REPLY,
  pathReply,
  type ReadResult,
  type ZnodeAcl,
  type ZnodeChildren,
  type ZnodeData,
} from './requests/replies.ts';
import type { RetrySafety } from './requests/retry-policy.ts';
import { changesOnce, type TransactionOp, type TransactionResult } from './requests/transaction.ts';
import type { ReplyShape } from './session/pending-request.ts';
import { PastHandle } from './watches/past.ts';
import type { WatchListener } from './watches/watches.ts';

const OF_CALL = ['signal'];
const OF_WRITE = ['idempotent', ...OF_CALL];
const OF_CREATE = ['mode', 'acl', 'ttlMs', ...OF_WRITE];
const OF_CHANGE = ['version', ...OF_WRITE];

/** A misspelled `version` would turn a conditional write into a blind one. */
const OPTIONS = {
  create: OF_CREATE,
  create2: OF_CREATE,
  delete: OF_CHANGE,
  setData: OF_CHANGE,
  setAcl: OF_CHANGE,
  multi: OF_WRITE,
  reconfig: OF_WRITE,
  exists: ZNODE_READ_OPTIONS,
  getData: ZNODE_READ_OPTIONS,
  getChildren: ZNODE_READ_OPTIONS,
  getConfig: ['watch', ...OF_CALL],
  sync: OF_CALL,
  multiRead: OF_CALL,
  getAcl: OF_CALL,
  whoAmI: OF_CALL,
  getEphemerals: OF_CALL,
  getAllChildrenNumber: OF_CALL,
  addWatch: ['mode', ...OF_CALL],
  checkWatches: OF_CALL,
  removeWatches: ['type', 'local', ...OF_CALL],
};

/**
 * A session with an ensemble, with all ZooKeeper operations. Create it with `connect`.
 *
 * - Requests are sent and completed in call order. While disconnected, they wait until the session must have expired
 *   (before the first connection, for the session timeout). Then they fail with CONNECTION_LOSS and `applied: 'no'`.
 * - If the connection drops before the response, the request fails with CONNECTION_LOSS and `applied: 'unknown'`. It is
 *   retried only if you set the `retry` option.
 * - Once the session is `lost` (expired) or `closed`, every call fails with SESSION_EXPIRED. Call `connect` again.
 * - The client validates a request's paths and size before sending it (BAD_ARGUMENTS). If a response exceeds
 *   `frameBytesMax`, only that call fails (REPLY_TOO_LARGE).
 * - If more than `requestsMax` requests or `bytesMax` bytes are pending, new calls fail immediately (THROTTLED_OP).
 *
 * Any call can fail with these errors, in addition to those that it documents. All are EnsembleErrors, with `code`,
 * ZooKeeper's number `zkCode`, `retryable`, `applied` and `path`.
 */
export class Client extends PastHandle {
  readonly #pathReply: ReplyShape<string>;
  readonly #createdReply: ReplyShape<CreatedZnode>;

  /** @throws ConfigError for an invalid connect string or option */
  constructor(connectString: string, options: ClientOptions = {}) {
    super(connectString, options);
    this.#pathReply = pathReply(this.requester.chroot);
    this.#createdReply = createdReply(this.requester.chroot);
  }

  /**
   * Creates a znode.
   * @param data  up to about 1 MB. Strings are sent as UTF-8. The default, null, means no data, which differs from
   * empty data.
   * @returns the path of the new znode, including the sequence number in sequential modes
   * @throws EnsembleError NODE_EXISTS, NO_NODE (the parent), NO_CHILDREN_FOR_EPHEMERALS, NO_AUTH, INVALID_ACL,
   *   QUOTA_EXCEEDED. After an unknown outcome it is retried only with `idempotent`
   * @example
   * await client.create('/app', 'v1'); // → '/app'
   * await client.create('/app/task-', null, { mode: 'persistentSequential' }); // → '/app/task-0000000000'
   */
  create(path: string, data: Data = null, options: CreateOptions & WriteOptions = {}): Promise<string> {
    return this.#write('create', path, options, 'once', () =>
      znodes.create(this.requester, { path, data, options, plainOp: OpCode.create, shape: this.#pathReply }),
    );
  }

  /**
   * Like `create`, but also returns the Stat of the new znode.
   * @throws EnsembleError like `create`
   * @example
   * const { path, stat } = await client.create2('/app', 'v1');
   * path; // → '/app'
   * stat.version; // → 0
   */
  create2(path: string, data: Data = null, options: CreateOptions & WriteOptions = {}): Promise<CreatedZnode> {
    return this.#write('create2', path, options, 'once', () =>
      znodes.create(this.requester, { path, data, options, plainOp: OpCode.create2, shape: this.#createdReply }),
    );
  }

  /**
   * Deletes a znode that has no children.
   * @throws EnsembleError NO_NODE, NOT_EMPTY, BAD_VERSION, NO_AUTH. After an unknown outcome it is retried only with
   * `idempotent`, even if you pass `version`, because a recreated znode starts at version 0 again.
   * @example
   * await client.create('/old');
   * await client.delete('/old', { version: 0 });
   * await client.exists('/old'); // → null
   */
  delete(path: string, options: VersionOptions = {}): Promise<void> {
    return this.#write('delete', path, options, 'once', () => znodes.remove(this.requester, path, options));
  }

  /**
   * Returns a znode's Stat, or null if it does not exist. In that case, the `watch` option waits for its creation.
   * @example
   * await client.exists('/nobody'); // → null
   * (await client.exists('/')).numChildren; // → 0
   */
  exists(path: string, options: ZnodeReadOptions = {}): Promise<Stat | null> {
    return this.#read('exists', path, options, () => znodes.exists(this.requester, path, options));
  }

  /**
   * Returns a znode's data and Stat.
   * @throws EnsembleError NO_NODE, NO_AUTH
   * @example
   * await client.create('/app', 'v1');
   * const { data, stat } = await client.getData('/app', { linearizable: true });
   * data?.toString(); // → 'v1'
   * stat.version; // → 0
   */
  getData(path: string, options: ZnodeReadOptions = {}): Promise<ZnodeData> {
    return this.#read('getData', path, options, () => znodes.getData(this.requester, path, options));
  }

  /**
   * Replaces the data of a znode.
   * @returns the new Stat
   * @throws EnsembleError NO_NODE, BAD_VERSION, NO_AUTH, QUOTA_EXCEEDED. After an unknown outcome it is retried only
   * with `version` or `idempotent`. BAD_VERSION with `applied: 'unknown'` can then mean that the first attempt
   * succeeded.
   * @example
   * await client.create('/app', 'v1');
   * (await client.setData('/app', 'v2', { version: 0 })).version; // → 1
   * (await client.setData('/app', 'v3', { version: 0 }).catch((error) => error)).code; // → 'BAD_VERSION'
   */
  setData(path: string, data: Data, options: VersionOptions = {}): Promise<Stat> {
    return this.#write('setData', path, options, byVersion(options.version), () =>
      znodes.setData(this.requester, path, data, options),
    );
  }

  /**
   * Returns the names of a znode's children (unordered, without the parent path) and its Stat.
   * @throws EnsembleError NO_NODE, NO_AUTH
   * @example
   * await client.create('/a');
   * await client.create('/b');
   * (await client.getChildren('/')).children.toSorted(); // → ['a', 'b']
   */
  getChildren(path: string, options: ZnodeReadOptions = {}): Promise<ZnodeChildren> {
    return this.#read('getChildren', path, options, () => znodes.getChildren(this.requester, path, options));
  }

  /**
   * Resolves once the server has caught up with the leader, so later reads are at least as recent as this call. A read
   * with the `linearizable` option does both in one call.
   * @example
   * await client.sync('/');
   */
  sync(path: string, options: CallOptions = {}): Promise<void> {
    return this.#read('sync', path, options, () => this.requester.askPath(OpCode.sync, path, NO_REPLY, options));
  }

  /**
   * Applies several writes atomically.
   * @returns one result per operation, in order
   * @throws TransactionError with the code of the failed operation; nothing was applied. After an unknown outcome it is
   * retried only with `idempotent`, or if a setData specifies a version.
   * @example
   * const results = await client.multi([
   *   { type: 'create', path: '/app', data: 'v1' },
   *   { type: 'setData', path: '/app', data: 'v2', version: 0 },
   * ]);
   * results.map(({ type }) => type); // → ['create', 'setData']
   */
  multi(ops: readonly TransactionOp[], options: WriteOptions = {}): Promise<readonly TransactionResult[]> {
    return this.#write('multi', null, options, changesOnce(ops) ? 'repeatable' : 'once', () =>
      bulk.multi(this.requester, ops, options),
    );
  }

  /**
   * Runs several reads in one request, each with its own result or error (ZooKeeper 3.6 and newer). They set no
   * watches.
   * @example
   * await client.create('/app', 'v1');
   * const [data, none] = await client.multiRead([
   *   { type: 'getData', path: '/app' },
   *   { type: 'getChildren', path: '/none' },
   * ]);
   * data.data?.toString(); // → 'v1'
   * none.error.code; // → 'NO_NODE'
   */
  multiRead(ops: readonly bulk.ReadOp[], options: CallOptions = {}): Promise<readonly ReadResult[]> {
    return this.#read('multiRead', null, options, () => bulk.multiRead(this.requester, ops, options));
  }

  /**
   * Returns a znode's ACL and Stat.
   * @throws EnsembleError NO_NODE, NO_AUTH
   * @example
   * await client.create('/app');
   * (await client.getAcl('/app')).acl; // → [{ perms: Permission.all, scheme: 'world', id: 'anyone' }]
   */
  getAcl(path: string, options: CallOptions = {}): Promise<ZnodeAcl> {
    return this.#read('getAcl', path, options, () => this.requester.askPath(OpCode.getACL, path, ACL_REPLY, options));
  }

  /**
   * Replaces a znode's ACL. Its descendants are not affected.
   * @param options.version  the expected aversion
   * @returns the new Stat
   * @throws EnsembleError NO_NODE, BAD_VERSION, NO_AUTH, INVALID_ACL. Retried like `setData`.
   * @example
   * await client.create('/app', 'fixed');
   * await client.setAcl('/app', [{ perms: Permission.read, scheme: 'world', id: 'anyone' }]);
   * (await client.setData('/app', 'other').catch((error) => error)).code; // → 'NO_AUTH'
   */
  setAcl(path: string, acl: readonly Acl[], options: VersionOptions = {}): Promise<Stat> {
    return this.#write('setAcl', path, options, byVersion(options.version), () =>
      znodes.setAcl(this.requester, path, acl, options),
    );
  }

  /**
   * The identities that the server has accepted for this connection (ZooKeeper 3.7 and newer).
   * @example
   * await client.addAuth('digest', 'anna:secret');
   * (await client.whoAmI()).find(({ scheme }) => scheme === 'digest')?.user; // → 'anna'
   */
  whoAmI(options: CallOptions = {}): Promise<readonly ClientInfo[]> {
    return this.#read('whoAmI', null, options, () =>
      this.requester.ask(OpCode.whoAmI, { writeBody: writeNothing, body: null }, IDENTITIES_REPLY, options),
    );
  }

  /**
   * Returns the paths of this session's ephemeral znodes that start with `prefix`, unordered (ZooKeeper 3.6 and newer).
   * @example
   * await client.create('/mine', null, { mode: 'ephemeral' });
   * await client.getEphemerals(); // → ['/mine']
   */
  getEphemerals(prefix = '/', options: CallOptions = {}): Promise<readonly string[]> {
    return this.#read('getEphemerals', prefix, options, () => bulk.getEphemerals(this.requester, prefix, options));
  }

  /**
   * Counts a znode's descendants (ZooKeeper 3.6 and newer).
   * @throws EnsembleError NO_NODE
   * @example
   * await client.create('/a');
   * await client.create('/a/b');
   * await client.getAllChildrenNumber('/'); // → 2
   */
  getAllChildrenNumber(path: string, options: CallOptions = {}): Promise<number> {
    return this.#read('getAllChildrenNumber', path, options, () =>
      this.requester.askPath(OpCode.getAllChildrenNumber, path, COUNT_REPLY, options),
    );
  }

  /**
   * Returns the ensemble's configuration, with its servers and version. It reads /zookeeper/config regardless of the
   * chroot. You can watch it for changes; the `followsConfig` option does that and updates the server list.
   * @throws EnsembleError NO_AUTH
   * @example
   * const { members } = await client.getConfig();
   * members.map(({ id, role }) => `${id} ${role}`); // → ['1 participant', '2 participant', '3 participant']
   */
  getConfig(options: ReadOptions = {}): Promise<EnsembleConfig> {
    return this.#read('getConfig', CONFIG_PATH, options, () => getConfig(this.requester, options));
  }

  /**
   * Changes the ensemble's membership. Servers allow it only if reconfiguration is enabled and the client may write
   * /zookeeper/config.
   * @returns the new configuration
   * @throws EnsembleError BAD_VERSION if `fromVersion` is out of date, RECONFIG_IN_PROGRESS, NEW_CONFIG_NO_QUORUM,
   * RECONFIG_DISABLED, BAD_ARGUMENTS, NO_AUTH, or UNIMPLEMENTED from a standalone server. After an unknown outcome it
   * is retried only with `fromVersion` or `idempotent`.
   * @example
   * const { version } = await client.getConfig();
   * const outcome = await client.reconfig({ leaving: [3], fromVersion: version }).catch((error) => error);
   * outcome.code; // → 'RECONFIG_DISABLED'
   */
  reconfig(change: Reconfiguration, options: WriteOptions = {}): Promise<EnsembleConfig> {
    return this.#write('reconfig', CONFIG_PATH, options, byVersion(change.fromVersion), () =>
      reconfig(this.requester, change, options),
    );
  }

  /**
   * Adds a persistent watch on a znode and, by default, its descendants (ZooKeeper 3.6 and newer). The znode does not
   * have to exist. The watch is active once the promise resolves. It is restored after a reconnect, but changes during
   * the outage fire no events, so read again when the state becomes `reconnected`.
   * @example
   * const events = [];
   * await client.addWatch('/', ({ type, path }) => events.push(`${type} ${path}`));
   * await client.create('/a');
   * await client.create('/a/b');
   * events; // → ['nodeCreated /a', 'nodeCreated /a/b']
   */
  addWatch(path: string, listener: WatchListener, options: AddWatchOptions = {}): Promise<void> {
    return this.#read('addWatch', path, options, () => addWatch(this.requester, { path, listener, options }));
  }

  /**
   * Resolves if the server has a watch of this type at the path for this connection.
   * @throws EnsembleError NO_WATCHER if not
   * @example
   * await client.getData('/', { watch: () => undefined });
   * await client.checkWatches('/', 'data');
   */
  checkWatches(path: string, type: WatchSelection = 'any', options: CallOptions = {}): Promise<void> {
    return this.#read('checkWatches', path, options, () => checkWatches(this.requester, path, type, options));
  }

  /**
   * Removes all watches of a type at a path, on the client and the server. Their listeners get an event such as
   * `dataWatchRemoved`.
   * @throws EnsembleError NO_WATCHER if there was no such watch; MARSHALLING_ERROR from servers that don't support the
   * type
   * @example
   * const events = [];
   * await client.getData('/', { watch: ({ type }) => events.push(type) });
   * await client.removeWatches('/');
   * events; // → ['dataWatchRemoved']
   */
  removeWatches(path: string, options: RemoveWatchesOptions = {}): Promise<void> {
    return this.#read('removeWatches', path, options, () => removeWatches(this.requester, path, options));
  }

  /**
   * Removes the watches of one listener at a path. It is not called again, not even for the removal. Never fails.
   * @example
   * const events = [];
   * const listener = ({ type }) => events.push(type);
   * await client.getData('/', { watch: listener });
   * client.removeWatch('/', listener);
   * await client.setData('/', 'x');
   * events; // → []
   */
  removeWatch(path: string, listener: WatchListener): void {
    removeListener(this.requester, path, listener);
  }

  /**
   * Whether the connected server supports an extension of ZooKeeper's protocol. Threadkeeper does; Apache ZooKeeper
   * does not. False while disconnected.
   * @example
   * await client.connected();
   * client.supports('follow'); // → true
   */
  supports(capability: CapabilityName): boolean {
    return (this.requester.session.link.capabilities & Capability[capability]) !== 0;
  }

  /**
   * Reports every commit that affects a path, exactly once and in order, across reconnects and leader changes. Needs a
   * Threadkeeper server: see `supports('follow')`. The listener gets each commit before any call resolves with a result
   * that reflects it. For observables that work with any server, use `watch$`, `watchChildren$` or `watchTree$` with
   * `since`.
   * @returns a function that stops following
   * @throws EnsembleError BAD_ARGUMENTS for an invalid path or zxid; SESSION_EXPIRED when the session has ended
   * @example
   * await client.sync('/');
   * const stop = client.followCommits('/', { onCommit: ({ zxid }) => console.log(zxid), onEnd: () => undefined });
   * await client.create('/a');
   * stop();
   */
  followCommits(path: string, listener: CommitListener, options: FollowOptions = {}): () => void {
    checkOptionNames('followCommits', options, ['place', 'since']);
    return followCommits(this.requester, { path, listener, options });
  }

  #read<Value>(
    operation: keyof typeof OPTIONS,
    path: string | null,
    options: CallOptions,
    start: () => Promise<Value>,
  ): Promise<Value> {
    const fault = faultInOptionNames(options, OPTIONS[operation]);
    if (fault !== null) return Promise.reject(new TypeError(`${operation} ${fault}`));
    const { signal } = options;
    return this.run({ operation, path, repetition: 'read', signal }, start);
  }

  #write<Value>(
    operation: keyof typeof OPTIONS,
    path: string | null,
    options: WriteOptions,
    otherwise: RetrySafety,
    start: () => Promise<Value>,
  ): Promise<Value> {
    const fault = faultInOptionNames(options, OPTIONS[operation]);
    if (fault !== null) return Promise.reject(new TypeError(`${operation} ${fault}`));
    const { signal, idempotent } = options;
    return this.run({ operation, path, repetition: idempotent === true ? 'repeatable' : otherwise, signal }, start);
  }
}

/** A write with an expected version changes that version, so it cannot be applied twice. */
function byVersion(version: number | undefined): RetrySafety {
  return version !== undefined && version >= 0 ? 'repeatable' : 'once';
}
