/**
 * Door `./client`: a client for every ZooKeeper-compatible ensemble.
 *
 *     const client = connect('localhost:2181,localhost:2182/app');
 *     await client.create('/greeting', 'hello');
 *     client.watch$('/greeting').subscribe(({ data }) => console.log(data?.toString()));
 *     await client.setData('/greeting', 'good evening');
 *     await client.close();
 */

import type { Observable } from 'rxjs';
import { Client } from './client.ts';
import type { ZnodeCommit } from './operations/following.ts';
import type { ClientOptions } from './options.ts';
import type { SessionState } from './session/session.ts';
import {
  type ChildrenState,
  watchChildren,
  watchEvents,
  watchState,
  watchZnode,
  type ZnodeEvent,
  type ZnodeState,
} from './watches/observe.ts';
import { watchCommits } from './watches/observe-commits.ts';
import type { LastingWatchKind } from './watches/watches.ts';

export interface SinceOptions {
  /** Of a Stat (`mzxid` of a znode, `pzxid` of its children), of the last emission, or `client.lastZxid`. */
  readonly since: number;
}

/** The client, with its znodes and its session as observables (cold; see each). */
export class ObservableClient extends Client {
  /**
   * The data of a znode: the present state first, then each later one, `absent` while it does not exist. States that
   * follow each other faster than they can be read are skipped, the last one never is. Cold; completes on close, errors
   * with SESSION_EXPIRED when the session is lost, and with what a read is refused for. Unsubscribing takes the watch back.
   * @example
   * import { firstValueFrom, map, take, toArray } from 'rxjs';
   * await client.create('/greeting', 'hello');
   * const texts = client.watch$('/greeting').pipe(map(({ data }) => data.toString()));
   * const two = firstValueFrom(texts.pipe(take(2), toArray()));
   * await client.sync('/');
   * await client.setData('/greeting', 'good evening');
   * await two; // → ['hello', 'good evening']
   */
  watch$(path: string): Observable<ZnodeState>;
  /**
   * With `since`, a zxid: every commit after it that created, changed or deleted the znode, once and in order, across lost
   * connections and changes of leader. Errors with COMPACTED (`CompactedError.oldestZxid`) where they are not all
   * remembered. On servers of Apache ZooKeeper: the states that can be read, as steps, `coalesced` where commits may have
   * been skipped; the last one never is.
   */
  watch$(path: string, options: SinceOptions): Observable<ZnodeCommit>;
  watch$(path: string, options?: SinceOptions): Observable<ZnodeState | ZnodeCommit> {
    if (options === undefined) return watchZnode(this, path);
    return watchCommits(this, { place: 'data', path, since: options.since });
  }

  /**
   * The names of a znode's children, sorted; otherwise as `watch$`.
   * @example
   * import { firstValueFrom, map, take, toArray } from 'rxjs';
   * const names = client.watchChildren$('/').pipe(map(({ children }) => children));
   * const two = firstValueFrom(names.pipe(take(2), toArray()));
   * await client.sync('/');
   * await client.create('/a');
   * await two; // → [[], ['a']]
   */
  watchChildren$(path: string): Observable<ChildrenState>;
  /** With `since`: every commit that created or deleted a child, or the znode itself; names only. Otherwise as `watch$`. */
  watchChildren$(path: string, options: SinceOptions): Observable<ZnodeCommit>;
  watchChildren$(path: string, options?: SinceOptions): Observable<ChildrenState | ZnodeCommit> {
    if (options === undefined) return watchChildren(this, path);
    return watchCommits(this, { place: 'children', path, since: options.since });
  }

  /**
   * Every commit that created, changed or deleted a znode or anything below it, after `since` (`watch$`), or from now on
   * without it. On servers of Apache ZooKeeper with `since`, the first emission lists everything that is there.
   * @example
   * import { firstValueFrom } from 'rxjs';
   * await client.sync('/');
   * const next = firstValueFrom(client.watchTree$('/', { since: client.lastZxid }));
   * await client.create('/app', 'v1');
   * (await next).changes.map(({ type, path }) => `${type} ${path}`); // → ['created /app']
   */
  watchTree$(path: string, { since }: Partial<SinceOptions> = {}): Observable<ZnodeCommit> {
    return watchCommits(this, { place: 'tree', path, since });
  }

  /**
   * What changes at a path and below it (mode `persistent`: at the path and its children's names), event by event. Cold;
   * ends as `watch$` does; `reconnected` means that events may be missing.
   * @example
   * const seen = [];
   * const subscription = client.watchEvents$('/').subscribe(({ type, path }) => seen.push(`${type} ${path}`));
   * await client.sync('/');
   * await client.create('/a');
   * subscription.unsubscribe();
   * seen; // → ['nodeCreated /a']
   */
  watchEvents$(path: string, mode: LastingWatchKind = 'persistentRecursive'): Observable<ZnodeEvent> {
    return watchEvents(this, path, mode);
  }

  /**
   * The state of the session: the present one first, then every later one, also to a subscriber that comes late or works
   * slowly (`concatMap`). Completes after `lost` and `closed`; never errors.
   * @example
   * const seen = [];
   * client.state$.subscribe((state) => seen.push(state));
   * await client.connected();
   * await client.close();
   * seen; // → ['connecting', 'connected', 'closed']
   */
  get state$(): Observable<SessionState> {
    return watchState(this);
  }
}

/**
 * Starts a session: connects in the background, to one server after the other until one answers. The order of the
 * servers is chance's; names are resolved at each attempt, and all their addresses tried.
 * @param connectString  `host[:port][,host[:port]…][/chroot]`; the port is 2181 where it is left out
 * @throws ConfigError for a connect string or an option that cannot be used
 * @example
 * const client = connect('localhost:2181,localhost:2182/app', { sessionTimeoutMs: 10_000 });
 * await client.create('/greeting', 'hello'); // → '/greeting'
 * await client.close();
 * @example
 * // Calls that failed for a passing reason are repeated, four times at most, and it is shown.
 * const client = connect('localhost:2181', { retry: { type: 'boundedExponential', attemptsMax: 5 } });
 * client.onRetry(({ operation, attempt, delayMs, error }) => console.warn(operation, attempt, delayMs, error.code));
 * await client.exists('/greeting'); // → null
 * await client.close();
 * @example
 * // Known to every server as anna, from the first request on.
 * const credentials = [{ scheme: 'digest', auth: Buffer.from('anna:secret') }];
 * const client = connect('localhost:2181', { credentials });
 * (await client.whoAmI()).some(({ scheme, user }) => scheme === 'digest' && user === 'anna'); // → true
 * await client.close();
 * @example
 * // SASL DIGEST-MD5: the password is never sent.
 * const client = connect('localhost:2181', { sasl: { user: 'bob', password: 'bobs secret' } });
 * (await client.whoAmI()).some(({ scheme, user }) => scheme === 'sasl' && user === 'bob'); // → true
 * await client.close();
 * @example
 * // Over TLS, to a port that speaks it; known by a certificate. All three are PEM, as node:tls takes them.
 * const tls = { ca: readFileSync('ca.pem'), cert: readFileSync('anna.crt'), key: readFileSync('anna.key') };
 * const client = connect('localhost:2281', { tls });
 * (await client.whoAmI()).some(({ scheme, user }) => scheme === 'x509' && user === 'CN=anna'); // → true
 * await client.close();
 * @example
 * // A call waits no longer than its signal allows.
 * const client = connect('localhost:1');
 * const call = client.exists('/greeting', { signal: AbortSignal.timeout(50) });
 * (await call.catch((error) => error)).name; // → 'TimeoutError'
 * await client.close();
 */
export function connect(connectString: string, options: ClientOptions = {}): ObservableClient {
  return new ObservableClient(connectString, options);
}

export type { MigrationMark } from '../../core/client/recipes/migration-plan.ts';
export type { ProviderStrategy } from '../../core/client/recipes/provider-strategy.ts';
export type { ServiceInstance, ServiceType } from '../../core/client/recipes/service-instance.ts';
export type { Blame, BlameMark, ChildrenMark } from '../../core/ensemble/history/blame-scan.ts';
export type { PathChange } from '../../core/ensemble/history/range-diff.ts';
export type { HistoryOp, TxnMark } from '../../core/ensemble/history/txn-changes.ts';
export type { ClientInfo } from '../../core/ensemble/jute/acl.ts';
export { type Acl, OPEN_ACL, Permission } from '../../core/ensemble/jute/acl.ts';
export type { CapabilityName } from '../../core/ensemble/jute/extensions.ts';
export type { Stat } from '../../core/ensemble/jute/stat.ts';
export { type Applied, CompactedError, ConfigError, EnsembleError, type OutcomeCode } from '../../core/kit/errors.ts';
export { formatSessionId, parseSessionId, type SessionId } from '../../core/kit/ids.ts';
export type { StandardSchema } from '../../core/kit/standard-schema.ts';
export type { LookUp } from './connection/host-addresses.ts';
export type { ClientTls } from './connection/socket-transport.ts';
export type { OpenTransport, Transport, TransportListener } from './connection/transport.ts';
export type { Reconfiguration } from './ensemble-config.ts';
export { clientConnectString, type EnsembleConfig, type EnsembleMember } from './ensemble-config.ts';
export type { ReadOp } from './operations/bulk.ts';
export type { CommitListener, FollowedPlace, FollowOptions, ZnodeChange, ZnodeCommit } from './operations/following.ts';
export type { AddWatchOptions, RemoveWatchesOptions, WatchSelection } from './operations/watching.ts';
export type { ClientOptions } from './options.ts';
export { ChildrenCache } from './recipes/children-cache.ts';
export { type ConfigEntries, ConfigMap, type ConfigMapOptions } from './recipes/config-map.ts';
export type {
  ConfigEntry,
  ConfigHistoryOptions,
  ConfigNode,
  PastValue,
  SetOptions,
} from './recipes/config-node.ts';
export { DistributedAtomicLong } from './recipes/distributed-atomic-long.ts';
export { type AtomicChange, type AtomicOptions, DistributedAtomicValue } from './recipes/distributed-atomic-value.ts';
export { DistributedBarrier } from './recipes/distributed-barrier.ts';
export { DistributedDoubleBarrier } from './recipes/distributed-double-barrier.ts';
export { DistributedQueue, type QueueElement, type QueueOptions } from './recipes/distributed-queue.ts';
export { GroupMember, type GroupMemberOptions, type GroupMembers } from './recipes/group-member.ts';
export { type FencingToken, type Hold, type HoldLostCode, HoldLostError } from './recipes/hold.ts';
export type { InterProcessLock, LockOptions } from './recipes/inter-process-lock.ts';
export { InterProcessMultiLock, type MultiHold } from './recipes/inter-process-multi-lock.ts';
export { InterProcessMutex } from './recipes/inter-process-mutex.ts';
export { InterProcessReadWriteLock } from './recipes/inter-process-read-write-lock.ts';
export { InterProcessSemaphoreV2, type LeaseOptions } from './recipes/inter-process-semaphore-v2.ts';
export { LeaderLatch, type LeaderLatchOptions } from './recipes/leader-latch.ts';
export { LeaderSelector, type LeaderSelectorOptions, type LeaderWork } from './recipes/leader-selector.ts';
export { type Migration, type MigrationStep, Migrations, type MigrationsOptions } from './recipes/migrations.ts';
export type { CacheOptions } from './recipes/mirror-cache.ts';
export { NodeCache } from './recipes/node-cache.ts';
export type { Participant } from './recipes/participants.ts';
export { PersistentNode, type PersistentNodeOptions } from './recipes/persistent-node.ts';
export {
  type DiscoveryOptions,
  type InstanceDescription,
  type Registration,
  ServiceDiscovery,
} from './recipes/service-discovery.ts';
export { type ProviderOptions, ServiceProvider } from './recipes/service-provider.ts';
export type { ClientSource } from './recipes/sessions.ts';
export { SetPartitioner, type SetPartitionerOptions } from './recipes/set-partitioner.ts';
export { SharedCount, type VersionedCount } from './recipes/shared-count.ts';
export { TreeCache, type TreeCacheOptions } from './recipes/tree-cache.ts';
export type { WaitOptions } from './recipes/wakeup.ts';
export type { CachedZnode, CacheEvent } from './recipes/znode-mirror.ts';
export type {
  CallOptions,
  ReadOptions,
  VersionOptions,
  WriteOptions,
  ZnodeReadOptions,
} from './requests/call-options.ts';
export type { CreateMode, CreateOptions } from './requests/create-request.ts';
export type { Data } from './requests/data.ts';
export type { CreatedZnode, ReadResult, ZnodeAcl, ZnodeChildren, ZnodeData } from './requests/replies.ts';
export type { RetryEvent, RetryListener } from './requests/retrier.ts';
export type { RetryDelays, RetryPolicy } from './requests/retry-policy.ts';
export { TransactionError, type TransactionOp, type TransactionResult } from './requests/transaction.ts';
export type { Credential } from './session/credentials.ts';
export type { SaslCredentials } from './session/sasl-login.ts';
export type { SessionState } from './session/session.ts';
export type { SessionTicket } from './session/session-link.ts';
export type { ChildrenState, ZnodeEvent, ZnodeState } from './watches/observe.ts';
export type { DiffOptions, Past, PastView, When } from './watches/past.ts';
export type {
  LastingWatchKind,
  WatchedEvent,
  WatchedEventType,
  WatchListener,
  WatchRemovedType,
} from './watches/watches.ts';
export { Client };
