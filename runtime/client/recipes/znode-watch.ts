/**
 * Reports when another client removes one of our znodes, even after changes of its data and lost connections. There is
 * always one watch. The owner sets what happens then, and may change it (`onGone`).
 */

import type { Stat } from '../../../core/ensemble/jute/stat.ts';
import type { Client } from '../client.ts';
import { isWatchRemoved, type WatchedEvent } from '../watches/watches.ts';
import { persist } from './persist.ts';

export class ZnodeWatch {
  readonly path: string;
  /** Called at most once. Not called at the end of the session, which `trustOf` and failing calls report. */
  onGone: () => void = () => undefined;
  readonly #client: Client;
  #isOver = false;

  constructor(client: Client, path: string) {
    this.#client = client;
    this.path = path;
  }

  /** Whether the znode is gone, or this was stopped. */
  get isOver(): boolean {
    return this.#isOver;
  }

  /** @returns the znode's Stat; null, and `onGone` was called, if it does not exist */
  async start(signal?: AbortSignal | undefined): Promise<Stat | null> {
    const { path } = this;
    const stat = await persist(this.#client, () => this.#client.exists(path, { watch: this.#onEvent, signal }), signal);
    // This was stopped during the read, which has set a watch.
    if (this.#isOver) this.#client.removeWatch(path, this.#onEvent);
    if (stat === null) this.#end();
    return stat;
  }

  /** `onGone` is not called afterwards. Idempotent. */
  stop(): void {
    this.#isOver = true;
    this.#client.removeWatch(this.path, this.#onEvent);
  }

  #end(): void {
    if (this.#isOver) return;
    this.stop();
    this.onGone();
  }

  readonly #onEvent = ({ type }: WatchedEvent): void => {
    if (type === 'nodeDeleted') this.#end();
    else if (type !== 'sessionEnded' && !isWatchRemoved(type)) {
      // This can only fail because the session has ended.
      this.start().catch(() => undefined);
    }
  };
}
