/**
 * Counts the events that operators discard, by pipeline and cause, and logs the first of each cause. Counts start with the
 * process and survive reloads.
 */

import type { ChainDiscard } from '../../../../core/hooks/operator-chain.ts';
import type { PluginLog } from '../../../../core/hooks/steps.ts';
import type { PipelineStatus } from '../../base/pipeline-status.ts';

/** Causes become labels of metrics. Beyond this many in one pipeline, new ones count as `other`. */
const CAUSES_MAX = 32;

export class Discards {
  readonly #byCause = new Map<string, number>();
  readonly #logged = new Set<string>();

  /** Call it once the batch is committed: a batch that runs again must not count twice. */
  add(discards: readonly ChainDiscard[], log: PluginLog): void {
    for (const { operator, cause, detail } of discards) {
      const name = this.#byCause.has(cause) || this.#byCause.size < CAUSES_MAX ? cause : 'other';
      this.#byCause.set(name, (this.#byCause.get(name) ?? 0) + 1);
      if (this.#logged.has(`${operator} ${name}`)) continue;
      this.#logged.add(`${operator} ${name}`);
      log.warn(`operator ${operator} discards events (${cause}): ${detail}. Further ones are only counted, in status`);
    }
  }

  applyTo(status: PipelineStatus): PipelineStatus {
    return { ...status, discarded: Object.fromEntries(this.#byCause) };
  }
}

/** An entry is created when a pipeline first gets operators, and removed with the pipeline. */
export type DiscardsByPipeline = Map<string, Discards>;
