/** The names and types of columns in SQLite. A file's schema has the types, so its readers need no definitions. */

export type ColumnType = 'text' | 'integer' | 'real' | 'boolean' | 'time' | 'json';

/** The last word gives SQLite the affinity. `blob` converts nothing, so that a bare number in JSON stays a number. */
export const DECLARED_TYPES = {
  text: 'text',
  integer: 'integer',
  real: 'real',
  boolean: 'boolean integer',
  time: 'time text',
  json: 'json blob',
} as const satisfies Record<ColumnType, string>;

/** For a field of JSON that has only had strings. Unlike a `text`, it may hold times. */
export const STRING_FIELD = 'varchar';

export type Cell = string | number | bigint | null;

/** Null for a column that may hold anything. */
export function typeDeclaredAs(declared: string | null): ColumnType | null {
  const types = Object.keys(DECLARED_TYPES) as ColumnType[];
  return types.find((type) => DECLARED_TYPES[type] === declared?.toLowerCase()) ?? null;
}

/** A bare number stays one, because as text 9 would sort after 10. `node:sqlite` binds only a bigint as an integer. */
export function jsonCell(value: unknown): Cell {
  if (typeof value === 'number') return Number.isSafeInteger(value) ? BigInt(value) : value;
  return value === undefined || value === null ? null : JSON.stringify(value);
}

/** Whether these are the digits of a 64-bit integer that a number may round. JSON brings those as strings or as numbers. */
export function isLargeInteger(text: string): boolean {
  if (!/^-?[1-9]\d{15,18}$/.test(text) || Number.isSafeInteger(Number(text))) return false;
  return BigInt.asIntN(64, BigInt(text)) === BigInt(text);
}

/** SQLite ignores the case of ASCII letters in names. */
export function foldedName(name: string): string {
  return name.replace(/[A-Z]+/g, (letters) => letters.toLowerCase());
}

/** As a person would write it. */
export function writtenName(name: string): string {
  return /^[a-z_]\w*$/i.test(name) ? name : quoted(name);
}

export function quoted(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}
