/**
 * Decides which operations on the pipelines may overlap. Each wait and each refusal names the holder.
 *
 *     run       one holder at a time, in the order of the calls. A second reload is refused instead of queued
 *     redrive   one for each pipeline, beside any holder but an erase or a reprocess: it could bring back a dead letter that it has already read
 *     copy      the whole of a move's command, beside any holder but those two: the copy would keep what that removes
 *     beside    a backfill until its switch. It ends before a holder begins that changes what it reads or replaces
 *     heldFor   lasts for a whole move, across calls, and refuses everything that would write
 */

import { SerialQueue } from '../../../core/kit/serial-queue.ts';

type Holder =
  | 'a reload'
  | 'an erase'
  | 'a dry run'
  | 'a move'
  | 'a growth'
  | 'a seek'
  | 'a reprocess'
  | 'a backfill'
  | 'a conversion'
  | 'a change of the catalog'
  | 'a handover of a generator';

/** They delete what a redrive or the copy of a move would bring back. */
const DELETING: ReadonlySet<Holder | undefined> = new Set(['an erase', 'a reprocess']);

const HARMLESS: ReadonlySet<Holder> = new Set([
  'a dry run',
  'a backfill',
  'a conversion',
  'a change of the catalog',
  'a handover of a generator',
]);

export class PipelineLock {
  /** Why a move has stopped the pipelines; null if none has. */
  heldFor: string | null = null;
  readonly #queue = new SerialQueue();
  /** The first holds the lock, and the others wait. */
  readonly #claims: { readonly holder: Holder; readonly released: Promise<void> }[] = [];
  readonly #redrives = new Set<string>();
  readonly #beside = new Set<(holder: Holder) => Promise<void>>();
  #copies = 0;
  readonly #log: (text: string) => void;

  constructor(log: (text: string) => void) {
    this.#log = log;
  }

  get hasRedrives(): boolean {
    return this.#redrives.size > 0;
  }

  async run<Result>(holder: Holder, task: () => Promise<Result>): Promise<Result> {
    if (holder === 'a reload' && this.#claims.some((claim) => claim.holder === holder))
      throw new Error('another reload of the pipelines is in progress: try again when it has finished');
    const [first] = this.#claims;
    if (first !== undefined && first.holder !== holder) this.#log(`${holder} waits for ${first.holder}`);
    const result = this.#queue.run(async () => {
      try {
        const [busy] = this.#redrives;
        if (DELETING.has(holder) && busy !== undefined)
          throw new Error(`pipeline ${busy} has a redrive in progress: wait until it finishes`);
        if (DELETING.has(holder) && this.#copies > 0)
          throw new Error('events move is copying topics: wait until it finishes');
        if (this.#beside.size > 0 && !HARMLESS.has(holder))
          await Promise.all(Array.from(this.#beside, (end) => end(holder)));
        return await task();
      } finally {
        this.#claims.shift();
      }
    });
    this.#claims.push({ holder, released: this.#queue.settled() });
    return await result;
  }

  /** Call it while you hold the lock. @param end  resolves once your work has ended, and never rejects @returns what to call when you are done */
  beside(end: (holder: string) => Promise<void>): () => void {
    this.#beside.add(end);
    return () => this.#beside.delete(end);
  }

  async redrive<Result>(pipeline: string, task: () => Promise<Result>): Promise<Result> {
    const holder = this.#claims[0]?.holder;
    if (DELETING.has(holder)) throw new Error(`${holder} is in progress: wait until it finishes`);
    if (this.#redrives.has(pipeline))
      throw new Error(`pipeline ${pipeline} already has a redrive in progress: wait until it finishes`);
    this.#redrives.add(pipeline);
    return await task().finally(() => this.#redrives.delete(pipeline));
  }

  /** Waits for a running erase or reprocess. @returns a function that allows those again */
  async beginCopy(): Promise<() => void> {
    this.#copies += 1;
    await this.#claims.findLast(({ holder }) => DELETING.has(holder))?.released;
    return () => {
      this.#copies -= 1;
    };
  }

  checkNotHeld(): void {
    if (this.heldFor !== null) throw new RangeError(this.heldFor);
  }

  /** Waits for those that hold the lock or wait for it now: all, or those of one kind. Never rejects. */
  async untilReleased(holder?: Holder): Promise<void> {
    await this.#claims.findLast((claim) => holder === undefined || claim.holder === holder)?.released;
  }
}
