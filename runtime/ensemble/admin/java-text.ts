/** Numbers, dates and JSON as ZooKeeper's Java prints them, because monitoring tools parse its answers. */

/** A double with one to four decimals: `0.0`, `11.4286`. */
export function formatDouble(value: number): string {
  const rounded = Math.round(value * 10_000) / 10_000;
  return Number.isInteger(rounded) ? `${rounded}.0` : String(rounded);
}

/** `Sun Nov 22 22:40:22 UTC 2026`. */
export function formatDate(wallMs: number): string {
  const [day, date, month, year, time] = new Date(wallMs).toUTCString().replace(',', '').split(' ');
  return `${day} ${month} ${date} ${time} UTC ${year}`;
}

/** The signed number of a long that we hold in two halves, such as a session id or a digest. */
export function signedLong({ hi, lo }: { readonly hi: number; readonly lo: number }): bigint {
  return BigInt.asIntN(64, (BigInt(hi) << 32n) | BigInt(lo >>> 0));
}

/** A number that is a double in Java: printed with a decimal point even if it is whole. */
export class JsonDouble {
  readonly value: number;

  constructor(value: number) {
    this.value = value;
  }
}

export type Json =
  string | number | bigint | boolean | null | JsonDouble | JsonList | { readonly [name: string]: Json } | JsonMembers;

/** A list whose items can be generated while it is printed. `items` is iterated once. */
export class JsonList {
  readonly items: Iterable<Json>;

  constructor(items: Iterable<Json>) {
    this.items = items;
  }
}

/** An object whose members can be generated while it is printed. */
export class JsonMembers {
  readonly members: Iterable<readonly [name: string, value: Json]>;

  constructor(members: Iterable<readonly [name: string, value: Json]>) {
    this.members = members;
  }
}

/**
 * Prints JSON as the AdminServer does (Jackson's default pretty printer). The text comes in pieces, so that an answer
 * about ten thousand connections never exists as a whole.
 */
export function* jsonPieces(value: Json, indent = ''): Generator<string, void, undefined> {
  if (typeof value !== 'object' || value === null || value instanceof JsonDouble) yield scalarText(value);
  else if (value instanceof JsonList) yield* listPieces(value, indent);
  else yield* objectPieces(value instanceof JsonMembers ? value.members : Object.entries(value), indent);
}

function scalarText(value: string | number | bigint | boolean | null | JsonDouble): string {
  if (value instanceof JsonDouble) return formatDouble(value.value);
  return typeof value === 'bigint' ? String(value) : JSON.stringify(value);
}

function* listPieces({ items }: JsonList, indent: string): Generator<string, void, undefined> {
  let separator = '[ ';
  for (const item of items) {
    yield separator;
    separator = ', ';
    yield* jsonPieces(item, indent);
  }
  yield separator === '[ ' ? '[ ]' : ' ]';
}

function* objectPieces(members: Iterable<readonly [string, Json]>, indent: string): Generator<string, void, undefined> {
  const inner = `${indent}  `;
  let separator = '{';
  for (const [name, member] of members) {
    yield `${separator}\n${inner}${JSON.stringify(name)} : `;
    separator = ',';
    yield* jsonPieces(member, inner);
  }
  yield separator === '{' ? '{ }' : `\n${indent}}`;
}
