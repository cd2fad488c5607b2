/**
 * Finds the event or result of one partition that ends its worker thread (E661).
 *
 *     a thread ends in it ─▶ its batch runs one by one ─▶ a thread ends in it again ─▶ it fails without running, as if it had thrown
 *
 * Once proves nothing, because others may have filled the heap. A suspect is a number, so that it fits into shared memory.
 */

import type { Delivery } from '../contracts.ts';

/** Stands for the part of a tick that belongs to no result. */
export const TICK_SUSPECT = -1;
/** The oldest suspects and verdicts beyond this many are forgotten, and would be found again. */
const KNOWN_MAX = 4096;

/** A redriven event has no offset. */
export function suspectOf(delivery: Delivery): number {
  return delivery.offset >= 0 ? delivery.offset : suspectNamed(`${delivery.event.source} ${delivery.event.id}`);
}

/** A hash of 52 bits, below all offsets. With 32, one of a few billion results would share a verdict. */
export function suspectNamed(name: string): number {
  let [high, low] = [0x811c9dc5, 0x9e3779b9];
  for (let at = 0; at < name.length; at += 1) {
    high = Math.imul(high ^ name.charCodeAt(at), 0x9e3779b1);
    low = Math.imul(low ^ name.charCodeAt(at), 0x5f356495);
    low ^= low >>> 15;
  }
  return TICK_SUSPECT - 1 - ((high >>> 12) * 2 ** 32 + (low >>> 0));
}

export class Suspects {
  /** Why each guilty one fails. That of a result stays, because its tick may be undone and run again. */
  readonly verdicts = new Map<number, string>();
  readonly #struck = new Set<number>();
  #aloneLeft = 0;

  get runsAlone(): boolean {
    return this.#aloneLeft > 0;
  }

  has(suspect: number): boolean {
    return this.#struck.has(suspect);
  }

  /** A thread has ended, and this may have been the cause. */
  add(suspect: number): void {
    dropOldest(this.#struck.add(suspect));
  }

  /** A thread has ended while it ran this. */
  onEndedIn(suspect: number, cause: string): void {
    if (this.#struck.delete(suspect)) dropOldest(this.verdicts.set(suspect, `it has ended its thread twice: ${cause}`));
    else this.add(suspect);
  }

  onBatchLost(events: number): void {
    this.#aloneLeft = Math.max(this.#aloneLeft, events);
  }

  /** The steps may have got past what has ended a tick. @param failed  they run again if you redrive or release them */
  onBatchDone(failed: readonly number[]): void {
    this.#aloneLeft = Math.max(0, this.#aloneLeft - 1);
    for (const suspect of [...failed, TICK_SUSPECT]) this.verdicts.delete(suspect);
    this.onPassed();
  }

  /** A batch or a tick is over. What has no offset may come again much later, and then begins with a clean record. */
  onPassed(): void {
    if (!this.runsAlone) for (const suspect of this.#struck) if (suspect < 0) this.#struck.delete(suspect);
  }
}

function dropOldest(known: Set<number> | Map<number, string>): void {
  if (known.size > KNOWN_MAX) known.delete(known.keys().next().value as number);
}
