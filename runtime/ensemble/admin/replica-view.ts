/** The state of a replica that the four-letter words, the AdminServer and the metrics read. */

import type { Connection } from '../../../core/ensemble/server/connections/connection.ts';
import type { Replica, ServerMode } from '../../../core/ensemble/server/replica.ts';
import type { Clock } from '../../../core/ensemble/server/replica-options.ts';
import type { PeerId } from '../../../core/kit/ids.ts';
import type { Zxid } from '../../../core/kit/zxid.ts';
import type { ReplicaMeters } from '../replica/replica-meters.ts';
import type { ReplicaSettings } from '../replica/thread-messages.ts';
import type { HistoryDirectories } from '../storage/replica-place.ts';
import type { LoopDelays } from './loop-delays.ts';
import type { LatestReport } from './metrics/runtime-report.ts';

/** A connection of the core, with facts that only its carrier knows. */
export interface ServedConnection {
  readonly connection: Connection;
  /** `address:port`; the port is 0 for clients inside the process. */
  readonly peer: string;
  /** Whether it uses TLS. */
  readonly isSecure: boolean;
  /** Whether reading from it is paused. */
  readonly isPaused: boolean;
  /** Bytes that the client has not read yet. */
  readonly queuedBytes: number;
}

/** This end of a link to another replica. */
export interface LinkFacts {
  readonly peer: PeerId;
  readonly queuedBytes: number;
  readonly isUp: boolean;
}

/** How busy the replica's thread is. */
export interface LoopGauge {
  /** Milliseconds since the thread started. */
  utilization(): { readonly active: number; readonly idle: number };
  /** Null without HTTP ports, because measuring wakes the thread 50 times per second. */
  readonly delays: LoopDelays | null;
}

/** null: there is no such port. */
export interface ListeningPorts {
  readonly client: number;
  /** For TLS. */
  readonly secureClient: number | null;
  readonly admin: number | null;
  readonly metrics: number | null;
}

export interface ReplicaView {
  readonly id: PeerId;
  readonly voters: readonly PeerId[];
  readonly observers: readonly PeerId[];
  /** The address of the client port. */
  readonly host: string;
  readonly settings: ReplicaSettings;
  readonly ports: ListeningPorts;
  /** Whether its metrics include those of the whole process. True for one replica only, so that sums are right. */
  readonly reportsProcess: boolean;
  /** The `version-2` directories with snapshots and logs; null: in memory. */
  readonly history: HistoryDirectories | null;
  readonly replica: Replica;
  readonly meters: ReplicaMeters;
  /** Why writes are refused at the moment, or null. */
  readonly storageProblem: string | null;
  readonly clock: Clock;
  readonly loop: LoopGauge;
  connections(): Iterable<ServedConnection>;
  links(): Iterable<LinkFacts>;
  /** Resolves to the snapshot's zxid. @throws Error while another one is being taken, or when it cannot be written */
  takeSnapshot(): Promise<Zxid>;
  /** The main thread's report on threads and pipelines, or its last one if it is busy. */
  askRuntime(): Promise<LatestReport>;
}

/** A single server, which ZooKeeper calls standalone. */
export function isStandalone({ voters, observers }: ReplicaView): boolean {
  return voters.length + observers.length === 1;
}

/** The `Mode:` of `srvr`; null while no clients are served. */
export function serverState({ replica }: ReplicaView): ServerMode | null {
  return replica.mode;
}

/** The answer while no clients are served. */
export const NOT_SERVING = 'This ZooKeeper instance is not currently serving requests';
