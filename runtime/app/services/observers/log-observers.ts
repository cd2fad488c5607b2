/**
 * The subscribers of `runtime.events` that read the event log. What this process publishes is not what a topic holds if the topic drops
 * duplicates, or if Kafka clients write to it.
 */

import type { Delivery } from '../../../../core/events/contracts.ts';
import { copyGiven } from '../../../../core/events/envelope/data-copy.ts';
import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import type { FollowPosition } from '../../../../core/hooks/followed-topic.ts';
import type { Propagator } from '../../../../core/hooks/steps.ts';
import type { TopicLog } from '../../../events/topics.ts';
import { MergingReaders, positionAt, type ReaderOutput } from '../../../kit/merging-readers.ts';
import { idleTimer, within } from '../../../kit/race-abort.ts';
import type { Observable } from '../../../kit/rxjs.ts';
import type { EventsAndGaps } from './typed-events.ts';

/** How long a closing runtime lets its subscribers read the rest. */
const FINISH_WITHIN_MS = 5000;

interface ObservedTopic {
  readonly topic: TopicLog;
  readonly open: () => Promise<TopicLog>;
  readonly decode: (deliveries: readonly Delivery[]) => readonly Delivery[] | Promise<readonly Delivery[]>;
  /** Completes when the pipelines release the topic. */
  readonly life$: Observable<unknown>;
}

export class LogObservers {
  readonly #reading = new Set<Promise<void>>();
  #readers: MergingReaders | undefined;
  /** One entry for each open propagator. */
  readonly #inUse = new Set<{ readonly topic: TopicLog }>();

  /** Notes that a pipeline's topic is in the event log, until its propagator is closed. */
  track(topic: TopicLog, propagator: Propagator): Propagator {
    const use = { topic };
    this.#inUse.add(use);
    const close = (): Promise<void> => {
      this.#inUse.delete(use);
      return propagator.close();
    };
    return { ...propagator, close };
  }

  /** Undefined: no pipeline has this topic in the event log. */
  topic(name: string): TopicLog | undefined {
    return [...this.#inUse].findLast(({ topic }) => topic.name === name)?.topic;
  }

  observe(observed: ObservedTopic): EventsAndGaps {
    this.#readers ??= new MergingReaders((item) => copyGiven(item, 'shared'));
    return this.#readers.observe(observed.topic.name, (output) => this.#read(observed, output));
  }

  /** @returns a function that stops the reading */
  #read({ topic, open, decode, life$ }: ObservedTopic, output: ReaderOutput<CloudEvent | string>): () => void {
    const ending = new AbortController();
    const { signal } = ending;
    let hasSubscribers = true;
    const life = life$.subscribe({ complete: () => ending.abort() });
    // A reader that is about to end has no position, so that it takes no more subscribers.
    signal.addEventListener('abort', () => output.send([]));
    const read = async (): Promise<void> => {
      const [from, { followTopic }] = await Promise.all([endOf(topic), import('../../../events/topics.ts')]);
      for await (const { deliveries, gaps, place } of followTopic({ open, from, signal })) {
        if (!hasSubscribers) return;
        if (gaps.length > 0) output.send(gaps);
        const events = (await decode(deliveries)).map(({ event }) => event);
        output.send(events, signal.aborted ? undefined : positionAt(place));
      }
    };
    const fail = (error: unknown): void => {
      if (signal.aborted) output.send([`the topic closed before its last events were read: ${String(error)}`]);
      else output.error(error);
    };
    if (signal.aborted) output.complete();
    else this.#awaitAtFinish(read().catch(fail).then(output.complete));
    return () => {
      hasSubscribers = false;
      life.unsubscribe();
      ending.abort();
    };
  }

  #awaitAtFinish(reading: Promise<void>): void {
    this.#reading.add(reading);
    void reading.then(() => this.#reading.delete(reading));
  }

  /** Call it after the pipelines have closed, and before the event log does. */
  async finish(): Promise<void> {
    if (this.#reading.size > 0) await within(FINISH_WITHIN_MS, Promise.all(this.#reading), idleTimer);
  }
}

/** The end of a topic at the moment of the call. Only a partition that knows of no events yet has to ask its owner. */
export async function endOf({ id, partitions }: TopicLog): Promise<FollowPosition> {
  const ends = partitions.map((one) =>
    one.highWater > 0 || one.stoppedFor !== null ? one.highWater : one.visibleEnd(),
  );
  return { topicId: id, offsets: (await Promise.all(ends)).map((end) => end ?? 0) };
}
