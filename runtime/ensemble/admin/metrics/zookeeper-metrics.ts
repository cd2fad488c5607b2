/**
 * The metrics under ZooKeeper's names, each with the function that reads it. One table serves `mntr`, the AdminServer's
 * `monitor` and Prometheus. Metrics of things that only ZooKeeper has are left out: queues of its request processors,
 * Netty, the JVM.
 */

import type { ServerMode } from '../../../../core/ensemble/server/replica.ts';
import type { ServerCounts } from '../../../../core/ensemble/server/statistics.ts';
import type { Summary } from '../../../../core/ensemble/server/summary.ts';
import type { LearnerReport } from '../../../../core/ensemble/zab/leader.ts';
import { type Json, JsonDouble } from '../java-text.ts';
import { maxFileDescriptors, openFileDescriptors } from '../machine-facts.ts';
import { isStandalone, type ReplicaView, serverState } from '../replica-view.ts';
import { serverVersion } from '../server-version.ts';

type Reader<Value> = (view: ReplicaView) => Value;

/** A value of null is left out: the metric does not apply to the replica's current role. */
export type Metric = {
  /** As in ZooKeeper, without `zk_`. */
  readonly name: string;
  readonly help: string;
} & (
  | { readonly kind: 'text'; readonly read: Reader<string | null> }
  /** `double`: printed with a decimal point even if it is whole. */
  | { readonly kind: 'gauge' | 'double' | 'counter'; readonly read: Reader<number | null> }
  /** `detailed`: with quantiles. */
  | { readonly kind: 'summary' | 'detailed'; readonly read: Reader<Summary> }
);

type MetricFactory<Value> = (name: string, help: string, read: Reader<Value>) => Metric;
const text: MetricFactory<string | null> = (name, help, read) => ({ kind: 'text', name, help, read });
const gauge: MetricFactory<number | null> = (name, help, read) => ({ kind: 'gauge', name, help, read });
const double: MetricFactory<number | null> = (name, help, read) => ({ kind: 'double', name, help, read });
const counter: MetricFactory<number | null> = (name, help, read) => ({ kind: 'counter', name, help, read });
const summary: MetricFactory<Summary> = (name, help, read) => ({ kind: 'summary', name, help, read });
const detailed: MetricFactory<Summary> = (name, help, read) => ({ kind: 'detailed', name, help, read });

const PEER_STATES: Readonly<Record<ServerMode, string | null>> = {
  standalone: null,
  leader: 'leading - broadcast',
  follower: 'following - broadcast',
  observer: 'observing - broadcast',
  'read-only': 'looking - election',
};

function peerState(view: ReplicaView): string | null {
  const state = serverState(view);
  return state === null ? null : PEER_STATES[state];
}

/** For numbers that only the leader of an ensemble has. */
function ofLeader(read: (view: ReplicaView) => number): Reader<number | null> {
  return (view) => (serverState(view) === 'leader' ? read(view) : null);
}

function countLocalSessions(view: ReplicaView): number {
  let count = 0;
  for (const { connection } of view.connections()) if (connection.isLocal) count += 1;
  return count;
}

function countLearners({ replica }: ReplicaView, matches: (learner: LearnerReport) => boolean): number {
  let count = 0;
  for (const learner of replica.peer.learners) if (matches(learner)) count += 1;
  return count;
}

function proposalSize(which: 'last' | 'min' | 'max'): Reader<number | null> {
  return ofLeader(({ replica: { statistics } }) => statistics.proposalSizes[which]);
}

/** The current state: the first block of `mntr`, in the order of ZooKeeper. */
const STATE_METRICS: readonly Metric[] = [
  text('version', 'Version of the server', serverVersion),
  text('server_state', 'Role of the server', serverState),
  text('peer_state', 'Role in the ensemble and phase of the protocol', peerState),
  gauge('ephemerals_count', 'Ephemeral znodes', ({ replica }) => replica.tree.ephemeralCount),
  gauge(
    'num_alive_connections',
    'Client connections of this server, including clients inside the process',
    ({ replica }) => replica.connectionCount,
  ),
  double(
    'avg_latency',
    'Mean time from request to reply, in milliseconds',
    ({ replica: { statistics } }) => statistics.latency.average,
  ),
  gauge(
    'min_latency',
    'Shortest time from request to reply, in milliseconds',
    ({ replica: { statistics } }) => statistics.latency.min,
  ),
  gauge(
    'max_latency',
    'Longest time from request to reply, in milliseconds',
    ({ replica: { statistics } }) => statistics.latency.max,
  ),
  gauge('outstanding_requests', 'Client requests that are not answered yet', ({ replica }) => replica.outstandingCount),
  gauge('znode_count', 'Znodes; the root counts twice', ({ replica }) => replica.tree.znodeCount),
  gauge('watch_count', 'Watches set over connections to this server', ({ replica }) => replica.tree.watches.count),
  gauge('global_sessions', 'Sessions of the whole ensemble', ({ replica }) => replica.tree.sessions.size),
  gauge(
    'local_sessions',
    'Sessions that only this server knows, created while there was no quorum',
    countLocalSessions,
  ),
  gauge('approximate_data_size', 'Total bytes of paths and data', ({ replica }) => replica.tree.approximateDataSize),
  gauge('open_file_descriptor_count', 'Open file descriptors of this process; -1: unknown', openFileDescriptors),
  gauge('max_file_descriptor_count', 'Limit of file descriptors of this process; -1: unknown', maxFileDescriptors),
  counter(
    'packets_received',
    'Packets received from clients',
    ({ replica: { statistics } }) => statistics.counts.packetsReceived,
  ),
  counter('packets_sent', 'Packets sent to clients', ({ replica: { statistics } }) => statistics.counts.packetsSent),
  gauge(
    'uptime',
    'Milliseconds since this server started',
    ({ replica: { statistics } }) => statistics.nowMs - statistics.startedAtMs,
  ),
  gauge(
    'last_client_response_size',
    'Size of the last packet to a client, in bytes',
    ({ replica: { statistics } }) => statistics.responseSizes.last,
  ),
  gauge(
    'min_client_response_size',
    'Size of the smallest packet to a client, in bytes',
    ({ replica: { statistics } }) => statistics.responseSizes.min,
  ),
  gauge(
    'max_client_response_size',
    'Size of the largest packet to a client, in bytes',
    ({ replica: { statistics } }) => statistics.responseSizes.max,
  ),
  double(
    'connection_drop_probability',
    'Share of new connections that throttling refuses',
    ({ replica: { statistics } }) => statistics.connectionDropProbability,
  ),
  gauge('outstanding_tls_handshake', 'TLS handshakes in progress', () => 0),
  gauge('auth_failed_count', 'Failed authentications', ({ replica: { statistics } }) => statistics.counts.authFailures),
  gauge(
    'non_mtls_remote_conn_count',
    'Connections from other machines without a client certificate (not counted)',
    () => 0,
  ),
  gauge(
    'non_mtls_local_conn_count',
    'Connections from this machine without a client certificate (not counted)',
    () => 0,
  ),
  gauge('quorum_size', 'Voting servers', (view) => (isStandalone(view) ? null : view.voters.length)),
  gauge(
    'learners',
    'Servers that follow this leader or are synchronising',
    ofLeader((view) => countLearners(view, () => true)),
  ),
  gauge(
    'synced_followers',
    'Followers that are up to date with this leader',
    ofLeader((view) => countLearners(view, ({ isVoter, phase }) => isVoter && phase === 'following')),
  ),
  gauge(
    'synced_non_voting_followers',
    'Non-voting followers that are up to date',
    ofLeader(() => 0),
  ),
  gauge(
    'synced_observers',
    'Observers that are up to date with this leader',
    ofLeader((view) => countLearners(view, ({ isVoter, phase }) => !isVoter && phase === 'following')),
  ),
  gauge(
    'pending_syncs',
    'Sync calls and reconnecting sessions that wait for earlier proposals',
    ofLeader(({ replica }) => replica.leading?.waitingCount ?? 0),
  ),
  gauge(
    'leader_uptime',
    'Milliseconds since this server became the leader',
    ofLeader(({ replica: { statistics } }) => statistics.leaderUptimeMs ?? 0),
  ),
  gauge('last_proposal_size', 'Size of the last proposal, in bytes', proposalSize('last')),
  gauge('min_proposal_size', 'Size of the smallest proposal, in bytes', proposalSize('min')),
  gauge('max_proposal_size', 'Size of the largest proposal, in bytes', proposalSize('max')),
  gauge('observer_master_id', 'The server that this observer follows', (view) =>
    serverState(view) === 'observer' ? view.replica.role.leader : null,
  ),
];

const COUNTERS: readonly (readonly [name: string, count: keyof ServerCounts, help: string])[] = [
  ['proposal_count', 'proposals', 'Proposals made as leader'],
  ['commit_count', 'commits', 'Proposals committed as leader'],
  ['learner_proposal_received_count', 'learnerProposals', 'Proposals received as learner'],
  ['learner_commit_received_count', 'learnerCommits', 'Commits received as learner, one per transaction'],
  ['looking_count', 'elections', 'Elections in which this server took part'],
  ['diff_count', 'diffs', 'Learners synchronised with the transactions that they lacked'],
  ['snap_count', 'snapshotsSent', 'Learners synchronised with a snapshot'],
  ['connection_request_count', 'connectionRequests', 'Requests for a new or an existing session'],
  ['connection_revalidate_count', 'connectionRevalidations', 'Requests for an existing session'],
  ['connection_drop_count', 'connectionDrops', 'Connections that clients closed without closing their session'],
  [
    'sessionless_connections_expired',
    'sessionlessConnectionsExpired',
    'Connections closed because they requested no session in time',
  ],
  ['request_throttle_wait_count', 'requestsThrottled', 'Requests delayed by throttling'],
  ['throttled_ops', 'requestsThrottledOut', 'Requests refused because throttling delayed them for too long'],
  ['large_requests_rejected', 'largeRequestsRejected', 'Large requests refused because of largeRequestMaxBytes'],
  ['stale_sessions_expired', 'sessionsExpired', 'Sessions expired by this leader'],
  ['digest_mismatches_count', 'digestMismatches', 'Times that the tree differed from the leader’s'],
  ['bytes_received_count', 'bytesReceived', 'Bytes received from clients'],
  ['response_bytes', 'bytesSent', 'Bytes sent to clients'],
];

const COUNTED_METRICS: readonly Metric[] = [
  ...COUNTERS.map(([name, count, help]) =>
    counter(name, help, ({ replica: { statistics } }) => statistics.counts[count]),
  ),
  counter(
    'connection_rejected',
    'Connections refused by a limit or by throttling',
    ({ replica, meters }) => meters.rejectedConnectionCount + replica.statistics.counts.connectionsThrottled,
  ),
  detailed(
    'readlatency',
    'Milliseconds from a read request to its reply',
    ({ replica: { statistics } }) => statistics.readLatency,
  ),
  detailed(
    'updatelatency',
    'Milliseconds from a write request to its reply',
    ({ replica: { statistics } }) => statistics.updateLatency,
  ),
  summary('fsynctime', 'Milliseconds to sync the transaction log', ({ meters }) => meters.syncTime),
  summary('snapshottime', 'Milliseconds to take a snapshot', ({ meters }) => meters.snapshotTime),
  summary('dbinittime', 'Milliseconds to read the data directory at the start', ({ meters }) => meters.loadTime),
  summary('startup_txns_loaded', 'Transactions replayed from the log at the start', ({ meters }) => meters.loadedTxns),
  summary(
    'election_time',
    'Milliseconds from the start of an election to a new leader',
    ({ replica: { statistics } }) => statistics.electionTime,
  ),
  summary(
    'unavailable_time',
    'Milliseconds without a quorum, per outage',
    ({ replica: { statistics } }) => statistics.unavailableTime,
  ),
];

export const METRICS: readonly Metric[] = [...STATE_METRICS, ...COUNTED_METRICS];

const QUANTILES = [
  ['p50', 0.5],
  ['p95', 0.95],
  ['p99', 0.99],
  ['p999', 0.999],
] as const;

/** The metrics as `mntr` and `monitor` print them, with names without `zk_`. A summary has several entries. */
export function* monitorEntries(view: ReplicaView): Generator<readonly [name: string, value: Json], void, undefined> {
  for (const metric of METRICS) {
    switch (metric.kind) {
      case 'summary':
        yield* summaryEntries(metric.name, metric.read(view), []);
        break;
      case 'detailed':
        yield* summaryEntries(metric.name, metric.read(view), QUANTILES);
        break;
      case 'double': {
        const value = metric.read(view);
        if (value !== null) yield [metric.name, new JsonDouble(value)];
        break;
      }
      default: {
        const value = metric.read(view);
        if (value !== null) yield [metric.name, value];
      }
    }
  }
}

function* summaryEntries(
  name: string,
  summary: Summary,
  quantiles: readonly (readonly [name: string, share: number])[],
): Generator<readonly [name: string, value: Json], void, undefined> {
  yield [`avg_${name}`, new JsonDouble(summary.average)];
  yield [`min_${name}`, summary.min];
  yield [`max_${name}`, summary.max];
  yield [`cnt_${name}`, summary.count];
  yield [`sum_${name}`, summary.sum];
  for (const [quantile, share] of quantiles) yield [`${quantile}_${name}`, summary.quantile(share)];
}
