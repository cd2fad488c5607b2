/**
 * The leader's view of all sessions: timeout, owner and time of expiry (SessionTrackerImpl, ExpiryQueue). Sessions
 * expire in buckets of one tick, so a session lives between `timeout` and `timeout + tick` after it was last active.
 *
 * Only time that the leader spent listening counts. If its thread or machine stalls, that counts as one tick, because
 * the pings of that time are still unread in its sockets. A new leader starts from the tree's session table, which
 * extends every session.
 */

import { type PeerId, type SessionId, SessionMap } from '../../../kit/ids.ts';
import { OpCode } from '../../jute/op-code.ts';
import type { Txn, TxnHeader } from '../../jute/txn.ts';

type SessionCheck = 'ok' | 'expired' | 'moved';

/**
 * The result of attaching a session to a replica: `moved` means that it was at another one before, or that this is not
 * known.
 */
type Attachment = 'gone' | 'kept' | 'moved';

interface TrackedSession {
  readonly id: SessionId;
  timeoutMs: number;
  /** The replica that the session is attached to; null until its first request after a change of leader. */
  owner: PeerId | null;
  expiresAtMs: number;
  isClosing: boolean;
}

interface TrackerOptions {
  /** Width of a bucket, milliseconds. */
  readonly tickMs: number;
  /** The longest time between two calls of `onClock`, unless the process stalls. */
  readonly clockIntervalMs: number;
  readonly nowMs: number;
}

export class SessionTracker {
  readonly #tickMs: number;
  readonly #stepMaxMs: number;
  readonly #sessions = new SessionMap<TrackedSession>();
  readonly #buckets = new Map<number, Set<TrackedSession>>();
  /** The host's clock at the last call, and the time that counts. */
  #clockMs: number;
  #nowMs: number;
  #nextBucketMs: number;

  constructor({ tickMs, clockIntervalMs, nowMs }: TrackerOptions) {
    this.#tickMs = tickMs;
    this.#stepMaxMs = Math.max(tickMs, clockIntervalMs);
    this.#clockMs = nowMs;
    this.#nowMs = nowMs;
    this.#nextBucketMs = this.#bucketOf(nowMs);
  }

  /** Sets the time for the calls that follow. */
  onClock(clockMs: number): void {
    this.#nowMs += Math.min(clockMs - this.#clockMs, this.#stepMaxMs);
    this.#clockMs = clockMs;
  }

  add(id: SessionId, timeoutMs: number, owner: PeerId | null): void {
    const known = this.#sessions.get(id);
    if (known !== undefined) this.#leaveBucket(known);
    const session: TrackedSession = { id, timeoutMs, owner, expiresAtMs: 0, isClosing: false };
    this.#sessions.set(id, session);
    this.#enterBucket(session);
  }

  /** Extends a session. @returns false if it is unknown or closing */
  touch(id: SessionId, timeoutMs: number): boolean {
    const session = this.#sessions.get(id);
    if (session === undefined || session.isClosing) return false;
    session.timeoutMs = timeoutMs;
    const bucket = this.#bucketOf(this.#nowMs + timeoutMs);
    if (bucket <= session.expiresAtMs) return true;
    this.#leaveBucket(session);
    this.#enterBucket(session);
    return true;
  }

  /** Extends a session by its current timeout. */
  keep(id: SessionId): void {
    const session = this.#sessions.get(id);
    if (session !== undefined) this.touch(id, session.timeoutMs);
  }

  /** Whether the session exists: its closeSession has not been applied. */
  has(id: SessionId): boolean {
    return this.#sessions.has(id);
  }

  /** Whether the session exists and is not closing. */
  knows(id: SessionId): boolean {
    return this.#sessions.get(id)?.isClosing === false;
  }

  /** Attaches a session to `owner`, perhaps with another timeout. */
  attach(id: SessionId, timeoutMs: number, owner: PeerId): Attachment {
    const session = this.#sessions.get(id);
    if (session === undefined || !this.touch(id, timeoutMs)) return 'gone';
    if (session.owner === owner) return 'kept';
    session.owner = owner;
    return 'moved';
  }

  /** Whether to accept a write of this session from the replica `owner`. */
  check(id: SessionId, owner: PeerId): SessionCheck {
    const session = this.#sessions.get(id);
    if (session === undefined || session.isClosing) return 'expired';
    session.owner ??= owner;
    return session.owner === owner ? 'ok' : 'moved';
  }

  /** Refuses the session's requests from now on. @returns false if it was unknown, or already closing */
  markClosing(id: SessionId): boolean {
    const session = this.#sessions.get(id);
    if (session === undefined || session.isClosing) return false;
    session.isClosing = true;
    this.#leaveBucket(session);
    return true;
  }

  remove(id: SessionId): void {
    const session = this.#sessions.get(id);
    if (session === undefined) return;
    this.#leaveBucket(session);
    this.#sessions.delete(id);
  }

  /** Advances the time, by about a tick at most. @returns the sessions that expire, in bucket order */
  advance(clockMs: number): SessionId[] {
    this.onClock(clockMs);
    const expired: SessionId[] = [];
    for (; this.#nextBucketMs <= this.#nowMs; this.#nextBucketMs += this.#tickMs) {
      const bucket = this.#buckets.get(this.#nextBucketMs);
      if (bucket === undefined) continue;
      for (const session of bucket) expired.push(session.id);
    }
    return expired;
  }

  /** Sessions by time of expiry on the monotonic clock, soonest first. */
  expiries(): [expiresAtMs: number, sessions: SessionId[]][] {
    return [...this.#buckets]
      .sort(([one], [other]) => one - other)
      .map(([expiresAtMs, bucket]) => [expiresAtMs, [...bucket].map(({ id }) => id)]);
  }

  #bucketOf(timeMs: number): number {
    return (Math.floor(timeMs / this.#tickMs) + 1) * this.#tickMs;
  }

  #enterBucket(session: TrackedSession): void {
    session.expiresAtMs = this.#bucketOf(this.#nowMs + session.timeoutMs);
    const bucket = this.#buckets.get(session.expiresAtMs);
    if (bucket === undefined) this.#buckets.set(session.expiresAtMs, new Set([session]));
    else bucket.add(session);
  }

  #leaveBucket(session: TrackedSession): void {
    const bucket = this.#buckets.get(session.expiresAtMs);
    if (bucket?.delete(session) === true && bucket.size === 0) this.#buckets.delete(session.expiresAtMs);
  }
}

interface AttachTxn {
  readonly header: Pick<TxnHeader, 'clientId' | 'cxid' | 'type'>;
  readonly txn: Txn;
}

/**
 * The txn that attaches a session to a replica: another createSession, with the replica's id as cxid. The txn that
 * created the session has cxid 0.
 *
 * ZooKeeper keeps this only in the leader's memory. In the log every replica sees it, and so does the next leader, so a
 * replica that was cut off when the client left drops what it still had for it. ZooKeeper reads the txn as a new
 * timeout (core/SPEC.md, D15).
 */
export function attachTxn(replica: PeerId, session: SessionId, timeoutMs: number): AttachTxn {
  const type = OpCode.createSession;
  return { header: { clientId: session, cxid: replica, type }, txn: { type, timeoutMs } };
}

/**
 * @param header  of a createSession txn
 * @returns the id of the replica that the session was attached to; null if it was created
 */
export function attachedReplica({ cxid }: TxnHeader): number | null {
  return cxid === 0 ? null : cxid;
}
