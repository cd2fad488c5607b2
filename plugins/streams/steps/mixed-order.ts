/**
 * Notices a `scan` that gets a key's values out of order, because an earlier pipeline gives new keys to the events of several partitions.
 * That pipeline reads each partition at its own pace, so this shows on a backlog, and seldom on live events.
 */

import type { StepContext } from 'threadkeeper/plugin';
import type { Remark } from '../../../core/events/notices/remarks.ts';

/** How long the notice stays after the last such value. */
const SHOWN_MS = 86_400_000;
/** Values out of order may be common, and a look reads the whole configuration. */
const LOOK_EVERY_MS = 1000;

export class MixedOrder {
  readonly #context: StepContext;
  readonly #announce: (() => void) | undefined;
  #seen: { readonly writer: string; readonly atMs: number } | null = null;
  #lookedMs = -Infinity;

  constructor(context: StepContext) {
    this.#context = context;
    this.#announce = context.followNotices?.(this);
  }

  /** For a value that is older than an earlier one of its key. @param nowMs  of its event */
  onOlderValue(nowMs: number): void {
    if (Math.abs(nowMs - this.#lookedMs) < LOOK_EVERY_MS) return;
    this.#lookedMs = nowMs;
    const { mixedBy, clock } = this.#context;
    const writer = mixedBy?.() ?? null;
    if (writer === null) return;
    const isFirst = this.#seen === null;
    this.#seen = { writer, atMs: clock.elapsedMs() };
    if (isFirst) this.#announce?.();
  }

  *list(): Iterable<Remark> {
    if (this.#seen === null || this.#context.clock.elapsedMs() - this.#seen.atMs >= SHOWN_MS) return;
    const cause = `pipeline ${this.#seen.writer} gives new keys to the events of several partitions, and keeps no order between those`;
    yield {
      code: 'out-of-order',
      detail: `it has added a key's values out of the order of their times, because ${cause}`,
    };
  }
}
