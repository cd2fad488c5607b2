/**
 * Tells whether a generator is still bringing what it has missed before a start, or during a pause or an outage.
 *
 * No generator says when it has caught up. It has once it stores an event from after the interruption. Until then, this only
 * measures its silence, and the `idleMs` of whatever waits for it decides.
 */

import type { CloudEvent } from '../envelope/envelope.ts';
import type { Instant } from '../envelope/event-times.ts';

export class SourceProgress {
  #lastMs: number | null = null;
  /** Null once it has caught up. */
  #behind: { readonly beganWallMs: number; activeMs: number } | null = null;
  #storing = 0;
  #merge: { readonly reachedMs: number | null } | null = null;

  /** The time of its last stored event. Null before the first. */
  get reachedMs(): number | null {
    return this.#merge?.reachedMs ?? this.#lastMs;
  }

  /** A merge stores some events out of turn, so only it knows how far it has come. */
  follow(merge: { readonly reachedMs: number | null }): void {
    this.#lastMs = this.reachedMs;
    this.#merge = merge;
  }

  /** It starts or continues. */
  begin({ wallMs, elapsedMs }: Instant): void {
    this.#behind = { beganWallMs: wallMs, activeMs: elapsedMs };
  }

  /** How long it has had nothing to store. Null once it has caught up. */
  silentMs(elapsedMs: number): number | null {
    if (this.#behind === null) return null;
    return this.#storing > 0 ? 0 : elapsedMs - this.#behind.activeMs;
  }

  onStoring(): void {
    this.#storing += 1;
  }

  /** @param stored  empty if storing has failed */
  onStored(stored: readonly CloudEvent[], elapsedMs: number): void {
    this.#storing -= 1;
    const time = this.#merge === null ? stored.at(-1)?.time : undefined;
    if (time !== undefined) this.#lastMs = Date.parse(time);
    if (stored.length > 0) this.onMoved(elapsedMs);
  }

  /** It has passed events on. */
  onMoved(elapsedMs: number): void {
    if (this.#behind === null) return;
    if ((this.reachedMs ?? -Infinity) >= this.#behind.beganWallMs) this.#behind = null;
    else this.#behind.activeMs = elapsedMs;
  }
}
