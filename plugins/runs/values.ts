/** Values as a run stores them: results as JSON, and the output of schemas. */

import { isDeepStrictEqual } from 'node:util';
import { deserialize, serialize } from 'node:v8';
import type { StandardSchema } from '../../core/hooks/index.ts';
import { faultInJson } from '../../core/kit/lossless-json.ts';
import { propertiesOf, ResultError, UsageError } from './errors.ts';
import { noteCopy } from './large-copies.ts';
import { plainSizeOf } from './plain-json.ts';

/** It leaves room for the rest of an entry. */
const VALUE_BYTES_MAX = 4_000_000;

export type Outcome = { readonly value: unknown } | { readonly error: unknown };

/**
 * What a schema has made of a stored value. `clone` is a structured clone in base64, for a `Date`, a `Map` or a bigint. An instance
 * of another class is `unstorable`, so its schema runs in each replay.
 */
export type SchemaOutput = 'same' | 'unstorable' | { readonly json: unknown } | { readonly clone: string };

/** @param copy  protects the value from a schema that changes it. @returns the schema's output, or a UsageError */
export async function check(
  schema: StandardSchema | undefined,
  value: unknown,
  what: string,
  copy = copyOf<unknown>,
): Promise<Outcome> {
  const checked = schema === undefined ? { value } : await schema['~standard'].validate(copy(value));
  if (checked.issues === undefined) return { value: checked.value };
  const issues = checked.issues.slice(0, 10).map(({ path = [], message }) => {
    const names = path.map((part) => String(typeof part === 'object' ? part.key : part));
    return names.length === 0 ? message : `${names.join('.')}: ${message}`;
  });
  return { error: new UsageError(`${what} does not match its schema: ${issues.join('; ')}`) };
}

export function writeOutput(input: unknown, output: unknown): SchemaOutput {
  if (isDeepStrictEqual(input, output)) return 'same';
  const forms = [() => ({ json: copyOf(output) }), () => ({ clone: serialize(output).toString('base64') })];
  for (const write of forms) {
    try {
      const form = write();
      if (sizeOf([input, form]) <= VALUE_BYTES_MAX && isDeepStrictEqual(readOutput(input, form), output)) return form;
    } catch {
      // This form cannot hold it.
    }
  }
  return 'unstorable';
}

export function readOutput(input: unknown, output: Exclude<SchemaOutput, 'unstorable'>): unknown {
  if (output === 'same') return copyOf(input);
  return 'clone' in output ? deserialize(Buffer.from(output.clone, 'base64')) : copyOf(output.json);
}

/** `run` gets copies, so that what it changes is not stored. */
export function copyOf<Value>(json: Value): Value {
  if (['undefined', 'string', 'boolean'].includes(typeof json)) return json;
  const text = JSON.stringify(json);
  noteCopy(text.length);
  return JSON.parse(text);
}

/** In bytes. */
export function sizeOf(json: unknown): number {
  return json === undefined ? 0 : Buffer.byteLength(JSON.stringify(json));
}

/**
 * The value as a replay will find it.
 * @throws UsageError if it is too large, or JSON would lose a part of it
 */
export function asStored(whole: unknown, what: string): unknown {
  let text: string | undefined;
  try {
    const fault = faultInJson(whole);
    if (fault !== null) throw new TypeError(fault);
    text = JSON.stringify(whole);
  } catch (error) {
    throw new UsageError(`${what} is not JSON (${propertiesOf(error).message})`);
  }
  if (text === undefined) return undefined;
  if (Buffer.byteLength(text) <= VALUE_BYTES_MAX) return JSON.parse(text);
  throw new UsageError(
    `${what} is too large, with over ${VALUE_BYTES_MAX} bytes: store it elsewhere, and use its address`,
  );
}

/**
 * Like `asStored`, for what a job or a step returns. The runtime copies that, so plain data needs no copy here.
 * @throws ResultError
 */
export function asTaskResult(whole: unknown): unknown {
  try {
    if (plainSizeOf(whole) <= VALUE_BYTES_MAX) return whole;
  } catch {
    // A getter has thrown, which `asStored` reports.
  }
  try {
    return asStored(whole, 'its result');
  } catch (error) {
    const advice = 'Return plain data. A retry repeats the work, so only a retry by key covers this run';
    throw new ResultError(`its work has run, but ${propertiesOf(error).message}. ${advice}`);
  }
}

/** Estimates the memory of a suspended run. Parsed JSON takes about three times its text, and `run` has a copy of each value. */
export function heapBytesOf({
  bytes,
  order,
  replacedUpTo = 0,
}: {
  readonly bytes: number;
  readonly order: number;
  readonly replacedUpTo?: number;
}): number {
  return (32 << 10) + 750 * (order - replacedUpTo) + 6 * bytes;
}
