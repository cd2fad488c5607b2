/**
 * What monitors see of a replica (ServerStats, ServerMetrics) and of each connection (ServerCnxn, the command `cons`):
 * counts and sums, recorded where things happen. The core makes no decisions by them.
 *
 * Times are those of the turn's clock: a request answered in the turn in which it arrived took 0 ms. On the path of a
 * request, nothing here reads a clock or allocates.
 */

import type { PeerMessage } from '../jute/quorum.ts';
import { forEachEntry, type TxnBatch, txnCountOf } from '../jute/txn-batch.ts';
import type { RoleReport } from '../zab/effects.ts';
import { Summary } from './summary.ts';

/** No request answered yet; above every latency. */
const NONE = 2 ** 30 - 1;

export class ConnectionStatistics {
  /** Milliseconds since 1970. */
  readonly establishedMs: number;
  received = 0;
  sent = 0;
  /** Monotonic time of the client's last packet. */
  lastHeardMs: number;
  /** Op code of the last answered request; 0: none. */
  lastOpCode = 0;
  lastCxid = -1;
  lastZxid = -1;
  /** Monotonic time of the last reply; 0: none. */
  lastResponseMs = 0;
  lastLatencyMs = 0;
  maxLatencyMs = 0;
  #minLatencyMs = NONE;
  #latencyCount = 0;
  #latencySumMs = 0;

  constructor(wallMs: number, nowMs: number) {
    this.establishedMs = wallMs;
    this.lastHeardMs = nowMs;
  }

  get minLatencyMs(): number {
    return this.#minLatencyMs === NONE ? 0 : this.#minLatencyMs;
  }

  /** Rounded down to whole milliseconds. */
  get averageLatencyMs(): number {
    return this.#latencyCount === 0 ? 0 : Math.floor(this.#latencySumMs / this.#latencyCount);
  }

  onAnswered(cxid: number, zxid: number, opCode: number, nowMs: number, latencyMs: number): void {
    // Pings and the like have negative xids, and do not replace the client's last request.
    if (cxid >= 0) this.lastCxid = cxid;
    this.lastZxid = zxid;
    this.lastOpCode = opCode;
    this.lastResponseMs = nowMs;
    this.lastLatencyMs = latencyMs;
    if (latencyMs < this.#minLatencyMs) this.#minLatencyMs = latencyMs;
    if (latencyMs > this.maxLatencyMs) this.maxLatencyMs = latencyMs;
    this.#latencyCount += 1;
    this.#latencySumMs += latencyMs;
  }

  /** For `crst`: resets everything except the time of connection. */
  reset(): void {
    this.received = 0;
    this.sent = 0;
    this.lastOpCode = 0;
    this.lastCxid = -1;
    this.lastZxid = -1;
    this.lastResponseMs = 0;
    this.lastLatencyMs = 0;
    this.maxLatencyMs = 0;
    this.#minLatencyMs = NONE;
    this.#latencyCount = 0;
    this.#latencySumMs = 0;
  }
}

/** Last, smallest and largest size in bytes; -1 until a size is recorded. */
export class SizeStatistics {
  last = -1;
  min = -1;
  max = -1;

  record(bytes: number): void {
    this.last = bytes;
    if (bytes > this.max) this.max = bytes;
    if (bytes < this.min || this.min < 0) this.min = bytes;
  }

  reset(): void {
    this.last = -1;
    this.min = -1;
    this.max = -1;
  }
}

/** Counts since the replica started, or since `srst`. */
const COUNTS = {
  packetsReceived: 0,
  packetsSent: 0,
  bytesReceived: 0,
  bytesSent: 0,
  /** ConnectRequests. */
  connectionRequests: 0,
  /** How many of these were reconnects to an existing session. */
  connectionRevalidations: 0,
  /** Connections closed by the client without closing the session. */
  connectionDrops: 0,
  sessionlessConnectionsExpired: 0,
  /** Handshakes refused because there were too many at a time. */
  connectionsThrottled: 0,
  /** Requests that waited to be submitted, and those that waited too long. */
  requestsThrottled: 0,
  requestsThrottledOut: 0,
  largeRequestsRejected: 0,
  /** Sessions that this replica expired as the leader. */
  sessionsExpired: 0,
  /** Refused addauth requests and handshakes. */
  authFailures: 0,
  /** As the leader: proposals, and how many were committed. */
  proposals: 0,
  commits: 0,
  /** As a learner: the same. */
  learnerProposals: 0,
  learnerCommits: 0,
  /** Elections entered. */
  elections: 0,
  /** As the leader: learners synchronised, by method. */
  diffs: 0,
  truncations: 0,
  snapshotsSent: 0,
  /** Comparisons in which this replica's tree differed from its leader's. */
  digestMismatches: 0,
};

export type ServerCounts = typeof COUNTS;

export class ServerStatistics {
  readonly counts: ServerCounts = { ...COUNTS };
  /** Milliseconds from request to reply. */
  readonly readLatency = new Summary();
  readonly updateLatency = new Summary();
  /** Milliseconds from the start of an election to its end, and from the end of service to its return. */
  readonly electionTime = new Summary();
  readonly unavailableTime = new Summary();
  readonly responseSizes = new SizeStatistics();
  readonly proposalSizes = new SizeStatistics();
  readonly startedAtMs: number;
  /** Current share of new connections that are dropped, 0 … 1. */
  connectionDropProbability = 0;
  #nowMs: number;
  #lookingSinceMs: number | null = null;
  #inactiveSinceMs: number | null = null;
  #leadingSinceMs: number | null = null;

  constructor(nowMs: number) {
    this.#nowMs = nowMs;
    this.startedAtMs = nowMs;
  }

  /** The time of what is recorded now. */
  get nowMs(): number {
    return this.#nowMs;
  }

  onClock(nowMs: number): void {
    this.#nowMs = nowMs;
  }

  /** How long this replica has been leading; null if it is not. */
  get leaderUptimeMs(): number | null {
    return this.#leadingSinceMs === null ? null : this.#nowMs - this.#leadingSinceMs;
  }

  /** Milliseconds, over all requests. */
  get latency(): { readonly min: number; readonly average: number; readonly max: number } {
    const parts = [this.readLatency, this.updateLatency].filter(({ count }) => count > 0);
    if (parts.length === 0) return { min: 0, average: 0, max: 0 };
    const count = parts.reduce((total, part) => total + part.count, 0);
    return {
      min: Math.min(...parts.map(({ min }) => min)),
      average: parts.reduce((total, part) => total + part.sum, 0) / count,
      max: Math.max(...parts.map(({ max }) => max)),
    };
  }

  /** @param bytes  the packet with its length prefix */
  onReceived(connection: ConnectionStatistics, bytes: number): void {
    connection.received += 1;
    connection.lastHeardMs = this.#nowMs;
    this.counts.packetsReceived += 1;
    this.counts.bytesReceived += bytes;
  }

  /** @param bytes  the packet without its length prefix */
  onSent(connection: ConnectionStatistics, bytes: number): void {
    connection.sent += 1;
    this.counts.packetsSent += 1;
    this.counts.bytesSent += bytes + 4;
    this.responseSizes.record(bytes);
  }

  /** A request received at `receivedMs` was answered. */
  onRead(connection: ConnectionStatistics, xid: number, zxid: number, opCode: number, receivedMs: number): void {
    const latencyMs = this.#nowMs - receivedMs;
    this.readLatency.record(latencyMs);
    connection.onAnswered(xid, zxid, opCode, this.#nowMs, latencyMs);
  }

  onUpdated(connection: ConnectionStatistics, xid: number, zxid: number, opCode: number, receivedMs: number): void {
    const latencyMs = this.#nowMs - receivedMs;
    this.updateLatency.record(latencyMs);
    connection.onAnswered(xid, zxid, opCode, this.#nowMs, latencyMs);
  }

  /** Txns were appended to the log: proposals of this leader, or of the one that it follows. */
  onAppended({ state }: RoleReport, batch: TxnBatch): void {
    if (state === 'leading') {
      this.counts.proposals += txnCountOf(batch);
      forEachEntry(batch, (_zxid, start, end) => this.proposalSizes.record(end - start));
    } else {
      this.counts.learnerProposals += txnCountOf(batch);
    }
  }

  onCommitted({ state }: RoleReport, batch: TxnBatch): void {
    if (state === 'leading') this.counts.commits += txnCountOf(batch);
    else this.counts.learnerCommits += txnCountOf(batch);
  }

  /** A message is sent to another peer. Counts the three ways of synchronising a learner. */
  onPeerMessage(message: PeerMessage): void {
    if (message.type !== 'packet') return;
    if (message.packet.type === 'diff') this.counts.diffs += 1;
    else if (message.packet.type === 'trunc') this.counts.truncations += 1;
    else if (message.packet.type === 'snap') this.counts.snapshotsSent += 1;
  }

  onRole({ state, active }: RoleReport): void {
    if (state === 'looking') {
      this.counts.elections += 1;
      this.#lookingSinceMs = this.#nowMs;
    } else if (this.#lookingSinceMs !== null) {
      this.electionTime.record(this.#nowMs - this.#lookingSinceMs);
      this.#lookingSinceMs = null;
    }
    if (!active) {
      this.#inactiveSinceMs ??= this.#nowMs;
    } else if (this.#inactiveSinceMs !== null) {
      this.unavailableTime.record(this.#nowMs - this.#inactiveSinceMs);
      this.#inactiveSinceMs = null;
    }
    if (state !== 'leading' || !active) this.#leadingSinceMs = null;
    else this.#leadingSinceMs ??= this.#nowMs;
  }

  /** For `srst`: resets everything except times that are still running. */
  reset(): void {
    Object.assign(this.counts, COUNTS);
    for (const summary of [this.readLatency, this.updateLatency, this.electionTime, this.unavailableTime])
      summary.reset();
    this.responseSizes.reset();
    this.proposalSizes.reset();
  }
}
