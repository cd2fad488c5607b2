/**
 * For sessions whose results have the time of their start. Later steps wait for the earliest open one, so a key that never pauses holds
 * them up for all keys. After a day of event time, a notice names that key.
 */

import type { StepContext } from 'threadkeeper/plugin';
import type { Remark } from '../../../core/events/notices/remarks.ts';
import type { Timer } from '../../../core/events/operators/time-index.ts';
import { isoOf } from '../item.ts';
import type { StepScope } from '../step.ts';

const LONG_MS = 86_400_000;
/** Each value and each tick renews what is known of a partition. Without any for so long, it has gone to another process. */
const KNOWN_MS = 60_000;

export class LongSessions {
  readonly #clock: StepContext['clock'];
  readonly #announce: (() => void) | undefined;
  readonly #byPartition = new Map<
    number,
    { readonly key: string; readonly startMs: number; readonly seenMs: number }
  >();

  constructor({ clock, followNotices }: StepContext) {
    this.#clock = clock;
    this.#announce = followNotices?.(this);
  }

  look({ partition, watermarkMs }: StepScope, starts: Timer): void {
    const isLong = watermarkMs - starts.earliestMs >= LONG_MS && watermarkMs - starts.firstMs >= LONG_MS;
    const first = isLong ? starts.first() : undefined;
    if (first === undefined) {
      if (this.#byPartition.size > 0) this.#byPartition.delete(partition);
      return;
    }
    const isNew = this.#byPartition.get(partition)?.key !== first.rest;
    this.#byPartition.set(partition, { key: first.rest, startMs: first.timeMs, seenMs: this.#clock.elapsedMs() });
    if (isNew) this.#announce?.();
  }

  *list(): Iterable<Remark> {
    for (const [partition, { key, startMs, seenMs }] of this.#byPartition) {
      if (this.#clock.elapsedMs() - seenMs >= KNOWN_MS) continue;
      const detail = `the session of key ${JSON.stringify(key)} has been open since ${isoOf(startMs)}, and later steps wait for its start`;
      yield { code: 'long-session', subject: String(partition), detail };
    }
  }
}
