/** Options that every call of the client accepts. */

import type { WatchListener } from '../watches/watches.ts';

export interface CallOptions {
  /**
   * Aborts the call: its promise rejects with the signal's reason. A request that has not been sent is never sent. One that
   * was sent cannot be taken back: a write may still be applied, as after CONNECTION_LOSS (`applied: 'unknown'`).
   * `AbortSignal.timeout(ms)` bounds a call in time.
   */
  readonly signal?: AbortSignal | undefined;
}

export interface ReadOptions extends CallOptions {
  /**
   * Called once: at the next change of what was read, or when the watch ends without one (`WatchedEvent`). Not registered
   * if the read fails, except by `exists`, which can wait for a znode to be created.
   */
  readonly watch?: WatchListener | undefined;
}

export interface ZnodeReadOptions extends ReadOptions {
  /**
   * The read shows every write that was acknowledged to any client before the call. For this a sync is sent before it,
   * which takes one round trip to the leader. The exception is the same as in ZooKeeper: an old leader that has not
   * noticed its replacement may still answer. Servers without a quorum refuse it (NOT_READ_ONLY). Default false: the read
   * shows this session's own writes, but perhaps not the latest ones of other clients.
   */
  readonly linearizable?: boolean | undefined;
}

export interface WriteOptions extends CallOptions {
  /**
   * It does no harm to apply this write twice, so a retry policy may repeat it after an unknown outcome. Default false.
   * Has no effect without a policy (option `retry` of `connect`).
   */
  readonly idempotent?: boolean | undefined;
}

export interface VersionOptions extends WriteOptions {
  /** The write is refused (BAD_VERSION) unless the znode has this version. Default -1: any. */
  readonly version?: number | undefined;
}

/** As expected version: matches every version. */
export const ANY_VERSION = -1;
