/**
 * The time until which the session was certainly alive: when the last answered request was sent. The server restarted the
 * session's timeout when it read that request, which was later. The time at which an answer is read proves less, because
 * the answer may have waited in a buffer while this process was blocked.
 *
 * Only one request at a time is tracked. Answers come in order, so the next one is tracked after its answer.
 *
 * An answer proves nothing if its request was sent long after the last proof, for example by a process that was blocked.
 * A server may answer although the session has expired in the meantime. Then only a new connection is a proof, because
 * the leader confirms it.
 */

/**
 * The fraction of the session timeout for which a proof holds. The rest allows for clock drift, ticks, and the delay
 * between server and leader.
 */
export const TRUSTED_SHARE = 2 / 3;

export class SessionProof {
  #confirmedMs = Number.NEGATIVE_INFINITY;
  #followed: { readonly xid: number; readonly sentMs: number } | null = null;

  /** On the session's clock; -Infinity before the first answer. */
  get confirmedMs(): number {
    return this.#confirmedMs;
  }

  onSent(xid: number, nowMs: number): void {
    this.#followed ??= { xid, sentMs: nowMs };
  }

  /** @returns false if the reply is too late to prove anything, so the session needs a new connection */
  onReply(xid: number, timeoutMs: number): boolean {
    if (this.#followed?.xid !== xid) return true;
    const { sentMs } = this.#followed;
    this.#followed = null;
    if (sentMs - this.#confirmedMs > timeoutMs * TRUSTED_SHARE) return false;
    this.#confirmedMs = sentMs;
    return true;
  }

  /** A server has accepted the session, in response to a request sent at `askedMs`. */
  onAttached(askedMs: number): void {
    this.#confirmedMs = askedMs;
    this.#followed = null;
  }

  /** The connection is gone, so sent requests get no reply. */
  onDown(): void {
    this.#followed = null;
  }
}
