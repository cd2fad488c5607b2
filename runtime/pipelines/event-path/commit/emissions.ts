/** Notes the times of the events that a pipeline commits, for the topics whose readers have asked. */

import type { EmittedEvent } from '../../../../core/events/contracts.ts';
import { eventTimeMs } from '../../../../core/events/operators/event-clock.ts';
import type { PendingEvent } from '../../../../core/events/scheduling/pending-event.ts';
import { EmittedTimes } from '../../../../core/events/time/emitted-times.ts';
import { DEFAULT_AHEAD_MS } from '../../../../core/hooks/keyed-operators.ts';
import type { Clock } from '../../../../core/hooks/steps.ts';
import type { Commit, CommitPart } from './commit.ts';

export class Emissions implements CommitPart {
  readonly #byTopic = new Map<string, EmittedTimes>();
  readonly #asked = new Set<string>();
  readonly #clock: Clock;
  readonly #currentName: (topic: string) => string;

  constructor(clock: Clock, currentName: (topic: string) => string) {
    this.#clock = clock;
    this.#currentName = currentName;
  }

  /** They have the first commit to that topic, and all since the first call for it. */
  to(topic: string): EmittedTimes {
    this.#asked.add(topic);
    return this.#timesOf(topic);
  }

  countOf(): number {
    return 0;
  }

  addRecords(): void {}

  onCommitted({ events, result }: Commit): void {
    const noted = result.events?.filter(({ topic }) => this.#isNoted(this.#currentName(topic))) ?? [];
    if (noted.length === 0) return;
    // Timers, tasks and redriven events hold nothing, so their times say nothing about the topic.
    const causes = events.filter(({ kind, delivery }) => kind.isPublished && delivery.offset >= 0);
    const nowMs = this.#clock.now();
    const present = { nowMs, futureMs: nowMs + DEFAULT_AHEAD_MS };
    const [inputs, originOf] = [spanOf(causes, nowMs), originsIn(causes)];
    for (const emitted of noted) {
      const times = this.#timesOf(this.#currentName(emitted.topic));
      const { time } = emitted.event;
      if (causes.length === 0) times.addOther(time != null);
      else times.add({ from: originOf(emitted), inputs, timeMs: time == null ? null : Date.parse(time) }, present);
    }
  }

  /** The first commit always is, because a reader may learn of a feeder only from that. */
  #isNoted(topic: string): boolean {
    return this.#asked.has(topic) || !this.#byTopic.has(topic);
  }

  #timesOf(topic: string): EmittedTimes {
    const times = this.#byTopic.get(topic) ?? new EmittedTimes();
    this.#byTopic.set(topic, times);
    return times;
  }
}

function spanOf(inputs: readonly PendingEvent[], nowMs: number) {
  const span = { firstMs: Infinity, lastMs: -Infinity };
  for (const { delivery } of inputs) {
    const timeMs = eventTimeMs(delivery.event, nowMs);
    span.firstMs = Math.min(span.firstMs, timeMs);
    span.lastMs = Math.max(span.lastMs, timeMs);
  }
  return span;
}

/** The last input of the partition that an event comes from. */
function originsIn(inputs: readonly PendingEvent[]) {
  const last = new Map<number, PendingEvent['delivery']>();
  for (const { delivery } of inputs)
    if (delivery.offset >= (last.get(delivery.partition)?.offset ?? 0)) last.set(delivery.partition, delivery);
  const [only] = last.size === 1 ? last.values() : [];
  return ({ inputPartition }: EmittedEvent) => only ?? last.get(inputPartition ?? -1) ?? null;
}
