/**
 * Records the events of a test topology by topic, with their times, and the lines of its log.
 *
 * It keeps `eventsMax` events of each topic. After that, reading the topic is an error, so that a test cannot mistake a missing event
 * for one that never came; `forget` makes room. It keeps the last `LINES_MAX` lines.
 */

import type { CloudEvent } from '../../core/events/envelope/envelope.ts';
import type { PluginLog } from '../../core/hooks/steps.ts';
import type { TypedEvent } from '../../core/hooks/topic-definition.ts';

export const EVENTS_MAX = 100_000;
export const LINES_MAX = 10_000;
const WARNINGS_MAX = 10;

/** An event in a topic, with its time in milliseconds since the topology started. */
export interface SeenEvent<Data = unknown> {
  readonly atMs: number;
  readonly event: TypedEvent<Data>;
}

interface SeenTopic {
  readonly events: SeenEvent[];
  /** Events beyond `eventsMax`. */
  missed: number;
}

export class TopologyRecord {
  readonly lines: string[] = [];
  readonly log: PluginLog;
  readonly #eventsMax: number;
  readonly #warnings: string[] = [];
  readonly #topics = new Map<string, SeenTopic>();

  /** @throws RangeError unless `eventsMax` is a positive integer */
  constructor(eventsMax = EVENTS_MAX) {
    if (!Number.isSafeInteger(eventsMax) || eventsMax < 1) {
      throw new RangeError(`expected a whole number from 1 as eventsMax, found ${eventsMax}`);
    }
    this.#eventsMax = eventsMax;
    this.log = { info: (text) => this.#note(text), warn: (text, stack) => this.#warn(text, stack) };
  }

  take(topic: string, events: readonly CloudEvent[], atMs: number): void {
    const seen = this.#topics.getOrInsertComputed(topic, () => ({ events: [], missed: 0 }));
    for (const event of events) {
      if (seen.events.length < this.#eventsMax) seen.events.push({ atMs, event });
      else seen.missed += 1;
    }
  }

  /** @throws RangeError if the topic had more than `eventsMax` events */
  eventsOf(topic: string): readonly SeenEvent[] {
    const seen = this.#topics.get(topic);
    if (seen === undefined) return [];
    if (seen.missed > 0) {
      const count = seen.events.length + seen.missed;
      throw new RangeError(
        `topic ${topic} had ${count} events, but only ${this.#eventsMax} are kept: raise eventsMax, or call forget()`,
      );
    }
    return [...seen.events];
  }

  forget(): void {
    this.#topics.clear();
    this.lines.length = 0;
    this.#warnings.length = 0;
  }

  /** The last warnings since the previous call, with their stacks. */
  takeWarnings(): readonly string[] {
    return this.#warnings.splice(0);
  }

  #warn(text: string, stack: string | undefined): void {
    this.#note(text);
    this.#warnings.push(stack ? `${text}\n${stack}` : text);
    if (this.#warnings.length > WARNINGS_MAX) this.#warnings.shift();
  }

  #note(text: string): void {
    this.lines.push(text);
    if (this.lines.length > LINES_MAX) this.lines.shift();
  }
}
