/**
 * The tree as generators may see it: what is there, and every commit that changes it, from a zxid on.
 *
 * Two roads that fit together: `list` shows no state older than `reached` said before, and `follow` from that zxid on tells
 * every commit after it; what a listing has shown already is told apart by the zxids of its znodes. What the system keeps
 * for itself, `/zookeeper` and `/threadkeeper`, is on neither: a pipeline that heard of its own offsets would never rest.
 */

import type { Observable } from 'rxjs';

/** A znode's data, or that it does not exist. */
export type WatchedZnode =
  | {
      readonly type: 'present';
      readonly path: string;
      readonly data: Buffer | null;
      readonly stat: { readonly version: number };
    }
  | { readonly type: 'absent'; readonly path: string; readonly data: null; readonly stat: null };

/** The present state of a znode, then later ones. Of changes in quick succession some are skipped, but never the last. Cold. */
export type WatchZnode = (path: string) => Observable<WatchedZnode>;

/** What became of one znode. */
export interface TreeChange {
  readonly type: 'created' | 'changed' | 'deleted';
  readonly path: string;
  /** As of this commit; null where there are none, and for `deleted`. */
  readonly data: Uint8Array | null;
  /** Of the data; null for `deleted`. */
  readonly version: number | null;
}

/** One commit as far as it concerns the place, a transaction as a whole; or, without changes, how far everything is told. */
export interface TreeCommit {
  /** All that concerns the place up to here has been told with this one. A `since` to go on from. */
  readonly zxid: number;
  /** The leader's clock, milliseconds since 1970; null where there is no change. */
  readonly timeMs: number | null;
  /** In the order in which they were made. */
  readonly changes: readonly TreeChange[];
}

/** A znode as a listing finds it. */
export interface ListedZnode {
  readonly path: string;
  readonly data: Uint8Array | null;
  readonly version: number;
  /** Of the commit that made its data, or it. */
  readonly mzxid: number;
  /** Of the last commit that gave it a child or took one away, or made it. */
  readonly pzxid: number;
  /** Their names, in no order. */
  readonly children: readonly string[];
}

export interface TreePlace {
  /** Need not exist. @throws RangeError, from every method, for one that is no path or belongs to the system */
  readonly path: string;
}

export interface FollowedPlace extends TreePlace {
  /** A zxid, whose own commit is not told. */
  readonly since: number;
}

export interface ListedPlace extends TreePlace {
  /** Whether what is below the znode is listed too. */
  readonly recursive: boolean;
}

/** Waits while the ensemble is away, and outlives sessions. Ends, or rejects with its reason, when the signal is aborted. */
export interface TreeAccess {
  /** The zxid that the ensemble has reached: every commit that was answered before the call is at or below it. */
  reached(signal: AbortSignal): Promise<number>;
  /**
   * Every commit that changes the znode or anything below it and may be read, once and in order, whatever becomes of
   * connections, replicas and leaders. Yields what has gathered since the last pull, at least one; from time to time one
   * without changes, so that the place of who hears little does not fall behind.
   * Bound: about 1,024 commits or 8 MiB wait here, and the rest with the replica.
   * Throws CompactedError when what comes after the place reached is not all remembered any more: list, and go on from there.
   */
  follow(place: FollowedPlace, signal: AbortSignal): AsyncIterable<readonly TreeCommit[]>;
  /**
   * The znode and all below it that may be read, parents before children, in pieces. Each is as it is at some moment after
   * the call. Nothing for a znode that is not there.
   */
  list(place: ListedPlace, signal: AbortSignal): AsyncIterable<readonly ListedZnode[]>;
}
