/** The stores of a backfill, which nothing opens again. They are on disk wherever the stream's own state is. */

import { memoryStore, type OrderedStore } from '../../../core/events/store/ordered-store.ts';
import { messageOf } from '../../../core/kit/errors.ts';
import type { LiveStream } from './live.ts';

/** The shadow's stores have the numbers below. */
const OF_SORTER = 999_999;

export class BackfillStores {
  readonly #live: LiveStream;
  readonly #opened: { readonly store: OrderedStore; readonly remove: () => Promise<void> }[] = [];

  constructor(live: LiveStream) {
    this.#live = live;
  }

  /** Null if the state is only in memory. @param number  no two stores of a backfill may share it */
  async open(number: number): Promise<OrderedStore | null> {
    const { place, mirror } = this.#live.sink.intake.store;
    const { directory, pipeline } = place;
    if (directory === null || !mirror.isOnDisk) return null;
    const { openScratchStore } = await import('../../pipelines/base/state/store-folders.ts');
    const opened = await openScratchStore({ directory, pipeline }, number);
    this.#opened.push(opened);
    return opened.store;
  }

  async openAnywhere(): Promise<OrderedStore> {
    return (await this.open(OF_SORTER)) ?? memoryStore();
  }

  /** Never rejects. */
  async remove(): Promise<void> {
    const { log } = this.#live.services.seams;
    for (const { store, remove } of this.#opened.splice(0))
      await store
        .close()
        .then(remove)
        .catch((error: unknown) =>
          log.warn(`the files of its backfill stay until the next start: ${messageOf(error)}`),
        );
  }
}
