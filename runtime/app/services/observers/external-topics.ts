/** `runtime.events` and `runtime.consumer` for topics at an external broker. */

import type { Subscriber } from 'rxjs';
import type { Delivery } from '../../../../core/events/contracts.ts';
import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import type { FollowPosition } from '../../../../core/hooks/followed-topic.ts';
import type { ExternalTopic } from '../../../../core/hooks/steps.ts';
import type { ConsumerOptions, DeliverySource } from '../../../events/topics.ts';
import { MemberSource } from '../../../events/topics.ts';
import { idleTimer, within } from '../../../kit/race-abort.ts';
import { Observable } from '../../../kit/rxjs.ts';
import type { EventsAndGaps } from './typed-events.ts';

export const LATE_START = 'the broker did not answer when the subscription began';
/** How long a closing member waits for the commit of what was settled. */
const COMMIT_WITHIN_MS = 5000;

export interface OpenExternalTopic {
  readonly topic: ExternalTopic;
  readonly decode: (deliveries: readonly Delivery[]) => readonly Delivery[] | Promise<readonly Delivery[]>;
  /** Completes when the pipelines let go of the topic. */
  readonly life$: Observable<unknown>;
}

/** The subscribers of a topic share one reader. Each gets the events after its own first place. */
interface SharedReading {
  readonly starts: Map<Subscriber<CloudEvent | string>, Promise<FollowPosition | null>>;
  readonly leaving: AbortController;
}

export class ExternalTopics {
  readonly #readings = new Map<ExternalTopic, SharedReading>();
  readonly #members = new Set<DeliverySource>();

  observe(open: OpenExternalTopic): EventsAndGaps {
    const { topic } = open;
    return new Observable((subscriber) => {
      const start = topic.end();
      void start.then((place) => place ?? subscriber.next(LATE_START));
      const reading = this.#readings.get(topic) ?? { starts: new Map(), leaving: new AbortController() };
      reading.starts.set(subscriber, start);
      if (!this.#readings.has(topic)) {
        this.#readings.set(topic, reading);
        void this.#read(open, start, reading);
      }
      return () => {
        reading.starts.delete(subscriber);
        if (reading.starts.size === 0) this.#end(topic, reading);
      };
    });
  }

  /** Resolves once the member has its first assignment. */
  async join({ topic, decode, life$ }: OpenExternalTopic, options: ConsumerOptions): Promise<MemberSource> {
    const { group, from = 'start', prefetchBytes } = options;
    const { member, seek } = topic.join(group, { from, prefetchBytes });
    const source: MemberSource = new MemberSource({
      member,
      decode,
      seek,
      lag: () => member.knownLag(),
      onLeaving: (finish) => member.handovers?.onLeaving(finish),
      async close() {
        await within(COMMIT_WITHIN_MS, source.committed(), idleTimer);
        await member.close();
      },
    });
    this.#members.add(source);
    const life = life$.subscribe({ complete: source.end });
    void source.ended.then(() => {
      this.#members.delete(source);
      life.unsubscribe();
    });
    try {
      await member.joined?.();
    } catch (error) {
      await source.close();
      throw error;
    }
    // Only for `lag`, which is measured again every few seconds.
    await Promise.resolve(member.lag?.()).catch(() => {});
    return source;
  }

  /** Commits what consumers have settled, and closes them. Call it before the pipelines close. */
  async endGroups(): Promise<void> {
    await Promise.all(Array.from(this.#members, (member) => member.close()));
  }

  async #read({ topic, decode }: OpenExternalTopic, from: Promise<FollowPosition | null>, reading: SharedReading) {
    let finish = (subscriber: Subscriber<unknown>): void => subscriber.complete();
    try {
      for await (const { deliveries, gaps, place } of topic.follow(await from, reading.leaving.signal)) {
        const decoded = await decode(deliveries);
        const firsts = new Map<Subscriber<CloudEvent | string>, readonly number[]>();
        for (const [subscriber, starting] of reading.starts) {
          const start = await starting;
          firsts.set(subscriber, start?.topicId === place.topicId ? start.offsets : []);
        }
        // All subscribers get an event before any gets the next, as with a subject.
        for (const gap of gaps) for (const subscriber of firsts.keys()) subscriber.next(gap);
        for (const { event, partition, offset } of decoded)
          for (const [subscriber, first] of firsts) if (offset >= (first[partition] ?? 0)) subscriber.next(event);
      }
    } catch (error) {
      finish = (subscriber) => subscriber.error(error);
    }
    // First, so that a subscriber that retries gets a new reader.
    this.#end(topic, reading);
    for (const subscriber of reading.starts.keys()) finish(subscriber);
  }

  #end(topic: ExternalTopic, reading: SharedReading): void {
    if (this.#readings.get(topic) === reading) this.#readings.delete(topic);
    reading.leaving.abort();
  }
}
