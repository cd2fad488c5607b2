/** Lists the feeders of one merge's inputs. A live event asks several times, so it keeps each list while its facts stay the same. */

import { type SeenOutput, seenTopicsOf } from '../../../core/events/groups/merge-position.ts';
import { inputsOf } from '../../../core/events/plan/config-shape.ts';
import { notFedBy, type PoolFeeder, upstreamOf } from '../../../core/events/plan/upstream.ts';
import type { PipelineConfig } from '../../pipelines/base/config/pipeline-config.ts';
import type { Feeders } from './feeders.ts';

export class UpstreamFeeders {
  readonly merge: PipelineConfig;
  readonly #feeders: Feeders;
  readonly #byInput = new Map<string, readonly PoolFeeder[]>();
  #seen: readonly SeenOutput[];
  #version: object | null = null;
  #isSeenCurrent = false;

  /** @param seen  what handlers have emitted to in earlier runs */
  constructor(merge: PipelineConfig, seen: readonly SeenOutput[], feeders: Feeders) {
    this.merge = merge;
    this.#seen = seen;
    this.#feeders = feeders;
  }

  /** Each comes after those that feed it. */
  of(input: string): readonly PoolFeeder[] {
    this.#follow();
    return this.#byInput.getOrInsertComputed(input, () => this.#find([input]));
  }

  /** For the merge's checkpoint. It warns of this process's new ones. */
  seenOutputs(): readonly SeenOutput[] {
    this.#follow();
    if (this.#isSeenCurrent) return this.#seen;
    const inputs = inputsOf(this.merge);
    const seen = this.#feeders.undeclaredOutputs(this.#find(inputs), inputs);
    for (const [storedName, topic] of seen) {
      const config = this.#feeders.configOf({ storedName });
      if (config === undefined || seenTopicsOf(storedName, this.#seen).includes(topic)) continue;
      const why = `because its flow does not declare that it emits to ${topic}`;
      this.#feeders.host.byName.get(this.merge.name)?.warn(`merge waits for ${config.name} only from now on, ${why}`);
    }
    this.#seen = seen;
    this.#isSeenCurrent = true;
    this.#byInput.clear();
    return seen;
  }

  #follow(): void {
    const { version } = this.#feeders;
    if (version === this.#version) return;
    this.#version = version;
    this.#isSeenCurrent = false;
    this.#byInput.clear();
  }

  #find(topics: readonly string[]): readonly PoolFeeder[] {
    return upstreamOf(notFedBy(this.#feeders.all(this.#seen), this.merge.topic), topics);
  }
}
