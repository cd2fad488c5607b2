/**
 * The common part of mutex, read lock and write lock: acquiring with or without waiting, running work under the lock,
 * re-entrance, and closing. The locks differ only in the names of their contenders (core/client/recipes/lock-rule.ts).
 *
 * Locks are re-entrant for an asynchronous flow, as they are for a thread in other languages: inside `run`, and in
 * everything that is called and awaited there, the same lock is acquired at once. After `run` has ended, the flow no
 * longer holds the lock.
 */

import { AsyncLocalStorage } from 'node:async_hooks';
import { sharedAbort, withAnySignal } from '../../kit/shared-abort.ts';
import type { Client } from '../client.ts';
import type { Data } from '../requests/data.ts';
import { type Hold, runWithHold, SharedHold, type ZnodeHold } from './hold.ts';
import type { AclOptions } from './parents.ts';
import { listLine } from './participants.ts';
import { PendingWork } from './pending-work.ts';
import { type LineOptions, type TurnOptions, tryTurn, waitForTurn } from './place-in-line.ts';
import type { WaitOptions } from './wakeup.ts';

export interface LockOptions extends AclOptions {
  /** What the contender's znode holds: an id for people and tools. Default: nothing. */
  readonly data?: Data | undefined;
}

interface LineLockParts {
  readonly client: Client;
  /** Of the lock's znode. */
  readonly path: string;
  /** Of its contenders, before the number. */
  readonly name: string;
  readonly options: LockOptions;
  /** The path of a write lock that this flow holds, whose place a reader may share (lock-rule.ts). */
  readonly beside?: (() => string | undefined) | undefined;
  /** Called before this joins the line. Throws if this flow would wait for itself. */
  readonly check?: (() => void) | undefined;
}

/** Any number of flows of a program may share one object: they wait in line like other clients. */
export class InterProcessLock {
  readonly path: string;
  readonly #client: Client;
  readonly #line: LineOptions;
  readonly #parts: LineLockParts;
  readonly #pending = new PendingWork();
  readonly #closing = sharedAbort();
  readonly #inside = new AsyncLocalStorage<SharedHold>();
  readonly #holds = new Set<SharedHold>();

  /** Made by the recipes. Sends nothing yet. */
  constructor(parts: LineLockParts) {
    const { client, path, name, options } = parts;
    this.path = path;
    this.#client = client;
    this.#parts = parts;
    this.#line = { ...options, parent: path, name, pending: this.#pending };
  }

  /**
   * Waits for the lock. Inside `run` of this lock, it returns another use of the same hold.
   * @returns the hold: release it
   * @throws EnsembleError SESSION_EXPIRED when the client's session ends first, NO_AUTH …; the signal's reason; within
   *   `run`, HoldLostError if that hold was lost
   * @example
   * const mutex = new InterProcessMutex(client, '/locks/ledger');
   * const hold = await mutex.acquire({ signal: AbortSignal.timeout(60_000) });
   * hold.isHeld; // → true
   * await hold.release();
   */
  async acquire(options: WaitOptions = {}): Promise<Hold> {
    return (await this.#acquire(options)).share();
  }

  /**
   * Like `acquire`, but does not wait. @returns null if another client holds it or waits for it
   * @example
   * const mutex = new InterProcessMutex(client, '/locks/ledger');
   * const hold = await mutex.tryAcquire();
   * await mutex.tryAcquire(); // → null
   * await hold?.release();
   */
  async tryAcquire({ signal }: WaitOptions = {}): Promise<Hold | null> {
    const outer = this.#outer;
    if (outer !== null) return outer.share();
    const hold = await this.#inLine(signal, (turn) => tryTurn(this.#client, this.#line, turn));
    return hold === null ? null : this.#keep(hold).share();
  }

  /**
   * Acquires the lock, runs `work`, and releases the lock. This lock is re-entrant in `work` and in everything that it
   * calls and awaits.
   * @returns what `work` returned
   * @throws HoldLostError if the hold was lost before `work` had ended, even if that succeeded; what `work` throws; and what
   *   `acquire` throws
   * @example
   * const mutex = new InterProcessMutex(client, '/locks/ledger');
   * await mutex.run(async (hold) => {
   *   await client.multi([hold.token.check(), { type: 'create', path: '/ledger' }]);
   *   await mutex.run(() => 'had at once'); // → 'had at once'
   * });
   */
  async run<Value>(work: (hold: Hold) => Promise<Value> | Value, options: WaitOptions = {}): Promise<Value> {
    const shared = await this.#acquire(options);
    const hold = shared.share();
    return runWithHold(hold, () => this.#inside.run(shared, () => work(hold)));
  }

  /**
   * The paths of the znodes of all holders and waiting clients, in the order of the line.
   * @example
   * const mutex = new InterProcessMutex(client, '/locks/ledger');
   * const hold = await mutex.acquire();
   * await mutex.participants(); // → [hold.token.path]
   * await hold.release();
   */
  participants(options: WaitOptions = {}): Promise<readonly string[]> {
    return listLine(this.#client, this.path, options);
  }

  /**
   * Ends all holds of this object and aborts their signals, aborts waiting calls (they reject with an AbortError), and
   * waits until its znodes are gone. Idempotent; never rejects.
   * @example
   * const mutex = new InterProcessMutex(client, '/locks/ledger');
   * await mutex.acquire();
   * await mutex.close();
   * await mutex.participants(); // → []
   */
  async close(): Promise<void> {
    this.#closing.abort();
    for (const hold of this.#holds) hold.revoke();
    await this.#pending.settled();
  }

  /**
   * The hold of the `run` that this flow of the program is in; null outside.
   * @example
   * const mutex = new InterProcessMutex(client, '/locks/ledger');
   * mutex.held; // → null
   * await mutex.run((hold) => mutex.held?.token === hold.token); // → true
   */
  get held(): Pick<Hold, 'token'> | null {
    return this.#outer;
  }

  /** The hold of this flow, if any. */
  get #outer(): SharedHold | null {
    const outer = this.#inside.getStore();
    return outer?.isUsed === true ? outer : null;
  }

  async #acquire({ signal }: WaitOptions): Promise<SharedHold> {
    return this.#outer ?? this.#keep(await this.#inLine(signal, (turn) => waitForTurn(this.#client, this.#line, turn)));
  }

  #keep(hold: ZnodeHold): SharedHold {
    // Closed between the turn and this moment.
    if (this.#closing.signal.aborted) hold.revoke();
    this.#closing.signal.throwIfAborted();
    const shared: SharedHold = new SharedHold(hold, () => this.#holds.delete(shared));
    this.#holds.add(shared);
    return shared;
  }

  #inLine<Result>(signal: AbortSignal | undefined, ask: (turn: TurnOptions) => Promise<Result>): Promise<Result> {
    this.#parts.check?.();
    const beside = this.#parts.beside?.();
    return withAnySignal([signal, this.#closing.signal], (until) => ask({ signal: until, beside }));
  }
}
