/**
 * The sessions that are connected to this replica: how connections get their sessions and lose them
 * (ZooKeeperServer.processConnectRequest).
 *
 * In: handshakes, the leader's answers, and the txns that create, move and close sessions. Out: callbacks to the
 * request processor, which closes connections and resumes requests. While there is no leader, handshakes wait, as
 * requests do.
 *
 * A full disk takes no txns, so no session can be created or moved. Clients may still connect and read: such a
 * connection is provisional until there is room and the leader has confirmed its session (core/SPEC.md, D50).
 */

import { type PeerId, type SessionId, SessionMap } from '../../../kit/ids.ts';
import type { JuteReader } from '../../../kit/jute-reader.ts';
import type { Epoch } from '../../../kit/zxid.ts';
import { OpCode } from '../../jute/op-code.ts';
import type { TxnHeader } from '../../jute/txn.ts';
import type { DataTree } from '../../tree/data-tree.ts';
import type { Connection } from '../connections/connection.ts';
import { ConnectionThrottle } from '../connections/limits.ts';
import type { ServerStatistics } from '../statistics.ts';
import type { Upstream } from '../upstream.ts';
import { Handshakes, type SessionPolicy } from './handshakes.ts';
import { attachedReplica } from './session-tracker.ts';

/** For hosts that never drop handshakes at random. */
const NO_CHANCE = (): number => 1;
/** Connections that are kept alive touch their session every so many ticks: a fraction of the shortest timeout. */
const TICKS_PER_KEEP_ALIVE = 4;

/** Implemented by the request processor. */
export interface SessionCallbacks {
  close(connection: Connection): void;
  /** The connection has its session: requests that waited for it can proceed. */
  onEstablished(connection: Connection): void;
}

export class ConnectedSessions {
  readonly #self: PeerId;
  readonly #callbacks: SessionCallbacks;
  readonly #statistics: ServerStatistics;
  readonly #handshakes: Handshakes;
  readonly #throttle: ConnectionThrottle;
  readonly #bySession = new SessionMap<Connection>();
  /** Connections that have sent something since the leader was last told. */
  #touched: Connection[] = [];
  readonly #keptAlive = new Set<Connection>();
  #ticks = 0;
  #tree: DataTree;
  #upstream: Upstream | null = null;
  /** The leader's epoch; null in read-only mode. */
  #epoch: Epoch | null = null;
  /** While there is no leader: whether clients may wait for one here. */
  #mayWait = true;
  /** False while the disk is full. */
  #isWritable = true;

  constructor(tree: DataTree, policy: SessionPolicy, callbacks: SessionCallbacks, statistics: ServerStatistics) {
    this.#self = policy.self;
    this.#tree = tree;
    this.#callbacks = callbacks;
    this.#statistics = statistics;
    this.#handshakes = new Handshakes(policy);
    this.#throttle = new ConnectionThrottle(policy.limits, policy.chance ?? NO_CHANCE);
  }

  connectionOf(session: SessionId): Connection | undefined {
    return this.#bySession.get(session);
  }

  onConnect(connection: Connection, nowMs: number): void {
    this.#handshakes.onConnect(connection, nowMs);
  }

  /** Closes connections that have not sent their handshake in time. */
  onTick(nowMs: number): void {
    for (const connection of this.#handshakes.overdue(nowMs)) {
      this.#statistics.counts.sessionlessConnectionsExpired += 1;
      this.#callbacks.close(connection);
    }
  }

  /** The connection has sent something, so its session is alive. */
  touch(connection: Connection): void {
    if (connection.isTouched) return;
    connection.isTouched = true;
    this.#touched.push(connection);
  }

  /**
   * Keeps a session alive while its connection is open. For clients in this process: the end of their connection is
   * reported at once, and their thread may be busy for longer than the session timeout.
   */
  keepAlive(connection: Connection): void {
    this.#keptAlive.add(connection);
  }

  /** Tells the leader which sessions are alive. Call this on each tick. */
  sendTouched(): void {
    if (this.#ticks++ % TICKS_PER_KEEP_ALIVE === 0) for (const connection of this.#keptAlive) this.touch(connection);
    if (this.#upstream === null || this.#touched.length === 0) return;
    const touched = this.#touched;
    this.#touched = [];
    for (const connection of touched) connection.isTouched = false;
    const established = touched.filter(({ phase }) => phase === 'established');
    if (established.length > 0) this.#upstream.touch(established);
  }

  onLeaderLost(): void {
    this.#upstream = null;
    this.#mayWait = true;
  }

  /** There is a leader, or its replacement in read-only mode. */
  onLeader(upstream: Upstream, epoch: Epoch | null): void {
    this.#upstream = upstream;
    this.#epoch = epoch;
  }

  /** From now on clients are refused, so that they look for a server with a quorum. */
  stopWaiting(): void {
    this.#mayWait = false;
  }

  /** When the disk is full, clients that wait for a session may read. When there is room again, the leader decides. */
  setWritable(isWritable: boolean): void {
    if (isWritable === this.#isWritable) return;
    this.#isWritable = isWritable;
    const upstream = this.#upstream;
    if (upstream === null) return;
    for (const connection of [...this.#bySession.values()]) {
      const isRequested = isWritable && this.#handshakes.isRequested(connection, this.#epoch);
      if (isUnconfirmed(connection) && !isRequested) this.requestSession(connection, upstream);
    }
  }

  replaceTree(tree: DataTree): void {
    this.#tree = tree;
  }

  get #isReadOnly(): boolean {
    return this.#upstream?.isReadOnly === true;
  }

  onConnectRequest(connection: Connection, reader: JuteReader): void {
    this.#statistics.counts.connectionRequests += 1;
    const isAdmitted = this.#throttle.admits(this.#statistics.nowMs);
    this.#statistics.connectionDropProbability = this.#throttle.dropProbability;
    if (!isAdmitted) {
      this.#statistics.counts.connectionsThrottled += 1;
      connection.fault = 'too many clients are connecting at the same time';
      return this.#callbacks.close(connection);
    }
    if (this.#upstream === null && !this.#mayWait) return this.#callbacks.close(connection);
    const isAuthentic = this.#handshakes.read(connection, reader);
    if (this.#isReadOnly && connection.readOnly !== true) return this.#callbacks.close(connection);
    if (this.#upstream !== null && this.#isAhead(connection)) return this.#callbacks.close(connection);
    this.#replaceConnection(connection);
    if (!isAuthentic) return this.#refuse(connection);
    connection.phase = 'connecting';
    this.#bySession.set(connection.session, connection);
    if (this.#upstream !== null) this.requestSession(connection, this.#upstream);
  }

  /** Asks the leader for the session of a connection: for the first time, or again after a change of leader. */
  requestSession(connection: Connection, upstream: Upstream): void {
    if (this.#isAhead(connection)) return this.#callbacks.close(connection);
    if (this.#mayReadUnconfirmed(connection)) return this.#acceptProvisionally(connection);
    if (this.#handshakes.isNew(connection)) {
      // The same leader as before may still be about to create this session, as asked over the old link.
      if (!this.#handshakes.markRequested(connection, this.#epoch)) return this.#callbacks.close(connection);
      const { session, timeoutMs } = connection;
      const body = this.#handshakes.createSessionBody(connection);
      const { createSession: opCode } = OpCode;
      upstream.submit({ session, cxid: 0, opCode, body, identities: [] }, { type: opCode, timeoutMs });
    } else {
      this.#statistics.counts.connectionRevalidations += 1;
      upstream.revalidate(connection.session, connection.timeoutMs);
    }
  }

  onRevalidated(session: SessionId, isValid: boolean): void {
    const connection = this.#bySession.get(session);
    if (connection === undefined || !isUnconfirmed(connection)) return;
    if (isValid) this.#establish(connection);
    else this.#refuse(connection);
  }

  /**
   * A createSession txn was applied: a session was created, or attached to a replica. If it was attached here, the
   * leader's response follows this txn; if on another replica, this connection has lost its session.
   */
  onSessionTxn(connection: Connection, header: TxnHeader): void {
    const replica = attachedReplica(header);
    if (replica === null) return this.#onSessionCreated(connection, header);
    connection.hasMoved = replica !== this.#self;
    if (connection.hasMoved && connection.pending.waitsForLeader) this.#callbacks.close(connection);
  }

  /**
   * The session has written something that was not requested here. So its client has moved to another server, and what
   * it requested here must not be carried out after what it did there. Earlier requests of this session at this replica
   * are over by now (LeaderServer.onRevalidate).
   */
  onForeignTxn(connection: Connection, { type }: TxnHeader): void {
    const isWrite = type !== OpCode.error && type !== OpCode.createSession && type !== OpCode.closeSession;
    if (isWrite && connection.phase === 'established' && !connection.isProvisional) this.#callbacks.close(connection);
  }

  remove(connection: Connection): void {
    this.#keptAlive.delete(connection);
    if (this.#bySession.get(connection.session) === connection) this.#bySession.delete(connection.session);
  }

  #onSessionCreated(connection: Connection, { cxid, zxid, type }: TxnHeader): void {
    if (!isUnconfirmed(connection) || !this.#handshakes.isNew(connection)) return;
    this.#statistics.onUpdated(connection.statistics, cxid, zxid, type, connection.statistics.lastHeardMs);
    this.#establish(connection);
  }

  /** A client that claims a session takes it from the connection that had it, even before the password is checked. */
  #replaceConnection(connection: Connection): void {
    const previous = this.#bySession.get(connection.session);
    if (previous !== undefined && previous !== connection) this.#callbacks.close(previous);
  }

  /**
   * Whether the client has seen a state that this replica has not reached. Any reply would take it back in time, so its
   * connection is closed and it tries another server.
   */
  #isAhead(connection: Connection): boolean {
    return this.#handshakes.lastZxidSeenBy(connection) > this.#tree.lastProcessedZxid;
  }

  /** Only the leader can say whether a session that this replica does not know has ended. */
  #mayReadUnconfirmed(connection: Connection): boolean {
    if (this.#isWritable || this.#isReadOnly) return false;
    return this.#handshakes.isNew(connection) || this.#tree.sessions.has(connection.session);
  }

  #acceptProvisionally(connection: Connection): void {
    if (connection.isProvisional) return;
    connection.isProvisional = true;
    connection.isLocal = this.#handshakes.isNew(connection);
    connection.phase = 'established';
    this.#handshakes.accept(connection, 'read-write');
    this.#callbacks.onEstablished(connection);
  }

  #establish(connection: Connection): void {
    connection.isLocal = this.#isReadOnly && this.#handshakes.isNew(connection);
    if (!connection.isProvisional) this.#handshakes.accept(connection, this.#isReadOnly ? 'read-only' : 'read-write');
    connection.isProvisional = false;
    connection.phase = 'established';
    this.#handshakes.finish(connection);
    this.#callbacks.onEstablished(connection);
  }

  /** A provisional connection has had its response; the client learns of the refusal when it reconnects. */
  #refuse(connection: Connection): void {
    if (!connection.isProvisional) this.#handshakes.refuse(connection);
    this.#callbacks.close(connection);
  }
}

/** Whether the leader has not yet confirmed the connection's session. */
export function isUnconfirmed({ phase, isProvisional }: Connection): boolean {
  return phase === 'connecting' || (phase === 'established' && isProvisional);
}
