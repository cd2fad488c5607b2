/**
 * For sessions whose results have the time of their start. Later steps wait for the earliest open one, so a key that never pauses holds
 * them up for all keys. After a day of event time, a notice names that key.
 */

import type { StepContext } from 'threadkeeper/plugin';
import type { Remark } from '../../../core/events/notices/remarks.ts';
import { earlier } from '../../../core/events/operators/timed-operator.ts';
import { STARTS } from '../../operators/window/sessions.ts';
import { isoOf } from '../item.ts';
import type { Step, StepScope } from '../step.ts';

const LONG_MS = 86_400_000;
/** Each value and each tick renews what is known of a partition. Without any for so long, it has gone to another process. */
const KNOWN_MS = 60_000;

export function withOpenStarts(step: Step, context: StepContext): Step {
  const sessions = new LongSessions(context);
  return {
    ...step,
    push(item, node, side) {
      step.push(item, node, side);
      sessions.look(node);
    },
    takeDue(node) {
      step.takeDue?.(node);
      sessions.look(node);
    },
    outlook(state) {
      const [own, startMs] = [step.outlook?.(state) ?? null, STARTS.firstMs(state)];
      return own && { ...own, pending: earlier(own.pending, { timeMs: startMs, fromMs: startMs }) };
    },
  };
}

class LongSessions {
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

  look({ state, partition, watermarkMs }: StepScope): void {
    const [first] = watermarkMs - STARTS.firstMs(state) >= LONG_MS ? STARTS.peek(state, 1) : [];
    if (first === undefined) {
      this.#byPartition.delete(partition);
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
