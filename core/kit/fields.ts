/**
 * Fields describe valid values and their defaults. They are the only definition of configuration settings and plugin
 * options: validation, types, defaults and JSON Schemas are all derived from them.
 *
 *     const options = fields({ file: text(), speed: number({ min: 0.001, otherwise: 1 }), loop: flag(false) });
 *
 * All errors are reported at once, each with its path. An unknown key is an error. A list or an object is not read any
 * further after `ISSUES_MAX` errors.
 */

import { nearestName } from './nearest-name.ts';
import { checkOptionNames } from './option-names.ts';
import { validatePath } from './path.ts';
import { isEncoding } from './saved-text.ts';
import type { StandardIssue, StandardSchema } from './standard-schema.ts';

const ISSUES_MAX = 100;

export type JsonSchema = Readonly<Record<string, unknown>>;
/** Returns a field's JSON Schema annotations, such as `{ description }`. */
export type Annotate = (field: Field<unknown>) => JsonSchema;

/** Describes one value: how to validate it, and its default (`otherwise`). A field without a default is required. */
export interface Field<Value> {
  readonly expected: string;
  readonly otherwise?: { readonly value: Value };
  /** The field's JSON Schema (draft-07), for editors. Default: any value. */
  readonly schema?: (annotate: Annotate) => JsonSchema;
  /** The value is a file or directory path. Relative paths are resolved against the configuration's directory. */
  readonly isPath?: true;
  /** The value is hidden in messages and printed configurations. */
  readonly isSecret?: true;
  /** Validates and returns the value. Adds any problems to `issues` under `path`. */
  read(value: unknown, path: readonly PropertyKey[], issues: StandardIssue[]): Value | undefined;
}

export type Fields = Readonly<Record<string, Field<unknown>>>;
/** The type of the values that a set of fields produces. */
export type ValuesOf<Shape extends Fields> = {
  readonly [Name in keyof Shape]: Shape[Name] extends Field<infer Value> ? Value : never;
};
/** The values as users write them, with every key optional. */
export type Written<Shape extends Fields> = { readonly [Name in keyof Shape]?: ValuesOf<Shape>[Name] };

/** A field for a non-empty string. Without a default, it is required. */
export function text(otherwise?: string): Field<string> {
  return textLike({ expected: 'a non-empty string', otherwise });
}

interface TextForm {
  readonly expected: string;
  readonly pattern?: RegExp;
  readonly otherwise?: string | undefined;
}

/** A string that matches a pattern. Default: any non-empty string. */
export function textLike({ expected, pattern, otherwise }: TextForm): Field<string> {
  const isText = (value: unknown): value is string => typeof value === 'string' && (pattern ?? /./s).test(value);
  const form = pattern === undefined ? { minLength: 1 } : { pattern: pattern.source };
  return field(expected, { form: { type: 'string', ...form }, isValue: isText, otherwise });
}

export function pathOf(what: 'file' | 'directory', otherwise?: string): Field<string> {
  return { ...textLike({ expected: `the path of a ${what}`, otherwise }), isPath: true };
}

export const HIDDEN = '(hidden)';

/** Marks a field as a secret, so that its value is hidden wherever the configuration is shown. */
export function secret<Value>(inner: Field<Value>): Field<Value> {
  return {
    ...inner,
    isSecret: true,
    schema: (annotate) => ({ ...inner.schema?.(annotate), writeOnly: true }),
    read: (value, path, issues) => {
      const mine: StandardIssue[] = [];
      const read = inner.read(value, path, mine);
      issues.push(
        ...mine.map((issue) => ({ ...issue, message: issue.message.replace(/, found .*/s, `, found ${HIDDEN}`) })),
      );
      return read;
    },
  };
}

/** A field for `true` or `false`. Without a default, it is required. */
export function flag(otherwise?: boolean): Field<boolean> {
  const isFlag = (value: unknown): value is boolean => typeof value === 'boolean';
  return field('true or false', { form: { type: 'boolean' }, isValue: isFlag, otherwise });
}

export interface NumberBounds {
  readonly min?: number;
  readonly max?: number;
  /** Accept only integers. */
  readonly whole?: boolean;
  readonly otherwise?: number;
}

/** A field for a number within bounds. Without `otherwise`, it is required. */
export function number(options: NumberBounds = {}): Field<number> {
  checkOptionNames('number', options, ['min', 'max', 'whole', 'otherwise']);
  const { min = -Infinity, max = Infinity, whole = false, otherwise } = options;
  const range =
    min === -Infinity && max === Infinity
      ? ''
      : ` of ${min === -Infinity ? `at most ${max}` : max === Infinity ? `${min} or more` : `${min} to ${max}`}`;
  const isInRange = (value: unknown): value is number =>
    typeof value === 'number' &&
    Number.isFinite(value) &&
    value >= min &&
    value <= max &&
    (!whole || Number.isInteger(value));
  const bounds = { ...(min === -Infinity ? {} : { minimum: min }), ...(max === Infinity ? {} : { maximum: max }) };
  return field(`a ${whole ? 'whole ' : ''}number${range}`, {
    form: { type: whole ? 'integer' : 'number', ...bounds },
    isValue: isInRange,
    otherwise,
  });
}

/** A field for one of several strings. Without a default, it is required. */
export function oneOf<const Choice extends string>(choices: readonly Choice[], otherwise?: Choice): Field<Choice> {
  const isChoice = (value: unknown): value is Choice => choices.some((choice) => choice === value);
  return field(`one of ${choices.join(', ')}`, { form: { enum: choices }, isValue: isChoice, otherwise });
}

/** Makes a field optional, with null as its default. */
export function optional<Value>(inner: Field<Value>): Field<Value | null> {
  return {
    ...inner,
    otherwise: { value: null },
    schema: (annotate) => ({ anyOf: [inner.schema?.(annotate) ?? {}, { type: 'null' }] }),
    read: (value, path, issues) => (value === null ? null : inner.read(value, path, issues)),
  };
}

/** The field can be omitted, and is then derived from other fields. */
export function derived<Value>(inner: Field<Value>): Field<Value> {
  // The code that completes the values fills it in.
  return { ...inner, otherwise: { value: undefined as Value } };
}

/**
 * Adds a custom check to a field. On an object, it can check values that depend on each other.
 *
 *     checked(text(), (zone) => (isTimeZone(zone) ? null : 'a time zone'))
 *
 * @param fault  returns what was expected, or null if the value is valid
 */
export function checked<Value>(inner: Field<Value>, fault: (value: Value) => string | null): Field<Value> {
  return {
    ...inner,
    read: (value, path, issues) => {
      const before = issues.length;
      const read = inner.read(value, path, issues);
      // Skip the check if there are errors already, because it may depend on the invalid values.
      const expected = read === undefined || issues.length > before ? null : fault(read);
      if (expected === null) return read;
      const found = typeof value === 'object' ? '' : `, found ${JSON.stringify(value)}`;
      issues.push({ message: `expected ${expected}${found}`, path });
      return undefined;
    },
  };
}

/** A znode path. */
export function znodePath(): Field<string> {
  return checked(text(), (path) => {
    const reason = validatePath(path);
    return reason === null ? null : `the path of a znode (${reason})`;
  });
}

/** An encoding name from the Encoding Standard, for text that has no byte order mark and is not UTF-8. */
export function textEncoding(): Field<string> {
  return checked(text(), (name) => (isEncoding(name) ? null : 'a text encoding such as windows-1252'));
}

/** An object with named fields. Use `fields` for the top-level schema. */
export function object<Shape extends Fields>(shape: Shape): Field<ValuesOf<Shape>> {
  return {
    expected: 'an object',
    schema: (annotate) => schemaOf(shape, annotate),
    read: (value, path, issues) => {
      const given = readGiven(shape, { value, path, issues });
      return given === undefined ? undefined : complete(shape, given);
    },
  };
}

/** An object as it was written: omitted fields stay absent until `complete` fills them in. */
export function written<Shape extends Fields>(shape: Shape): Field<Written<Shape>> {
  return {
    expected: 'an object',
    schema: (annotate) => schemaOf(shape, annotate),
    read: (value, path, issues) => readGiven(shape, { value, path, issues }),
  };
}

/** Fills in the defaults of omitted fields. */
export function complete<Shape extends Fields>(shape: Shape, given: Written<Shape> = {}): ValuesOf<Shape> {
  const values = Object.entries(shape).map(([name, { otherwise }]) => {
    const found = given[name];
    return [name, found === undefined ? otherwise?.value : found];
  });
  // Each is what its own field has read, or the default.
  return Object.fromEntries(values) as ValuesOf<Shape>;
}

/** An object whose values all match `inner`. If you pass `name`, the keys must match it. */
export function record<Value>(inner: Field<Value>, name?: Field<string>): Field<Readonly<Record<string, Value>>> {
  return {
    expected: 'an object',
    otherwise: { value: {} },
    schema: (annotate) => ({
      type: 'object',
      ...(name === undefined ? {} : { propertyNames: name.schema?.(annotate) ?? {} }),
      additionalProperties: inner.schema?.(annotate) ?? {},
    }),
    read: (value, path, issues) => {
      const given = asObject(value, path, issues);
      if (given === undefined) return undefined;
      const issuesMax = issues.length + ISSUES_MAX;
      const values = Object.keys(given).flatMap((key): [string, Value][] => {
        if (issues.length >= issuesMax) return [];
        const at = [...path, key];
        if (name !== undefined && name.read(key, at, issues) === undefined) return [];
        const read = inner.read(given[key], at, issues);
        return read === undefined ? [] : [[key, read]];
      });
      return Object.fromEntries(values);
    },
  };
}

/** An array whose elements all match `inner`. */
export function list<Value>(inner: Field<Value>, otherwise: readonly Value[] = []): Field<readonly Value[]> {
  return {
    expected: `a list, each element ${inner.expected}`,
    otherwise: { value: otherwise },
    schema: (annotate) => ({ type: 'array', items: inner.schema?.(annotate) ?? {} }),
    read: (value, path, issues) => {
      if (!Array.isArray(value)) {
        issues.push({ message: `expected a list, found ${JSON.stringify(value)}`, path });
        return undefined;
      }
      const issuesMax = issues.length + ISSUES_MAX;
      return value.flatMap((element, index) => {
        if (issues.length >= issuesMax) return [];
        const read = inner.read(element, [...path, index], issues);
        return read === undefined ? [] : [read];
      });
    },
  };
}

/** A string or an array of strings, returned as a non-empty array. */
export function textOrList(): Field<readonly string[]> {
  const texts = list(text());
  return {
    expected: 'a string, or a list of strings',
    schema: () => ({ type: ['string', 'array'], items: { type: 'string', minLength: 1 }, minLength: 1, minItems: 1 }),
    read(value, path, issues) {
      const read = texts.read(Array.isArray(value) ? value : [value], path, issues);
      if (read?.length === 0) issues.push({ message: 'expected at least one string, found none', path });
      return read;
    },
  };
}

/** Any JSON value. */
export function json(otherwise: unknown = null): Field<unknown> {
  return { expected: 'JSON', otherwise: { value: otherwise }, read: (value) => value };
}

/** The Standard Schema for an object of fields. `shape` exposes the fields. */
export interface FieldsSchema<Shape extends Fields> extends StandardSchema<unknown, ValuesOf<Shape>> {
  readonly shape: Shape;
}

/**
 * Creates a Standard Schema for an object of fields. Missing options count as an empty object.
 * @param fault  checks options that depend on each other, as in `checked`
 */
export function fields<Shape extends Fields>(
  shape: Shape,
  fault: (options: ValuesOf<Shape>) => string | null = () => null,
): FieldsSchema<Shape> {
  const whole = checked(object(shape), fault);
  return {
    shape,
    '~standard': {
      version: 1,
      vendor: 'threadkeeper',
      validate: (value) => {
        const issues: StandardIssue[] = [];
        const read = whole.read(value ?? {}, [], issues);
        return issues.length > 0 || read === undefined ? { issues } : { value: read };
      },
    },
  };
}

interface Kind<Value> {
  readonly form: JsonSchema;
  readonly isValue: (value: unknown) => value is Value;
  readonly otherwise: Value | undefined;
}

function field<Value>(expected: string, { form, isValue, otherwise }: Kind<Value>): Field<Value> {
  return {
    expected,
    ...(otherwise === undefined ? {} : { otherwise: { value: otherwise } }),
    schema: () => form,
    read: (value, path, issues) => {
      if (isValue(value)) return value;
      issues.push({ message: `expected ${expected}, found ${JSON.stringify(value)}`, path });
      return undefined;
    },
  };
}

interface FieldInput {
  readonly value: unknown;
  readonly path: readonly PropertyKey[];
  readonly issues: StandardIssue[];
}

function readGiven<Shape extends Fields>(
  shape: Shape,
  { value, path, issues }: FieldInput,
): Written<Shape> | undefined {
  const given = asObject(value, path, issues);
  if (given === undefined) return undefined;
  const values: Record<string, unknown> = {};
  const issuesMax = issues.length + ISSUES_MAX;
  for (const name in given) {
    if (!Object.hasOwn(given, name)) continue;
    if (issues.length >= issuesMax) return undefined;
    const found = given[name];
    const at = path.concat(name);
    const inner = Object.hasOwn(shape, name) ? shape[name] : undefined;
    if (inner === undefined) issues.push({ message: unknownKey(name, Object.keys(shape)), path: at });
    const read = found === undefined ? undefined : inner?.read(found, at, issues);
    if (read !== undefined) values[name] = read;
  }
  for (const name in shape) {
    const field = shape[name];
    if (given[name] !== undefined || field?.otherwise !== undefined) continue;
    issues.push({ message: `expected ${field?.expected}, found nothing`, path: [...path, name] });
  }
  // Each went through the field of its own name.
  return values as Written<Shape>;
}

function schemaOf(shape: Fields, annotate: Annotate): JsonSchema {
  const properties = Object.entries(shape).map(([name, inner]) => {
    const standard = inner.otherwise?.value === undefined ? {} : { default: inner.otherwise.value };
    return [name, { ...annotate(inner), ...inner.schema?.(annotate), ...standard }];
  });
  const required = Object.keys(shape).filter((name) => shape[name]?.otherwise === undefined);
  return {
    type: 'object',
    properties: Object.fromEntries(properties),
    ...(required.length === 0 ? {} : { required }),
    additionalProperties: false,
  };
}

function asObject(
  value: unknown,
  path: readonly PropertyKey[],
  issues: StandardIssue[],
): Readonly<Record<string, unknown>> | undefined {
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) return value as Record<string, unknown>;
  issues.push({ message: `expected an object, found ${JSON.stringify(value)}`, path });
  return undefined;
}

/** The error message for an unknown key. */
export function unknownKey(name: string, known: readonly string[]): string {
  const near = nearestName(name, known);
  const expected = near === null ? `one of the keys ${known.join(', ')}` : `a known key (did you mean ${near}?)`;
  return `expected ${expected}, found the unknown key ${name}`;
}
