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
  readonly #clock: Clock;
  readonly #currentName: (topic: string) => string;

  constructor(clock: Clock, currentName: (topic: string) => string) {
    this.#clock = clock;
    this.#currentName = currentName;
  }

  /** They begin with the first call for that topic. */
  to(topic: string): EmittedTimes {
    const times = this.#byTopic.get(topic) ?? new EmittedTimes();
    this.#byTopic.set(topic, times);
    return times;
  }

  countOf(): number {
    return 0;
  }

  addRecords(): void {}

  onCommitted({ events, result }: Commit): void {
    if (this.#byTopic.size === 0 || result.events === undefined) return;
    // Timers, tasks and redriven events hold nothing, so their times say nothing about the topic.
    const inputs = events.filter(({ kind, delivery }) => kind.isPublished && delivery.offset >= 0);
    if (inputs.length === 0) return;
    const nowMs = this.#clock.now();
    const present = { nowMs, futureMs: nowMs + DEFAULT_AHEAD_MS };
    const inputMs = inputs.reduce(
      (least, { delivery }) => Math.min(least, eventTimeMs(delivery.event, nowMs)),
      Infinity,
    );
    const originOf = originsIn(inputs);
    for (const emitted of result.events) {
      const times = this.#byTopic.get(this.#currentName(emitted.topic));
      const { time } = emitted.event;
      times?.add({ from: originOf(emitted), inputMs, timeMs: time == null ? null : Date.parse(time) }, present);
    }
  }
}

/** The last input of the partition that an event comes from. */
function originsIn(inputs: readonly PendingEvent[]) {
  const last = new Map<number, PendingEvent['delivery']>();
  for (const { delivery } of inputs)
    if (delivery.offset >= (last.get(delivery.partition)?.offset ?? 0)) last.set(delivery.partition, delivery);
  const [only] = last.size === 1 ? last.values() : [];
  return ({ inputPartition }: EmittedEvent) => only ?? last.get(inputPartition ?? -1) ?? null;
}
