/** Turns a statement and its parameters into plain JSON, which any thread or process can run. */

import { messageOf } from '../../../core/kit/errors.ts';
import { isoTime } from '../../../core/kit/iso-time.ts';
import { QueryError } from '../../../core/kit/sql/query-error.ts';

/** A 64-bit integer needs text, and so does an infinite real. */
export type Parameter = readonly [
  type: 'null' | 'integer' | 'real' | 'boolean' | 'text' | 'time' | 'json',
  text: string,
];

export interface SqlRequest {
  readonly sql: string;
  /** By name. Those of a list have their numbers, from 1. */
  readonly parameters: Readonly<Record<string, Parameter>>;
}

/** The values for a statement: a list for `?`, or an object for names such as `:carrier`. */
export type SqlParameters = readonly unknown[] | Readonly<Record<string, unknown>>;

/** @throws QueryError */
export function requestOf(sql: string, params: SqlParameters = []): SqlRequest {
  if (typeof sql !== 'string') throw new QueryError(`expected a statement as a string, found ${tagOf(sql)}`);
  if (!['Array', 'Object'].includes(tagOf(params)))
    throw new QueryError(`expected the parameters in a list or an object, found ${tagOf(params)}`);
  const named = Array.isArray(params)
    ? Array.from(params, (value, at) => [String(at + 1), value] as const)
    : Object.entries(params).map(([name, value]) => [name.replace(/^[:@$]/, ''), value] as const);
  return { sql, parameters: Object.fromEntries(named.map(([name, value]) => [name, parameterOf(name, value)])) };
}

export function isTemplate(first: unknown): first is TemplateStringsArray {
  return Array.isArray(first) && 'raw' in first;
}

/** Its values are always parameters. @throws QueryError */
export function requestOfTemplate(strings: TemplateStringsArray, values: readonly unknown[]): SqlRequest {
  // An escape that JavaScript does not know, such as `\1`, leaves only the raw text. A space keeps a digit from joining the `?`.
  const parts = strings.raw.map((raw, at) => (strings[at] ?? raw).replace(/^\d/, ' $&'));
  return requestOf(parts.join('?'), values);
}

function parameterOf(name: string, value: unknown): Parameter {
  try {
    return converted(value);
  } catch (cause) {
    throw new QueryError(`parameter ${name} ${messageOf(cause)}`, { cause });
  }
}

function converted(value: unknown): Parameter {
  switch (typeof value) {
    case 'string':
      return ['text', value];
    case 'boolean':
      return ['boolean', String(Number(value))];
    case 'number':
      if (Number.isNaN(value)) throw new TypeError('is NaN');
      // As a real, 42 would not equal the key '42', and would not divide as an integer.
      return [Number.isInteger(value) && Math.abs(value) < 2 ** 63 ? 'integer' : 'real', String(value)];
    case 'bigint':
      if (BigInt.asIntN(64, value) !== value) throw new RangeError('has more than 64 bits');
      return ['integer', String(value)];
    case 'undefined':
      throw new TypeError('is undefined. For NULL, pass null');
  }
  const tag = tagOf(value);
  if (tag === 'Null') return ['null', ''];
  if (tag === 'Array' || tag === 'Object') return ['json', JSON.stringify(value, inJson)];
  if (tag === 'Temporal.PlainDate' || tag === 'Temporal.PlainTime') return ['text', String(value)];
  return ['time', timeOf(value)];
}

/** The members of a list follow the rules of parameters. */
function inJson(this: Readonly<Record<string, unknown>>, name: string, value: unknown): unknown {
  const member = this[name];
  if (['Array', 'Object', 'Null', 'Boolean', 'String'].includes(tagOf(member))) return value;
  const [type, text] = converted(member);
  if (type === 'real' && !Number.isFinite(member)) throw new RangeError(`has ${text}, which JSON cannot hold`);
  return type === 'integer' || type === 'real' ? JSON.rawJSON(text) : text;
}

function timeOf(value: unknown): string {
  const tag = tagOf(value);
  if (tag === 'Temporal.Instant' || tag === 'Temporal.ZonedDateTime')
    return isoTime((value as Temporal.Instant).epochMilliseconds);
  if (tag !== 'Date')
    throw new TypeError(`is a ${tag}. Pass a string, a number, a boolean, a Date, an instant, a list or null`);
  if (Number.isNaN(Number(value))) throw new RangeError('is an invalid Date');
  return isoTime(Number(value));
}

/** The tag also recognizes objects from another realm, such as a test runner's. */
function tagOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice('[object '.length, -1);
}
