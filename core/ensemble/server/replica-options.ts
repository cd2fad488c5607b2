/** The options of a replica, the state that it restores from disk, and its clocks. */

import type { Epoch, Zxid } from '../../kit/zxid.ts';
import type { DataTree } from '../tree/data-tree.ts';
import type { PeerOptions } from '../zab/options.ts';
import type { AuthPolicy } from './access/auth-policy.ts';
import type { ServerLimits } from './connections/limits.ts';
import type { SessionPasswords } from './sessions/session-credentials.ts';
import type { WriteSettings } from './writes/write-rules.ts';

export interface ReplicaOptions extends PeerOptions {
  /** Sessions expire at multiples of this time, milliseconds. */
  readonly tickMs: number;
  readonly minSessionTimeoutMs: number;
  readonly maxSessionTimeoutMs: number;
  readonly sessionPasswords: SessionPasswords;
  readonly auth: AuthPolicy;
  /**
   * Txns between snapshots. The exact number is `snapCount` × (½ + `snapPhase` / 2), so that replicas do not all take
   * theirs at the same time.
   */
  readonly snapCount: number;
  /** Bytes of txns between snapshots, by the same rule. */
  readonly snapSizeLimitBytes: number;
  /** A random number from 0 to 1. */
  readonly snapPhase: number;
  /** How long clients may wait here for a leader before their connections are closed, milliseconds. */
  readonly electionHoldMs: number;
  /** Without a quorum, serve clients that accept read-only mode. Default false. */
  readonly readOnlyMode?: boolean;
  /** Whether the host can read history (the `lookUp` effect). Default false: clients see the capability as missing. */
  readonly keepsHistory?: boolean;
  /** The longest request that the host accepts. Default: not sent to clients. */
  readonly frameBytesMax?: number;
  /** Called after each applied txn, because one turn may apply many long ones. */
  readonly onApplied?: (() => void) | undefined;
  /**
   * Defaults: `LIMIT_DEFAULTS`. The limit of outstanding requests is for the ensemble, and divided among its followers.
   */
  readonly limits?: Partial<ServerLimits>;
  /** A random number from [0, 1), for limits that drop connections at random. Default: always 1, never drops. */
  readonly chance?: () => number;
  /** Defaults: `WRITE_DEFAULTS`. */
  readonly writes?: Partial<WriteSettings>;
}

/** The state on disk. */
export interface RestoredReplica {
  readonly tree: DataTree;
  readonly acceptedEpoch: Epoch;
  readonly currentEpoch: Epoch;
  readonly lastZxid: Zxid;
  /** The end of the log, ascending. */
  readonly recent: readonly { readonly zxid: Zxid; readonly entry: Uint8Array }[];
  /** False if the disk lost txns that this replica had acknowledged. */
  readonly mayVote: boolean;
  /** Txns of the log that were applied to the snapshot. Default 0. */
  readonly replayedCount?: number;
}

export interface Clock {
  /** Monotonic, in whole milliseconds. Sessions and znodes use this time. */
  readonly nowMs: number;
  /**
   * The time for links: heartbeats, timeouts and latencies. Default: `nowMs`. A test that skips time for sessions
   * leaves this one alone, because nobody could have sent anything in the skipped time.
   */
  readonly linkMs?: number;
  /** Milliseconds since 1970. */
  readonly wallMs: number;
}

/** The time for links to peers and clients. Only test clocks separate it from that of sessions. */
export function linkTime({ nowMs, linkMs = nowMs }: Clock): number {
  return linkMs;
}
