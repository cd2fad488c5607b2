/**
 * The common part of mutex, read lock and write lock: acquiring with or without waiting, running work under the lock,
 * re-entrance, and closing. The locks differ only in the names of their contenders (core/client/recipes/lock-rule.ts).
 *
 * Locks are re-entrant for an asynchronous flow, as they are for a thread in other languages: inside `run`, and in
 * everything that is called and awaited there, the same lock is acquired at once. After `run` has ended, the flow no
 * longer holds the lock.
 */

import { AsyncLocalStorage } from 'node:async_hooks';
import { checkOptionNames } from '../../../core/kit/option-names.ts';
import { sharedAbort, withAnySignal } from '../../kit/shared-abort.ts';
import type { Client } from '../client.ts';
import type { Data } from '../requests/data.ts';
import { type Hold, runWithHold, SharedHold, type ZnodeHold } from './hold.ts';
import type { AclOptions } from './parents.ts';
import { listLine } from './participants.ts';
import { PendingWork } from './pending-work.ts';
import { type LineOptions, type TurnOptions, tryTurn, waitForTurn } from './place-in-line.ts';
import type { WaitOptions } from './wakeup.ts';

/** The options of a lock. */
export interface LockOptions extends AclOptions {
  /** The data for the contender's znode, such as an id for operators and tools. Default: none. */
  readonly data?: Data | undefined;
}

interface LineLockParts {
  readonly client: Client;
  /** The path of the lock's znode. */
  readonly path: string;
  /** The name of its contenders' znodes, before the sequence number. */
  readonly name: string;
  readonly options: LockOptions;
  /**
   * Returns the path of a write lock that this async flow holds. A reader can share its queue position (lock-rule.ts).
   */
  readonly beside?: (() => string | undefined) | undefined;
  /** Called before joining the queue. Throws if this async flow would deadlock on itself. */
  readonly check?: (() => void) | undefined;
}

/** A distributed lock. Concurrent tasks in your program can share one object: they queue like separate clients. */
export class InterProcessLock {
  readonly path: string;
  readonly #client: Client;
  readonly #line: LineOptions;
  readonly #parts: LineLockParts;
  readonly #pending = new PendingWork();
  readonly #closing = sharedAbort();
  readonly #inside = new AsyncLocalStorage<SharedHold>();
  readonly #holds = new Set<SharedHold>();

  /** Created by the lock recipes. Sends no requests. */
  constructor(parts: LineLockParts) {
    const { client, path, name, options } = parts;
    this.path = path;
    this.#client = client;
    this.#parts = parts;
    this.#line = { ...options, parent: path, name, pending: this.#pending };
  }

  /**
   * Waits for the lock. Inside this lock's `run`, it re-enters the existing hold.
   * @returns the hold, which you must release
   * @throws EnsembleError SESSION_EXPIRED if the session ends first, or a server error such as NO_AUTH; the signal's
   * reason; HoldLostError inside a `run` whose hold was lost
   * @example
   * const mutex = new InterProcessMutex(client, '/locks/ledger');
   * const hold = await mutex.acquire({ signal: AbortSignal.timeout(60_000) });
   * hold.isHeld; // → true
   * await hold.release();
   */
  async acquire(options: WaitOptions = {}): Promise<Hold> {
    checkOptionNames('acquire', options, ['signal']);
    return (await this.#acquire(options)).share();
  }

  /**
   * Like `acquire`, but does not wait. @returns null if another client holds the lock or is waiting for it
   * @example
   * const mutex = new InterProcessMutex(client, '/locks/ledger');
   * const hold = await mutex.tryAcquire();
   * await mutex.tryAcquire(); // → null
   * await hold?.release();
   */
  async tryAcquire(options: WaitOptions = {}): Promise<Hold | null> {
    checkOptionNames('tryAcquire', options, ['signal']);
    const { signal } = options;
    const outer = this.#outer;
    if (outer !== null) return outer.share();
    const hold = await this.#inLine(signal, (turn) => tryTurn(this.#client, this.#line, turn));
    return hold === null ? null : this.#keep(hold).share();
  }

  /**
   * Acquires the lock, runs `work`, and releases the lock. This lock is re-entrant in `work` and in everything that it
   * calls and awaits.
   * @returns what `work` returned
   * @throws HoldLostError if the hold was lost before `work` finished, even if `work` succeeded; any error from `work`
   * or `acquire`
   * @example
   * const mutex = new InterProcessMutex(client, '/locks/ledger');
   * await mutex.run(async (hold) => {
   *   await client.multi([hold.token.check(), { type: 'create', path: '/ledger' }]);
   *   await mutex.run(() => 'had at once'); // → 'had at once'
   * });
   */
  async run<Value>(work: (hold: Hold) => Promise<Value> | Value, options: WaitOptions = {}): Promise<Value> {
    checkOptionNames('run', options, ['signal']);
    const shared = await this.#acquire(options);
    const hold = shared.share();
    return runWithHold(hold, () => this.#inside.run(shared, () => work(hold)));
  }

  /**
   * The znode paths of all holders and waiters, in queue order.
   * @example
   * const mutex = new InterProcessMutex(client, '/locks/ledger');
   * const hold = await mutex.acquire();
   * await mutex.participants(); // → [hold.token.path]
   * await hold.release();
   */
  async participants(options: WaitOptions = {}): Promise<readonly string[]> {
    checkOptionNames('participants', options, ['signal']);
    return listLine(this.#client, this.path, options);
  }

  /**
   * Revokes this object's holds and aborts their signals. Waiting calls reject with an AbortError. Resolves once its
   * znodes are gone. Idempotent, and never rejects.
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
   * The hold of the enclosing `run` call, or null outside one.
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
