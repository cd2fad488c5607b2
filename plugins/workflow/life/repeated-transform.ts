/**
 * Finds a field that `input` would transform again in each round. `run` gets the schema's output, and `continueAsNew` takes its input.
 * So if the schema turns euros into cents, `continueAsNew({ ...data })` would multiply the price by 100 every month.
 */

import { isDeepStrictEqual } from 'node:util';
import type { StandardSchema } from '../../../core/hooks/index.ts';
import { propertiesOf } from '../../runs/errors.ts';
import { check } from '../../runs/values.ts';

/** The data, or one field of it, on its way from one round to the next. */
interface Stages {
  /** What this round has got. */
  readonly received: unknown;
  /** What it has given to `continueAsNew`. */
  readonly passed: unknown;
  /** The schema's output for that. */
  readonly once: unknown;
  /** The schema's output for its own output. */
  readonly twice: unknown;
}

/** @returns the field's path, such as `data.price` */
export async function findRepeatedTransform(
  input: StandardSchema | undefined,
  { received, passed, once }: Omit<Stages, 'twice'>,
): Promise<string | undefined> {
  let stages: Stages;
  try {
    const again = await check(input, asJson(once), 'its own output');
    if ('error' in again) return undefined;
    stages = { received: asJson(received), passed, once: asJson(once), twice: asJson(again.value) };
  } catch {
    // A schema need not accept its own output, and that output need not be JSON.
    return undefined;
  }
  return findIn(stages, 'data');
}

function findIn(stages: Stages, path: string): string | undefined {
  const { received, passed, once, twice } = stages;
  if (isDeepStrictEqual(passed, once) || isDeepStrictEqual(once, twice)) return undefined;
  for (const [name, field] of fieldsOf(stages)) {
    const found = findIn(field, `${path}.${name}`);
    if (found !== undefined) return found;
  }
  // An object is only its fields, but a schema may also make a list longer.
  const isValue = !hasFields(passed) || Array.isArray(passed);
  return isValue && isDeepStrictEqual(received, passed) ? path : undefined;
}

function* fieldsOf({ received, passed, once, twice }: Stages): Iterable<readonly [name: string, Stages]> {
  if (!hasFields(passed)) return;
  // An item may be passed on at another index, as after `slice(1)`.
  const items = new Set(Array.isArray(received) ? received.map((item) => JSON.stringify(item)) : []);
  for (const [name, value] of Object.entries(passed)) {
    const [before, first, second] = [received, once, twice].map((whole) => propertiesOf(whole)[name]);
    const isOldItem = items.size > 0 && items.has(JSON.stringify(value));
    yield [name, { received: isOldItem ? value : before, passed: value, once: first, twice: second }];
  }
}

function hasFields(value: unknown): value is object {
  return typeof value === 'object' && value !== null;
}

/** A bigint in one field must not hide the others. */
function asJson(value: unknown): unknown {
  const text = JSON.stringify(value, (_, part: unknown) => (typeof part === 'bigint' ? String(part) : part));
  return text === undefined ? undefined : JSON.parse(text);
}
