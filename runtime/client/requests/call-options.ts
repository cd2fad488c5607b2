/** Options that every call of the client accepts. */

import type { WatchListener } from '../watches/watches.ts';

/** The options that every call of the client accepts. */
export interface CallOptions {
  /**
   * Aborts the call, which rejects with the signal's reason. An unsent request is never sent. A sent one cannot be
   * recalled, so a write may still be applied, as after CONNECTION_LOSS (`applied: 'unknown'`). Use
   * `AbortSignal.timeout(ms)` for a timeout.
   */
  readonly signal?: AbortSignal | undefined;
}

/** The options of a read that can set a watch. */
export interface ReadOptions extends CallOptions {
  /**
   * Called once, at the next change or when the watch ends without one (see `WatchedEvent`). A failed read sets no
   * watch, but `exists` can watch for a znode to be created.
   */
  readonly watch?: WatchListener | undefined;
}

/** Options for reading a znode or its children. */
export interface ZnodeReadOptions extends ReadOptions {
  /**
   * Makes the read reflect every write that was acknowledged to any client before the call. It sends a sync first,
   * which costs one round trip to the leader. As in ZooKeeper, a deposed leader that has not noticed yet may still
   * respond. Servers without a quorum reject it (NOT_READ_ONLY). Default false: the read reflects this session's
   * writes, but may miss the latest ones of other clients.
   */
  readonly linearizable?: boolean | undefined;
}

export const ZNODE_READ_OPTIONS = ['watch', 'linearizable', 'signal'];

/** The options that every write accepts. */
export interface WriteOptions extends CallOptions {
  /**
   * Declares that applying this write twice is harmless, so it can be retried after an unknown outcome. Has no effect
   * without the `retry` option of `connect`. Default false.
   */
  readonly idempotent?: boolean | undefined;
}

/** The options of a write that can require a version. */
export interface VersionOptions extends WriteOptions {
  /** The write fails with BAD_VERSION unless the znode has this version. Default -1: any version. */
  readonly version?: number | undefined;
}

/** The expected version that matches any version. */
export const ANY_VERSION = -1;
