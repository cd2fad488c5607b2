/**
 * The order of `states` with `orderBy`. It is SQL's `order by field nulls last, key`: numbers come before strings, and `reverse` turns
 * only the values round.
 */

/** The fields of a value, with dots for nested ones. */
export type FieldPath<Value, Parents extends unknown[] = []> = unknown extends Value
  ? string
  : Value extends readonly unknown[] | string | number | boolean | null | undefined
    ? never
    : Parents['length'] extends 3
      ? string
      : {
          [Name in keyof Value & string]: Name | `${Name}.${FieldPath<Value[Name], [...Parents, Name]>}`;
        }[keyof Value & string];

/** A key's position in the order. */
export interface Ranked {
  /** Null if the field is missing, null, a list or an object. */
  readonly rank: number | string | null;
  readonly key: string;
}

/** No list has a key that begins with it (`pageRange`), so `after` can be either a key or a position. */
const POSITION_LEAD = '\uffff'.repeat(4);

/** @throws TypeError */
export function checkOrderBy(orderBy: unknown): asserts orderBy is string | true {
  if (orderBy !== true && (typeof orderBy !== 'string' || orderBy === ''))
    throw new TypeError("orderBy: expected a field such as 'total.cents', or true for the value itself");
}

/** @returns a function that reads a state's rank */
export function rankReader(orderBy: string | true): (state: unknown) => Ranked['rank'] {
  if (orderBy === true) return rankOf;
  const path = orderBy.split('.');
  // A field's own name may have dots.
  return (state) => rankOf(fieldOf(state, orderBy) ?? path.reduce(fieldOf, state));
}

function fieldOf(value: unknown, name: string): unknown {
  return typeof value === 'object' && value !== null && Object.hasOwn(value, name)
    ? Reflect.get(value, name)
    : undefined;
}

function rankOf(value: unknown): Ranked['rank'] {
  if (typeof value === 'boolean') return Number(value);
  return typeof value === 'number' || typeof value === 'string' ? value : null;
}

export function comparing({ reverse = false }: { readonly reverse?: boolean | undefined }) {
  const direction = reverse ? -1 : 1;
  return (a: Ranked, b: Ranked): number => {
    if (a.rank === b.rank) return a.key < b.key ? -1 : Number(a.key > b.key);
    if (a.rank === null || b.rank === null) return a.rank === null ? 1 : -1;
    const isLower = typeof a.rank === typeof b.rank ? a.rank < b.rank : typeof a.rank === 'number';
    return isLower ? -direction : direction;
  };
}

/** The `next` of a page. Unlike a key, it stays in place when that key's value changes. */
export function positionText({ rank, key }: Ranked): string {
  return POSITION_LEAD + JSON.stringify([rank, key]);
}

/** Undoes `positionText`. Null for a key. @throws SyntaxError */
export function positionIn(after: string): Ranked | null {
  if (!after.startsWith(`${POSITION_LEAD}[`)) return null;
  const [rank, key]: unknown[] = JSON.parse(after.slice(POSITION_LEAD.length));
  return { rank: rankOf(rank), key: String(key) };
}
