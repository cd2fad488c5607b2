/**
 * Tells whether a generator is still bringing what it has missed before a start, or during a pause or an outage.
 *
 * No generator says when it has caught up. It has once it stores an event from after the interruption. Until then, this only
 * measures its silence, and the `idleMs` of whatever waits for it decides.
 */

import type { CloudEvent } from '../envelope/envelope.ts';
import type { Instant } from '../envelope/event-times.ts';

export class SourceProgress {
  #last: CloudEvent['time'];
  /** Null once it has caught up. */
  #behind: { readonly beganWallMs: number; activeMs: number } | null = null;
  #storing = 0;
  #merge: { readonly reachedTime: CloudEvent['time'] } | null = null;

  /** The time of its last stored event. Null before the first. */
  get reachedMs(): number | null {
    const time = this.#merge?.reachedTime ?? this.#last;
    return time === undefined ? null : Date.parse(time);
  }

  /** A merge stores some events out of turn, so only it knows how far it has come. */
  follow(merge: { readonly reachedTime: CloudEvent['time'] }): void {
    this.#last = this.#merge?.reachedTime ?? this.#last;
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
    if (this.#merge === null) this.#last = stored.at(-1)?.time ?? this.#last;
    if (this.#behind === null || stored.length === 0) return;
    if ((this.reachedMs ?? -Infinity) >= this.#behind.beganWallMs) this.#behind = null;
    else this.#behind.activeMs = elapsedMs;
  }
}
