/**
 * Builds avsc's types for an Avro schema, with five differences from its defaults:
 *
 * - A `long` keeps its digits: it is a number where that is exact, and a string otherwise.
 * - Defaults are not checked, as in Confluent's registry: `"default": null` for `["string", "null"]` is common.
 * - Each type remembers how it was written, for defaults and logical types.
 * - Any name is accepted, such as one with a hyphen, which older versions of Avro allowed. avsc gets it escaped.
 * - Arrays and maps are bounded. avsc trusts their counts, so a damaged record could keep it busy for hours.
 */

import avro from 'avsc';
import { isKeywords, type Keywords } from '../../../../core/events/schemas/schema-document.ts';
import { escapeName, withEscapedNames } from './avro-names.ts';

export type AvroType = avro.Type;
export const { types } = avro;

/** Beyond one for each byte: items such as `null` take none. */
const EMPTY_ITEMS_MAX = 10_000;

const written = new WeakMap<AvroType, Keywords>();
/** How many more items the current value may have. */
let itemsLeft = 0;

export function isLong(value: unknown): value is number | string | bigint {
  if (typeof value === 'number') return Number.isSafeInteger(value);
  if (typeof value !== 'bigint' && !(typeof value === 'string' && /^-?\d{1,19}$/.test(value))) return false;
  return BigInt.asIntN(64, BigInt(value)) === BigInt(value);
}

const LONG = types.LongType.__with({
  fromBuffer: (bytes: Buffer) => {
    const value = bytes.readBigInt64LE();
    return Number.isSafeInteger(Number(value)) ? Number(value) : String(value);
  },
  toBuffer: (value: number | string | bigint) => {
    const bytes = Buffer.alloc(8);
    bytes.writeBigInt64LE(BigInt(value));
    return bytes;
  },
  fromJSON: (value: unknown) => value,
  toJSON: (value: unknown) => value,
  isValid: isLong,
  compare: (a: string, b: string) => Math.sign(Number(BigInt(a) - BigInt(b))),
});

/** avsc's cursor, and its types as they read from one. Neither is in its declarations. */
interface Tap {
  readLong(): number;
  readString(): string;
}
const readFrom = (type: unknown, tap: Tap): unknown => (type as { _read(tap: Tap): unknown })._read(tap);

function readBlocks<Item>(tap: Tap, readItem: () => Item): Item[] {
  const items: Item[] = [];
  for (let count = tap.readLong(); count !== 0; count = tap.readLong()) {
    // A negative count is followed by the block's size.
    if (count < 0) tap.readLong();
    itemsLeft -= Math.abs(count);
    if (!(itemsLeft >= 0)) throw new RangeError('an array or a map has more items than the record has bytes');
    for (let left = Math.abs(count); left > 0; left -= 1) items.push(readItem());
  }
  return items;
}

class BoundedArray extends types.ArrayType {
  _read(tap: Tap): unknown {
    return readBlocks(tap, () => readFrom(this.itemsType, tap));
  }
}

class BoundedMap extends types.MapType {
  _read(tap: Tap): unknown {
    return Object.fromEntries(readBlocks(tap, () => [tap.readString(), readFrom(this.valuesType, tap)]));
  }
}

/** @param schemas  JSON; the last one is the schema, the others define names that it uses */
export function avroTypeOf(schemas: readonly unknown[]): AvroType {
  const registry = Object.create(null);
  const prepared = new WeakSet<object>();
  const typeHook = (schema: unknown, options: object): AvroType | undefined => {
    if (schema === 'long') return LONG;
    if (typeof schema === 'string' && escapeName(schema) !== schema) return forSchema(escapeName(schema), options);
    if (!isKeywords(schema) || prepared.has(schema)) return undefined;
    if (schema.type === 'long') return LONG;
    // `{ "type": "some.Name" }` and `{ "type": { … } }` are what they wrap.
    if (typeof schema.type !== 'string' || !KINDS.has(schema.type)) return forSchema(schema.type ?? null, options);
    if (schema.type === 'array') return new BoundedArray(schema as avro.Schema, options);
    if (schema.type === 'map') return new BoundedMap(schema as avro.Schema, options);
    const named = withEscapedNames(schema);
    const { fields } = named;
    const plain = Array.isArray(fields)
      ? { ...named, fields: fields.map((field) => ({ ...withEscapedNames(field), default: undefined })) }
      : named;
    prepared.add(plain);
    const type = forSchema(plain, options);
    written.set(type, schema);
    return type;
  };
  const build = (schema: unknown) =>
    forSchema(schema, { registry, typeHook, wrapUnions: true, omitRecordMethods: true });
  for (const dependency of schemas.slice(0, -1)) build(dependency);
  return build(schemas.at(-1));
}

const KINDS = new Set('null boolean int float double bytes string record error enum array map fixed'.split(' '));

function forSchema(schema: unknown, options: object): AvroType {
  return avro.Type.forSchema(schema as avro.Schema, options);
}

/** @throws Error for bytes that are not one value of the type */
export function readAvro(type: AvroType, bytes: Buffer): unknown {
  itemsLeft = bytes.length + EMPTY_ITEMS_MAX;
  return type.fromBuffer(bytes);
}

/** Avro's name for the kind of a type: `long`, `record`, `union`. */
export function kindOf(type: AvroType): string {
  return type === LONG ? 'long' : type.typeName === 'error' ? 'record' : (type.typeName.split(':')[0] ?? '');
}

export function writtenAs(type: AvroType): Keywords {
  return written.get(type) ?? {};
}

/** The default of a record's field, as the schema has it; undefined: none. */
export function defaultOf(record: AvroType, index: number): unknown {
  const { fields } = writtenAs(record);
  return Array.isArray(fields) ? fields[index].default : undefined;
}
