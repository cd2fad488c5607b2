/** The control calls that only need the running replica: its state, its part in a backup, and what tests do to it. */

import { Connection } from '../../../core/ensemble/server/connections/connection.ts';
import { formatSessionId } from '../../../core/kit/ids.ts';
import { formatZxid } from '../../../core/kit/zxid.ts';
import { snapshotOf } from '../storage/memory-storage.ts';
import type { LinkService } from './link-service.ts';
import { attend } from './rendezvous.ts';
import type { ReplicaHost } from './replica-host.ts';
import type { ConnectionReport, ReplicaControl, ReplicaPosition } from './thread-messages.ts';

type Calls = Pick<
  ReplicaControl,
  | 'inspect'
  | 'connections'
  | 'watchers'
  | 'position'
  | 'pin'
  | 'freeze'
  | 'snapshot'
  | 'cut'
  | 'sessions'
  | 'advance'
  | 'expire'
>;

/** How many ephemeral znodes are reported per session. */
const EPHEMERALS_MAX = 20;

/** @param service  the service on this thread; null while it has none */
export function replicaControl(host: ReplicaHost, service: () => Promise<LinkService> | null): Calls {
  const { replica } = host;
  const committed = (): Promise<void> => {
    return new Promise((resolve) => (replica.leading === null ? resolve() : replica.leading.onceCommitted(resolve)));
  };
  return {
    inspect: () => ({
      id: replica.id,
      role: replica.role,
      zxid: formatZxid(replica.tree.lastProcessedZxid),
      znodeCount: replica.tree.znodeCount,
      sessionCount: replica.tree.sessions.size,
      connectionCount: replica.connectionCount,
      watchCount: replica.tree.watches.count,
    }),
    connections: (max) => connectionsOf(host, max),
    watchers: (path) => watchersOf(host, path),
    position: () => positionOf(host),
    pin: async (rendezvous, linkPrefix) => {
      const owners = await service();
      const { notes, pauseMs } = attend(rendezvous, () => ({ at: positionOf(host), pin: owners?.notePartitions() }));
      if (notes === null) return { notes, pauseMs };
      return { notes: { ...notes.at, partitions: (await notes.pin?.(linkPrefix)) ?? [] }, pauseMs };
    },
    freeze: (ms) => {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
    },
    snapshot: () => snapshotOf(replica.tree),
    cut: (peer) => host.linkTo(peer)?.inject({ type: 'cut' }),
    sessions: () => host.connectedSessions(),
    advance: async (ms, alive) => {
      await host.advance(ms, alive);
      await committed();
    },
    expire: async (session) => {
      if (!host.expire(session)) return false;
      await committed();
      return true;
    },
  };
}

function positionOf({ replica, durableZxid }: ReplicaHost): ReplicaPosition {
  return { role: replica.role, appliedZxid: replica.tree.lastProcessedZxid, durableZxid };
}

function connectionsOf({ clients, replica }: ReplicaHost, max: number): ConnectionReport[] {
  const reports: ConnectionReport[] = [];
  for (const { connection, peer, isSecure } of clients.list()) {
    if (reports.length >= max) break;
    const { session, timeoutMs, statistics } = connection;
    const { establishedMs, received, sent, averageLatencyMs, maxLatencyMs } = statistics;
    const ephemerals: string[] = [];
    for (const path of replica.tree.ephemeralsOf(session)) if (ephemerals.push(path) >= EPHEMERALS_MAX) break;
    const counts = { received, sent, averageLatencyMs, maxLatencyMs };
    reports.push({
      session: formatSessionId(session),
      peer,
      isSecure,
      timeoutMs,
      establishedMs,
      ...counts,
      ephemerals,
    });
  }
  return reports;
}

function watchersOf({ replica }: ReplicaHost, path: string): string[] {
  const { data, child, persistent, recursive } = replica.tree.watches;
  const watchers = new Set([data, child, persistent, recursive].flatMap((registry) => [...(registry.at(path) ?? [])]));
  return [...watchers].flatMap((one) => (one instanceof Connection ? [formatSessionId(one.session)] : []));
}
