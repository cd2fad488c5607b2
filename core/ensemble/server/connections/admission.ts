/**
 * Which requests may go to the leader, and when. A replica refuses at once what it can judge alone: requests that need
 * a quorum or a disk that is unavailable, that its own tree forbids, or that are too large. The leader decides the rest.
 */

import type { OutcomeCode } from '../../../kit/errors.ts';
import { Fifo } from '../../../kit/fifo.ts';
import { OpCode } from '../../jute/op-code.ts';
import type { DataTree } from '../../tree/data-tree.ts';
import type { Upstream } from '../upstream.ts';
import { type EagerAclCheck, NO_ZXID } from '../writes/eager-acl-check.ts';
import type { Connection } from './connection.ts';
import type { ServerLimits, ServerLoad } from './limits.ts';
import { type PendingRequest, refuseLocally } from './request-queue.ts';

export class Admission {
  /** False while the disk is full. */
  isWritable = true;
  readonly #load: ServerLoad;
  readonly #eagerAcls: EagerAclCheck | null;

  constructor(load: ServerLoad, eagerAcls: EagerAclCheck | null) {
    this.#load = load;
    this.#eagerAcls = eagerAcls;
  }

  /** Marks the request if it is refused. @returns why the connection must end instead, or null */
  check(request: PendingRequest, connection: Connection, upstream: Upstream | null, tree: DataTree): string | null {
    if (!this.#load.admits(request.end - request.start)) return 'too many large requests are waiting';
    if (upstream?.isReadOnly === true) refuseReadOnly(request, connection);
    else if (request.kind === 'write' && !this.isWritable) refuseWrite(request, connection, 'SYSTEM_ERROR');
    else if (upstream !== null) this.#checkAcls(request, tree);
    return null;
  }

  #checkAcls(request: PendingRequest, tree: DataTree): void {
    const { write, identities } = request;
    if (this.#eagerAcls === null || write === null) return;
    const refusal = this.#eagerAcls.refusalOf(write, identities, tree);
    if (refusal !== null) refuseLocally(request, refusal, NO_ZXID);
  }
}

/** Refuses requests that need a quorum. */
function refuseReadOnly(request: PendingRequest, connection: Connection): void {
  if (request.kind === 'local' && request.opCode !== OpCode.check) return;
  refuseWrite(request, connection, 'NOT_READ_ONLY');
}

/** Refuses a write. The exception is the end of a session that only this replica knows, which is answered here. */
function refuseWrite(request: PendingRequest, connection: Connection, code: OutcomeCode): void {
  if (request.opCode !== OpCode.closeSession || !connection.isLocal) return refuseLocally(request, code);
  request.kind = 'local';
  request.write = null;
}

interface Throttled {
  readonly connection: Connection;
  readonly request: PendingRequest;
}

/**
 * Limits how many requests are in flight to the leader; the others wait in order of arrival (RequestThrottler).
 * ZooKeeper throttles reads as well; here they are answered from memory and never wait.
 */
export class RequestThrottle {
  readonly #limit: number;
  readonly #waitMs: number;
  readonly #load: ServerLoad;
  #waiting = new Fifo<Throttled>();

  constructor({ requestThrottleLimit, throttledOpWaitMs }: ServerLimits, load: ServerLoad) {
    this.#limit = requestThrottleLimit === 0 ? Number.POSITIVE_INFINITY : requestThrottleLimit;
    this.#waitMs = throttledOpWaitMs === 0 ? Number.POSITIVE_INFINITY : throttledOpWaitMs;
    this.#load = load;
  }

  /**
   * @returns whether the request may go to the leader now; if not, it waits here. A resubmitted request may always go
   */
  admit(connection: Connection, request: PendingRequest): boolean {
    if (request.isInFlight) return true;
    if (this.#load.inFlightCount >= this.#limit || this.#waiting.size > 0) {
      this.#waiting.push({ connection, request });
      return false;
    }
    this.begin(request);
    return true;
  }

  /** Takes the next waiting request if one may be sent now. */
  next(): Throttled | undefined {
    while (this.#load.inFlightCount < this.#limit) {
      const throttled = this.#waiting.shift();
      if (throttled === undefined) return undefined;
      // In the meantime its connection may have ended, or it may have been answered without the leader.
      if (throttled.connection.phase === 'established' && throttled.request.kind !== 'local') return throttled;
    }
    return undefined;
  }

  /** Whether the request has waited too long. A closeSession never has. */
  isStale({ opCode, receivedMs }: PendingRequest, nowMs: number): boolean {
    return opCode !== OpCode.closeSession && nowMs - receivedMs > this.#waitMs;
  }

  /** The request goes to the leader now. */
  begin(request: PendingRequest): void {
    request.isInFlight = true;
    this.#load.onSubmitted();
  }

  /** Forgets the waiting requests, because all are submitted again. */
  reset(): void {
    if (this.#waiting.size > 0) this.#waiting = new Fifo();
  }
}
