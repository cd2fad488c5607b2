/**
 * The requests of one connection that cannot be answered yet, in order of arrival (CommitProcessor). A write or sync at
 * the head waits for the leader, and everything after it waits too.
 *
 * If too much is waiting, in this connection or in all of them together, the host stops reading from the connection
 * until some requests are answered. The rest of the chunk that it has already read is queued.
 */

import { type OutcomeCode, zkCodeOf } from '../../../kit/errors.ts';
import { Fifo } from '../../../kit/fifo.ts';
import { JuteError, type JuteReader } from '../../../kit/jute-reader.ts';
import type { Epoch } from '../../../kit/zxid.ts';
import { OpCode } from '../../jute/op-code.ts';
import type { Identity } from '../../jute/quorum.ts';
import { isWrite, readWriteRequest, type WriteRequest } from '../writes/write-request.ts';
import type { ServerLoad } from './limits.ts';

/** The reply to a client that authenticates, or that should have. */
export interface AuthResult {
  /** ZooKeeper's error code; null: no reply at all. */
  readonly error: number | null;
  /** The body of a reply to SASL; undefined for replies without a body. */
  readonly token: Uint8Array | null | undefined;
  /** Why the connection ends after this reply, for the log; null if it stays open. */
  readonly fault: string | null;
}

type RequestKind =
  /** Sent to the leader; its result is a txn. */
  | 'write'
  /** Sent to the leader; its result is a SYNC. */
  | 'sync'
  /** Answered here, after everything before it. */
  | 'local';

/** The body is `bytes[start…end)`; the frame's buffer is never reused. */
export interface PendingRequest {
  kind: RequestKind;
  readonly xid: number;
  readonly opCode: number;
  /** The connection's identities when the request arrived. */
  readonly identities: readonly Identity[];
  readonly bytes: Uint8Array;
  readonly start: number;
  readonly end: number;
  /** The decoded body of a write; null for other requests. */
  write: WriteRequest | null;
  /** ZooKeeper's error code if this replica refuses the request; else 0. */
  error: number;
  /** The zxid in that error reply; null: the last one applied here. */
  errorZxid: number | null;
  /** The reply to an authentication request; null for other requests. */
  authResult: AuthResult | null;
  /** The epoch of the leader that it was last submitted to; null if none. */
  submittedIn: Epoch | null;
  /** It was submitted to a leader, and counts as in flight until it leaves the queue. */
  isInFlight: boolean;
  /** A sync whose SYNC has arrived. */
  isReleased: boolean;
  /** On the monotonic clock of the turn. */
  readonly receivedMs: number;
}

type RequestOrigin = Pick<PendingRequest, 'xid' | 'opCode' | 'identities' | 'receivedMs'>;

/**
 * Decodes writes: one whose body is malformed is refused here and never sent to the leader.
 * @param reader  at the body
 */
export function readPendingRequest(
  reader: JuteReader,
  { xid, opCode, identities, receivedMs }: RequestOrigin,
): PendingRequest {
  const request: PendingRequest = {
    kind: kindOf(opCode),
    xid,
    opCode,
    identities,
    bytes: reader.bytes,
    start: reader.position,
    end: reader.end,
    write: null,
    error: 0,
    errorZxid: null,
    authResult: null,
    submittedIn: null,
    isInFlight: false,
    isReleased: false,
    receivedMs,
  };
  try {
    if (request.kind === 'write') request.write = readWriteRequest(reader, opCode);
    else if (request.kind === 'sync') reader.readString();
  } catch (error) {
    if (!(error instanceof JuteError)) throw error;
    refuseLocally(request, 'MARSHALLING_ERROR');
  }
  return request;
}

/** The reply is known, and only waits for its turn. */
export function setAuthResult(request: PendingRequest, result: AuthResult): void {
  request.kind = 'local';
  request.write = null;
  request.authResult = result;
}

export function refuseLocally(request: PendingRequest, code: OutcomeCode, zxid: number | null = null): void {
  request.kind = 'local';
  request.write = null;
  request.error = zkCodeOf(code);
  request.errorZxid = zxid;
}

function kindOf(opCode: number): RequestKind {
  if (isWrite(opCode)) return 'write';
  return opCode === OpCode.sync ? 'sync' : 'local';
}

const REQUESTS_MAX = 1000;
/** Bodies of at most a megabyte each would otherwise add up to a gigabyte. */
const BYTES_MAX = 16 << 20;

/** Identifies the txn of a write among those of its session. */
export type SubmittedWrite = Pick<PendingRequest, 'xid' | 'opCode' | 'submittedIn'>;

export class RequestQueue {
  readonly #requests = new Fifo<PendingRequest>();
  readonly #load: ServerLoad;
  /** Writes that were answered with a timeout, and may still be applied. */
  readonly #timedOut: SubmittedWrite[] = [];
  #bytes = 0;

  /** @param load  shared by all queues of the replica */
  constructor(load: ServerLoad) {
    this.#load = load;
  }

  get size(): number {
    return this.#requests.size;
  }

  get isEmpty(): boolean {
    return this.#requests.size === 0;
  }

  get isFull(): boolean {
    const { size } = this.#requests;
    return size >= REQUESTS_MAX || this.#bytes >= BYTES_MAX || (size > 0 && this.#load.isHigh);
  }

  push(request: PendingRequest): void {
    this.#requests.push(request);
    this.#bytes += request.end - request.start;
    this.#load.onQueued(request);
  }

  shift(): PendingRequest | undefined {
    const request = this.#requests.shift();
    if (request === undefined) return undefined;
    this.#bytes -= request.end - request.start;
    this.#load.onLeft(request);
    return request;
  }

  /** Takes the request at the head if it can be answered now. */
  shiftDue(): PendingRequest | undefined {
    const head = this.#requests.peek();
    return head !== undefined && (head.kind === 'local' || head.isReleased) ? this.shift() : undefined;
  }

  /**
   * Answers requests that have waited for the leader since `beforeMs` or longer with OPERATION_TIMEOUT: their outcome
   * is unknown.
   * @returns whether there were any
   */
  timeOut(beforeMs: number): boolean {
    let isAny = false;
    for (const request of this.#requests.items()) {
      if (request.receivedMs > beforeMs) break;
      if (request.kind === 'local') continue;
      const { xid, opCode, submittedIn } = request;
      if (request.kind === 'write') this.#timedOut.push({ xid, opCode, submittedIn });
      refuseLocally(request, 'OPERATION_TIMEOUT');
      isAny = true;
    }
    return isAny;
  }

  /** Whether a txn may still arrive for a write that has timed out. */
  get hasTimedOut(): boolean {
    return this.#timedOut.length > 0;
  }

  /** Whether a txn belongs to a write that has timed out. Finds each write once. */
  takeTimedOut(isAnswerTo: (write: SubmittedWrite) => boolean): boolean {
    const index = this.#timedOut.findIndex(isAnswerTo);
    // Txns of a session come in the order of its requests: earlier writes were lost with their leader.
    this.#timedOut.splice(0, index + 1);
    return index !== -1;
  }

  /** Whether there is a write or sync. */
  get waitsForLeader(): boolean {
    for (const { kind } of this.#requests.items()) if (kind !== 'local') return true;
    return false;
  }

  /** The oldest write, whose txn must come next. */
  get firstWrite(): PendingRequest | undefined {
    const head = this.#requests.peek();
    if (head === undefined || head.kind === 'write') return head;
    for (const request of this.#requests.items()) if (request.kind === 'write') return request;
    return undefined;
  }

  /** Releases the syncs before the oldest write. */
  releaseSyncs(): void {
    // This is on the path of every write, and nearly always has nothing to do.
    if (this.#requests.peek()?.kind === 'write') return;
    for (const request of this.#requests.items()) {
      if (request.kind === 'write') return;
      request.isReleased = true;
    }
  }

  /** Whether a write was submitted to the leader of this epoch and is not answered. */
  hasWriteInFlight(epoch: Epoch): boolean {
    for (const { kind, submittedIn } of this.#requests.items()) {
      if (kind === 'write' && submittedIn === epoch) return true;
    }
    return false;
  }

  /** A copy, oldest first, because the queue may change during the iteration. */
  toArray(): PendingRequest[] {
    return [...this.#requests.items()];
  }

  clear(): void {
    for (const request of this.#requests.drain()) this.#load.onLeft(request);
    this.#bytes = 0;
  }
}
