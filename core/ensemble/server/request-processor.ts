/**
 * The path of client requests through a replica: which ones wait, and when each is answered (NIOServerCnxn,
 * CommitProcessor, FinalRequestProcessor).
 *
 * Replies leave in the order of the requests, so each connection has one queue: writes and syncs wait for the leader,
 * and later requests wait for them. A read with nothing before it is answered at once.
 *
 * Unlike in ZooKeeper, connections outlive a change of leader (core/SPEC.md, D5). Without a leader, requests wait. What
 * the old leader had decided comes back in the new leader's history and is answered from there. Once this replica is
 * active in the new epoch, a request that is left in the queues is in no history, so it is submitted again. A connection is
 * closed only if this cannot be known: its write may still be in flight to the same leader, or its session has moved in
 * the meantime.
 */

import { zkCodeOf } from '../../kit/errors.ts';
import { Fifo } from '../../kit/fifo.ts';
import type { SessionId } from '../../kit/ids.ts';
import { JuteError, JuteReader } from '../../kit/jute-reader.ts';
import type { Epoch } from '../../kit/zxid.ts';
import { OpCode } from '../jute/op-code.ts';
import type { TxnHeader } from '../jute/txn.ts';
import type { DataTree, TxnResult } from '../tree/data-tree.ts';
import type { AuthPolicy } from './access/auth-policy.ts';
import { RUNTIME_IDENTITY } from './access/auth-policy.ts';
import { Authentication } from './access/authentication.ts';
import { Admission, RequestThrottle } from './connections/admission.ts';
import { Connection, type ConnectionParts } from './connections/connection.ts';
import { ServerLoad } from './connections/limits.ts';
import { Replies, replyToWrite } from './connections/replies.ts';
import {
  type PendingRequest,
  readPendingRequest,
  refuseLocally,
  type SubmittedWrite,
  setAuthResult,
} from './connections/request-queue.ts';
import { stopAllFollowing } from './reads/follow-requests.ts';
import type { HistoryRequests } from './reads/history-requests.ts';
import { isRead } from './reads/reads.ts';
import { ConnectedSessions, isUnconfirmed, type SessionCallbacks } from './sessions/connected-sessions.ts';
import type { SessionPolicy } from './sessions/handshakes.ts';
import type { ServerStatistics } from './statistics.ts';
import { ReadOnlyUpstream, type Upstream } from './upstream.ts';
import type { EagerAclCheck } from './writes/eager-acl-check.ts';

interface ClientPolicy extends SessionPolicy {
  /** How long clients may wait here for a leader before their connections are closed, milliseconds. */
  readonly electionHoldMs: number;
  /** Whether clients that accept it are then served read-only. */
  mayServeReadOnly(): boolean;
  readonly auth: AuthPolicy;
  /** Null if only the leader checks the ACLs of writes. */
  readonly eagerAcls: EagerAclCheck | null;
  /** Null if the past cannot be read here. */
  readonly history: HistoryRequests | null;
}

/** A connection that a client has just opened. */
interface NewConnection extends Omit<ConnectionParts, 'identities' | 'server' | 'load'> {
  /** The client's certificate in DER, verified by the host; null if it has none. */
  readonly certificate: Uint8Array | null;
  readonly nowMs: number;
}

/** How long a request may wait for the leader while a full disk prevents decisions. */
const FULL_DISK_TIMEOUT_MS = 10_000;

interface WaitingSync {
  readonly connection: Connection;
  readonly request: PendingRequest;
}

export class RequestProcessor implements SessionCallbacks {
  readonly #reader = new JuteReader();
  readonly #connections = new Set<Connection>();
  readonly #sessions: ConnectedSessions;
  readonly #authentication: Authentication;
  readonly #policy: ClientPolicy;
  readonly #statistics: ServerStatistics;
  readonly #replies: Replies;
  readonly #load: ServerLoad;
  readonly #throttle: RequestThrottle;
  readonly #admission: Admission;
  /** Syncs in flight, oldest first. */
  #syncs = new Fifo<WaitingSync>();
  #tree: DataTree;
  #upstream: Upstream | null = null;
  /** The epoch of the last leader. */
  #epoch: Epoch | null = null;
  /** Since when clients wait for a leader; null if there is one, or if they may no longer wait. */
  #waitingSinceMs: number | null;

  constructor(tree: DataTree, policy: ClientPolicy, statistics: ServerStatistics) {
    this.#policy = policy;
    this.#tree = tree;
    this.#waitingSinceMs = statistics.nowMs;
    this.#statistics = statistics;
    this.#load = new ServerLoad(policy.limits);
    this.#throttle = new RequestThrottle(policy.limits, this.#load);
    this.#admission = new Admission(this.#load, policy.eagerAcls);
    this.#authentication = new Authentication(policy.auth, statistics);
    const { history } = policy;
    this.#replies = new Replies(tree, { statistics, history, close: (connection) => this.close(connection) });
    this.#sessions = new ConnectedSessions(tree, policy, this, statistics);
  }

  get connectionCount(): number {
    return this.#connections.size;
  }

  get outstandingCount(): number {
    return this.#load.requestCount;
  }

  get isReadOnly(): boolean {
    return this.#upstream?.isReadOnly === true;
  }

  onConnect({ address, certificate, nowMs, ...parts }: NewConnection): Connection {
    const identities = this.#authentication.begin(address, certificate);
    const server = this.#statistics;
    const load = this.#load;
    const connection = new Connection({ ...parts, address, identities: identities ?? [], server, load });
    this.#connections.add(connection);
    this.#sessions.onConnect(connection, nowMs);
    if (identities === null) {
      connection.fault = 'its certificate has no readable subject';
      this.close(connection);
    }
    return connection;
  }

  /** Handles timeouts: of handshakes, of waiting for a leader, and of requests while the disk is full. */
  onTick(nowMs: number): void {
    this.#sessions.onTick(nowMs);
    const { electionHoldMs } = this.#policy;
    if (this.#waitingSinceMs !== null && nowMs - this.#waitingSinceMs > electionHoldMs) this.#stopWaiting();
    this.#submitThrottled();
    this.#sessions.sendTouched();
    if (this.#admission.isWritable) return;
    // Nobody knows when there will be room. Reads wait for the requests before them, so these are answered with a
    // timeout.
    const beforeMs = nowMs - FULL_DISK_TIMEOUT_MS;
    for (const connection of this.#connections) if (connection.pending.timeOut(beforeMs)) this.#drain(connection);
  }

  trust(connection: Connection): void {
    connection.isTrusted = true;
    connection.identities = [...connection.identities, RUNTIME_IDENTITY];
  }

  keepAlive(connection: Connection): void {
    this.trust(connection);
    this.#sessions.keepAlive(connection);
  }

  onDisconnect(connection: Connection): void {
    if (connection.isOpen) this.#statistics.counts.connectionDrops += 1;
    this.#remove(connection);
    connection.phase = 'closed';
    connection.pending.clear();
  }

  /** Handles one payload. `bytes` must not change afterwards: waiting requests keep a range of it. */
  onFrame(connection: Connection, bytes: Uint8Array, start: number, end: number): void {
    if (!connection.isOpen || connection.ignoresInput) return;
    this.#statistics.onReceived(connection.statistics, end - start + 4);
    try {
      if (connection.phase === 'new')
        this.#sessions.onConnectRequest(connection, this.#reader.reset(bytes, start, end));
      else this.#onRequest(connection, bytes, start, end);
    } catch (error) {
      // After an undecodable handshake or header, nothing on this connection can be trusted.
      if (!(error instanceof JuteError)) throw error;
      connection.fault = `a ${connection.phase === 'new' ? 'handshake' : 'request'} could not be decoded: ${error.message}`;
      this.close(connection);
    }
  }

  /** Whether to call `onContinue`. */
  get hasBackgroundWork(): boolean {
    return this.#upstream !== null && this.#replies.isCatchingUp;
  }

  /** Continues work that is too long for one turn. */
  onContinue(): void {
    if (this.hasBackgroundWork) this.#replies.advanceCatchUp();
  }

  /** There is no leader, or this replica is not synchronised with it. */
  onLeaderLost(): void {
    // Read-only mode lasts until there is a leader.
    if (this.isReadOnly) return;
    this.#upstream = null;
    this.#waitingSinceMs ??= this.#statistics.nowMs;
    this.#sessions.onLeaderLost();
  }

  /** There is a leader, and this replica is synchronised with it. */
  onLeader(upstream: Upstream, epoch: Epoch): void {
    // Read-only clients look for a server that accepts writes, and will find this one.
    if (this.isReadOnly) this.closeAll();
    this.#upstream = upstream;
    this.#waitingSinceMs = null;
    this.#epoch = epoch;
    this.#syncs = new Fifo();
    this.#throttle.reset();
    this.#sessions.onLeader(upstream, epoch);
    for (const connection of this.#connections) {
      if (isUnconfirmed(connection)) this.#sessions.requestSession(connection, upstream);
      // The same leader as before may still be about to commit a write that it got over the old link.
      else if (connection.pending.hasWriteInFlight(epoch)) this.close(connection);
      else this.#resume(connection, upstream);
    }
  }

  /** False while the disk is full: writes are refused, while reads and new connections continue. */
  setWritable(isWritable: boolean): void {
    this.#admission.isWritable = isWritable;
    this.#sessions.setWritable(isWritable);
  }

  /** The tree was replaced, and with it the watches, so clients have to reconnect. */
  replaceTree(tree: DataTree): void {
    this.#tree = tree;
    this.#replies.replaceTree(tree);
    this.#sessions.replaceTree(tree);
    this.closeAll();
  }

  closeAll(): void {
    for (const connection of [...this.#connections]) this.close(connection);
  }

  close(connection: Connection): void {
    this.#remove(connection);
    connection.pending.clear();
    connection.finish();
  }

  // No leader was elected in time. Connections are closed, so that clients look for a server with a quorum. Clients
  // that accept read-only mode may be served here until there is a leader.
  #stopWaiting(): void {
    this.#waitingSinceMs = null;
    this.#sessions.stopWaiting();
    this.closeAll();
    if (!this.#policy.mayServeReadOnly()) return;
    const readOnly = new ReadOnlyUpstream((session) => this.#sessions.onRevalidated(session, true));
    this.#upstream = readOnly;
    this.#sessions.onLeader(readOnly, null);
  }

  /**
   * A txn is about to be applied. What its client requested earlier is answered now, from the tree without this txn.
   * @returns whether a client here waits for this txn, so that its result is needed
   */
  beforeApply(header: TxnHeader): boolean {
    const connection = this.#sessions.connectionOf(header.clientId);
    if (connection === undefined) return false;
    const { pending } = connection;
    if (pending.hasTimedOut && pending.takeTimedOut((write) => isAnswer(header, write))) return false;
    const write = pending.firstWrite;
    if (write !== undefined && isAnswer(header, write)) {
      // The syncs before this write reached the leader first, so the txns that they wait for are committed, even if
      // their SYNC comes after a commit that covers both.
      this.#replies.finishCatchUp(connection);
      connection.pending.releaseSyncs();
      this.#replies.sendDue(connection);
      return true;
    }
    this.#sessions.onForeignTxn(connection, header);
    return false;
  }

  /** A txn was applied, and its watch events were written. Now come the replies. */
  onApplied(header: TxnHeader, result: TxnResult | null): void {
    const connection = this.#sessions.connectionOf(header.clientId);
    if (connection === undefined) return;
    if (header.type === OpCode.createSession) return this.#sessions.onSessionTxn(connection, header);
    this.#onClientTxn(connection, header, result);
    this.#submitThrottled();
  }

  #onClientTxn(connection: Connection, header: TxnHeader, result: TxnResult | null): void {
    if (result !== null) this.#onWritten(connection, header, result);
    // A connection that still waits for its session gets the leader's answer instead.
    if (header.type === OpCode.closeSession && connection.phase === 'established') this.close(connection);
  }

  onSynced(): void {
    const sync = this.#syncs.shift();
    if (sync === undefined) return;
    sync.request.isReleased = true;
    this.#drain(sync.connection);
    this.#submitThrottled();
  }

  onRevalidated(session: SessionId, isValid: boolean): void {
    this.#sessions.onRevalidated(session, isValid);
  }

  /** The connection has its session now. */
  onEstablished(connection: Connection): void {
    if (this.#upstream !== null) this.#resume(connection, this.#upstream);
  }

  /**
   * Submits the requests that were queued while there was no leader, or no session. Uses a copy, because a sync may be
   * answered at once.
   */
  #resume(connection: Connection, upstream: Upstream): void {
    for (const request of connection.pending.toArray()) this.#submit(connection, request, upstream);
    this.#drain(connection);
  }

  #onRequest(connection: Connection, bytes: Uint8Array, start: number, end: number): void {
    const reader = this.#reader.reset(bytes, start, end);
    const xid = reader.readInt();
    const opCode = reader.readInt();
    this.#sessions.touch(connection);
    const { nowMs: receivedMs } = this.#statistics;
    const { identities } = connection;
    const authResult = this.#authentication.check(connection, opCode, reader);
    if (authResult !== null) connection.ignoresInput = authResult.fault !== null;
    else if (isRead(opCode, connection) && this.#canAnswerNow(connection)) {
      return this.#replies.answer(connection, xid, opCode, reader, receivedMs);
    }
    const request = readPendingRequest(reader, { xid, opCode, identities, receivedMs });
    if (authResult !== null) setAuthResult(request, authResult);
    connection.fault = this.#admission.check(request, connection, this.#upstream, this.#tree);
    if (connection.fault !== null) {
      this.#statistics.counts.largeRequestsRejected += 1;
      return this.close(connection);
    }
    connection.pending.push(request);
    if (request.kind === 'local') this.#drain(connection);
    else if (this.#upstream !== null) this.#submit(connection, request, this.#upstream);
  }

  #canAnswerNow(connection: Connection): boolean {
    const isFirst = connection.pending.isEmpty && connection.catchUp === null;
    return isFirst && this.#upstream !== null && connection.phase === 'established';
  }

  #submit(connection: Connection, request: PendingRequest, upstream: Upstream): void {
    if (request.isReleased || connection.phase !== 'established') return;
    // Before the leader knows the session, only a sync of a new session has a meaning.
    if (connection.isProvisional && !(connection.isLocal && request.kind === 'sync')) return;
    // As in ZooKeeper, reads are still served here, but requests to the leader are not.
    if (connection.hasMoved && request.kind !== 'local') return this.close(connection);
    if (request.kind !== 'local' && !this.#throttle.admit(connection, request)) {
      this.#statistics.counts.requestsThrottled += 1;
      return;
    }
    const { session } = connection;
    const { xid: cxid, opCode, identities, write } = request;
    if (write !== null) {
      const body = request.bytes.subarray(request.start, request.end);
      request.submittedIn = this.#epoch;
      upstream.submit({ session, cxid, opCode, body, identities }, write);
    } else if (request.kind === 'sync') {
      this.#syncs.push({ connection, request });
      upstream.sync(session, cxid);
    }
  }

  /** Submits throttled requests, as far as the limit allows. */
  #submitThrottled(): void {
    const upstream = this.#upstream;
    if (upstream === null) return;
    for (let next = this.#throttle.next(); next !== undefined; next = this.#throttle.next()) {
      const { connection, request } = next;
      if (this.#throttle.isStale(request, this.#statistics.nowMs)) {
        this.#statistics.counts.requestsThrottledOut += 1;
        refuseLocally(request, 'THROTTLED_OP');
        this.#drain(connection);
      } else {
        this.#throttle.begin(request);
        this.#submit(connection, request, upstream);
      }
    }
  }

  #onWritten(connection: Connection, header: TxnHeader, result: TxnResult): void {
    const request = connection.pending.shift();
    if (request === undefined) return;
    // The session has moved to another server. Like ZooKeeper, close the old connection without a reply.
    if (result.error === zkCodeOf('SESSION_MOVED')) return this.close(connection);
    this.#statistics.onUpdated(connection.statistics, request.xid, header.zxid, request.opCode, request.receivedMs);
    replyToWrite(connection, { request, zxid: header.zxid, result, tree: this.#tree });
    if (request.opCode === OpCode.closeSession) this.close(connection);
    else this.#drain(connection);
  }

  #drain(connection: Connection): void {
    if (this.#upstream !== null) this.#replies.sendDue(connection);
  }

  #remove(connection: Connection): void {
    this.#connections.delete(connection);
    this.#tree.watches.removeAll(connection);
    stopAllFollowing(this.#tree, connection);
    connection.catchUp = null;
    this.#sessions.remove(connection);
  }
}

/** Whether this txn is the result of the write. Txns of a session come in the order of its requests. */
function isAnswer({ cxid, type }: TxnHeader, { xid, opCode, submittedIn }: SubmittedWrite): boolean {
  return xid === cxid && submittedIn !== null && (type === opCode || type === OpCode.error);
}
