/** Notes the times of the events that a pipeline commits, for the topics whose readers have asked. */

import type { Delivery, EmittedEvent } from '../../../../core/events/contracts.ts';
import { eventTimeMs } from '../../../../core/events/operators/event-clock.ts';
import { nextOf, OpenedEvent, withoutRanges } from '../../../../core/events/records/event-range.ts';
import type { PendingEvent } from '../../../../core/events/scheduling/pending-event.ts';
import { EmittedTimes } from '../../../../core/events/time/emitted-times.ts';
import type { Call, TimeHabits } from '../../../../core/events/time/time-habits.ts';
import { DEFAULT_AHEAD_MS } from '../../../../core/hooks/keyed-operators.ts';
import type { Clock } from '../../../../core/hooks/steps.ts';
import type { Commit, CommitPart } from './commit.ts';

export class Emissions implements CommitPart {
  /** Called when `version` may have changed. */
  onLearned: () => void = () => {};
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

  /** By topic, for those that readers have asked about. */
  get habits(): ReadonlyMap<string, TimeHabits> {
    return new Map(Array.from(this.#asked, (topic) => [topic, this.#timesOf(topic).habits]));
  }

  /** It changes with `habits`. */
  get version(): number {
    let sum = 0;
    for (const topic of this.#asked) sum += this.#timesOf(topic).habits.version;
    return sum;
  }

  countOf(): number {
    return 0;
  }

  addRecords(): void {}

  onCommitted(commit: Commit): void {
    const { events, result } = commit;
    const noted = result.events?.filter(({ topic }) => this.#isNoted(this.#currentName(topic))) ?? [];
    if (noted.length === 0) return;
    // Timers, tasks and redriven events hold nothing, so their times say nothing about the topic.
    const causes = events.filter(({ kind, delivery }) => kind.isPublished && delivery.offset >= 0);
    const nowMs = this.#clock.now();
    const present = { nowMs, futureMs: nowMs + DEFAULT_AHEAD_MS };
    const deliveries = causes.map(({ delivery }) => delivery);
    const inputTimes = commit.batch?.inputTimes ?? withoutRanges(deliveries).map(timeMsOf);
    const [inputs, originOf] = [spanOf(inputTimes, nowMs), originsIn(deliveries)];
    const call = callOf(commit, causes[0], inputTimes);
    for (const emitted of noted) {
      const times = this.#timesOf(this.#currentName(emitted.topic));
      const { time } = emitted.event;
      const timeMs = time == null ? null : Date.parse(time);
      if (causes.length === 0) times.addOther(timeMs !== null);
      else times.add({ from: originOf(emitted), inputs, timeMs }, present);
      if (timeMs !== null && call !== null) times.habits.onCallTime(timeMs, call, nowMs);
    }
    this.onLearned();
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

/** Null for a timer or a task. What those emit says nothing about the handler's events. */
function callOf(commit: Commit, first: PendingEvent | undefined, causeTimes: Iterable<number>): Call | null {
  const afterOperators = commit.batch?.call;
  const startedMs = afterOperators?.startedMs ?? first?.started?.wallMs;
  if (startedMs === undefined) return null;
  const endedMs = afterOperators?.endedMs ?? first?.returnedMs ?? startedMs;
  let inputTimes: ReadonlySet<number> | undefined;
  const isInputTime = (timeMs: number): boolean => {
    inputTimes ??= new Set(afterOperators?.inputs.map(({ event }) => Date.parse(event.time ?? '')) ?? causeTimes);
    return inputTimes.has(timeMs);
  };
  return { startedMs, endedMs, isInputTime };
}

/** NaN stands for an event without a time. */
export function timeMsOf(input: Delivery): number {
  return (input instanceof OpenedEvent ? input.eventMs : undefined) ?? eventTimeMs(input.event, Number.NaN);
}

function spanOf(times: Iterable<number>, nowMs: number) {
  const span = { firstMs: Infinity, lastMs: -Infinity };
  for (const ownMs of times) {
    const timeMs = Number.isNaN(ownMs) ? nowMs : ownMs;
    span.firstMs = Math.min(span.firstMs, timeMs);
    span.lastMs = Math.max(span.lastMs, timeMs);
  }
  return span;
}

/** The last input of the partition that an event comes from. */
function originsIn(inputs: readonly Delivery[]) {
  const last = new Map<number, Pick<Delivery, 'partition' | 'offset'>>();
  for (const delivery of inputs) {
    const { partition, offset } = delivery;
    if (offset >= (last.get(partition)?.offset ?? 0)) last.set(partition, { partition, offset: nextOf(delivery) - 1 });
  }
  const [only] = last.size === 1 ? last.values() : [];
  return ({ inputPartition }: EmittedEvent) => only ?? last.get(inputPartition ?? -1) ?? null;
}
