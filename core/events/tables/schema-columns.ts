/** The columns that a topic's schema gives: one for each field of its objects. */

import { propertiesOf } from '../../kit/properties.ts';
import type { ColumnType } from '../../kit/sql/columns.ts';
import type { StandardSchema } from '../../kit/standard-schema.ts';

export type Columns = Readonly<Record<string, ColumnType>>;

/** By the names of JSON Schema and of Avro. */
const TYPES: ReadonlyMap<unknown, ColumnType> = new Map([
  ['string', 'text'],
  ['enum', 'text'],
  ['integer', 'integer'],
  ['int', 'integer'],
  ['long', 'integer'],
  ['number', 'real'],
  ['float', 'real'],
  ['double', 'real'],
  ['boolean', 'boolean'],
]);

/** @param schema  a JSON Schema, or an Avro record @returns undefined unless it lists fields */
export function columnsIn(schema: unknown): Columns | undefined {
  const [object, other] = choicesOf(schema);
  const { properties, fields } = propertiesOf(other === undefined ? object : null);
  const listed: readonly (readonly [string, unknown])[] = Array.isArray(fields)
    ? fields.map(({ name, type }) => [name, type])
    : Object.entries(propertiesOf(properties));
  return listed.length === 0 ? undefined : Object.fromEntries(listed.map(([name, field]) => [name, typeOf(field)]));
}

/** For a library that implements Standard JSON Schema, as Zod and ArkType do. Undefined if it cannot describe its output. */
export function jsonSchemaOf(schema: StandardSchema): unknown {
  const { output } = propertiesOf(propertiesOf(schema['~standard']).jsonSchema);
  try {
    return typeof output === 'function' ? output({ target: 'draft-07' }) : undefined;
  } catch {
    return undefined;
  }
}

function typeOf(field: unknown): ColumnType {
  const types = new Set(choicesOf(field).map(typeOfChoice));
  if (types.has('real')) types.delete('integer');
  const [type = 'json', other] = types;
  return other === undefined ? type : 'json';
}

function typeOfChoice(choice: unknown): ColumnType {
  const { type = choice, format, logicalType, const: only, enum: values = [only] } = propertiesOf(choice);
  if (format === 'date-time' || logicalType === 'timestamp-millis') return 'time';
  return TYPES.get(type) ?? ([values].flat().every((value) => typeof value === 'string') ? 'text' : 'json');
}

/** The members of a union, without null. */
function choicesOf(schema: unknown): readonly unknown[] {
  const { anyOf, oneOf = anyOf, type } = propertiesOf(schema);
  if (Array.isArray(schema)) return schema.flatMap(choicesOf);
  if (Array.isArray(oneOf)) return choicesOf(oneOf);
  if (Array.isArray(type)) return choicesOf(type.map((one) => ({ ...propertiesOf(schema), type: one })));
  return (type ?? schema) === 'null' ? [] : [schema];
}
