/**
 * Finds the options that plugins have declared with `secret()`. Unlike the guesses of secrets.ts, these are known only once a plugin
 * is loaded. Each is a pattern: a path in which `*` stands for any key or index. It covers everything below it.
 */

import { type Fields, object } from '../../kit/fields.ts';
import { propertiesOf } from '../../kit/properties.ts';
import type { StandardSchema } from '../../kit/standard-schema.ts';
import { isPlain } from './differences.ts';
import type { Path } from './secrets.ts';

/** The patterns within the options of each step or plugin, by its `use`. */
export type DeclaredSecrets = ReadonlyMap<string, readonly Path[]>;

/** The longest path of a step, as in `pipelines.0.operators.1`. */
const STEP_DEPTH_MAX = 4;

/** Only a schema from `fields` declares any. */
export function secretsOf(schema: StandardSchema | undefined): readonly Path[] {
  if (schema?.['~standard']?.vendor !== 'threadkeeper' || !('shape' in schema)) return [];
  return writeOnlyIn(
    object(schema.shape as Fields).schema?.(() => ({})),
    [],
  );
}

/** `secret` marks its JSON Schema, and every field that wraps another passes that on. */
function writeOnlyIn(schema: unknown, path: Path): readonly Path[] {
  if (!isPlain(schema)) return [];
  const { writeOnly, properties, items, additionalProperties, anyOf } = schema;
  if (writeOnly === true) return [path];
  return [
    ...Object.entries(propertiesOf(properties)).flatMap(([name, inner]) => writeOnlyIn(inner, [...path, name])),
    ...[items, additionalProperties].flatMap((inner) => writeOnlyIn(inner, [...path, '*'])),
    ...[anyOf].flat().flatMap((inner) => writeOnlyIn(inner, path)),
  ];
}

/** The patterns from the root of a configuration: a written, a completed or a stored one. */
export function secretsIn(config: unknown, declared: DeclaredSecrets): readonly Path[] {
  return stepsIn(config).flatMap(({ use, path }) =>
    (declared.get(use) ?? []).map((own) => [...path, 'options', ...own]),
  );
}

/** The steps and plugins that have options. */
export function stepsIn(value: unknown, path: Path = []): readonly { readonly use: string; readonly path: Path }[] {
  if (path.length > STEP_DEPTH_MAX || !(isPlain(value) || Array.isArray(value))) return [];
  const { use: given, options } = propertiesOf(value);
  const use = propertiesOf(given).name ?? given;
  if (typeof use === 'string' && options !== undefined) return [{ use, path }];
  return Object.entries(value).flatMap(([key, inner]) => stepsIn(inner, [...path, key]));
}

/** Whether the value at this path is a secret, a part of one, or a place that should contain one. */
export function touches(patterns: readonly Path[], path: Path): boolean {
  return patterns.some((pattern) => pattern.slice(0, path.length).every((key, at) => key === '*' || key === path[at]));
}
