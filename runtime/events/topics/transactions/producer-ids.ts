/**
 * Numbers for producers, each used only once: a process reserves a block of them by one znode.
 *
 * Every release reads that znode before it opens a topic, so it also has the data format. Releases before format 10 would ignore the
 * position notes, and repeat events after a crash. They expect a number as `next`, and stop with what they find there.
 *
 * Format 11 stores a job as one record, which format 10 cannot read. Format 12 shortens that record, and lets runs remember ids.
 * Format 13 adds the rounds of a run, and decisions about many runs, which format 12 would ignore. Format 14 adds events that
 * carry a start, which format 13 would drop after a run's end.
 *
 * A start never writes a later format than 13, so that an upgrade can be rolled back (E122). A later one is for the feature that needs it
 * to write, just before its first record: see "Change what is stored" in docs/contributing.md.
 */

import { jsonBytes, parseJsonZnode, wholeNumber } from '../../../../core/events/topics/json-znode.ts';
import { PRODUCER_IDS_PATH } from '../../../../core/events/topics/names.ts';
import type { EventZnodes } from '../../shared/event-znodes.ts';

/** A writer needs a new number after each refusal, handlers' transactions after 32,767 of them. */
const BLOCK = 1_000_000;
/** The latest format that this release can open. */
export const READABLE_FORMAT = 14;
/** What a worker's start writes. It does not rise with `READABLE_FORMAT`. */
const START_FORMAT = 13;
/** A stand-in runs no pipeline, and writes nothing that this format lacks. So an upgraded web process does not lock its worker out. */
const STAND_IN_FORMAT = 11;

export function checkFormat(format: number): void {
  if (format > READABLE_FORMAT) throw new Error(`the data has format ${format}, which needs a newer Threadkeeper`);
}

export function formatFieldsOf(format: number) {
  return { format, next: `data format ${format} needs a newer Threadkeeper: upgrade, and keep this znode` };
}

export class ProducerIds {
  readonly #znodes: EventZnodes;
  readonly #first: number;
  readonly #isStandIn: boolean;
  #next = 0;
  #end = 0;
  #reserving: Promise<void> | null = null;

  /** @param first  after a restore, producers may still have numbers that the znode has forgotten */
  constructor(znodes: EventZnodes, first = 0, { isStandIn = false } = {}) {
    this.#isStandIn = isStandIn;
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
      const { data, version } = await this.#znodes.ensure(PRODUCER_IDS_PATH, jsonBytes({ next: 0 }));
      const fields = parseJsonZnode(PRODUCER_IDS_PATH, data);
      checkFormat(Number(fields.format));
      const stored = wholeNumber(PRODUCER_IDS_PATH, fields, fields.format === undefined ? 'next' : 'free');
      const next = Math.max(stored, this.#first);
      const format = Math.max(this.#isStandIn ? STAND_IN_FORMAT : START_FORMAT, Number(fields.format) || 0);
      // An older worker drops this field. So a stand-in can tell whether a later format would lock its worker out.
      const workerReads = this.#isStandIn ? fields.workerReads : READABLE_FORMAT;
      const reserved = jsonBytes({ ...formatFieldsOf(format), free: next + BLOCK, workerReads });
      const op = { type: 'set', path: PRODUCER_IDS_PATH, data: reserved, version } as const;
      if ((await this.#znodes.commit([op])) === 'conflict') continue;
      this.#next = next;
      this.#end = next + BLOCK;
      return;
    }
  }
}
