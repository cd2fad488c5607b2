/**
 * The types of fields in the tables of Kafka's messages (messages/), with versions and defaults. The TypeScript types
 * of the messages are inferred from the tables, so that each fact is stated once; for all of them together that takes
 * the compiler about half a second.
 *
 *     partitions: array({ index: int32, errorCode, leaderEpoch: int32.or(-1).since(7) })
 *
 * A message that was read has every field. On writing you may leave out those that have a default here, and those that some versions
 * lack.
 *
 * Source: KIP-482; the types of Apache Kafka's MessageDataGenerator.
 */
import { type FrameReader, KafkaFormatError } from './frame-reader.ts';
import { type FrameWriter, stringSize } from './frame-writer.ts';
import { type Codec, type FieldTraits, type Form, structCodec, type Versions } from './struct-codec.ts';

/** A field that is read as `Read` and written from `Written`. If `Needed`, a writer must provide it. */
export class Field<Read, Written = Read, Needed extends boolean = true> implements FieldTraits {
  // Type-level only: message types look up the field's type here.
  declare readonly written: Written;
  declare readonly needed: Needed;

  readonly codec: (form: Form) => Codec;
  readonly otherwise: Read;
  readonly versions: Versions;
  readonly nullableIn: Versions | null;
  readonly tagId: number | null;

  constructor({
    codec,
    otherwise,
    versions = [0, Infinity],
    nullableIn = null,
    tagId = null,
  }: Pick<FieldTraits, 'codec'> & Partial<FieldTraits> & { readonly otherwise: Read }) {
    this.codec = codec;
    this.otherwise = otherwise;
    this.versions = versions;
    this.nullableIn = nullableIn;
    this.tagId = tagId;
  }

  /** With a default. */
  or(otherwise: Read): Field<Read, Written, false> {
    return new Field({ ...this, otherwise });
  }

  /** With the type's own default, such as 0 or an empty array. */
  optional(): Field<Read, Written, false> {
    return new Field(this);
  }

  nullable(lowest = 0, highest = Infinity): Field<Read | null, Written | null, Needed> {
    return new Field({ ...this, nullableIn: [lowest, highest] });
  }

  /** Nullable, and null by default. */
  orNull(): Field<Read | null, Written | null, false> {
    return this.nullable().or(null);
  }

  /** The field exists only from version `lowest` on. */
  since(lowest: number, highest = Infinity): Field<Read, Written, false> {
    return new Field({ ...this, versions: [lowest, highest] });
  }

  until(highest: number): Field<Read, Written, false> {
    return this.since(0, highest);
  }

  /** Makes it a tagged field: written after the others, and only if it differs from its default. */
  tag(tagId: number): Field<Read, Written, false> {
    return new Field({ ...this, tagId });
  }
}

export type Fields = Readonly<Record<string, Field<unknown, unknown, boolean>>>;

/** A struct as it is read. `& {}` makes the compiler show the fields themselves in its messages. */
export type ReadOf<Shape extends Fields> = { readonly [Name in keyof Shape]: Shape[Name]['otherwise'] } & {};

/** A struct as it may be written. */
export type WrittenOf<Shape extends Fields> = Merged<
  {
    readonly [Name in keyof Shape as Shape[Name]['needed'] extends true ? Name : never]: Shape[Name]['written'];
  } & {
    readonly [Name in keyof Shape as Shape[Name]['needed'] extends true ? never : Name]?:
      | Shape[Name]['written']
      | undefined;
  }
>;

type Merged<Parts> = { [Name in keyof Parts]: Parts[Name] } & {};

export const bool = fixed(false, {
  read: (input) => input.int8() !== 0,
  write: (output, value: boolean) => output.int8(value ? 1 : 0),
});
export const int8 = fixed(0, {
  read: (input) => input.int8(),
  write: (output, value: number) => output.int8(value),
});
export const int16 = fixed(0, {
  read: (input) => input.int16(),
  write: (output, value: number) => output.int16(value),
});
export const int32 = fixed(0, {
  read: (input) => input.int32(),
  write: (output, value: number) => output.int32(value),
});
/** Numbers up to 2^53 - 1, and `INT64_MAX`. */
export const int64 = fixed(0, {
  read: (input) => input.int64(),
  write: (output, value: number) => output.int64(value),
});
/** Stands for no id, in 22 characters of base64url like every other. */
export const NO_ID = 'AAAAAAAAAAAAAAAAAAAAAA';
export const uuid = fixed(NO_ID, {
  read: (input) => input.uuid(),
  write: (output, value: string) => output.uuid(value),
});

export const string = sized<string, string>('', 'int16', () => ({
  sizeOf: stringSize,
  read: (input, size) => input.string(size),
  write: (output, value, size) => output.string(value, size),
}));

const NO_BYTES = Buffer.alloc(0);

/** Read as a copy, which may be kept when the frame is gone. */
export const bytes = sized<Buffer, Uint8Array>(NO_BYTES, 'int32', () => ({
  sizeOf: (value) => value.length,
  read: (input, size) => Buffer.from(input.view(size)),
  write: (output, value) => output.bytes(value),
}));

/** Record batches: read as a view of the frame, written from one buffer or several. */
export const records = sized<Buffer, Uint8Array | readonly Uint8Array[]>(NO_BYTES, 'int32', () => ({
  sizeOf: (value) =>
    value instanceof Uint8Array ? value.length : value.reduce((size, batch) => size + batch.length, 0),
  read: (input, size) => input.view(size),
  write: (output, value) => {
    if (value instanceof Uint8Array) output.view(value);
    else for (const batch of value) output.view(batch);
  },
}));

export const errorCode = int16.optional();
/** How long a client should wait before its next request. */
export const throttleTimeMs = int32.optional();
/** A bit for each operation that the client may perform; the default says that it did not ask. */
export const authorizedOperations = int32.or(-(2 ** 31));

export function struct<Shape extends Fields>(fields: Shape): Field<ReadOf<Shape>, WrittenOf<Shape>> {
  const otherwise = Object.fromEntries(Object.entries(fields).map(([name, field]) => [name, field.otherwise]));
  return new Field({ codec: (form) => structCodec(fields, form), otherwise: otherwise as ReadOf<Shape> });
}

/** An array of structs or single values. */
export function array<Shape extends Fields>(
  fields: Shape,
): Field<readonly ReadOf<Shape>[], readonly WrittenOf<Shape>[]>;
export function array<Value>(element: Field<Value>): Field<readonly Value[]>;
export function array(of: Fields | Field<unknown>): Field<readonly unknown[]> {
  const element = of instanceof Field ? of : struct(of);
  return sized<readonly unknown[], readonly unknown[]>([], 'int32', (form) => {
    const { read, write } = element.codec({ ...form, isNullable: false });
    return {
      sizeOf: (values) => values.length,
      read(input, count) {
        input.expectElements(count);
        const values: unknown[] = [];
        for (let left = count; left > 0; left--) values.push(read(input));
        return values;
      },
      write(output, values) {
        for (const value of values) write(output, value as never);
      },
    };
  });
}

/** The same bytes in every version, and never null. */
function fixed<Value>(otherwise: Value, codec: Codec<Value>): Field<Value> {
  return new Field({ codec: () => codec, otherwise });
}

interface Sized<Read, Written> {
  readonly sizeOf: (value: Written) => number;
  readonly read: (input: FrameReader, size: number) => Read;
  readonly write: (output: FrameWriter, value: Written, size: number) => void;
}

/**
 * A value with a length or count prefix, where -1 means null.
 * @param plain  the type of that number in versions that are not flexible
 */
function sized<Read, Written>(
  otherwise: Read,
  plain: 'int16' | 'int32',
  typeIn: (form: Form) => Sized<Read, Written>,
): Field<Read, Written> {
  const codec = (form: Form): Codec<Written | null> => {
    const { sizeOf, read, write } = typeIn(form);
    const prefix = form.isFlexible ? 'compact' : plain;
    return {
      read(input) {
        const size = input.size(prefix);
        if (size >= 0) return read(input, size);
        if (form.isNullable) return null;
        throw new KafkaFormatError(`null before byte ${input.position}, where a value belongs`);
      },
      write(output, value) {
        if (value === null && !form.isNullable) throw new RangeError('null where a value belongs');
        const size = value === null ? -1 : sizeOf(value);
        output.size(size, prefix);
        if (value !== null) write(output, value, size);
      },
    };
  };
  return new Field({ codec, otherwise });
}
