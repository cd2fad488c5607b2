/**
 * Converts between avsc's values and the plain JSON that handlers see.
 *
 * Bytes are base 64, and decimals are strings such as "12.50". A union is its value, unless it has several records or maps:
 * those are wrapped as `{ "shop.Order": { … } }`, because nothing else would tell them apart.
 */

import { isKeywords } from '../../../../core/events/schemas/schema-document.ts';
import { escapeName, unescapeNames } from './avro-names.ts';
import { type AvroType, defaultOf, kindOf, types, writtenAs } from './avro-types.ts';

const BASE_64 = /^[A-Za-z0-9+/]*={0,2}$/;
const SCALE_MAX = 1000;

export function fromAvro(type: AvroType, value: unknown): unknown {
  if (value === null) return null;
  if (Buffer.isBuffer(value)) {
    const scale = scaleOf(type);
    return scale === null ? value.toString('base64') : decimalText(value, scale);
  }
  if (type instanceof types.EnumType) return unescapeNames(String(value));
  if (typeof value !== 'object') return value;
  const entries = Object.entries(value);
  if (type instanceof types.ArrayType) return entries.map(([, item]) => fromAvro(type.itemsType, item));
  if (type instanceof types.MapType) {
    return Object.fromEntries(entries.map(([key, item]) => [key, fromAvro(type.valuesType, item)]));
  }
  if (type instanceof types.RecordType) {
    return Object.fromEntries(
      entries.map(([name, item]) => [unescapeNames(name), fromAvro(type.field(name).type, item)]),
    );
  }
  const [[name, inner] = []] = entries;
  const branches = type instanceof types.WrappedUnionType ? type.types : [];
  const branch = branches.find(({ branchName }) => branchName === name) ?? type;
  const plain = fromAvro(branch, inner);
  return isObject(branch) && branches.filter(isObject).length > 1 ? { [unescapeNames(String(name))]: plain } : plain;
}

interface ValueLocation {
  /** For messages: `data.items[0]`. */
  readonly at: string;
  /** The value is a default of the schema, where bytes are written as characters. */
  readonly isDefault?: true;
  /** Refuses a value that would be read back as another one, such as a number that a `float` rounds. */
  readonly isExact?: true;
}

/** @throws TypeError that names the place */
export function toAvro(type: AvroType, value: unknown, place: ValueLocation = { at: 'data' }): unknown {
  const inner = (step: string): ValueLocation => ({ ...place, at: place.at + step });
  if (type instanceof types.WrappedUnionType) return toBranch(type.types, value, place);
  if (type instanceof types.RecordType && isKeywords(value)) return toRecord(type, value, place);
  if (type instanceof types.ArrayType && Array.isArray(value)) {
    return value.map((item, index) => toAvro(type.itemsType, item, inner(`[${index}]`)));
  }
  if (type instanceof types.MapType && isKeywords(value)) {
    const entries = Object.entries(value);
    return Object.fromEntries(entries.map(([key, item]) => [key, toAvro(type.valuesType, item, inner(`.${key}`))]));
  }
  const converted = toScalar(type, value, place);
  if (isObject(type) || !type.isValid(converted)) throw mismatch([type], value, place);
  const read = place.isExact === true || kindOf(type) === 'float' ? readBack(type, converted) : value;
  const overflows = Number.isFinite(value) && (read === Infinity || read === -Infinity);
  // A bigint and a Buffer are never read back as such.
  const isChanged = (typeof value === 'number' || typeof value === 'string') && !Object.is(read, value);
  if (overflows || (place.isExact === true && isChanged)) throw mismatch([type], value, place);
  return converted;
}

function toScalar(type: AvroType, value: unknown, place: ValueLocation): unknown {
  const kind = kindOf(type);
  if (kind === 'bytes' || kind === 'fixed') return toBytes(type, value, place);
  return kind === 'enum' && typeof value === 'string' ? escapeName(value) : value;
}

/** What a reader gets for a valid scalar. */
function readBack(type: AvroType, scalar: unknown): unknown {
  const kind = kindOf(type);
  if (kind === 'float') return Math.fround(Number(scalar));
  // Adding 0 turns -0 into 0.
  if (kind === 'int' || kind === 'long') return Number.isSafeInteger(Number(scalar)) ? Number(scalar) + 0 : scalar;
  return fromAvro(type, scalar);
}

function toRecord(
  type: InstanceType<typeof types.RecordType>,
  value: Readonly<Record<string, unknown>>,
  place: ValueLocation,
) {
  const names = new Set(type.fields.map(({ name }) => unescapeNames(name)));
  const unknown = Object.keys(value).find((name) => value[name] !== undefined && !names.has(name));
  if (unknown !== undefined) throw new TypeError(`${place.at}.${unknown} is not a field of ${describe(type)}`);
  const entries = type.fields.map((field, index) => {
    const name = unescapeNames(field.name);
    const at = `${place.at}.${name}`;
    const given = Object.hasOwn(value, name) ? value[name] : undefined;
    if (given !== undefined) return [field.name, toAvro(field.type, given, { ...place, at })];
    const fallback = defaultOf(type, index);
    if (fallback === undefined && !field.type.isValid(null)) throw new TypeError(`${at} is missing`);
    return [field.name, toAvro(field.type, fallback ?? null, { at, isDefault: true })];
  });
  return Object.fromEntries(entries);
}

/** The branch that the value names, or else the first one that holds it unchanged, or else the first one that takes it. */
function toBranch(branches: readonly AvroType[], value: unknown, place: ValueLocation): unknown {
  if (value === null && branches.some((branch) => kindOf(branch) === 'null')) return null;
  const [only, ...more] = isKeywords(value) ? Object.entries(value) : [];
  const named =
    only === undefined || more.length > 0 ? [] : branches.filter((one) => one.branchName === escapeName(only[0]));
  const wrapped = named.map((branch) => [branch, only?.[1], place] as const);
  // "12" is a string rather than a long, and "abcd" rather than bytes.
  const sorted = branches
    .filter((branch) => kindOf(branch) !== 'null')
    .sort((a, b) => Number(kindOf(b) === 'string') - Number(kindOf(a) === 'string'));
  const passes = sorted.length === 1 || place.isExact ? [place] : [{ ...place, isExact: true } as const, place];
  const byValue = passes.flatMap((pass) => sorted.map((branch) => [branch, value, pass] as const));
  const attempts = branches.filter(isObject).length > 1 ? [...wrapped, ...byValue] : [...byValue, ...wrapped];
  let failure: unknown;
  for (const [branch, inner, pass] of attempts) {
    try {
      const converted = toAvro(branch, inner, pass);
      return converted === null ? null : { [String(branch.branchName)]: converted };
    } catch (error) {
      // What is wrong inside the value says more than the list of branches.
      const isInside = isObject(branch) ? isKeywords(inner) : kindOf(branch) === 'array' && Array.isArray(inner);
      if (isInside && pass === place) failure ??= error;
    }
  }
  throw failure ?? mismatch(branches, value, place);
}

function toBytes(type: AvroType, value: unknown, { isDefault }: ValueLocation): Buffer | null {
  if (value instanceof Uint8Array) return Buffer.from(value);
  if (isDefault === true && typeof value === 'string') return Buffer.from(value, 'latin1');
  const scale = scaleOf(type);
  if (scale !== null) return decimalBytes(value, scale, type);
  return typeof value === 'string' && value.length % 4 === 0 && BASE_64.test(value)
    ? Buffer.from(value, 'base64')
    : null;
}

/** Null: not a decimal. */
function scaleOf(type: AvroType): number | null {
  const { logicalType, scale = 0 } = writtenAs(type);
  const isScale = typeof scale === 'number' && Number.isInteger(scale) && scale >= 0 && scale <= SCALE_MAX;
  return logicalType === 'decimal' && isScale ? scale : null;
}

function decimalText(bytes: Buffer, scale: number): string {
  const unscaled = BigInt.asIntN(8 * bytes.length, BigInt(`0x0${bytes.toString('hex')}`));
  const digits = String(unscaled < 0n ? -unscaled : unscaled).padStart(scale + 1, '0');
  const point = digits.length - scale;
  return `${unscaled < 0n ? '-' : ''}${digits.slice(0, point)}${scale === 0 ? '' : '.'}${digits.slice(point)}`;
}

/** Two's complement. Null for a value that is not a decimal, or has too many digits. */
function decimalBytes(value: unknown, scale: number, type: AvroType): Buffer | null {
  const text = typeof value === 'string' || typeof value === 'number' ? String(value) : '';
  const [, whole, fraction = ''] = /^(-?\d+)(?:\.(\d+))?$/.exec(text) ?? [];
  if (whole === undefined || /[1-9]/.test(fraction.slice(scale))) return null;
  const unscaled = BigInt(whole + fraction.slice(0, scale).padEnd(scale, '0'));
  if (String(unscaled).replace('-', '').length > Number(writtenAs(type).precision)) return null;
  const needed = Math.floor((unscaled < 0n ? ~unscaled : unscaled).toString(2).length / 8) + 1;
  const size = Math.max(needed, type instanceof types.FixedType ? type.size : 0);
  return Buffer.from(
    BigInt.asUintN(8 * size, unscaled)
      .toString(16)
      .padStart(2 * size, '0'),
    'hex',
  );
}

function isObject(type: AvroType): boolean {
  return type instanceof types.RecordType || type instanceof types.MapType;
}

function mismatch(expected: readonly AvroType[], value: unknown, { at }: ValueLocation): TypeError {
  const shown = typeof value === 'object' && value !== null ? (Array.isArray(value) ? 'a list' : 'an object') : value;
  const found = typeof value === 'string' ? JSON.stringify(value.slice(0, 40)) : String(shown);
  return new TypeError(`${at}: expected ${expected.map(describe).join(' or ')}, found ${found}`);
}

function describe(type: AvroType): string {
  const { precision } = writtenAs(type);
  if (scaleOf(type) !== null) return `a decimal of ${precision} digits, ${scaleOf(type)} after the point`;
  if (type instanceof types.EnumType) return `one of ${unescapeNames(type.symbols.join(', '))}`;
  if (type instanceof types.FixedType) return `${type.size} bytes in base 64`;
  return type instanceof types.BytesType ? 'bytes in base 64' : unescapeNames(type.name ?? kindOf(type));
}
