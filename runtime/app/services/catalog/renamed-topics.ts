/**
 * Sends events for the old topic of a renamed pipeline to its present one (E121). It stores nothing: the catalog already has both
 * topics, also if an earlier release has made the rename.
 */

import type { CatalogEntry } from '../../../../core/events/plan/catalog.ts';
import type { FormerTopic } from '../../../../core/events/plan/former-topics.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import type { StoredTopics } from './stored-topics.ts';

export class RenamedTopics {
  readonly #byOldTopic: ReadonlyMap<string, CatalogEntry>;
  readonly #log: Seams['log'];
  readonly #logged = new Set<string>();

  /** Leaves out the topics that consumers read, because those would no longer get their events. */
  static async open(found: readonly FormerTopic[], topics: StoredTopics, log: Seams['log']): Promise<RenamedTopics> {
    const byOldTopic = new Map<string, CatalogEntry>();
    for (const { entry, place } of found) {
      // An app's consumer needs its topic on Kafka to be declared, so a start need not wait for the broker.
      const isConsumed = place.propagator === 'log' && (await topics.hasOtherGroup(place, entry.storedName));
      if (!isConsumed) byOldTopic.set(place.topic, entry);
    }
    return new RenamedTopics(byOldTopic, log);
  }

  private constructor(byOldTopic: ReadonlyMap<string, CatalogEntry>, log: Seams['log']) {
    this.#byOldTopic = byOldTopic;
    this.#log = log;
  }

  currentName(topic: string): string {
    const entry = this.#byOldTopic.get(topic);
    if (entry === undefined) return topic;
    if (!this.#logged.has(topic))
      this.#log.info(
        `events for topic ${topic} go to topic ${entry.topic}, because pipeline ${entry.name} was renamed`,
      );
    this.#logged.add(topic);
    return entry.topic;
  }
}
