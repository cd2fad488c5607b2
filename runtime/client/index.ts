/**
 * A client for any ZooKeeper-compatible ensemble, exported by `threadkeeper/client`.
 *
 *     const client = connect('localhost:2181,localhost:2182/app');
 *     await client.create('/greeting', 'hello');
 *     client.watch$('/greeting').subscribe(({ data }) => console.log(data?.toString()));
 *     await client.setData('/greeting', 'good evening');
 *     await client.close();
 */

import { ObservableClient } from './observable-client.ts';
import type { ClientOptions } from './options.ts';

/**
 * Starts a session. The client connects in the background, trying the servers in random order until one responds. On
 * each attempt, it resolves the host name again and tries all of its addresses.
 * @param connectString  `host[:port][,host[:port]…][/chroot]`. The default port is 2181.
 * @throws ConfigError for an invalid connect string or option
 * @example
 * const client = connect('localhost:2181,localhost:2182/app', { sessionTimeoutMs: 10_000 });
 * await client.create('/greeting', 'hello'); // → '/greeting'
 * await client.close();
 * @example
 * // Retry transient failures up to four times, and log each retry.
 * const client = connect('localhost:2181', { retry: { type: 'boundedExponential', attemptsMax: 5 } });
 * client.onRetry(({ operation, attempt, delayMs, error }) => console.warn(operation, attempt, delayMs, error.code));
 * await client.exists('/greeting'); // → null
 * await client.close();
 * @example
 * // Authenticate as anna on every connection, before the first request.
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
 * // Connect to a TLS port, and authenticate with a client certificate. All three files are PEM.
 * const tls = { ca: readFileSync('ca.pem'), cert: readFileSync('anna.crt'), key: readFileSync('anna.key') };
 * const client = connect('localhost:2281', { tls });
 * (await client.whoAmI()).some(({ scheme, user }) => scheme === 'x509' && user === 'CN=anna'); // → true
 * await client.close();
 * @example
 * // Use a signal to set a timeout on a call.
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
export { Client } from './client.ts';
export type { LookUp } from './connection/host-addresses.ts';
export type { ClientTls } from './connection/socket-transport.ts';
export type { OpenTransport, Transport, TransportListener } from './connection/transport.ts';
export type { Reconfiguration } from './ensemble-config.ts';
export { clientConnectString, type EnsembleConfig, type EnsembleMember } from './ensemble-config.ts';
export { ObservableClient, type SinceOptions } from './observable-client.ts';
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
