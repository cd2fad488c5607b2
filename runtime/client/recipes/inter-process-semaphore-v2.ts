/**
 * InterProcessSemaphoreV2: a limited number of leases, across all processes that name the same path and the same maximum.
 * First come, first served. Several leases are acquired together, so that two clients never wait for each other.
 *
 * Layout, as in Curator: `<path>/locks` is a mutex, which a client holds while it waits for leases, and
 * `<path>/leases/_c_<guid>-lease-<number>` are the leases, ephemeral. So only one client at a time waits for leases, and
 * the end of a lease wakes only that one. What must hold: R4 of core/client/recipes/lock-rule.ts.
 */

import { leaseVerdict } from '../../../core/client/recipes/lock-rule.ts';
import { EnsembleError, isOutcome } from '../../../core/kit/errors.ts';
import { checkOptionNames } from '../../../core/kit/option-names.ts';
import { baseName } from '../../../core/kit/path.ts';
import { sharedAbort, withAnySignal } from '../../kit/shared-abort.ts';
import type { Client } from '../client.ts';
import { childOf } from '../requests/path.ts';
import { type Hold, runWithHold, SharedHold, ZnodeHold } from './hold.ts';
import type { LockOptions } from './inter-process-lock.ts';
import { InterProcessMutex } from './inter-process-mutex.ts';
import { listNumbered } from './numbered-children.ts';
import { listLine } from './participants.ts';
import { PendingWork, removeZnode } from './pending-work.ts';
import { createProtected } from './protected-create.ts';
import { trustOf } from './session-trust.ts';
import { type WaitOptions, Wakeup } from './wakeup.ts';
import { ZnodeWatch } from './znode-watch.ts';

/** Options for acquiring leases of a semaphore. */
export interface LeaseOptions extends WaitOptions {
  /** The number of leases to acquire together. Default 1; at most the semaphore's maximum. */
  readonly count?: number | undefined;
}

/**
 * A fair, distributed semaphore that grants a limited number of leases.
 *
 *     const semaphore = new InterProcessSemaphoreV2(client, '/limits/exports', 4);
 *     const [lease] = await semaphore.acquire();
 *     try { await exportAll(lease.signal); } finally { await lease.release(); }
 */
export class InterProcessSemaphoreV2 {
  readonly path: string;
  readonly leasesMax: number;
  readonly #client: Client;
  readonly #options: LockOptions;
  readonly #mutex: InterProcessMutex;
  readonly #pending = new PendingWork();
  readonly #closing = sharedAbort();
  readonly #leases = new Set<SharedHold>();

  /**
   * Sends no requests.
   * @param leasesMax  at least 1. All clients must use the same value.
   * @throws EnsembleError BAD_ARGUMENTS if `leasesMax` is not a positive integer
   */
  constructor(client: Client, path: string, leasesMax: number, options: LockOptions = {}) {
    checkOptionNames('InterProcessSemaphoreV2', options, ['data', 'acl']);
    checkCount(path, 'leasesMax', leasesMax, Number.MAX_SAFE_INTEGER);
    this.path = path;
    this.leasesMax = leasesMax;
    this.#client = client;
    this.#options = options;
    this.#mutex = new InterProcessMutex(client, childOf(path, 'locks'), options);
  }

  /**
   * Waits for leases.
   * @returns the requested number of leases, each with its own token and signal. You must release each one.
   * @throws EnsembleError BAD_ARGUMENTS for a count above the maximum, SESSION_EXPIRED if the session ends first, or a
   * server error such as NO_AUTH; the signal's reason. No lease is held after an error.
   * @example
   * const semaphore = new InterProcessSemaphoreV2(client, '/limits/exports', 4);
   * const leases = await semaphore.acquire({ count: 2, signal: AbortSignal.timeout(60_000) });
   * leases.map(({ isHeld }) => isHeld); // → [true, true]
   * for (const lease of leases) await lease.release();
   */
  async acquire(options: LeaseOptions = {}): Promise<readonly [Hold, ...Hold[]]> {
    checkOptionNames('acquire', options, ['count', 'signal']);
    return this.#pending.add(this.#acquire(options));
  }

  /**
   * Runs `work` with one lease, and releases it: see `InterProcessLock.run`.
   * @example
   * const semaphore = new InterProcessSemaphoreV2(client, '/limits/exports', 4);
   * await semaphore.run((lease) => lease.isHeld); // → true
   */
  async run<Value>(work: (lease: Hold) => Promise<Value> | Value, options: WaitOptions = {}): Promise<Value> {
    checkOptionNames('run', options, ['signal']);
    const [lease] = await this.acquire(options);
    return runWithHold(lease, () => work(lease));
  }

  /**
   * The paths of the leases' znodes: first those that are held, then those being acquired.
   * @example
   * const semaphore = new InterProcessSemaphoreV2(client, '/limits/exports', 4);
   * const [lease] = await semaphore.acquire();
   * await semaphore.participants(); // → [lease.token.path]
   * await lease.release();
   */
  async participants(options: WaitOptions = {}): Promise<readonly string[]> {
    checkOptionNames('participants', options, ['signal']);
    return listLine(this.#client, this.#leasesPath, options);
  }

  /**
   * Revokes this object's leases and aborts their signals. Waiting calls reject with an AbortError. Resolves once its
   * znodes are gone. Idempotent, and never rejects.
   * @example
   * const semaphore = new InterProcessSemaphoreV2(client, '/limits/exports', 4);
   * await semaphore.acquire({ count: 2 });
   * await semaphore.close();
   * await semaphore.participants(); // → []
   */
  async close(): Promise<void> {
    this.#closing.abort();
    for (const lease of this.#leases) lease.revoke();
    await this.#mutex.close();
    await this.#pending.settled();
  }

  get #leasesPath(): string {
    return childOf(this.path, 'leases');
  }

  async #acquire({ count = 1, signal }: LeaseOptions): Promise<readonly [Hold, ...Hold[]]> {
    checkCount(this.path, 'count', count, this.leasesMax);
    return await withAnySignal([signal, this.#closing.signal], (until) => this.#takeInTurn(count, until));
  }

  async #takeInTurn(count: number, until: AbortSignal): Promise<readonly [Hold, ...Hold[]]> {
    for (;;) {
      const turn = await this.#mutex.acquire({ signal: until });
      try {
        const leases = await this.#take(count, AbortSignal.any([until, turn.signal]));
        if (leases !== null) return leases;
      } catch (error) {
        // The mutex was lost while waiting, so another client may be acquiring leases: join the line again.
        if (until.aborted || !turn.signal.aborted) throw error;
      } finally {
        this.#pending.add(turn.release());
      }
    }
  }

  /** @returns null if one of the znodes was removed by others: try again */
  async #take(count: number, signal: AbortSignal): Promise<readonly [Hold, ...Hold[]] | null> {
    const watches: ZnodeWatch[] = [];
    try {
      for (let left = count; left > 0; left--) watches.push(new ZnodeWatch(this.#client, await this.#create(signal)));
      const leases = await this.#untilHeld(watches, signal);
      if (leases !== null) return leases;
    } catch (error) {
      this.#giveUp(watches);
      throw error;
    }
    this.#giveUp(watches);
    return null;
  }

  #create(signal: AbortSignal): Promise<string> {
    const { data, acl } = this.#options;
    const place = { parent: this.#leasesPath, name: 'lease-', data, acl, pending: this.#pending };
    return createProtected(this.#client, { ...place, mode: 'ephemeralSequential', signal });
  }

  async #untilHeld(watches: readonly ZnodeWatch[], signal: AbortSignal): Promise<readonly [Hold, ...Hold[]] | null> {
    const client = this.#client;
    const own = watches.map(({ path }) => baseName(path));
    const wakeup = new Wakeup();
    try {
      for (;;) {
        const children = await listNumbered(client, this.#leasesPath, { watch: wakeup.ring, signal });
        const verdict = leaseVerdict({ ...children, own, leasesMax: this.leasesMax });
        if (verdict === 'absent') return null;
        if (verdict === 'held') {
          const leases = await this.#hold(watches, signal);
          if (leases !== 'in doubt') return leases;
        } else {
          await wakeup.wait(signal);
        }
      }
    } catch (error) {
      if (isOutcome(error, 'NO_NODE')) return null;
      throw error;
    } finally {
      client.removeWatch(this.#leasesPath, wakeup.ring);
    }
  }

  async #hold(watches: readonly ZnodeWatch[], signal: AbortSignal) {
    const stats = await Promise.all(watches.map((watch) => watch.start(signal)));
    signal.throwIfAborted();
    if (!trustOf(this.#client).isTrusted) return 'in doubt';
    const czxids = stats.flatMap((stat) => stat?.czxid ?? []);
    // Another client removed it, perhaps right after the answer.
    if (czxids.length < watches.length || watches.some(({ isOver }) => isOver)) return null;
    const [first, ...others] = watches.map((watch, index) => this.#keep(watch, czxids[index] ?? 0));
    return first === undefined ? null : ([first, ...others] as const);
  }

  #keep(watch: ZnodeWatch, czxid: number): Hold {
    const hold = new ZnodeHold(this.#client, { watch, czxid, pending: this.#pending });
    const lease: SharedHold = new SharedHold(hold, () => this.#leases.delete(lease));
    this.#leases.add(lease);
    return lease.share();
  }

  #giveUp(watches: readonly ZnodeWatch[]): void {
    for (const watch of watches) {
      watch.stop();
      this.#pending.add(removeZnode(this.#client, watch.path));
    }
  }
}

function checkCount(path: string, name: string, count: number, max: number): void {
  if (Number.isInteger(count) && count >= 1 && count <= max) return;
  throw new EnsembleError('BAD_ARGUMENTS', path, `${name} must be an integer from 1 to ${max}, not ${count}`);
}
