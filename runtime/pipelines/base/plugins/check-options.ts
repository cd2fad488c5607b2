/**
 * Checks a step's options against the Standard Schema of its plugin.
 *
 * In: the options as the configuration has them. Out: what the schema returned. Errors are configuration problems with the
 * full key, so that they look like those of the file's other settings.
 */

import { shown, shownInProblem } from '../../../../core/events/plan/redaction.ts';
import type { StepRecipe } from '../../../../core/hooks/steps.ts';
import { problemOf } from '../../../../core/kit/config-problems.ts';
import { ConfigError } from '../../../../core/kit/errors.ts';

/** Where the options are set: the file (or program) and the dotted key. */
export interface OptionsLocation {
  readonly origin: string;
  readonly key: string;
}

/** @throws ConfigError with every problem */
export async function checkOptions<Step>(
  recipe: StepRecipe<Step>,
  options: unknown,
  { origin, key }: OptionsLocation,
): Promise<unknown> {
  if (recipe.options === undefined) {
    if (options === undefined) return undefined;
    throw new ConfigError([
      {
        origin,
        key,
        expected: 'no options: this plugin takes none',
        found: JSON.stringify(shown(options, ['options'])),
      },
    ]);
  }
  // No compiler checks plugins in JavaScript.
  if (typeof recipe.options['~standard']?.validate !== 'function') {
    const expected = 'a plugin whose `options` are a Standard Schema, as `fields({ … })` makes one';
    throw new ConfigError([{ origin, key, expected, found: null }]);
  }
  const result = await recipe.options['~standard'].validate(options);
  if (result.issues === undefined) return result.value;
  throw new ConfigError(
    result.issues.map((issue) => {
      const { found, ...problem } = problemOf(issue, key);
      return { origin, ...problem, found: found === null ? null : shownInProblem(problem.key, found) };
    }),
  );
}
