/**
 * Reports events that arrive in the Kafka topic of a forgotten pipeline, as `unread-topics.ts` does for the event log. Other processes
 * write them, and may have run `events forget` too. So it looks once per minute, and after a call for the status.
 */

import { type Mismatch, textOfMismatch, unreadTopic } from '../../../../core/events/plan/mismatches.ts';
import { FORGOTTEN_PATH, forgottenIn, type TopicEnds } from '../../../../core/events/task-requests/forgotten.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import type { EventZnodes } from '../../../events/shared/event-znodes.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import type { StoredTopics } from './stored-topics.ts';

/** Between two looks. Each topic costs a connection. */
const PAUSE_MS = { min: 10_000, max: 60_000 };

interface UnreadOnKafkaOptions {
  readonly znodes: EventZnodes;
  readonly usesKafka: () => boolean;
  readonly topics: () => Promise<StoredTopics>;
  readonly isConfigured: (topic: string) => boolean;
  readonly seams: Seams;
  readonly signal: AbortSignal;
}

export class UnreadOnKafka {
  readonly #options: UnreadOnKafkaOptions;
  readonly #found = new Map<string, Mismatch>();
  /** The topics whose last check has failed. */
  readonly #failing = new Set<string>();
  /** An elapsed time. Infinite during a look. */
  #nextMs = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor(options: UnreadOnKafkaOptions) {
    this.#options = options;
    options.signal.addEventListener('abort', () => clearTimeout(this.#timer), { once: true });
  }

  /** Those of the last look, because the status must not wait for Kafka. */
  findings(): readonly Mismatch[] {
    const { usesKafka, isConfigured } = this.#options;
    return [...this.#found].flatMap(([topic, mismatch]) => (usesKafka() && !isConfigured(topic) ? mismatch : []));
  }

  /** Call it once a configuration runs, and for the status. */
  watch(): void {
    const { usesKafka, seams, signal } = this.#options;
    if (signal.aborted || seams.clock.elapsedMs() < this.#nextMs || !usesKafka()) return;
    clearTimeout(this.#timer);
    this.#nextMs = Infinity;
    // Others report an ensemble that cannot be read.
    void Promise.allSettled([this.#look()]).then(() => {
      this.#nextMs = seams.clock.elapsedMs() + PAUSE_MS.min;
      if (!signal.aborted) this.#timer = setTimeout(() => this.watch(), PAUSE_MS.max).unref();
    });
  }

  async #look(): Promise<void> {
    const { znodes, isConfigured, seams, signal } = this.#options;
    const all = forgottenIn(Buffer.from((await znodes.read(FORGOTTEN_PATH))?.data ?? []).toString());
    const topics = all.flatMap(({ pipeline, readOnKafka = [] }) => readOnKafka.map((one) => ({ ...one, pipeline })));
    const watched = new Map(topics.filter(({ topic }) => !isConfigured(topic)).map((one) => [one.topic, one]));
    for (const topic of this.#found.keys()) if (!watched.has(topic)) this.#found.delete(topic);
    for (const [topic, one] of watched) {
      try {
        const count = await this.#countUnread(one);
        const mismatch = unreadTopic({ ...one, count, isOnKafka: true });
        if (count > 0 && !this.#found.has(topic)) seams.log.warn(textOfMismatch(mismatch));
        if (count > 0) this.#found.set(topic, mismatch);
        else this.#found.delete(topic);
        this.#failing.delete(topic);
      } catch (error) {
        if (signal.aborted) return;
        if (!this.#failing.has(topic))
          seams.log.info(`cannot check topic ${topic} for unread events: ${messageOf(error)}`);
        this.#failing.add(topic);
      }
    }
  }

  async #countUnread({ topic, topicId, ends }: TopicEnds): Promise<number> {
    const topics = await this.#options.topics();
    const now = await topics.rangeOnKafka(topic);
    if (now === null) return 0;
    // A sender that starts again creates a deleted topic anew.
    const before = now.topicId === topicId ? ends : [];
    let count = 0;
    for (const [at, end] of now.ends.entries())
      count += Math.max(0, end - Math.max(now.starts[at] ?? 0, before[at] ?? 0));
    return count > 0 && (await topics.groupsOf({ topic, propagator: 'kafka' })).length === 0 ? count : 0;
  }
}
