/**
 * DistributedBarrier: clients wait as long as its znode exists. Any client may set it, and any may remove it.
 *
 * Layout: one persistent znode at the path, as in Curator and kazoo. Each waiting client watches that znode.
 */

import type { Acl } from '../../../core/ensemble/jute/acl.ts';
import { checkOptionNames } from '../../../core/kit/option-names.ts';
import type { Client } from '../client.ts';
import { unlessAbsent } from '../requests/unless-absent.ts';
import { type AclOptions, createMissing } from './parents.ts';
import { persist } from './persist.ts';
import { untilGone, type WaitOptions } from './wakeup.ts';

/**
 * A barrier that blocks clients while it is set. Any client can set or remove it.
 *
 *     const barrier = new DistributedBarrier(client, '/maintenance');
 *     await barrier.setBarrier();
 *     setTimeout(() => barrier.removeBarrier(), 100);
 *     await barrier.waitOnBarrier();
 */
export class DistributedBarrier {
  readonly path: string;
  readonly #client: Client;
  readonly #acl: readonly Acl[] | undefined;

  constructor(client: Client, path: string, options: AclOptions = {}) {
    checkOptionNames('DistributedBarrier', options, ['acl']);
    const { acl } = options;
    this.path = path;
    this.#client = client;
    this.#acl = acl;
  }

  /**
   * Sets the barrier, so that clients wait. Does nothing if it is already set.
   * @example
   * const barrier = new DistributedBarrier(client, '/maintenance');
   * await barrier.setBarrier();
   * (await client.exists('/maintenance')) !== null; // → true
   */
  async setBarrier(): Promise<void> {
    await createMissing(this.#client, this.path, { acl: this.#acl });
  }

  /**
   * Removes the barrier, so that waiting clients continue. Does nothing if it is not set.
   * @example
   * const barrier = new DistributedBarrier(client, '/maintenance');
   * await barrier.setBarrier();
   * await barrier.removeBarrier();
   * await client.exists('/maintenance'); // → null
   */
  async removeBarrier(): Promise<void> {
    await unlessAbsent(persist(this.#client, () => this.#client.delete(this.path)));
  }

  /**
   * Resolves when the barrier is removed, or immediately if it is not set.
   * @throws EnsembleError SESSION_EXPIRED if the session ends first; the signal's reason
   * @example
   * const barrier = new DistributedBarrier(client, '/maintenance');
   * await barrier.setBarrier();
   * const waiting = barrier.waitOnBarrier({ signal: AbortSignal.timeout(60_000) });
   * await barrier.removeBarrier();
   * await waiting;
   */
  async waitOnBarrier(options: WaitOptions = {}): Promise<void> {
    checkOptionNames('waitOnBarrier', options, ['signal']);
    return untilGone(this.#client, this.path, options);
  }
}
