/**
 * What follows from schema objects that all hold at once: types, values, limits, and whether two sets of them exclude each
 * other.
 *
 * Uses only what a fact says explicitly, so every answer holds whatever else the schemas contain.
 */

import { isSameJson } from '../../kit/json-text.ts';
import { propertiesOf } from '../../kit/properties.ts';
import { isKeywords, type Keywords } from './schema-document.ts';

/** Schema objects with the keywords of 2020-12; a value has to satisfy all of them. */
export type SchemaConstraints = ReadonlySet<Keywords>;

/** Types without overlap: a number is an integer or a fraction. */
export type DataType = 'null' | 'boolean' | 'object' | 'array' | 'string' | 'integer' | 'fraction';

/** Types that one schema object accepts by `type`; ajv supports OpenAPI's `nullable` too. */
export function typesOf({ type, nullable }: Keywords): ReadonlySet<DataType> {
  const named = [type, nullable === true ? 'null' : []].flat(2);
  return new Set(named.flatMap((one) => (one === 'number' ? (['integer', 'fraction'] as const) : (one as DataType))));
}

/** Null: any type. */
export function typesIn(facts: SchemaConstraints): ReadonlySet<DataType> | null {
  const sets = [...facts].flatMap((fact) => (fact.type === undefined ? [] : [typesOf(fact)]));
  const values = valueLists(facts).map((list) => new Set(list.map(typeOfValue)));
  const [first, ...others] = [...sets, ...values];
  if (first === undefined) return null;
  return new Set([...first].filter((type) => others.every((other) => other.has(type))));
}

/** Null: any value. */
export function valuesIn(facts: SchemaConstraints): readonly unknown[] | null {
  const [first, ...others] = valueLists(facts);
  if (first === undefined) return null;
  return first.filter((value) => others.every((other) => holds(other, value)));
}

/** Whether the fact keeps values within the limit. */
export function boundOf(name: string, fact: Keywords, bound: number): boolean {
  const is = (keyword: string, holdsFor: (value: number) => boolean): boolean => {
    const value = fact[keyword];
    return typeof value === 'number' && holdsFor(value);
  };
  if (name === 'exclusiveMinimum')
    return is(name, (value) => value >= bound) || is('minimum', (value) => value > bound);
  if (name === 'exclusiveMaximum')
    return is(name, (value) => value <= bound) || is('maximum', (value) => value < bound);
  if (name.startsWith('min'))
    return (
      is(name, (value) => value >= bound) || (name === 'minimum' && is('exclusiveMinimum', (value) => value >= bound))
    );
  return (
    is(name, (value) => value <= bound) || (name === 'maximum' && is('exclusiveMaximum', (value) => value <= bound))
  );
}

/** By their decimal digits, as they are written: in binary, 19.99 / 0.01 is 1998.9999999999998. */
export function isMultipleOf(value: number, step: number): boolean {
  if (!Number.isFinite(value) || !Number.isFinite(step) || step === 0) return false;
  const [a, b] = [decimalOf(value), decimalOf(step)];
  const scaled = ({ digits, exponent }: typeof a) =>
    digits * 10n ** BigInt(exponent - Math.min(a.exponent, b.exponent));
  return scaled(a) % scaled(b) === 0n;
}

function decimalOf(value: number): { readonly digits: bigint; readonly exponent: number } {
  const [mantissa = '', exponent] = value.toExponential().split('e');
  const [whole = '', fraction = ''] = mantissa.split('.');
  return { digits: BigInt(whole + fraction), exponent: Number(exponent) - fraction.length };
}

/** Whether certainly no value satisfies both, because of its type, its value, or a required property. */
export function areApart(one: SchemaConstraints, other: SchemaConstraints): boolean {
  const both = new Set([...one, ...other]);
  const types = typesIn(both);
  if (types?.size === 0 || valuesIn(both)?.length === 0) return true;
  if (types === null || types.size > 1 || !types.has('object')) return false;
  const required = new Set([...both].flatMap((fact) => (Array.isArray(fact.required) ? fact.required : [])));
  return [...required].some((name) => areApart(factsOfProperty(one, name), factsOfProperty(other, name)));
}

function factsOfProperty(facts: SchemaConstraints, name: string): SchemaConstraints {
  const schemas = [...facts].flatMap(({ properties }) =>
    Object.hasOwn(propertiesOf(properties), name) ? [propertiesOf(properties)[name]] : [],
  );
  // In old drafts, keywords next to a reference are ignored.
  return new Set(schemas.filter(isKeywords).filter((schema) => schema.$ref === undefined));
}

function valueLists(facts: SchemaConstraints): readonly (readonly unknown[])[] {
  return [...facts].flatMap((fact) => [
    ...(fact.const === undefined ? [] : [[fact.const]]),
    ...(Array.isArray(fact.enum) ? [fact.enum] : []),
  ]);
}

function holds(list: readonly unknown[], value: unknown): boolean {
  return list.some((one) => isSameJson(one, value));
}

function typeOfValue(value: unknown): DataType {
  if (value === null) return 'null';
  if (Array.isArray(value)) return 'array';
  if (typeof value === 'number') return Number.isInteger(value) ? 'integer' : 'fraction';
  return typeof value as 'boolean' | 'object' | 'string';
}
