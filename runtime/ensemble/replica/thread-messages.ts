/**
 * The messages and control calls between the supervisor and a replica's thread. Clients and peers use links of their
 * own.
 */

import type { MessagePort } from 'node:worker_threads';
import type { EnsembleMember } from '../../../core/ensemble/server/ensemble-config.ts';
import type { RoleReport } from '../../../core/ensemble/zab/effects.ts';
import type { PeerId, SessionId } from '../../../core/kit/ids.ts';
import type { Zxid } from '../../../core/kit/zxid.ts';
import type { PlainError } from '../../kit/bus/plain-error.ts';
import type { LogLine } from '../../kit/logger.ts';
import type { RuntimeReport } from '../admin/metrics/runtime-report.ts';
import type { AuthSettings } from '../security/auth-policy.ts';
import type { TlsSettings } from '../security/tls-settings.ts';
import type { MemoryHistory } from '../storage/memory-storage.ts';
import type { ReplicaDirectories } from '../storage/replica-place.ts';
import type { SessionSecret } from '../storage/session-secret.ts';
import type { StorageSettings } from '../storage/storage-settings.ts';
import type { EnsembleConfig } from './ensemble-config.ts';
import type { PinnedPartition, ServedLink } from './link-service.ts';
import type { Rendezvous, RendezvousResult } from './rendezvous.ts';
import type { HeldTime } from './replica-time.ts';

/** The part of the configuration that a replica's thread needs. */
export interface ReplicaSettings extends Omit<EnsembleConfig, 'servers'> {
  readonly initLimitMs: number;
  readonly auth: AuthSettings;
  /** Null if no port uses TLS. */
  readonly tls: TlsSettings | null;
  /** Set by tests that freeze the clock for sessions and znodes. Default: real time. */
  readonly held?: HeldTime | null;
  /** Sends its lines to the supervisor's log. Default: it writes them to the console. */
  readonly forwardsLog?: boolean;
}

/** A replica's HTTP ports for operators and monitoring. 0 picks a free port, and null disables it. */
export interface AdminPorts {
  readonly host: string;
  readonly adminPort: number | null;
  readonly metricsPort: number | null;
}

/** The data of a thread that starts before its replica is known. */
export interface StandbyThreadData {
  /** The storage code to load in advance. */
  readonly storage: ReplicaThreadData['storage']['type'];
}

export interface ReplicaThreadData {
  readonly id: PeerId;
  readonly voters: readonly PeerId[];
  readonly settings: ReplicaSettings;
  readonly observers: readonly PeerId[];
  readonly host: string;
  /** See the setting `sessionPasswords`. The same for all replicas and all their threads. */
  readonly sessionSecret: SessionSecret | null;
  /** 0: any free port. Null: none. */
  readonly clientPort: number | null;
  /** The TLS client port: 0 for any free port, or null for none. */
  readonly secureClientPort: number | null;
  readonly admin: AdminPorts;
  /** Whether its metrics include those of the whole process. True for one replica only, so that sums are right. */
  readonly reportsProcess: boolean;
  readonly storage:
    | { readonly type: 'files'; readonly place: ReplicaDirectories; readonly settings: StorageSettings }
    | {
        readonly type: 'memory';
        readonly start: 'first' | 'restart';
        readonly history: MemoryHistory | null;
        readonly epoch: number;
      };
  /**
   * One shared counter per replica, which its thread increments as long as it makes progress. It is -1 while the thread
   * is busy with a long task and cannot send a pulse.
   */
  readonly pulses: Int32Array;
  readonly pulseIndex: number;
  /** For tests: how far the clock for sessions and znodes has been advanced. Otherwise 0. */
  readonly clockAheadMs: number;
  readonly control: MessagePort;
}

/** What a new link is for: a client in this process, or the service that `module` opens (link-service.ts). */
export type WantedLink =
  | { readonly type: 'client'; readonly isRelayed?: boolean }
  | ({ readonly type: 'service'; readonly module: string } & Omit<ServedLink, 'port'>);

export type ToReplicaThread =
  /** Run this replica. */
  | { readonly type: 'begin'; readonly data: ReplicaThreadData }
  | { readonly type: 'peer'; readonly peer: PeerId; readonly port: MessagePort }
  | (WantedLink & { readonly port: MessagePort })
  /** The addresses of all replicas, including this one. */
  | { readonly type: 'members'; readonly members: readonly EnsembleMember[] }
  /** Whether a majority of the replicas has free disk space. Without this message it has. */
  | { readonly type: 'quorumDiskSpace'; readonly hasSpace: boolean }
  /** The answer to `reportWanted`. */
  | { readonly type: 'report'; readonly report: RuntimeReport };

export type FromReplicaThread =
  /** The answer to `begin`. `thread` is its id in the operating system; 0: unknown. */
  | { readonly type: 'started'; readonly thread: number }
  /** `mayVote` is false for a replica that lost acknowledged writes and has to fetch them from the others. */
  | { readonly type: 'recovered'; readonly mayVote: boolean }
  /** Ports that are null are not configured. */
  | {
      readonly type: 'listening';
      readonly port: number;
      readonly securePort: number | null;
      readonly adminPort: number | null;
      readonly metricsPort: number | null;
    }
  | { readonly type: 'log'; readonly line: LogLine }
  /** The metrics need a `report`. */
  | { readonly type: 'reportWanted' }
  | { readonly type: 'role'; readonly role: RoleReport; readonly reason: string }
  /** The link to this peer was closed although its thread lives: a new one is needed. */
  | { readonly type: 'linkWanted'; readonly peer: PeerId }
  /** This replica's disk is full, or has space again. */
  | { readonly type: 'diskSpace'; readonly hasSpace: boolean }
  /** The replica cannot continue, and its thread ends. */
  | { readonly type: 'failed'; readonly error: PlainError };

/** The result of `inspect`. */
export interface ReplicaStatus {
  readonly id: PeerId;
  readonly role: RoleReport;
  /** In hex, with the prefix 0x. */
  readonly zxid: string;
  readonly znodeCount: number;
  readonly sessionCount: number;
  readonly connectionCount: number;
  readonly watchCount: number;
}

/** A client that is connected to a replica. */
export interface ConnectionReport {
  /** In hex, with the prefix 0x. */
  readonly session: string;
  /** `address:port`; port 0 for clients inside the process. */
  readonly peer: string;
  readonly isSecure: boolean;
  readonly timeoutMs: number;
  /** Milliseconds since 1970. */
  readonly establishedMs: number;
  readonly received: number;
  readonly sent: number;
  readonly averageLatencyMs: number;
  readonly maxLatencyMs: number;
  /** The paths of its session's ephemeral znodes, up to `EPHEMERALS_MAX`. */
  readonly ephemerals: readonly string[];
}

/** A replica's progress. */
export interface ReplicaPosition {
  readonly role: RoleReport;
  /** The last txn in its tree. */
  readonly appliedZxid: Zxid;
  /** The last txn on its disk. */
  readonly durableZxid: Zxid;
}

/** A replica at the moment of a backup. */
export interface PinnedReplica extends ReplicaPosition {
  readonly partitions: readonly PinnedPartition[];
}

/** Calls to a replica's thread, by comlink. */
export interface ReplicaControl extends Record<string, (...parameters: never[]) => unknown> {
  inspect(): ReplicaStatus;
  /** Up to `max` of the clients connected to this replica. */
  connections(max: number): ConnectionReport[];
  /** The sessions on this replica that watch a znode or its children. */
  watchers(path: string): string[];
  position(): ReplicaPosition;
  /**
   * For a backup: pauses together with the other replicas, then pins the files that its partitions had at that moment.
   */
  pin(rendezvous: Rendezvous, linkPrefix: string): Promise<RendezvousResult<PinnedReplica>>;
  /** Shuts the replica down gracefully. The thread then exits. */
  stop(): Promise<void>;
  /** Like `stop`, but the thread stays and waits for another `begin`. Only for in-memory replicas. */
  park(): Promise<void>;
  // The rest is for tests:

  /** Blocks the thread for `ms`, as an endless loop would. */
  freeze(ms: number): void;
  snapshot(): MemoryHistory;
  /** Closes the link to this peer. */
  cut(peer: PeerId): void;
  /** The sessions of the clients that are connected here; see ReplicaHost.connectedSessions. */
  sessions(): SessionId[];
  /** See ReplicaHost.advance. If this replica leads, it resolves when all resulting changes are committed. */
  advance(ms: number, alive: readonly SessionId[]): Promise<void>;
  /**
   * Expires a session, and resolves when that is committed. Returns false if this replica is not the leader, or the
   * session does not exist.
   */
  expire(session: SessionId): Promise<boolean>;
}
