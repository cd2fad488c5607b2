/**
 * Structs in bytes: the fields of a version in their order, then, in flexible versions, the tagged ones. A table of fields is compiled
 * once for each version, into the steps that this version has.
 *
 * Tagged fields (KIP-482): how many, then for each its tag, its size and its bytes. Unknown tags are skipped on reading, and a value
 * that is the default is left out on writing.
 */
import { type FrameReader, KafkaFormatError } from './frame-reader.ts';
import { FrameWriter } from './frame-writer.ts';

/** A message version, and whether the value is nullable in it. */
export interface Form {
  readonly version: number;
  readonly isFlexible: boolean;
  readonly isNullable: boolean;
}

/** A field's encoding in one version. The tables' types ensure that `write` gets a value that it can write. */
export interface Codec<Written = never> {
  readonly read: (input: FrameReader) => unknown;
  readonly write: (output: FrameWriter, value: Written) => void;
}

/** An inclusive range of versions. */
export type Versions = readonly [lowest: number, highest: number];

export interface FieldTraits {
  readonly codec: (form: Form) => Codec;
  /** The default, for versions that lack the field and writers that omit it. */
  readonly otherwise: unknown;
  readonly versions: Versions;
  readonly nullableIn: Versions | null;
  /** Null if it is not a tagged field. */
  readonly tagId: number | null;
}

type Struct = Record<string, unknown>;

interface Step {
  readonly name: string;
  readonly otherwise: unknown;
  readonly write: Codec['write'];
}

interface TaggedStep {
  readonly name: string;
  readonly tagId: number;
  readonly codec: Codec;
  /** The default as it would be written. */
  readonly otherwiseBytes: Uint8Array;
}

/** Where null is possible, a byte in front of the struct tells it. */
export function structCodec(fields: Readonly<Record<string, FieldTraits>>, form: Form): Codec<Struct | null> {
  const names = Object.keys(fields);
  const reads: Codec['read'][] = [];
  const plain: Step[] = [];
  const tagged: TaggedStep[] = [];
  for (const [name, field] of Object.entries(fields)) {
    const { otherwise, tagId } = field;
    const codec = codecIn(field, form);
    // All fields are set in the same order in every version, so that all structs of a table share one hidden class.
    reads.push(codec === null || tagId !== null ? () => otherwise : codec.read);
    if (codec === null) continue;
    if (tagId === null) plain.push({ name, otherwise, write: codec.write });
    else tagged.push({ name, tagId, codec, otherwiseBytes: bytesOf(codec, otherwise) });
  }

  return {
    read(input) {
      if (form.isNullable && input.int8() < 0) return null;
      const struct: Struct = {};
      let index = 0;
      try {
        // By index, which takes half the time of a loop over pairs.
        for (; index < names.length; index++) struct[names[index] as string] = reads[index]?.(input);
      } catch (error) {
        throw inside(names[index], error);
      }
      if (form.isFlexible) readTagged(input, tagged, struct);
      return struct;
    },
    write(output, struct) {
      if (form.isNullable) output.int8(struct === null ? -1 : 1);
      if (struct === null) return;
      let index = 0;
      try {
        for (; index < plain.length; index++) {
          const { name, otherwise, write } = plain[index] as Step;
          const value = struct[name];
          write(output, (value === undefined ? otherwise : value) as never);
        }
      } catch (error) {
        throw inside(plain[index]?.name, error);
      }
      if (form.isFlexible) writeTagged(output, tagged, struct);
    },
  };
}

/** The same error, which also names the place. */
export function inside(place: string | undefined, error: unknown): unknown {
  if (error instanceof KafkaFormatError) return new KafkaFormatError(`${place}: ${error.message}`);
  return error instanceof RangeError ? new RangeError(`${place}: ${error.message}`) : error;
}

function codecIn({ codec, versions, nullableIn }: FieldTraits, { version, isFlexible }: Form): Codec | null {
  if (!isWithin(version, versions)) return null;
  return codec({ version, isFlexible, isNullable: nullableIn !== null && isWithin(version, nullableIn) });
}

export function isWithin(version: number, [lowest, highest]: Versions): boolean {
  return version >= lowest && version <= highest;
}

function readTagged(input: FrameReader, fields: readonly TaggedStep[], struct: Struct): void {
  for (let count = input.varint(); count > 0; count--) {
    const tag = input.varint();
    const outer = input.enter(input.varint());
    const field = fields.find(({ tagId }) => tagId === tag);
    if (field !== undefined) struct[field.name] = field.codec.read(input);
    input.leave(outer);
  }
}

function writeTagged(output: FrameWriter, fields: readonly TaggedStep[], struct: Struct): void {
  const countAt = output.position;
  output.int8(0);
  let count = 0;
  for (const { name, codec, tagId, otherwiseBytes } of fields) {
    const value = struct[name];
    if (value === undefined) continue;
    const start = output.position;
    output.varint(tagId);
    const valueAt = output.position;
    codec.write(output, value as never);
    if (output.isSince(valueAt, otherwiseBytes)) {
      output.position = start;
    } else {
      output.prefixSize(valueAt);
      count += 1;
    }
  }
  // No table has so many that the count would take a second byte.
  output.patch(countAt, count);
}

function bytesOf(codec: Codec, value: unknown): Uint8Array {
  const output = new FrameWriter();
  codec.write(output, value as never);
  return output.finish();
}
