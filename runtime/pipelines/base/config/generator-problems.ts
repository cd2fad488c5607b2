/** Checks a pipeline's settings against what its generator declares. */

import { inputsOf } from '../../../../core/events/plan/config-shape.ts';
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

/** The settings with which `merge` could lose or repeat an event. @param topics  all that the configuration has */
export function mergeProblems(
  { propagator, config }: Steps,
  topics: readonly { readonly name: string; readonly propagator: Step }[],
): Problem[] {
  const inputs = inputsOf(config);
  if (inputs.length === 0) return [];
  const why = 'because merge yields each event once';
  const problems: Problem[] = [];
  if (propagator.recipe.inMemory)
    problems.push({ key: 'propagator', expected: `log or kafka, ${why}`, found: propagator.name });
  if (config.overflow !== 'wait') problems.push({ key: 'overflow', expected: `wait, ${why}`, found: config.overflow });
  for (const [at, found] of inputs.entries()) {
    const key = `generator.options.inputs[${at}].topic`;
    const input = topics.find(({ name }) => name === found);
    if (found === config.topic) problems.push({ key, expected: "another topic than the pipeline's own", found });
    else if (input === undefined)
      problems.push({ key, expected: 'the topic of a pipeline, or one that is listed in topics', found });
    else if (input.propagator.recipe.inMemory)
      problems.push({ key, expected: `a topic on log or kafka, ${why}`, found });
  }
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
