/**
 * InterProcessMultiLock: combines several locks, of which either all are held or none. They are acquired one after the
 * other in the order of their paths, not in the order of the list, so two multi-locks never wait for each other. If one
 * lock is lost while waiting for the next, all are released, and it starts again.
 */

import { EnsembleError } from '../../../core/kit/errors.ts';
import { checkOptionNames } from '../../../core/kit/option-names.ts';
import { withAnySignal } from '../../kit/shared-abort.ts';
import type { TransactionOp } from '../requests/transaction.ts';
import { type Hold, runWithHold } from './hold.ts';
import type { InterProcessLock } from './inter-process-lock.ts';
import type { WaitOptions } from './wakeup.ts';

/** The combined hold of several locks. It is lost as soon as any of them is lost. */
export interface MultiHold extends Pick<Hold, 'signal' | 'isHeld' | 'release'> {
  /** One hold per lock, in path order. */
  readonly holds: readonly Hold[];
  /**
   * Returns operations that succeed only while all locks are held. Put them first in your transaction. See
   * `FencingToken`.
   */
  checks(): readonly TransactionOp[];
}

/**
 * Holds all of several locks, or none. It acquires them in path order, so multi-locks cannot deadlock each other.
 *
 *     const lock = new InterProcessMultiLock([new InterProcessMutex(client, '/from'), new InterProcessMutex(client, '/to')]);
 *     await lock.run((hold) => client.multi([...hold.checks(), ...transfer]));
 */
export class InterProcessMultiLock {
  readonly #locks: readonly InterProcessLock[];

  /** @throws EnsembleError BAD_ARGUMENTS if two locks have the same path, which would deadlock */
  constructor(locks: readonly InterProcessLock[]) {
    this.#locks = locks.toSorted((a, b) => (a.path < b.path ? -1 : a.path > b.path ? 1 : 0));
    const twice = this.#locks.find(({ path }, index) => path === this.#locks[index + 1]?.path);
    if (twice !== undefined) throw new EnsembleError('BAD_ARGUMENTS', twice.path, 'name each lock once');
  }

  /**
   * Acquires the locks one after another. If one fails, releases the others and throws its error.
   * @example
   * const locks = ['/from', '/to'].map((path) => new InterProcessMutex(client, path));
   * const lock = new InterProcessMultiLock(locks);
   * const hold = await lock.acquire({ signal: AbortSignal.timeout(60_000) });
   * await client.multi([...hold.checks(), { type: 'create', path: '/transfer' }]);
   * await hold.release();
   */
  async acquire(options: WaitOptions = {}): Promise<MultiHold> {
    checkOptionNames('acquire', options, ['signal']);
    const { signal } = options;
    for (;;) {
      const holds: Hold[] = [];
      try {
        for (const lock of this.#locks) {
          const signals = [...holds.map((hold) => hold.signal), signal];
          holds.push(await withAnySignal(signals, (until) => lock.acquire({ signal: until })));
        }
        return new HoldOfAll(holds);
      } catch (error) {
        const isAnyLost = holds.some((hold) => hold.signal.aborted);
        await giveUp(holds, signal);
        if (signal?.aborted === true || !isAnyLost) throw error;
      }
    }
  }

  /**
   * Like `acquire`, but does not wait. @returns null if another client holds any of them
   * @example
   * const locks = ['/from', '/to'].map((path) => new InterProcessMutex(client, path));
   * const lock = new InterProcessMultiLock(locks);
   * const hold = await lock.tryAcquire();
   * await lock.tryAcquire(); // → null
   * await hold?.release();
   */
  async tryAcquire(options: WaitOptions = {}): Promise<MultiHold | null> {
    checkOptionNames('tryAcquire', options, ['signal']);
    const { signal } = options;
    const holds: Hold[] = [];
    try {
      for (const lock of this.#locks) {
        const hold = await lock.tryAcquire({ signal });
        if (hold === null) break;
        holds.push(hold);
      }
    } catch (error) {
      await giveUp(holds, signal);
      throw error;
    }
    if (holds.length === this.#locks.length) return new HoldOfAll(holds);
    await releaseAll(holds);
    return null;
  }

  /**
   * Acquires all locks, runs `work`, and releases them, like `run` of a single lock.
   * @example
   * const locks = ['/from', '/to'].map((path) => new InterProcessMutex(client, path));
   * const lock = new InterProcessMultiLock(locks);
   * await lock.run((hold) => client.multi([...hold.checks(), { type: 'create', path: '/transfer' }]));
   */
  async run<Value>(work: (hold: MultiHold) => Promise<Value> | Value, options: WaitOptions = {}): Promise<Value> {
    checkOptionNames('run', options, ['signal']);
    const hold = await this.acquire(options);
    return runWithHold(hold, () => work(hold));
  }

  /**
   * Closes each lock. Idempotent; never rejects.
   * @example
   * const locks = ['/from', '/to'].map((path) => new InterProcessMutex(client, path));
   * const lock = new InterProcessMultiLock(locks);
   * const hold = await lock.acquire();
   * await lock.close();
   * hold.isHeld; // → false
   */
  async close(): Promise<void> {
    await Promise.all(this.#locks.map((lock) => lock.close()));
  }
}

class HoldOfAll implements MultiHold {
  readonly holds: readonly Hold[];
  readonly signal: AbortSignal;

  constructor(holds: readonly Hold[]) {
    this.holds = holds;
    this.signal = AbortSignal.any(holds.map(({ signal }) => signal));
  }

  get isHeld(): boolean {
    return this.holds.every(({ isHeld }) => isHeld);
  }

  checks(): readonly TransactionOp[] {
    return this.holds.map(({ token }) => token.check());
  }

  release(): Promise<void> {
    return releaseAll(this.holds);
  }
}

/** After an abort the caller does not wait for a connection; the locks finish their open requests. */
async function giveUp(holds: readonly Hold[], signal: AbortSignal | undefined): Promise<void> {
  const releasing = releaseAll(holds).catch(() => undefined);
  if (signal?.aborted !== true) await releasing;
}

/** Releases the last one first. */
async function releaseAll(holds: readonly Hold[]): Promise<void> {
  await Promise.all(holds.toReversed().map((hold) => hold.release()));
}
