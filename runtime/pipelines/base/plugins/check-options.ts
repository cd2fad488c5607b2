/**
 * Checks a step's options against the Standard Schema of its plugin.
 *
 * In: the options as the configuration has them. Out: what the schema returned. Errors are configuration problems with the
 * full key, so that they look like those of the file's other settings.
 */

import { secretsOf, touches } from '../../../../core/events/plan/declared-secrets.ts';
import { HIDDEN, type Path, shown, shownInProblem } from '../../../../core/events/plan/redaction.ts';
import type { StepRecipe } from '../../../../core/hooks/steps.ts';
import { problemOf } from '../../../../core/kit/config-problems.ts';
import { ConfigError, type ConfigProblem } from '../../../../core/kit/errors.ts';

/** Where the options are set: the file (or program) and the dotted key. */
export interface OptionsLocation {
  readonly origin: string;
  readonly key: string;
  /** Absent where options have no variables. */
  readonly fill?: FillSecrets | undefined;
}

/** Fills environment variables into the options that match these patterns. */
export type FillSecrets = (
  options: unknown,
  secrets: readonly Path[],
  key: string,
) => { readonly filled: unknown; readonly problems: readonly Omit<ConfigProblem, 'origin'>[] };

/**
 * The options with the variables of their declared secrets.
 * @throws ConfigError for one that cannot be filled: taken literally, it would be a password that everyone knows
 */
export function filledOptions(
  options: unknown,
  secrets: readonly Path[],
  { origin, key, fill }: OptionsLocation,
): unknown {
  if (fill === undefined || secrets.length === 0) return options;
  const { filled, problems } = fill(options, secrets, key);
  if (problems.length > 0) throw new ConfigError(problems.map((problem) => ({ origin, ...problem })));
  return filled;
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
  const secrets = secretsOf(recipe.options);
  throw new ConfigError(
    result.issues.map((issue) => {
      const { found, ...problem } = problemOf(issue, key);
      // A field around a secret quotes its value too.
      const isValue = /^["[{\d-]/.test(found ?? '');
      if (isValue && touches(secrets, issue.path?.map(String) ?? [])) return { origin, ...problem, found: HIDDEN };
      return { origin, ...problem, found: found === null ? null : shownInProblem(problem.key, found) };
    }),
  );
}
