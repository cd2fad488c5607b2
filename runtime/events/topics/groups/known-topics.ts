/**
 * The topics as consumer groups know them. After a change they are read again: at once if a topic is missing, otherwise
 * once per second.
 */

import type { TopicSizes } from '../../../../core/events/kafka/groups/modern-group.ts';
import type { Clock } from '../../../../core/hooks/steps.ts';
import type { Topics, TopicView } from '../admin/cluster-view.ts';

const READS_EVERY_MS = 1000;

interface KnownTopicsOptions {
  readonly topics: Pick<Topics, 'topicViews' | 'revision'>;
  readonly clock: Pick<Clock, 'elapsedMs'>;
  /** Topics were made or deleted, or have grown. */
  readonly onChange: (sizes: TopicSizes) => void;
}

export class KnownTopics {
  readonly #options: KnownTopicsOptions;
  #sizes: TopicSizes = new Map();
  #views: ReadonlyMap<string, TopicView> = new Map();
  #names: ReadonlyMap<string, string> = new Map();
  #revision = -1;
  #readAtMs = Number.NEGATIVE_INFINITY;
  #reading: Promise<void> | null = null;

  constructor(options: KnownTopicsOptions) {
    this.#options = options;
  }

  /** Number of partitions by topic. */
  get sizes(): TopicSizes {
    return this.#sizes;
  }

  idOf(name: string): string | null {
    return this.#views.get(name)?.id ?? null;
  }

  nameOf(id: string): string | null {
    return this.#names.get(id) ?? null;
  }

  /** @param needed  names or ids of topics that the caller is about to look for */
  async refresh(needed: Iterable<string> = []): Promise<void> {
    const { topics, clock } = this.#options;
    if (this.#revision === topics.revision) return;
    const isRecent = clock.elapsedMs() - this.#readAtMs < READS_EVERY_MS;
    const isMissing = [...needed].some((topic) => !this.#views.has(topic) && !this.#names.has(topic));
    if (isRecent && !isMissing) return;
    this.#reading ??= this.#read().finally(() => {
      this.#reading = null;
    });
    await this.#reading;
  }

  async #read(): Promise<void> {
    const { topics, clock, onChange } = this.#options;
    const { revision } = topics;
    const views = await topics.topicViews();
    this.#revision = revision;
    this.#readAtMs = clock.elapsedMs();
    const isSame =
      views.length === this.#views.size &&
      views.every(({ name, id, partitions }) => {
        const known = this.#views.get(name);
        return known?.id === id && known.partitions.length === partitions.length;
      });
    if (isSame) return;
    this.#views = new Map(views.map((view) => [view.name, view]));
    this.#names = new Map(views.map(({ name, id }) => [id, name]));
    this.#sizes = new Map(views.map(({ name, partitions }) => [name, partitions.length]));
    onChange(this.#sizes);
  }
}
