/**
 * Where a replica sends the writes of its clients: to the leader in this replica (`LeaderServer`), over a link to
 * another one, or nowhere in read-only mode. Results come back as committed txns, as `onSynced` and as `onRevalidated`.
 */

import type { SessionId } from '../../kit/ids.ts';
import { OpCode } from '../jute/op-code.ts';
import type { Identity, QuorumPacket } from '../jute/quorum.ts';
import type { Peer } from '../zab/peer.ts';
import type { Connection } from './connections/connection.ts';
import type { WriteRequest } from './writes/write-request.ts';

export interface UpstreamRequest {
  readonly session: SessionId;
  readonly cxid: number;
  readonly opCode: number;
  /** The request's record without header. */
  readonly body: Uint8Array;
  readonly identities: readonly Identity[];
}

export interface Upstream {
  /** Without a leader only reads are served. */
  readonly isReadOnly: boolean;
  /**
   * Answered by a committed txn with the same session and cxid. `decoded` is the body, for a leader in this replica.
   */
  submit(request: UpstreamRequest, decoded: WriteRequest): void;
  /** Answered by `RequestProcessor.onSynced`, in the order of the calls. */
  sync(session: SessionId, cxid: number): void;
  /** Answered by `RequestProcessor.onRevalidated`. */
  revalidate(session: SessionId, timeoutMs: number): void;
  /** The sessions of these connections are alive. */
  touch(connections: readonly Connection[]): void;
}

const NO_BODY = new Uint8Array(0);

/** The leader as seen by a follower or observer: everything is sent as a packet (LearnerZooKeeperServer). */
export class RemoteLeader implements Upstream {
  readonly isReadOnly = false;
  readonly #peer: Peer;

  constructor(peer: Peer) {
    this.#peer = peer;
  }

  submit({ session, cxid, opCode, body, identities }: UpstreamRequest): void {
    this.#send({ type: 'request', session, cxid, opCode, body, identities });
  }

  sync(session: SessionId, cxid: number): void {
    this.#send({ type: 'request', session, cxid, opCode: OpCode.sync, body: NO_BODY, identities: [] });
  }

  revalidate(session: SessionId, timeoutMs: number): void {
    this.#send({ type: 'revalidate', session, timeoutMs });
  }

  touch(connections: readonly Connection[]): void {
    const sessions = connections.map(({ session, timeoutMs }) => ({ session, timeoutMs }));
    this.#send({ type: 'ping', zxid: this.#peer.lastLogged, sessions });
  }

  #send(packet: QuorumPacket): void {
    this.#peer.step({ type: 'sendToLeader', packet });
  }
}

/**
 * Replaces the leader in read-only mode, without a quorum (ReadOnlyZooKeeperServer). It decides nothing about sessions:
 * a client with a valid password may read under its session id, and the next leader says whether the session still
 * exists. New sessions are known only here and end with their connection. Writes and syncs never get here.
 */
export class ReadOnlyUpstream implements Upstream {
  readonly isReadOnly = true;
  readonly #accept: (session: SessionId) => void;

  constructor(accept: (session: SessionId) => void) {
    this.#accept = accept;
  }

  /** Only called to create a session. */
  submit({ session }: UpstreamRequest): void {
    this.#accept(session);
  }

  revalidate(session: SessionId): void {
    this.#accept(session);
  }

  sync(): void {}

  touch(): void {}
}
