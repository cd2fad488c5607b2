/**
 * DistributedDoubleBarrier: its members start together and end together. It opens when `memberCount` members have
 * entered; more may follow.
 *
 * Layout: `<path>/<guid>`, ephemeral, for each member and round, and `<path>/ready` while the barrier is open, also
 * ephemeral, so that it does not outlive all members. Curator and kazoo use the same names. What must hold: R5 of
 * core/client/recipes/double-barrier-rule.ts.
 */

import {
  type BarrierChildren,
  enterStep,
  isLateMark,
  leaveStep,
  READY,
} from '../../../core/client/recipes/double-barrier-rule.ts';
import type { Acl } from '../../../core/ensemble/jute/acl.ts';
import { EnsembleError } from '../../../core/kit/errors.ts';
import { checkOptionNames } from '../../../core/kit/option-names.ts';
import { baseName } from '../../../core/kit/path.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import type { Client } from '../client.ts';
import { childOf } from '../requests/path.ts';
import { unlessAbsent } from '../requests/unless-absent.ts';
import type { WatchedEvent, WatchListener } from '../watches/watches.ts';
import { type AclOptions, createMissing } from './parents.ts';
import { removeZnode } from './pending-work.ts';
import { persist } from './persist.ts';
import { makeGuid } from './protected-create.ts';
import { untilGone, type WaitOptions, Wakeup } from './wakeup.ts';
import { ZnodeWatch } from './znode-watch.ts';

/**
 * A member of a double barrier, whose members start together and finish together. You can reuse it for any number of
 * rounds.
 *
 *     const barrier = new DistributedDoubleBarrier(client, '/race', 2);
 *     await barrier.enter();
 *     await run();
 *     await barrier.leave();
 */
export class DistributedDoubleBarrier {
  readonly path: string;
  readonly memberCount: number;
  readonly #client: Client;
  readonly #acl: readonly Acl[] | undefined;
  #ownPath: string;

  /** @throws EnsembleError BAD_ARGUMENTS if `memberCount` is not a positive integer */
  constructor(client: Client, path: string, memberCount: number, options: AclOptions = {}) {
    checkOptionNames('DistributedDoubleBarrier', options, ['acl']);
    const { acl } = options;
    if (!Number.isInteger(memberCount) || memberCount < 1) {
      throw new EnsembleError('BAD_ARGUMENTS', path, `memberCount must be an integer from 1, not ${memberCount}`);
    }
    this.path = path;
    this.memberCount = memberCount;
    this.#client = client;
    this.#acl = acl;
    this.#ownPath = childOf(path, makeGuid(client.clock));
  }

  /**
   * Enters, and resolves when enough members have entered.
   * @throws EnsembleError SESSION_EXPIRED if the session ends first; NO_NODE if another client removed this member's
   * znode; the signal's reason. In each case the member has not entered, and its znode is removed as soon as the client
   * is connected.
   * @example
   * const barriers = [1, 2].map(() => new DistributedDoubleBarrier(client, '/race', 2));
   * await Promise.all(barriers.map((barrier) => barrier.enter()));
   * (await client.getChildren('/race')).children.length; // → 3
   */
  async enter(options: WaitOptions = {}): Promise<void> {
    checkOptionNames('enter', options, ['signal']);
    const { signal } = options;
    signal?.throwIfAborted();
    const client = this.#client;
    this.#ownPath = childOf(this.path, makeGuid(client.clock));
    const own = new ZnodeWatch(client, this.#ownPath);
    const wakeup = new Wakeup();
    own.onGone = wakeup.ring;
    let isOpen = false;
    const hasOpened = (): boolean => isOpen;
    const onReady = ({ type }: WatchedEvent): void => {
      if (type === 'nodeCreated') isOpen = true;
      wakeup.ring();
    };
    try {
      // The watch on `ready` comes before the member: once others count this member, it sees the barrier open.
      isOpen = await this.#isReady(onReady, signal);
      await raceAbort(this.#create(this.#ownPath, signal), signal);
      await own.start(signal);
      while (!isOpen && !(await this.#tryOpen(hasOpened, signal))) {
        await this.#wait(wakeup, signal);
        if (!isOpen) isOpen = await this.#isReady(onReady, signal);
      }
    } catch (error) {
      await this.#remove(signal);
      throw error;
    } finally {
      own.stop();
      client.removeWatch(this.#readyPath, onReady);
    }
  }

  /**
   * Leaves, and resolves when all members have left. A member whose session ends counts as having left.
   * @throws EnsembleError SESSION_EXPIRED if the session ends first; the signal's reason. Either way, the member has
   * left.
   * @example
   * const barriers = [1, 2].map(() => new DistributedDoubleBarrier(client, '/race', 2));
   * await Promise.all(barriers.map((barrier) => barrier.enter()));
   * await Promise.all(barriers.map((barrier) => barrier.leave()));
   * (await client.getChildren('/race').catch(() => ({ children: [] }))).children; // → []
   */
  async leave(options: WaitOptions = {}): Promise<void> {
    checkOptionNames('leave', options, ['signal']);
    const { signal } = options;
    try {
      const together = await this.#names(signal);
      for (let names = together; ; names = await this.#names(signal)) {
        const step = leaveStep({ names, own: baseName(this.#ownPath), together });
        if (step.type === 'done') break;
        if (step.type === 'remove') await removeZnode(this.#client, this.#ownPath);
        else await untilGone(this.#client, childOf(this.path, step.behind), { signal });
      }
    } catch (error) {
      await this.#remove(signal);
      throw error;
    }
    await removeZnode(this.#client, this.#readyPath);
  }

  get #readyPath(): string {
    return childOf(this.path, READY);
  }

  /** Sent after earlier requests. After an abort, the caller does not wait for it. */
  async #remove(signal: AbortSignal | undefined): Promise<void> {
    const removing = removeZnode(this.#client, this.#ownPath).catch(() => undefined);
    if (signal?.aborted !== true) await removing;
  }

  /** The last member to enter sees all others, and opens the barrier. */
  async #tryOpen(hasOpened: () => boolean, signal: AbortSignal | undefined): Promise<boolean> {
    const below = await this.#below(signal);
    const step = enterStep({ names: below.names, own: baseName(this.#ownPath), memberCount: this.memberCount });
    if (step === 'absent') throw new EnsembleError('NO_NODE', this.#ownPath, 'another client removed this member');
    if (step !== 'open' || hasOpened()) return hasOpened();
    const isOurs = await this.#create(this.#readyPath, signal);
    if (isOurs && isLateMark(below, await this.#below(signal))) await removeZnode(this.#client, this.#readyPath);
    return true;
  }

  async #wait(wakeup: Wakeup, signal: AbortSignal | undefined): Promise<void> {
    await wakeup.wait(signal);
    const { state } = this.#client;
    if (state === 'lost' || state === 'closed') throw new EnsembleError('SESSION_EXPIRED', this.#ownPath);
  }

  async #isReady(watch: WatchListener, signal: AbortSignal | undefined): Promise<boolean> {
    const look = () => this.#client.exists(this.#readyPath, { watch, signal });
    return (await persist(this.#client, look, signal)) !== null;
  }

  /**
   * False if there is one already. After a lost answer it may still be ours: a member's znode always is, because its name
   * is a GUID.
   */
  #create(path: string, signal: AbortSignal | undefined): Promise<boolean> {
    return createMissing(this.#client, path, { mode: 'ephemeral', acl: this.#acl, signal });
  }

  async #names(signal: AbortSignal | undefined): Promise<readonly string[]> {
    return (await this.#below(signal)).names;
  }

  async #below(signal: AbortSignal | undefined): Promise<BarrierChildren> {
    const look = () => this.#client.getChildren(this.path, { signal });
    const found = await unlessAbsent(persist(this.#client, look, signal));
    return { names: found?.children ?? [], cversion: found?.stat.cversion ?? 0 };
  }
}
