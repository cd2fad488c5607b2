/**
 * Counts the events that operators discard, by pipeline and cause, and logs the first of each cause. Counts start with the
 * process and survive reloads.
 */

import { DiscardRate } from '../../../../core/events/operators/discard-rate.ts';
import { StepTotals } from '../../../../core/events/operators/step-counts.ts';
import type { ChainDiscard, OperatorChain } from '../../../../core/hooks/operator-chain.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import type { PipelineStatus } from '../../base/pipeline-status.ts';

/** Causes become labels of metrics. Beyond this many in one pipeline, new ones count as `other`. */
const CAUSES_MAX = 32;

export interface BatchCounts {
  /** How many events each operator has got. */
  readonly inputs: readonly number[];
  /** From `StepCounts`. */
  readonly stepCounts: readonly number[];
  readonly discards: readonly ChainDiscard[];
  readonly withoutRow: number;
}

export class Discards {
  readonly steps = new StepTotals();
  readonly #rate = new DiscardRate();
  #withoutRow = 0;
  readonly #byCause = new Map<string, number>();
  readonly #logged = new Set<string>();

  /** Call it once the batch is committed: a batch that runs again must not count twice. */
  add({ inputs, stepCounts, discards, withoutRow }: BatchCounts, chain: OperatorChain, { log, clock }: Seams): void {
    this.steps.add(chain.steps, stepCounts);
    this.#rate.add(inputs, discards, clock.elapsedMs());
    this.#withoutRow += withoutRow;
    for (const { operator, at, step = 0, cause, detail } of discards) {
      const name = this.#byCause.has(cause) || this.#byCause.size < CAUSES_MAX ? cause : 'other';
      this.#byCause.set(name, (this.#byCause.get(name) ?? 0) + 1);
      this.steps.addDiscard(chain.steps[chain.inner === undefined ? at : step]?.name ?? operator, name);
      if (this.#logged.has(`${operator} ${name}`)) continue;
      this.#logged.add(`${operator} ${name}`);
      log.warn(`operator ${operator} discards events (${cause}): ${detail}. Further ones are only counted, in status`);
    }
  }

  applyTo(status: PipelineStatus, elapsedMs: number): PipelineStatus {
    const discarding = this.#rate.problemAt(elapsedMs);
    return {
      ...status,
      discarded: Object.fromEntries(this.#byCause),
      ...(this.#withoutRow > 0 && { withoutRow: this.#withoutRow }),
      ...(discarding !== null && { signs: { ...status.signs, discarding } }),
    };
  }
}

/** An entry is created when a pipeline first gets operators, and removed with the pipeline. */
export type DiscardsByPipeline = Map<string, Discards>;
