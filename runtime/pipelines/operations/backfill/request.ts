/** What a backfill begins with. */

import type { BackfillOptions } from '../../../../core/events/backfill/report.ts';
import type { BackfillRecipe } from '../../../../core/hooks/backfill-access.ts';
import type { Operator } from '../../../../core/hooks/operator.ts';
import type { StepContext } from '../../../../core/hooks/steps.ts';
import type { RunningPipelines } from '../../lifecycle/running-pipelines.ts';

export interface BackfillRequest extends BackfillOptions {
  /** For a shared pipeline, whose dead letters are not all in this process. */
  readonly countLetters?: (pipeline: string) => Promise<number>;
}

/** Its message has the cause and the way out. */
export class Refusal extends RangeError {}

export type Recipe = BackfillRecipe<StepContext, Operator>;

/** Undefined unless the pipeline is a definition. */
export function recipeIn({ checked }: RunningPipelines, pipeline: string): (() => Recipe) | undefined {
  return checked.pipelines.find(({ config }) => config.name === pipeline)?.operators[0]?.recipe.backfill;
}
