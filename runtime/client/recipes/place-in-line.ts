/**
 * A place in the line of a lock: a sequential ephemeral znode, created exactly once (protected-create.ts). The rules of
 * core/client/recipes/lock-rule.ts decide when it holds the lock. Mutex, read/write lock, leader latch and leader
 * selector differ only in the name of the znode and in what they do with the hold.
 *
 * A waiting contender watches its own znode and the contender before it. A lost connection does no harm: the session sets
 * the watches again, and the line is read again.
 */

import { type LockVerdict, lockVerdict } from '../../../core/client/recipes/lock-rule.ts';
import { NO_CZXIDS } from '../../../core/client/recipes/sequence.ts';
import type { Acl } from '../../../core/ensemble/jute/acl.ts';
import { baseName } from '../../../core/kit/path.ts';
import type { Client } from '../client.ts';
import type { Data } from '../requests/data.ts';
import { childOf } from '../requests/path.ts';
import { unlessAbsent } from '../requests/unless-absent.ts';
import { ZnodeHold } from './hold.ts';
import { listNumbered, type NumberedChildren } from './numbered-children.ts';
import { type PendingWork, removeZnode } from './pending-work.ts';
import { persist } from './persist.ts';
import { createProtected } from './protected-create.ts';
import { trustOf } from './session-trust.ts';
import { Wakeup } from './wakeup.ts';
import { ZnodeWatch } from './znode-watch.ts';

export interface LineOptions {
  /** The lock's znode. Created as a container if it is missing. */
  readonly parent: string;
  /** The name before the number: `lock-`, `latch-`, `__READ__` or `__WRIT__`. */
  readonly name: string;
  /** What the contender's znode holds: an id for people, and for programs that list the line. */
  readonly data?: Data | undefined;
  readonly acl?: readonly Acl[] | undefined;
  readonly pending: PendingWork;
}

export interface TurnOptions {
  /** Aborts the wait and leaves the line: the promise rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined;
  /** The path of the same flow's write lock, whose place this reader shares (lock-rule.ts). */
  readonly beside?: string | undefined;
}

/**
 * Waits in the line until it is our turn. If another client removes our znode, it joins the end of the line again.
 * @throws EnsembleError SESSION_EXPIRED when the session ends, NO_AUTH …; the signal's reason. Then it has left the line.
 */
export function waitForTurn(client: Client, line: LineOptions, turn: TurnOptions = {}): Promise<ZnodeHold> {
  const wait = async (): Promise<ZnodeHold> => {
    for (;;) {
      const place = await takePlace(client, line, turn);
      const hold = await place.untilTurn(turn);
      if (hold !== null) return hold;
    }
  };
  return line.pending.add(wait());
}

/** Like `waitForTurn`, but does not wait. @returns null if others are before us */
export function tryTurn(client: Client, line: LineOptions, turn: TurnOptions = {}): Promise<ZnodeHold | null> {
  return line.pending.add(takePlace(client, line, turn).then((place) => place.ifTurn(turn)));
}

async function takePlace(client: Client, line: LineOptions, turn: TurnOptions): Promise<PlaceInLine> {
  const path = await createProtected(client, { ...line, ...turn, mode: 'ephemeralSequential' });
  return new PlaceInLine(client, path, line);
}

const NOBODY: NumberedChildren = { names: [], czxids: NO_CZXIDS };

class PlaceInLine {
  readonly #client: Client;
  readonly #path: string;
  readonly #line: LineOptions;
  readonly #watch: ZnodeWatch;
  readonly #wakeup = new Wakeup();
  #children = NOBODY;

  constructor(client: Client, path: string, line: LineOptions) {
    this.#client = client;
    this.#path = path;
    this.#line = line;
    this.#watch = new ZnodeWatch(client, path);
    this.#watch.onGone = this.#wakeup.ring;
  }

  /** @returns null if another client has removed the znode */
  untilTurn(turn: TurnOptions): Promise<ZnodeHold | null> {
    return this.#orLeave(async () => {
      const first = Promise.all([this.#watch.start(turn.signal), this.#look(turn)]);
      let [stat, verdict] = await first;
      while (stat !== null && verdict.type === 'waits') {
        await this.#untilGone(verdict.behind, turn.signal);
        verdict = await this.#look(turn);
      }
      return stat === null || verdict.type !== 'held' ? null : this.#hold(stat.czxid);
    });
  }

  ifTurn(turn: TurnOptions): Promise<ZnodeHold | null> {
    return this.#orLeave(async () => {
      const [stat, verdict] = await Promise.all([this.#watch.start(turn.signal), this.#look(turn)]);
      const hold = stat !== null && verdict.type === 'held' ? this.#hold(stat.czxid) : null;
      if (hold !== null) return hold;
      this.#watch.stop();
      await removeZnode(this.#client, this.#path);
      return null;
    });
  }

  /** null if the znode was removed right after the answer that showed it: the event came before this could listen. */
  #hold(czxid: number): ZnodeHold | null {
    if (this.#watch.isOver) return null;
    return new ZnodeHold(this.#client, { watch: this.#watch, czxid, pending: this.#line.pending });
  }

  async #orLeave<Value>(work: () => Promise<Value>): Promise<Value> {
    try {
      return await work();
    } catch (error) {
      this.#watch.stop();
      this.#line.pending.add(removeZnode(this.#client, this.#path));
      throw error;
    }
  }

  /** Asks again if this process was blocked before it read the answer, because that may be outdated. */
  async #look({ signal, beside }: TurnOptions): Promise<LockVerdict> {
    const alsoOwn = beside === undefined ? undefined : baseName(beside);
    for (;;) {
      const listing = listNumbered(this.#client, this.#line.parent, { signal }, this.#children.czxids);
      this.#children = (await unlessAbsent(listing)) ?? NOBODY;
      const verdict = lockVerdict({ ...this.#children, own: baseName(this.#path), alsoOwn });
      if (verdict.type !== 'held' || trustOf(this.#client).isTrusted) return verdict;
    }
  }

  async #untilGone(name: string, signal: AbortSignal | undefined): Promise<void> {
    const client = this.#client;
    const { ring } = this.#wakeup;
    const path = childOf(this.#line.parent, name);
    try {
      const stat = await persist(client, () => client.exists(path, { watch: ring, signal }), signal);
      if (stat !== null) await this.#wakeup.wait(signal);
    } finally {
      client.removeWatch(path, ring);
    }
  }
}
