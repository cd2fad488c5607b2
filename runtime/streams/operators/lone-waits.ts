/**
 * The keys of one partition that wait alone for an unavailable target (E715).
 *
 *     held ──its backoff is over──▶ released ──a call has done all that is due──▶ forgotten
 *       ▲                              │
 *       └───────it fails again─────────┘
 *
 * If many keys wait, their target is probably away for all. So they take turns, until one of them gets through.
 */

import type { KeyHolder } from '../../../core/events/operators/key-holder.ts';
import type { PartitionState } from '../../../core/events/operators/partition-state.ts';
import type { Outage } from '../../../core/events/scheduling/poison.ts';

/** Between the tries of two keys that take turns. */
const TURN_MS = 100;
/** So few keys go only by their backoffs. */
const FEW_KEYS = 10;

export interface Wait {
  readonly outage: Outage;
  /** The elapsed time of the next try. */
  readonly atMs: number;
  readonly message: string;
}

export interface LoneWait extends Wait {
  readonly holder: KeyHolder;
  readonly key: string;
  /** Of the value that has failed. */
  readonly id: string;
  /** What has first released that value. */
  readonly by: 'event' | 'tick';
  /** Set while it waits for its turn: the end of its own backoff. */
  readonly ownMs?: number | undefined;
}

export class LoneWaits {
  /** A state that is loaded again has no held keys. */
  readonly state: PartitionState | null;
  /** When the next key is released. */
  nextMs = Infinity;
  readonly #held = new Map<string, LoneWait>();
  readonly #released = new Map<string, LoneWait>();
  readonly #holders = new Set<KeyHolder>();

  constructor(state: PartitionState | null) {
    this.state = state;
  }

  get isEmpty(): boolean {
    return this.#held.size + this.#released.size === 0;
  }

  get isFull(): boolean {
    for (const { isFull } of this.#holders) if (isFull) return true;
    return false;
  }

  find(accepts: (wait: LoneWait) => boolean): LoneWait | undefined {
    for (const waits of [this.#held, this.#released]) for (const wait of waits.values()) if (accepts(wait)) return wait;
    return undefined;
  }

  of(holder: KeyHolder, key: string): LoneWait | undefined {
    const name = waitNameOf(holder, key);
    return this.#released.get(name) ?? this.#held.get(name);
  }

  hold(own: LoneWait, elapsedMs: number): void {
    const turnMs = elapsedMs + TURN_MS * (this.#held.size - FEW_KEYS);
    const wait = turnMs > own.atMs ? { ...own, atMs: turnMs, ownMs: own.atMs } : own;
    const name = waitNameOf(wait.holder, wait.key);
    // A step may have got a new holder.
    this.#held.get(name)?.holder.release(wait.key);
    this.#released.delete(name);
    this.#held.set(name, wait);
    this.#holders.add(wait.holder);
    this.nextMs = Math.min(this.nextMs, wait.atMs);
  }

  releaseUpTo(elapsedMs: number): void {
    if (elapsedMs < this.nextMs) return;
    this.nextMs = Infinity;
    for (const [name, wait] of this.#held) {
      if (wait.atMs > elapsedMs) {
        this.nextMs = Math.min(this.nextMs, wait.atMs);
        continue;
      }
      this.#held.delete(name);
      this.#released.set(name, wait);
      wait.holder.release(wait.key);
    }
  }

  forgetReleased(elapsedMs: number): void {
    if (this.#released.size === 0) return;
    this.#released.clear();
    for (const [name, wait] of this.#held) {
      if (wait.ownMs === undefined) continue;
      const atMs = Math.max(wait.ownMs, elapsedMs);
      this.#held.set(name, { ...wait, atMs, ownMs: undefined });
      this.nextMs = Math.min(this.nextMs, atMs);
    }
  }
}

/** A step's name has no slash. */
function waitNameOf({ step }: KeyHolder, key: string): string {
  return `${step}/${key}`;
}
