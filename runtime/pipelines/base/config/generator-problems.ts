/** Checks a pipeline's settings against what its generator declares. */

import type { StepContext, StepRecipe } from '../../../../core/hooks/steps.ts';
import type { ConfigProblem } from '../../../../core/kit/errors.ts';
import { isObservable } from '../plugins/generator-forms.ts';
import type { PipelineConfig } from './pipeline-config.ts';

interface Step {
  readonly name: string;
  readonly recipe: StepRecipe<unknown>;
  readonly options: unknown;
}

interface Steps {
  readonly config: PipelineConfig;
  readonly generator: Step | null;
  readonly propagator: Step;
}

/** Its key is relative to the pipeline. */
type Problem = Omit<ConfigProblem, 'origin'>;

export const CANNOT_ACKNOWLEDGE =
  'an async generator without readAhead, because it acknowledges: no other learns when its events are stored';

/** The settings that could lose an event that its source has already forgotten. */
export function acknowledgeProblems({ generator, propagator, config: { overflow } }: Steps): Problem[] {
  if (generator?.recipe.acknowledges !== true) return [];
  const why = `because the generator ${generator.name} acknowledges its events, and its source then forgets them`;
  const problems: Problem[] = [];
  if (propagator.recipe.inMemory)
    problems.push({ key: 'propagator', expected: `log or kafka, ${why}`, found: propagator.name });
  if (overflow !== 'wait') problems.push({ key: 'overflow', expected: `wait, ${why}`, found: overflow });
  if (generator.recipe.readAhead) problems.push({ key: 'generator', expected: CANNOT_ACKNOWLEDGE, found: 'readAhead' });
  return problems;
}

/**
 * For `config lint`. Only a call of `generate` shows whether it returns an observable. An async function may connect, so that is left
 * to the start. Others get an aborted signal, and nothing reads their result.
 */
export function observableProblems(
  { generator, config }: Steps,
  services: Pick<StepContext, 'directory' | 'log' | 'clock'>,
): Problem[] {
  if (generator?.recipe.acknowledges !== true || generator.recipe.isPlainFunction !== true) return [];
  const place = { pipeline: config.storedName, topic: config.topic, checkpoint: null, signal: AbortSignal.abort() };
  try {
    const made = generator.recipe.create(generator.options, { ...services, ...place });
    if (made instanceof Promise) made.catch(() => {});
    return isObservable(made) ? [{ key: 'generator', expected: CANNOT_ACKNOWLEDGE, found: 'an observable' }] : [];
  } catch {
    // It may need a part of the context that only a start has.
    return [];
  }
}
