/** Topics in memory, as far as the controller of Kafka's door needs the event log. */

import { TOPIC_DEFAULTS, type TopicSettings } from '../../core/events/topics/topic-settings.ts';
import type { Topics, TopicView } from '../../runtime/events/topics/admin/cluster-view.ts';
import { TopicInUseError } from '../../runtime/events/topics/admin/topic-deletion.ts';

export class MemoryTopics implements Topics {
  readonly #topics = new Map<string, TopicView>();
  #ids = 0;
  /** Topics that a pipeline reads. */
  readonly used = new Set<string>();
  readonly revision = 0;
  readonly defaults = TOPIC_DEFAULTS;

  createOnUse(name: string): Promise<void> {
    return this.createTopic(name, this.defaults);
  }

  async topicViews(): Promise<readonly TopicView[]> {
    return [...this.#topics.values()].sort((one, other) => (one.name < other.name ? -1 : 1));
  }

  async topicView(name: string): Promise<TopicView | null> {
    return this.#topics.get(name) ?? null;
  }

  async createTopic(name: string, settings: TopicSettings): Promise<void> {
    this.#ids += 1;
    const id = Buffer.alloc(16, this.#ids).toString('base64url');
    this.#topics.set(name, viewOf({ name, id, settings }));
  }

  async deleteTopic(name: string): Promise<void> {
    if (this.used.has(name)) throw new TopicInUseError(name, 'is in use by a pipeline: stop it first');
    this.#topics.delete(name);
  }

  async growTopic(name: string, partitions: number): Promise<void> {
    const view = this.#existing(name);
    this.#topics.set(name, viewOf({ ...view, settings: { ...view.settings, partitions } }));
  }

  async changeSettings(name: string, settings: TopicSettings): Promise<void> {
    this.#topics.set(name, viewOf({ ...this.#existing(name), settings }));
  }

  /** Takes the leader of a partition away. */
  orphan(name: string, partition: number): void {
    const view = this.#existing(name);
    const partitions = view.partitions.map((one) => (one.index === partition ? { ...one, leader: null } : one));
    this.#topics.set(name, { ...view, partitions });
  }

  #existing(name: string): TopicView {
    const view = this.#topics.get(name);
    if (view === undefined) throw new RangeError(`there is no topic ${name}`);
    return view;
  }
}

/** Partition i is led by replica i modulo 3, plus 1. */
function viewOf({ name, id, settings }: Pick<TopicView, 'name' | 'id' | 'settings'>): TopicView {
  const partitions = Array.from({ length: settings.partitions }, (_, index) => ({
    index,
    leader: (index % 3) + 1,
    epoch: 5,
  }));
  return { name, id, settings, partitions };
}
