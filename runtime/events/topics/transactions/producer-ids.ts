/** Numbers for producers, each used only once: a process reserves a block of them by one znode. */

import { firstFreeIdIn, withCurrentFormat, withFreeId } from '../../../../core/events/topics/data-format.ts';
import { jsonBytes, parseJsonZnode } from '../../../../core/events/topics/json-znode.ts';
import { PRODUCER_IDS_PATH } from '../../../../core/events/topics/names.ts';
import type { EventZnodes } from '../../shared/event-znodes.ts';

/** A writer needs a new number after each refusal, handlers' transactions after 32,767 of them. */
const BLOCK = 1_000_000;

export class ProducerIds {
  readonly #znodes: EventZnodes;
  readonly #first: number;
  #next = 0;
  #end = 0;
  #reserving: Promise<void> | null = null;

  /** @param first  after a restore, producers may still have numbers that the znode has forgotten */
  constructor(znodes: EventZnodes, first = 0) {
    this.#first = first;
    this.#znodes = znodes;
  }

  /** Resolves once `next` has numbers. */
  ready(): Promise<void> {
    if (this.#next < this.#end) return Promise.resolve();
    this.#reserving ??= this.#reserve().finally(() => {
      this.#reserving = null;
    });
    return this.#reserving;
  }

  /** After `ready`. */
  next(): number {
    if (this.#next === this.#end) throw new RangeError('no producer id is left: wait until more are reserved');
    const id = this.#next;
    this.#next += 1;
    return id;
  }

  async #reserve(): Promise<void> {
    for (;;) {
      const { data, version } = await this.#znodes.ensure(PRODUCER_IDS_PATH, jsonBytes(withCurrentFormat({ next: 0 })));
      const fields = parseJsonZnode(PRODUCER_IDS_PATH, data);
      const next = Math.max(firstFreeIdIn(fields), this.#first);
      const reserved = jsonBytes(withFreeId(next + BLOCK, fields));
      const op = { type: 'set', path: PRODUCER_IDS_PATH, data: reserved, version } as const;
      if ((await this.#znodes.commit([op])) === 'conflict') continue;
      this.#next = next;
      this.#end = next + BLOCK;
      return;
    }
  }
}
