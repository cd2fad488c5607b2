/**
 * DistributedQueue: a simple queue, first in first out, across processes (ZooKeeper's recipe; Curator's
 * SimpleDistributedQueue).
 *
 * Layout: `<path>/_c_<guid>-qn-<number>`, persistent sequential, in a container. It also takes elements that other
 * clients have added as `qn-<number>`. Order: core/client/recipes/sequence.ts.
 *
 * There is no limit. Each `take` lists the whole queue, so it is slow with thousands of elements, like every queue in
 * ZooKeeper: see the class.
 */

import { type Czxids, NO_CZXIDS, queuedNames } from '../../../core/client/recipes/sequence.ts';
import { EnsembleError, isOutcome } from '../../../core/kit/errors.ts';
import { checkOptionNames } from '../../../core/kit/option-names.ts';
import type { Client } from '../client.ts';
import type { Data } from '../requests/data.ts';
import { childOf } from '../requests/path.ts';
import { unlessAbsent } from '../requests/unless-absent.ts';
import { listNumbered } from './numbered-children.ts';
import type { AclOptions } from './parents.ts';
import { PendingWork } from './pending-work.ts';
import { persist } from './persist.ts';
import { createProtected } from './protected-create.ts';
import { type WaitOptions, Wakeup } from './wakeup.ts';

/** The options of a distributed queue. */
export type QueueOptions = AclOptions;

/**
 * A FIFO queue for a few small messages between processes that share an ensemble, including Apache ZooKeeper.
 *
 * **For events, use the event log instead** (topics, `threadkeeper events`). It holds millions of events, keeps them
 * for other readers and for replay, orders them by key, and commits offsets together with writes.
 *
 *     const queue = new DistributedQueue(client, '/orders');
 *     await queue.offer('rebuild the index');
 *     console.log((await queue.take()).data?.toString());
 *
 * Each element is added exactly once, even if the connection drops. It is also returned once, unless the response to
 * its removal is lost: then two clients may get it. Make sure that processing an element twice is safe.
 */
export class DistributedQueue {
  readonly path: string;
  readonly #client: Client;
  readonly #options: QueueOptions;
  readonly #pending = new PendingWork();
  #czxids: Czxids = NO_CZXIDS;

  /** Creates nothing until the first `offer`. @param path  created as a container, along with any missing parents */
  constructor(client: Client, path: string, options: QueueOptions = {}) {
    checkOptionNames('DistributedQueue', options, ['acl']);
    this.path = path;
    this.#client = client;
    this.#options = options;
  }

  /**
   * Adds an element at the end. @returns its name
   * @example
   * const queue = new DistributedQueue(client, '/orders');
   * await queue.offer('rebuild the index');
   * await queue.size(); // → 1
   */
  async offer(data: Data, options: WaitOptions = {}): Promise<string> {
    checkOptionNames('offer', options, ['signal']);
    const { signal } = options;
    const mode = 'persistentSequential';
    const [pending, parent] = [this.#pending, this.path];
    const made = { parent, name: 'qn-', mode, data, acl: this.#options.acl, signal, pending } as const;
    return (await createProtected(this.#client, made)).slice(parent.length + 1);
  }

  /**
   * Removes the first element. @returns null if the queue is empty
   * @example
   * const queue = new DistributedQueue(client, '/orders');
   * await queue.poll(); // → null
   * await queue.offer('rebuild the index');
   * (await queue.poll()).data.toString(); // → 'rebuild the index'
   */
  async poll(options: WaitOptions = {}): Promise<QueueElement | null> {
    checkOptionNames('poll', options, ['signal']);
    const { signal } = options;
    for (const name of await this.#names(signal)) {
      const element = await this.#remove(name, signal);
      if (element !== null) return element;
    }
    return null;
  }

  /**
   * Removes the first element, waiting for one if the queue is empty.
   * @example
   * const queue = new DistributedQueue(client, '/orders');
   * const taken = queue.take();
   * await queue.offer('rebuild the index');
   * (await taken).data.toString(); // → 'rebuild the index'
   */
  async take(options: WaitOptions = {}): Promise<QueueElement> {
    checkOptionNames('take', options, ['signal']);
    const { signal } = options;
    const wakeup = new Wakeup();
    try {
      for (;;) {
        // Watch first, then read, so that no element is missed.
        await this.#watch(wakeup, signal);
        const element = await this.poll({ signal });
        if (element !== null) return element;
        await wakeup.wait(signal);
      }
    } finally {
      this.#client.removeWatch(this.path, wakeup.ring);
    }
  }

  /**
   * Returns the first element without removing it, or null if the queue is empty.
   * @example
   * const queue = new DistributedQueue(client, '/orders');
   * await queue.offer('rebuild the index');
   * (await queue.peek()).data.toString(); // → 'rebuild the index'
   * await queue.size(); // → 1
   */
  async peek(options: WaitOptions = {}): Promise<QueueElement | null> {
    checkOptionNames('peek', options, ['signal']);
    const { signal } = options;
    for (const name of await this.#names(signal)) {
      const element = await this.#read(name, signal);
      if (element !== null) return element;
    }
    return null;
  }

  /**
   * The number of elements.
   * @example
   * const queue = new DistributedQueue(client, '/orders');
   * await queue.size(); // → 0
   */
  async size(options: WaitOptions = {}): Promise<number> {
    checkOptionNames('size', options, ['signal']);
    const { signal } = options;
    return (await this.#names(signal)).length;
  }

  /**
   * Waits until aborted offers have been cleaned up. Idempotent.
   * @example
   * const queue = new DistributedQueue(client, '/orders');
   * await queue.offer('rebuild the index');
   * await queue.close();
   */
  async close(): Promise<void> {
    await this.#pending.settled();
  }

  async #names(signal: AbortSignal | undefined): Promise<readonly string[]> {
    const found = await unlessAbsent(listNumbered(this.#client, this.path, { signal }, this.#czxids));
    if (found === null) return [];
    this.#czxids = found.czxids;
    return queuedNames(found.names, found.czxids);
  }

  async #read(name: string, signal: AbortSignal | undefined): Promise<QueueElement | null> {
    const read = () => this.#client.getData(childOf(this.path, name), { signal });
    const found = await unlessAbsent(persist(this.#client, read, signal));
    return found === null ? null : { name, data: found.data };
  }

  /** @returns null if another was faster */
  async #remove(name: string, signal: AbortSignal | undefined): Promise<QueueElement | null> {
    const element = await this.#read(name, signal);
    if (element === null) return null;
    let mayBeOurs = false;
    const remove = (): Promise<void> =>
      this.#client.delete(childOf(this.path, name)).catch((error: unknown) => {
        mayBeOurs ||= error instanceof EnsembleError && error.applied === 'unknown';
        throw error;
      });
    try {
      // The signal does not abort this, because an element that is removed but not returned would be lost.
      await persist(this.#client, remove);
      return element;
    } catch (error) {
      if (mayBeOurs && isOutcome(error, 'NO_NODE', 'SESSION_EXPIRED')) return element;
      if (isOutcome(error, 'NO_NODE')) return null;
      throw error;
    }
  }

  async #watch({ ring }: Wakeup, signal: AbortSignal | undefined): Promise<void> {
    const { path } = this;
    const list = (): Promise<unknown> => this.#client.getChildren(path, { watch: ring, signal });
    if ((await unlessAbsent(persist(this.#client, list, signal))) !== null) return;
    await persist(this.#client, () => this.#client.exists(path, { watch: ring, signal }), signal);
  }
}

/** An element of a distributed queue. */
export interface QueueElement {
  readonly name: string;
  /** A copy that you can modify. */
  readonly data: Buffer | null;
}
