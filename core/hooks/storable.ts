/** Lets the compiler refuse a result that JSON cannot hold. At run time, kit/plain-data.ts does that, but only after the work is done. */

type Lost = bigint | symbol | ArrayBufferView | ((...parts: never[]) => unknown);
type Tagged = { readonly [Symbol.toStringTag]: string };
/** The result of a query with `pg`. Its type does not show the functions that it has. */
type QueryResult = { readonly command: string; readonly oid: number; readonly rows: unknown; readonly fields: unknown };
/** Ends the walk through a recursive type. */
type Deeper = [never, 0, 1, 2, 3, 4];

/**
 * The names of the parts that JSON cannot hold. A type does not tell a method from a field with a function, so both count.
 * Whole paths would be too many for types that refer to each other, as those of an ORM do.
 */
type LostParts<Value, Name = 'the result', Depth extends number = 5> = [Depth] extends [never]
  ? never
  : unknown extends Value
    ? never
    : Value extends Lost
      ? Name
      : Value extends string | number | boolean | { toJSON(): unknown }
        ? never
        : Value extends readonly (infer Item)[]
          ? LostParts<Item, Name, Deeper[Depth]>
          : Value extends QueryResult | Tagged
            ? Name
            : { [Key in keyof Value & string]: LostParts<Value[Key], Key, Deeper[Depth]> }[keyof Value & string];

/**
 * Requires a property that no function or definition has, so that the compiler's error shows the parts.
 *
 * It is a lookup, because nothing is assignable to a conditional type of a type parameter. This way a generic helper compiles.
 */
export type Storable<Result> = {
  readonly [unchecked: string]: unknown;
  readonly refused: { readonly 'return plain data, because JSON cannot hold these parts': LostParts<Result> };
}[[LostParts<Result>] extends [never] ? string : 'refused'];
