/** Notices that a topic forgets ids before `dedupeMs` is over. That holds until the last such id would have expired anyway. */

import { countText, spanText } from '../../kit/findings/finding.ts';
import type { WindowBounds } from '../topics/dedupe-window.ts';
import type { FollowNotices, Remark } from './remarks.ts';

export class ForgottenIds {
  readonly #topic: string;
  readonly #nowMs: () => number;
  readonly #announce: () => void;
  #bounds: WindowBounds | null = null;
  #untilMs = -Infinity;
  #ageMs = 0;

  /** @param nowMs  the clock of the topic's windows */
  constructor(topic: string, nowMs: () => number, follow: FollowNotices) {
    this.#topic = topic;
    this.#nowMs = nowMs;
    this.#announce = follow(this);
  }

  /** For `DedupeWindow`. Once a window is full, each event calls it. */
  readonly onForgotten = (seenMs: number, nowMs: number, bounds: WindowBounds): void => {
    const isNew = nowMs > this.#untilMs;
    this.#bounds = bounds;
    this.#untilMs = Math.max(this.#untilMs, seenMs + bounds.windowMs);
    this.#ageMs = nowMs - seenMs;
    if (isNew) this.#announce();
  };

  *list(): Iterable<Remark> {
    if (this.#bounds === null || this.#nowMs() > this.#untilMs) return;
    const { windowMs, countMax } = this.#bounds;
    const forgets = `topic ${this.#topic} has forgotten ids after ${spanText(this.#ageMs)}, although dedupeMs is ${windowMs}`;
    const cause = `a partition remembers only ${countText(countMax, 'id')} (dedupeCount)`;
    const detail = `${forgets}, because ${cause}. A later duplicate is stored again`;
    yield { code: 'dedupe-forgets', topic: this.#topic, detail };
  }
}
