/**
 * Whether one Protobuf schema can read what another wrote. Fields are matched by number, messages by name.
 * Sources: the Protocol Buffers guide, "Updating A Message Type"; Confluent's documentation, "Schema Evolution".
 */

import protobuf from 'protobufjs';
import { mapOf } from './protobuf-maps.ts';

/** Types that share an encoding, by the first of them. */
const SAME_ENCODING: Readonly<Record<string, string>> = {
  uint32: 'int32',
  int64: 'int32',
  uint64: 'int32',
  bool: 'int32',
  sint64: 'sint32',
  sfixed32: 'fixed32',
  sfixed64: 'fixed64',
  bytes: 'string',
};

/** @param reader  the top-level messages of a schema; `writer` too */
export function protobufProblems(
  reader: readonly protobuf.Type[],
  writer: readonly protobuf.Type[],
): readonly string[] {
  const problems: string[] = [];
  const read = new Map(reader.flatMap(withNested).map((type) => [type.fullName, type]));
  // A Map also iterates over what is added meanwhile: the imported messages that fields lead to.
  const pairs = new Map(writer.flatMap(withNested).map((type) => [type, read.get(type.fullName)]));
  for (const [wrote, reads] of pairs) {
    if (reads === undefined) {
      problems.push(`the message ${nameOf(wrote)} is missing`);
      continue;
    }
    problems.push(...fieldProblems(reads, wrote), ...oneofProblems(reads, wrote));
    for (const { id, resolvedType: inner } of wrote.fieldsArray) {
      const other = reads.fieldsById[id]?.resolvedType;
      const isPair =
        inner instanceof protobuf.Type && other instanceof protobuf.Type && inner.fullName === other.fullName;
      if (isPair && !pairs.has(inner)) pairs.set(inner, other);
    }
  }
  return problems;
}

/** Without the entry types of maps. */
export function messagesIn(objects: readonly protobuf.ReflectionObject[]): readonly protobuf.Type[] {
  return objects.filter((one) => one instanceof protobuf.Type).filter((one) => mapOf(one) === undefined);
}

export function withNested(type: protobuf.Type): readonly protobuf.Type[] {
  return [type, ...messagesIn(type.nestedArray).flatMap(withNested)];
}

function* fieldProblems(reader: protobuf.Type, writer: protobuf.Type): Iterable<string> {
  for (const field of reader.fieldsArray) {
    if (field.required && writer.fieldsById[field.id]?.required !== true)
      yield `${nameOf(field)} is required, and may be missing`;
  }
  for (const wrote of writer.fieldsArray) {
    const reads = reader.fieldsById[wrote.id];
    if (reads === undefined) {
      if (wrote.required) yield `the required field ${nameOf(wrote)} is missing`;
      continue;
    }
    // Numbers in a list are packed, and so look different from a single one.
    const isDelimited = wrote.resolvedType instanceof protobuf.Type || encodingOf(wrote) === 'string';
    if (encodingOf(reads) !== encodingOf(wrote) || (reads.repeated !== wrote.repeated && !isDelimited)) {
      yield `${nameOf(reads)} (field ${reads.id}): ${typeText(wrote)} cannot be read as ${typeText(reads)}`;
    }
  }
}

/** A reader keeps only one field of a oneof, and cannot tell an unknown one from none. */
function* oneofProblems(reader: protobuf.Type, writer: protobuf.Type): Iterable<string> {
  for (const oneof of reader.oneofsArray) {
    const wrote = oneof.fieldsArray.flatMap(({ id }) => writer.fieldsById[id] ?? []);
    if (new Set(wrote.map((field) => field.partOf ?? field)).size > 1) {
      yield `the oneof ${nameOf(oneof)} has fields that could be set together: ${wrote.map(({ name }) => name).join(', ')}`;
    }
    const before = writer.oneofsArray.find(({ name }) => name === oneof.name);
    for (const field of before?.fieldsArray ?? []) {
      if (!oneof.fieldsArray.some(({ id }) => id === field.id))
        yield `the oneof ${nameOf(oneof)} lacks the field ${field.name}`;
    }
  }
}

function encodingOf(field: protobuf.Field): string {
  const { type, resolvedType } = field;
  const same = (scalar: string): string => SAME_ENCODING[scalar] ?? scalar;
  const value = resolvedType instanceof protobuf.Enum ? 'int32' : (resolvedType?.fullName ?? same(type));
  if (field instanceof protobuf.MapField) return `map ${same(field.keyType)} ${value}`;
  return field.delimited ? `group ${value}` : value;
}

function typeText(field: protobuf.Field): string {
  const type = field.resolvedType === null ? field.type : nameOf(field.resolvedType);
  return field instanceof protobuf.MapField
    ? `map<${field.keyType}, ${type}>`
    : `${field.repeated ? 'repeated ' : ''}${type}`;
}

function nameOf({ fullName }: protobuf.ReflectionObject): string {
  return fullName.slice(1);
}
