/**
 * A hold is what a program gets when it acquires a lock, a lease or leadership. It ends once: by `release`, or by the
 * first event that makes it doubtful, which aborts `signal`. A lost hold never becomes valid again. If its session is
 * still alive, its znode is removed, so that the next client in line need not wait for the end of the session.
 *
 *     held ──release()──▶ released
 *       └──session in doubt or ended, znode removed, recipe closed──▶ lost (signal aborted with a HoldLostError)
 */

import { sharedAbort } from '../../kit/shared-abort.ts';
import type { Client } from '../client.ts';
import type { TransactionOp } from '../requests/transaction.ts';
import { type PendingWork, removeZnode } from './pending-work.ts';
import { type DistrustReason, trustOf } from './session-trust.ts';
import type { ZnodeWatch } from './znode-watch.ts';

/**
 * Why a lock, lease or leadership was lost:
 * - `SESSION_IN_DOUBT`: no server has confirmed the session for two thirds of its timeout. It may survive, or expire at
 *   any moment.
 * - `SESSION_ENDED`: the session expired, or its client was closed.
 * - `ZNODE_REMOVED`: another client removed the holder's znode.
 * - `CLOSED`: its lock, latch or semaphore was closed before the hold was released.
 */
export type HoldLostCode = DistrustReason | 'ZNODE_REMOVED' | 'CLOSED';

const TEXTS: Readonly<Record<HoldLostCode, string>> = {
  SESSION_IN_DOUBT: 'no server has confirmed the session for two thirds of its timeout',
  SESSION_ENDED: 'the session has ended',
  ZNODE_REMOVED: 'another client removed its znode',
  CLOSED: 'its lock, latch or semaphore was closed',
};

/** A hold was lost. Used as the abort reason of its signal, and in rejections. */
export class HoldLostError extends Error {
  readonly code: HoldLostCode;
  /** The znode of the hold that was lost. */
  readonly path: string;

  constructor(code: HoldLostCode, path: string) {
    super(`${path} is no longer held: ${TEXTS[code]}`);
    this.name = 'HoldLostError';
    this.code = code;
    this.path = path;
  }
}

/** A lock or a lease that you hold. Its signal aborts if it is lost. */
export interface Hold {
  /** Lets others reject writes from a holder that has not noticed losing the hold. See `FencingToken`. */
  readonly token: FencingToken;
  /**
   * Aborts with a HoldLostError when the hold is lost: stop working immediately. `release` does not abort it. A blocked
   * process notices the loss late, possibly after the next holder has started. Only the token protects against that.
   */
  readonly signal: AbortSignal;
  /** Whether the hold is neither released nor lost, and its session was confirmed recently enough. */
  readonly isHeld: boolean;
  /**
   * Releases the hold. Resolves once its znode or its session is gone; waits for a connection if necessary. Idempotent.
   * @throws EnsembleError if the server rejects the deletion, such as NO_AUTH
   */
  release(): Promise<void>;
  /** Calls `release`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void>;
}

interface ZnodeHoldParts {
  /** A started watch on the znode. The hold takes ownership of it. */
  readonly watch: ZnodeWatch;
  readonly czxid: number;
  /** Removes the znode. */
  readonly pending: PendingWork;
}

/** The hold of one ephemeral znode, from its turn on. */
export class ZnodeHold implements Hold {
  readonly token: FencingToken;
  readonly #client: Client;
  readonly #watch: ZnodeWatch;
  readonly #pending: PendingWork;
  readonly #abort = sharedAbort();
  /** Replaced by the constructor, unless the session is already in doubt. */
  #stopDoubting: () => void = () => undefined;
  #releasing: Promise<void> | null = null;

  /** The session has to be trusted (`trustOf`) when this is made. */
  constructor(client: Client, { watch, czxid, pending }: ZnodeHoldParts) {
    this.#client = client;
    this.#watch = watch;
    this.#pending = pending;
    this.token = makeFencingToken(watch.path, czxid);
    watch.onGone = () => this.#lose('ZNODE_REMOVED');
    this.#stopDoubting = trustOf(client).onDoubt((code) => this.#lose(code));
  }

  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  get isHeld(): boolean {
    return this.#releasing === null && trustOf(this.#client).isTrusted;
  }

  release(): Promise<void> {
    this.#releasing ??= this.#pending.add(this.#leave());
    return this.#releasing;
  }

  /** The recipe was closed during the hold. Does nothing once it is released or lost. */
  revoke(): void {
    this.#lose('CLOSED');
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }

  #lose(code: HoldLostCode): void {
    if (this.#releasing !== null) return;
    void this.release();
    this.#abort.abort(new HoldLostError(code, this.token.path));
  }

  #leave(): Promise<void> {
    this.#stopDoubting();
    this.#watch.stop();
    return removeZnode(this.#client, this.token.path);
  }
}

/**
 * Proof of a hold that others can check: the czxid of the holder's znode, and its path.
 *
 * A holder cannot notice losing its lock while its process is blocked or the network is down, so it may keep writing
 * after another client has taken over. The protected resource must reject such writes, in one of two ways:
 *
 * - For data in the ensemble, write in one transaction with `check()`. The transaction fails with NO_NODE at the
 *   token's path once the holder's znode is gone, and no other client can hold the lock before that.
 * - For other systems, send `zxid` with each write. Later holders always have higher zxids, so the system should
 *   remember the highest and reject lower ones. It still accepts the old holder's writes until the new holder's first
 *   write arrives.
 *
 * Without fencing, the lock gives no protection when a process blocks or a clock stops.
 */
export interface FencingToken {
  /** The czxid of the holder's znode. It increases with each holder (for a read/write lock, with each writer). */
  readonly zxid: number;
  /** The path of the holder's znode, relative to its client's chroot. */
  readonly path: string;
  /**
   * Returns an operation that succeeds only while the hold lasts. Put it first in your transaction. Any client with the
   * same chroot can send it.
   *
   *     await client.multi([hold.token.check(), { type: 'setData', path: '/ledger', data }]);
   */
  check(): TransactionOp;
}

function makeFencingToken(path: string, zxid: number): FencingToken {
  // The name contains a GUID and is never reused, so it is enough that the znode exists; its version may change.
  return { zxid, path, check: () => ({ type: 'check', path, version: -1 }) };
}

/**
 * A hold that its owner uses several times at once (re-entrance). Each use is released separately, and the last release
 * releases the hold. When it is lost, all uses lose it.
 */
export class SharedHold {
  readonly #inner: ZnodeHold;
  readonly #onOver: () => void;
  #useCount = 0;

  /** @param onOver  called when the last use is released, before the znode is gone, and when the hold is lost */
  constructor(inner: ZnodeHold, onOver: () => void) {
    this.#inner = inner;
    this.#onOver = onOver;
    inner.signal.addEventListener('abort', onOver, { once: true });
  }

  get token(): Hold['token'] {
    return this.#inner.token;
  }

  get isUsed(): boolean {
    return this.#useCount > 0;
  }

  /** One more use. @throws HoldLostError if the hold was lost */
  share(): Hold {
    this.#inner.signal.throwIfAborted();
    this.#useCount += 1;
    return new Use(this.#inner, () => this.#release());
  }

  /** Ends the hold for all uses: its signal aborts. */
  revoke(): void {
    this.#inner.revoke();
  }

  async #release(): Promise<void> {
    this.#useCount -= 1;
    if (this.#useCount > 0) return;
    this.#onOver();
    await this.#inner.release();
  }
}

class Use implements Hold {
  readonly #inner: Hold;
  readonly #onRelease: () => Promise<void>;
  #releasing: Promise<void> | null = null;

  constructor(inner: Hold, onRelease: () => Promise<void>) {
    this.#inner = inner;
    this.#onRelease = onRelease;
  }

  get token(): Hold['token'] {
    return this.#inner.token;
  }

  get signal(): AbortSignal {
    return this.#inner.signal;
  }

  get isHeld(): boolean {
    return this.#releasing === null && this.#inner.isHeld;
  }

  release(): Promise<void> {
    this.#releasing ??= this.#onRelease();
    return this.#releasing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }
}

/**
 * Runs `work` with a hold, and releases it afterwards, whether or not the work succeeds.
 * @returns what `work` returned, once the hold is released
 * @throws the reason of the hold's signal (HoldLostError) if the hold was lost before the work ended: there may have been
 *   another holder at the same time; otherwise what `work` throws, or why the release was refused
 */
export async function runWithHold<Value>(
  hold: Pick<Hold, 'signal' | 'release'>,
  work: () => Promise<Value> | Value,
): Promise<Value> {
  let value: Value;
  try {
    value = await work();
    hold.signal.throwIfAborted();
  } catch (error) {
    // The caller gets the error of the work, not that of the release.
    await hold.release().catch(() => undefined);
    throw hold.signal.aborted ? hold.signal.reason : error;
  }
  await hold.release();
  return value;
}
