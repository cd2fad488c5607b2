/**
 * The part of the server that only a leader has: it decides on requests one after another, assigns zxids, and expires
 * sessions (PrepRequestProcessor, LeaderZooKeeperServer). Exists while a replica is an active leader.
 */

import { type OutcomeCode, zkCodeOf } from '../../kit/errors.ts';
import { Fifo } from '../../kit/fifo.ts';
import { NO_SESSION, type PeerId, type SessionId } from '../../kit/ids.ts';
import { JuteError, JuteReader } from '../../kit/jute-reader.ts';
import { ZXID_ZERO, type Zxid } from '../../kit/zxid.ts';
import { OpCode } from '../jute/op-code.ts';
import type { QuorumPacket } from '../jute/quorum.ts';
import type { LoggedTxn, Txn, TxnDigest, TxnHeader } from '../jute/txn.ts';
import type { DataTree } from '../tree/data-tree.ts';
import { DIGEST_EVERY_MS, DigestForecast } from '../tree/digest-forecast.ts';
import type { Peer } from '../zab/peer.ts';
import { type AuthPolicy, aclSchemesOf } from './access/auth-policy.ts';
import type { Connection } from './connections/connection.ts';
import type { Membership } from './ensemble-config.ts';
import { Proposals } from './proposals.ts';
import { attachTxn, SessionTracker } from './sessions/session-tracker.ts';
import type { Upstream, UpstreamRequest } from './upstream.ts';
import { OutstandingChanges } from './writes/outstanding-changes.ts';
import { MultiPreparation, prepare, prepareCloseSession } from './writes/prepare.ts';
import { prepareDeleteContainer } from './writes/prepare-znode.ts';
import { QuotaGuard } from './writes/quota-guard.ts';
import { Reaper } from './writes/reaper.ts';
import { RequestRefused } from './writes/refusal.ts';
import { readWriteRequest, type WriteRequest } from './writes/write-request.ts';
import type { WriteRules, WriteSettings } from './writes/write-rules.ts';

/** Where answers that are not txns go: to this replica's clients, over a link, or to the operator. */
export interface LeaderReplies {
  syncReleased(origin: PeerId): void;
  revalidated(origin: PeerId, session: SessionId, isValid: boolean): void;
  notice(text: string): void;
  /** A session has timed out. */
  sessionExpired(session: SessionId): void;
}

interface LeaderServerOptions {
  readonly self: PeerId;
  readonly tickMs: number;
  readonly heartbeatIntervalMs: number;
  readonly nowMs: number;
  readonly wallMs: number;
  readonly settings: WriteSettings;
  readonly auth: AuthPolicy;
  readonly membership: Membership;
}

/** What operators and fault injection can ask of a leader. */
export type LeaderReport = Pick<LeaderServer, 'waitingCount' | 'expiries' | 'onAlive' | 'expire' | 'onceCommitted'>;

/** Ops of a multi that are prepared in one turn, which takes a few milliseconds. */
const OPS_AT_ONCE = 1000;

/** A multi that takes several turns to prepare. */
interface LongMulti {
  readonly request: UpstreamRequest;
  readonly preparation: MultiPreparation;
}

/** A callback that waits until earlier proposals are committed. */
interface CommitCallback {
  readonly after: Zxid;
  readonly callback: () => void;
}

export class LeaderServer implements Upstream {
  readonly isReadOnly = false;
  readonly proposals: Proposals;
  readonly #self: PeerId;
  /** A standalone server: sessions cannot move. */
  readonly #isStandalone: boolean;
  readonly #tree: DataTree;
  readonly #replies: LeaderReplies;
  readonly #changes: OutstandingChanges;
  /** When the next txn should carry the tree's digest; infinite if digests are disabled. */
  #digestDueMs: number;
  readonly #tracker: SessionTracker;
  readonly #rules: WriteRules;
  readonly #reaper: Reaper;
  readonly #reader = new JuteReader();
  readonly #callbacks = new Fifo<CommitCallback>();
  #longMulti: LongMulti | null = null;
  /** Work that waits for the long multi. */
  readonly #deferred = new Fifo<() => void>();
  #lastProposed = ZXID_ZERO;
  #nowMs: number;
  #wallMs: number;

  constructor(peer: Peer, tree: DataTree, replies: LeaderReplies, options: LeaderServerOptions) {
    const { self, tickMs, heartbeatIntervalMs, nowMs, wallMs, settings, auth, membership } = options;
    this.#self = self;
    this.#isStandalone = membership.isStandalone;
    this.proposals = new Proposals(peer);
    this.#tree = tree;
    this.#replies = replies;
    this.#wallMs = wallMs;
    this.#changes = new OutstandingChanges(tree);
    this.#nowMs = nowMs;
    this.#digestDueMs = tree.hasDigest ? nowMs : Number.POSITIVE_INFINITY;
    this.#tracker = new SessionTracker({ tickMs, clockIntervalMs: heartbeatIntervalMs, nowMs });
    const { enforceQuota } = settings;
    const quotas = new QuotaGuard(tree, { enforceQuota, notice: (text) => replies.notice(text) });
    this.#rules = { settings, aclSchemes: aclSchemesOf(auth), quotas, membership };
    this.#reaper = new Reaper(tree, settings, nowMs);
    for (const [session, timeoutMs] of tree.sessions.entries()) this.#tracker.add(session, timeoutMs, null);
  }

  /** The number of answers that wait for earlier proposals. */
  get waitingCount(): number {
    return this.#callbacks.size;
  }

  /** Whether to call `onContinue`. */
  get hasBackgroundWork(): boolean {
    return this.#longMulti !== null;
  }

  /** Prepares the next portion of a long multi, and after the last one the requests that waited for it. */
  onContinue(): void {
    if (this.#longMulti === null) return;
    const { request, preparation } = this.#longMulti;
    const txn = catchRefusal(() => {
      preparation.advance(OPS_AT_ONCE);
      return preparation.isDone ? preparation.finish() : null;
    });
    if (txn === null) return;
    this.#longMulti = null;
    const zxid = this.#beginProposal();
    if (zxid !== null) this.#proposeFor(request, zxid, txn);
    while (!this.hasBackgroundWork && this.#deferred.size > 0) this.#deferred.shift()?.();
  }

  /** See SessionTracker.expiries. */
  expiries(): [expiresAtMs: number, sessions: SessionId[]][] {
    return this.#tracker.expiries();
  }

  submit(request: UpstreamRequest, decoded: WriteRequest): void {
    this.#onRequest(this.#self, request, decoded);
  }

  sync(): void {
    this.onSync(this.#self);
  }

  revalidate(session: SessionId, timeoutMs: number): void {
    this.onRevalidate(this.#self, session, timeoutMs);
  }

  touch(connections: readonly Connection[]): void {
    for (const { session, timeoutMs } of connections) this.#tracker.touch(session, timeoutMs);
  }

  /**
   * A client reconnects to its session. The response comes after everything that the session has outstanding, so any
   * later txn of the session that the new connection did not request comes from another connection. The replica of the
   * session is recorded in a txn (session-tracker.ts), which outlives this leader.
   */
  onRevalidate(origin: PeerId, session: SessionId, timeoutMs: number): void {
    if (this.#longMulti !== null) return this.#deferred.push(() => this.onRevalidate(origin, session, timeoutMs));
    // An unknown session has nothing outstanding.
    if (!this.#tracker.has(session)) return this.#replies.revalidated(origin, session, false);
    const attachment = this.#tracker.attach(session, timeoutMs, origin);
    if (attachment === 'moved' && !this.#isStandalone) {
      const zxid = this.#beginProposal();
      // The replica will ask the next leader.
      if (zxid === null) return;
      const { header, txn } = attachTxn(origin, session, timeoutMs);
      this.#propose({ ...header, zxid, time: this.#wallMs }, txn);
    }
    this.onceCommitted(() => this.#replies.revalidated(origin, session, attachment !== 'gone'));
  }

  /** A sync is answered once everything outstanding at its arrival is committed. */
  onSync(origin: PeerId): void {
    this.onceCommitted(() => this.#replies.syncReleased(origin));
  }

  onClock({ nowMs, wallMs }: { readonly nowMs: number; readonly wallMs: number }): void {
    this.#reaper.onClock({ nowMs, wallMs }, Math.max(this.#lastProposed, this.#tree.lastProcessedZxid));
    this.#nowMs = nowMs;
    this.#wallMs = wallMs;
    this.#tracker.onClock(nowMs);
    this.#rules.quotas.onClock(nowMs);
  }

  /**
   * Expires sessions, each with a closeSession txn like a client's but with cxid 0, and removes unused containers and
   * TTL znodes.
   */
  onTick(nowMs: number): void {
    if (this.#longMulti !== null) return;
    for (const session of this.#tracker.advance(nowMs)) if (!this.#expire(session)) return;
    for (const path of this.#reaper.onTick(nowMs, this.#wallMs)) this.#removeContainer(path);
  }

  /** Extends sessions that were active on other replicas. */
  onAlive(sessions: readonly SessionId[]): void {
    for (const session of sessions) this.#tracker.keep(session);
  }

  /** Ends a session early. @returns false if it is unknown or closing */
  expire(session: SessionId): boolean {
    if (!this.#tracker.knows(session)) return false;
    if (this.#longMulti === null) return this.#expire(session);
    this.#deferred.push(() => this.expire(session));
    return true;
  }

  /** Calls back once everything outstanding is committed. */
  onceCommitted(callback: () => void): void {
    if (this.#longMulti !== null) this.#deferred.push(() => this.onceCommitted(callback));
    else if (this.#lastProposed <= this.#tree.lastProcessedZxid) callback();
    else this.#callbacks.push({ after: this.#lastProposed, callback });
  }

  /** A packet from a learner's server. */
  onPacket(from: PeerId, packet: QuorumPacket): void {
    switch (packet.type) {
      case 'request':
        if (packet.opCode === OpCode.sync) this.onSync(from);
        else this.#onRequest(from, packet, this.#decode(packet));
        return;
      case 'revalidate':
        return this.onRevalidate(from, packet.session, packet.timeoutMs);
      case 'ping':
        for (const { session, timeoutMs } of packet.sessions) this.#tracker.touch(session, timeoutMs);
        return;
      default:
        return;
    }
  }

  /** The txn has been applied to the tree. */
  onApplied(header: TxnHeader): void {
    this.#changes.onApplied(header.zxid);
    if (header.type === OpCode.closeSession) this.#tracker.remove(header.clientId);
    const callbacks = this.#callbacks;
    for (let first = callbacks.peek(); first !== undefined && first.after <= header.zxid; first = callbacks.peek()) {
      callbacks.shift();
      first.callback();
    }
  }

  #expire(session: SessionId): boolean {
    const zxid = this.#beginProposal();
    if (zxid === null) return false;
    this.#replies.sessionExpired(session);
    const header = { clientId: session, cxid: 0, zxid, time: this.#wallMs, type: OpCode.closeSession };
    this.#propose(header, this.#closeSession(session));
    return true;
  }

  // Each request takes a zxid, even if it is rejected: a failed write is ordered like any other.
  #onRequest(origin: PeerId, request: UpstreamRequest, decoded: WriteRequest | null): void {
    if (this.#longMulti !== null) return this.#deferred.push(() => this.#onRequest(origin, request, decoded));
    const zxid = this.#beginProposal();
    if (zxid === null) return;
    const decision = this.#prepare(origin, request, decoded);
    if (decision instanceof MultiPreparation) this.#longMulti = { request, preparation: decision };
    else this.#proposeFor(request, zxid, decision);
  }

  #proposeFor(request: UpstreamRequest, zxid: Zxid, txn: Txn): void {
    const type = txn.type === OpCode.error ? OpCode.error : request.opCode;
    this.#propose({ clientId: request.session, cxid: request.cxid, zxid, time: this.#wallMs, type }, txn);
  }

  /** The zxid of the next proposal; null if this leader's epoch has none left. */
  #beginProposal(): Zxid | null {
    const zxid = this.proposals.nextZxid;
    if (zxid !== null) this.#changes.begin(zxid);
    return zxid;
  }

  #propose(header: TxnHeader, txn: Txn): void {
    const isDigestDue = this.#nowMs >= this.#digestDueMs && txn.type !== OpCode.error;
    const digest = isDigestDue ? this.#digestAfter({ header, txn }) : null;
    this.#lastProposed = header.zxid;
    this.proposals.add({ header, txn, digest });
  }

  #digestAfter(last: Omit<LoggedTxn, 'digest'>): TxnDigest {
    this.#digestDueMs = this.#nowMs + DIGEST_EVERY_MS;
    const forecast = new DigestForecast(this.#tree);
    for (const proposed of this.proposals.outstanding()) forecast.take(proposed);
    forecast.take(last);
    return forecast.value;
  }

  #decode({ body, opCode }: UpstreamRequest): WriteRequest | null {
    try {
      return readWriteRequest(this.#reader.reset(body), opCode);
    } catch (error) {
      if (error instanceof JuteError) return null;
      throw error;
    }
  }

  #prepare(origin: PeerId, requester: UpstreamRequest, request: WriteRequest | null): Txn | MultiPreparation {
    if (request === null) return errorTxn('MARSHALLING_ERROR');
    const { session } = requester;
    if (request.type === OpCode.closeSession) {
      // It may have expired while the client's request was on its way.
      return this.#tracker.knows(session) ? this.#closeSession(session) : errorTxn('SESSION_EXPIRED');
    }
    if (request.type === OpCode.createSession) this.#tracker.add(session, request.timeoutMs, origin);
    else {
      const check = this.#tracker.check(session, origin);
      if (check !== 'ok') return errorTxn(check === 'moved' ? 'SESSION_MOVED' : 'SESSION_EXPIRED');
    }
    if (request.type === OpCode.multi && request.ops !== null && request.ops.length > OPS_AT_ONCE) {
      return new MultiPreparation(request.ops, { requester, records: this.#changes, rules: this.#rules });
    }
    return catchRefusal(() => prepare(request, requester, this.#changes, this.#rules));
  }

  #closeSession(session: SessionId): Txn {
    this.#tracker.markClosing(session);
    return prepareCloseSession(session, this.#changes);
  }

  #removeContainer(path: string): void {
    const zxid = this.#beginProposal();
    const txn = zxid === null ? null : prepareDeleteContainer(path, this.#changes);
    if (zxid === null || txn === null) return;
    this.#propose({ clientId: NO_SESSION, cxid: 0, zxid, time: this.#wallMs, type: OpCode.deleteContainer }, txn);
  }
}

function catchRefusal<Prepared>(work: () => Prepared): Prepared | Txn {
  try {
    return work();
  } catch (reason) {
    if (!(reason instanceof RequestRefused)) throw reason;
    return { type: OpCode.error, error: reason.zkCode };
  }
}

function errorTxn(code: OutcomeCode): Txn {
  return { type: OpCode.error, error: zkCodeOf(code) };
}
