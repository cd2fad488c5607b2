/**
 * Validates data against a JSON Schema (draft-04 to 2020-12), by ajv, which is loaded with the first schema. `format` is not
 * checked, as the specification allows.
 *
 * A whole number that would lose digits is read as a string of them. Where the schema wants a number, such a string counts
 * as one, and is written as one.
 */

import type { Ajv, Options, ValidateFunction } from 'ajv';
import { draftOf, type JsonSchema, type SchemaDraft } from '../../../../core/events/schemas/schema-document.ts';
import { isMultipleOf } from '../../../../core/events/schemas/schema-facts.ts';
import { patternOf } from '../../../../core/events/schemas/schema-pattern.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';

/** ajv wants `code` for standalone modules, which we don't generate. */
const regExp = Object.assign((pattern: string) => patternOf(pattern), { code: 'patternOf' });
const AJV: Options = Object.freeze({
  strict: false,
  validateFormats: false,
  ownProperties: true,
  logger: false,
  code: { regExp },
});
const LONG_NUMBER = /^-?[1-9]\d{15,}$/;
const LONG_NUMBER_INSIDE = /"-?[1-9]\d{15,}"/;

/** Validators of schemas themselves, by draft: compiling a draft's meta-schema costs more than compiling any schema. */
const judges = new Map<SchemaDraft, Promise<Ajv>>();

export interface CompiledSchema {
  /** What is wrong with the data, or null. */
  faultOf(data: unknown): string | null;
  /** The same for data that was read from JSON, with long numbers as strings. */
  faultOfRead(data: unknown): string | null;
  /** The data as JSON. @throws TypeError that says what is wrong with it */
  stringify(data: unknown): string;
}

/** @throws Error for an invalid JSON Schema, or an unsupported draft */
export async function compileJsonSchema(schema: JsonSchema): Promise<CompiledSchema> {
  if (typeof schema === 'object' && schema.$async === true)
    throw new Error('$async is not a keyword of JSON Schema: remove it');
  const draft = draftOf(schema);
  // The draft is known. Without `$schema`, variants of its address cannot confuse ajv.
  const { $schema: _draft, ...keywords } = propertiesOf(schema);
  const said: JsonSchema = typeof schema === 'boolean' ? schema : keywords;
  const judge = judges.getOrInsertComputed(draft, () => makeAjv(draft, AJV));
  (await judge).validateSchema(said, true);
  // One instance per schema: schemas of different topics may use the same identifiers.
  const ajv = await makeAjv(draft, { ...AJV, validateSchema: false });
  ajv.removeKeyword('multipleOf').addKeyword({
    keyword: 'multipleOf',
    type: 'number',
    errors: false,
    error: { message: ({ schema: step }) => `must be multiple of ${step}` },
    // ajv only divides, in binary. What passes that way stays valid, because topics hold such values.
    validate: (step: number, value: number) => isMultipleOf(value, step) || isSmallInteger(value / step),
  });
  const validate = ajv.compile(said);
  const faultOf = (data: unknown): string | null => {
    try {
      // It names the place as `data/items/0`, and the whole value `data`.
      return validate(data) ? null : ajv.errorsText(validate.errors, { separator: '; ' });
    } catch (error) {
      return `the schema threw ${String(error)}`;
    }
  };
  const repaired = (data: unknown) => withLongNumbers(JSON.stringify(data) ?? '', validate, faultOf);
  return {
    faultOf,
    faultOfRead: (data) => {
      const fault = faultOf(data);
      return fault === null ? null : (repaired(data) ?? { fault }).fault;
    },
    stringify: (data) => {
      const text = JSON.stringify(data);
      // What readers get counts: a Date has become a string.
      const { fault, json } = repaired(data) ?? { fault: faultOf(JSON.parse(text)), json: text };
      if (fault !== null) throw new TypeError(fault);
      return json;
    },
  };
}

/** From 1e21 on, ajv calls no quotient whole. */
function isSmallInteger(value: number): boolean {
  return Number.isInteger(value) && Math.abs(value) < 1e21;
}

/** Each costs another validation. */
const LONG_NUMBERS_MAX = 1000;

/** Turns strings of digits into numbers wherever the schema refuses the string. Null if the JSON has no such string. */
function withLongNumbers(json: string, validate: ValidateFunction, faultOf: CompiledSchema['faultOf']) {
  if (!LONG_NUMBER_INSIDE.test(json)) return null;
  const top = { data: JSON.parse(json) };
  const digits = new Map<object, Map<string, string>>();
  const convert = (pointer: string): boolean => {
    const steps = `data${pointer}`.split('/').map((step) => step.replaceAll('~1', '/').replaceAll('~0', '~'));
    const key = steps.pop() ?? '';
    const holder = steps.reduce((inner, step) => propertiesOf(inner[step]), propertiesOf(top));
    const value = holder[key];
    if (typeof value !== 'string' || !LONG_NUMBER.test(value)) return false;
    digits.set(holder, (digits.get(holder) ?? new Map()).set(key, value));
    Reflect.set(holder, key, Number(value));
    return true;
  };
  let fault = faultOf(top.data);
  for (let left = LONG_NUMBERS_MAX; fault !== null && left > 0; left -= 1) {
    if (!(validate.errors ?? []).some(({ keyword, instancePath }) => keyword === 'type' && convert(instancePath)))
      break;
    fault = faultOf(top.data);
  }
  const write = (holder: object, key: string, value: unknown): string => {
    if (typeof value !== 'object' || value === null) return digits.get(holder)?.get(key) ?? JSON.stringify(value);
    const entries = Object.entries(value);
    if (Array.isArray(value)) return `[${entries.map(([at, item]) => write(value, at, item))}]`;
    return `{${entries.map(([name, item]) => `${JSON.stringify(name)}:${write(value, name, item)}`)}}`;
  };
  return { fault, json: digits.size === 0 ? json : write(top, 'data', top.data) };
}

async function makeAjv(draft: SchemaDraft, options: Options): Promise<Ajv> {
  if (draft === '2020-12') return new (await import('ajv/dist/2020.js')).Ajv2020(options);
  if (draft === '2019-09') return new (await import('ajv/dist/2019.js')).Ajv2019(options);
  // In old drafts a reference replaces everything next to it.
  const old = { ...options, ignoreKeywordsWithRef: true };
  if (draft === 'draft-04') return new (await import('ajv-draft-04')).default.default(old);
  return new (await import('ajv')).Ajv(old);
}
