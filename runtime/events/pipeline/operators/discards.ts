/**
 * Counts the events that operators discard, by pipeline and cause, and logs the first of each cause. Counts start with the
 * process and survive reloads.
 */

import type { ChainDiscard } from '../../../../core/hooks/operator-chain.ts';
import type { PluginLog } from '../../../../core/hooks/steps.ts';
import type { PipelineStatus } from '../pipeline-status.ts';

/** Causes become labels of metrics. Beyond this many in one pipeline, new ones count as `other`. */
const CAUSES_MAX = 32;

/** The discards of one transaction. */
export interface DiscardBatch {
  readonly discards: ChainDiscard[];
  /** Events of the topic that led to at least one of them. They do not count as handled. */
  discardedInputs: number;
}

export class Discards {
  readonly #byCause = new Map<string, number>();
  readonly #logged = new Set<string>();
  #inputs = 0;
  #handled = 0;

  /** Call it once the batch is committed: a batch that runs again must not count twice. */
  add({ discards, discardedInputs }: DiscardBatch, log: PluginLog): void {
    this.#inputs += discardedInputs;
    for (const { operator, cause, detail } of discards) {
      const name = this.#byCause.has(cause) || this.#byCause.size < CAUSES_MAX ? cause : 'other';
      this.#byCause.set(name, (this.#byCause.get(name) ?? 0) + 1);
      if (this.#logged.has(`${operator} ${name}`)) continue;
      this.#logged.add(`${operator} ${name}`);
      log.warn(`operator ${operator} discards events (${cause}): ${detail}. Further ones are only counted, in status`);
    }
  }

  /** Moves the discarded events out of `handled`, which counts all that were committed. */
  applyTo(status: PipelineStatus): PipelineStatus {
    // The sink counts a batch a moment after its commit, and a counter must never go down.
    this.#handled = Math.max(this.#handled, status.handled - this.#inputs);
    return { ...status, handled: this.#handled, discarded: Object.fromEntries(this.#byCause) };
  }
}

/** An entry is created when a pipeline first gets operators, and removed with the pipeline. */
export type DiscardsByPipeline = Map<string, Discards>;
