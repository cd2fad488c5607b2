/** What a backfill begins with. */

import type { BackfillOptions } from '../../../core/events/backfill/report.ts';
import { isMergedStream } from '../../../core/events/plan/outline.ts';
import type { BackfillRecipe } from '../../../core/hooks/backfill-access.ts';
import type { Operator } from '../../../core/hooks/operator.ts';
import type { StepContext } from '../../../core/hooks/steps.ts';
import type { RunningPipelines } from '../../pipelines/lifecycle/running-pipelines.ts';

export interface BackfillRequest extends BackfillOptions {
  /** For a shared pipeline, whose dead letters are not all in this process. */
  readonly countLetters?: (pipeline: string) => Promise<number>;
  /** It covers only the partitions of this process. Default: it needs all. */
  readonly ownShare?: boolean;
}

/** Its message has the cause and the way out. */
export class Refusal extends RangeError {
  /** The message without its subject. */
  readonly why: string;

  constructor(message: string, why = message) {
    super(message);
    this.why = why;
  }
}

export type Recipe = BackfillRecipe<StepContext, Operator>;

/** Undefined unless the pipeline is a stream. */
export function recipeIn({ checked }: RunningPipelines, pipeline: string): (() => Recipe) | undefined {
  const found = checked.pipelines.find(({ config }) => config.name === pipeline);
  const recipeOf = found?.operators[0]?.recipe.backfill;
  return found && recipeOf && (() => recipeOf(isMergedStream(found.config)));
}
