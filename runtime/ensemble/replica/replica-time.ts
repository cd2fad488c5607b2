/**
 * A replica's clock. Tests can stop the time of sessions and znodes, and move it on; links to peers and clients always
 * use the machine's time.
 */

import type { Clock } from '../../../core/ensemble/server/replica-options.ts';
import { monotonicMs, wallMs } from '../../kit/clock.ts';

export interface TestTime {
  /** How far the time was moved on, in milliseconds. */
  readonly aheadMs: number;
  /** null: the time runs with the machine's. */
  readonly held: HeldTime | null;
}

/** A frozen clock. */
export interface HeldTime {
  /** The time that it shows, in milliseconds since 1970. */
  readonly atMs: number;
  /** When it was frozen, on the system clock. */
  readonly sinceMs: number;
}

export class ReplicaTime {
  readonly #held: HeldTime | null;
  #aheadMs: number;

  constructor({ aheadMs, held }: TestTime) {
    this.#aheadMs = aheadMs;
    this.#held = held;
  }

  pass(ms: number): void {
    this.#aheadMs += ms;
  }

  now(): Clock {
    const linkMs = monotonicMs();
    if (this.#held === null) return { nowMs: linkMs + this.#aheadMs, wallMs: wallMs() + this.#aheadMs, linkMs };
    const heldMs = this.#held.atMs + this.#aheadMs;
    return { nowMs: heldMs, wallMs: heldMs, linkMs };
  }
}

/**
 * A start time that no earlier start of the replica had, for ids that must be unique. With a stopped clock two starts
 * could have the same time, so this value moves on with the machine's time. 0: the clock is not stopped.
 */
export function uniqueStartMs({ aheadMs, held }: TestTime): number {
  if (held === null) return 0;
  return Math.max(wallMs(), held.atMs + aheadMs + wallMs() - held.sinceMs);
}
