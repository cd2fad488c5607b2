/**
 * Reports events that arrive in the topic of a forgotten pipeline, as when an old web process still starts a removed job. Publishing
 * cannot refuse them, because a topic of the event log needs no pipeline.
 */

import { type Mismatch, textOfMismatch, unreadTopic } from '../../../../core/events/plan/mismatches.ts';
import { FORGOTTEN_PATH, forgottenIn, type TopicEnds } from '../../../../core/events/task-requests/forgotten.ts';
import type { EventZnodes } from '../../../events/shared/event-znodes.ts';
import type { EventLog } from '../../../events/topics.ts';
import { idleTimer, within } from '../../../kit/race-abort.ts';

/** The status must respond without a quorum too. It then has the last findings. */
const CHECK_WAIT_MS = 2000;

interface UnreadTopicsOptions {
  readonly znodes: EventZnodes;
  readonly eventLog: () => Promise<EventLog>;
  readonly isConfigured: (topic: string) => boolean;
  readonly warn: (text: string) => void;
}

export class UnreadTopics {
  readonly #options: UnreadTopicsOptions;
  #watched = new Map<string, TopicEnds & { readonly pipeline: string }>();
  readonly #found = new Map<string, Mismatch>();
  /** The topics whose first publish has caused a check. */
  readonly #published = new Set<string>();
  #last: Promise<void> = Promise.resolve();
  #isCheckQueued = false;

  constructor(options: UnreadTopicsOptions) {
    this.#options = options;
  }

  async endsOf(name: string): Promise<TopicEnds[]> {
    const topic = await (await this.#options.eventLog()).findTopic(name);
    return topic === null
      ? []
      : [{ topic: name, topicId: topic.id, ends: topic.partitions.map((one) => one.highWater) }];
  }

  /** Call it once a configuration runs, or a pipeline is forgotten. It does not wait for the topics. */
  async load(): Promise<void> {
    const { znodes, isConfigured } = this.#options;
    const stored = await znodes.read(FORGOTTEN_PATH);
    const all = stored === null ? [] : forgottenIn(Buffer.from(stored.data ?? []).toString());
    const topics = all.flatMap(({ pipeline, read = [] }) => read.map((one) => ({ ...one, pipeline })));
    this.#watched = new Map(topics.filter(({ topic }) => !isConfigured(topic)).map((one) => [one.topic, one]));
    this.#published.clear();
    this.#queueCheck();
  }

  onPublished(topic: string): void {
    if (!this.#watched.has(topic) || this.#published.has(topic)) return;
    this.#published.add(topic);
    this.#queueCheck();
  }

  async refresh(): Promise<void> {
    if (this.#watched.size === 0) return;
    this.#queueCheck();
    await within(CHECK_WAIT_MS, this.#last, idleTimer);
  }

  findings(): readonly Mismatch[] {
    return [...this.#watched.keys()].flatMap((topic) => this.#found.get(topic) ?? []);
  }

  #queueCheck(): void {
    if (this.#isCheckQueued) return;
    this.#isCheckQueued = true;
    // If it fails, the next publish tries again.
    this.#last = this.#last.then(() => this.#check()).catch(() => this.#published.clear());
  }

  async #check(): Promise<void> {
    this.#isCheckQueued = false;
    for (const [topic, watched] of this.#watched) {
      const count = await this.#countUnread(watched);
      const mismatch = unreadTopic({ ...watched, count, isOnKafka: false });
      if (count > 0 && !this.#found.has(topic)) this.#options.warn(textOfMismatch(mismatch));
      if (count > 0) this.#found.set(topic, mismatch);
      else this.#found.delete(topic);
    }
  }

  async #countUnread({ topic: name, topicId, ends }: TopicEnds): Promise<number> {
    const log = await this.#options.eventLog();
    const topic = await log.findTopic(name);
    if (topic?.id !== topicId || log.movedTo(name) !== null) return 0;
    let count = 0;
    for (const { index, jumps, start, highWater } of topic.partitions)
      count += jumps.count(Math.max(start, ends[index] ?? 0), highWater);
    return count > 0 && (await log.groups(name)).length === 0 ? count : 0;
  }
}
