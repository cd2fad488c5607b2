/**
 * Protobuf schemas, by protobufjs. Values are in ProtoJSON, the standard mapping to JSON, with the fields that have their
 * default value: a handler reads 0, not undefined.
 * Source: the Protocol Buffers guide, "ProtoJSON Format".
 */

import protobuf from 'protobufjs';
import protojson from 'protobufjs/ext/protojson.js';
import { readMessagePath, writeMessagePath } from '../../../../core/events/registry/wire-format.ts';
import { isKeywords } from '../../../../core/events/schemas/schema-document.ts';
import { canonicalJson } from '../../../../core/kit/json-text.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { oldNestingOf } from './old-protobuf.ts';
import { format4Decoders } from './old-records.ts';
import { type Dependency, OTHER_TYPE, type ParsedSchema, type ParseSchema } from './parsed-schema.ts';
import { messagesIn, protobufProblems, withNested } from './protobuf-compatibility.ts';
import { describeFile, normalizeFile, serializeFile } from './protobuf-descriptor.ts';
import { isSerialized, parseFile, textOf } from './protobuf-file.ts';
import { mapOf, nestedIn } from './protobuf-maps.ts';

export const parseProtobuf: ParseSchema = ({ schema }, dependencies) => new ProtobufSchema(schema, dependencies);

/** Finds the nested message that an index of the wire format names. */
type NestedAt = (parent: protobuf.Type, index: number) => protobuf.Type | undefined;

class ProtobufSchema implements ParsedSchema {
  readonly text: string;
  readonly canonical: string;
  readonly normalized: string;
  readonly serialized: string;
  /** The top-level messages. */
  readonly #messages: readonly protobuf.Type[];

  constructor(schema: string, dependencies: readonly Dependency[]) {
    this.text = textOf(schema);
    const file = parseFile(this.text, dependencies);
    const descriptor = describeFile(file);
    this.canonical = canonicalJson(descriptor);
    this.normalized = canonicalJson(normalizeFile(descriptor));
    this.serialized = isSerialized(schema) ? schema : serializeFile(descriptor);
    this.#messages = messagesIn(file.objects);
    const oldAt = oldNestingOf(this.text, this.#messages);
    if (oldAt)
      format4Decoders.set(this, (payload) => this.#decode(payload, (...at) => oldAt(...at) ?? nestedAt(...at)));
  }

  problemsReading(writer: ParsedSchema): readonly string[] {
    return writer instanceof ProtobufSchema ? protobufProblems(this.#messages, writer.#messages) : OTHER_TYPE;
  }

  decode(payload: Buffer): unknown {
    return this.#decode(payload, nestedAt);
  }

  encode(value: unknown, name: string | null = null): Uint8Array {
    const type = this.messageNamed(name);
    // Through JSON, as every event's data goes: a Date becomes the string that a Timestamp takes.
    const message = protojson.fromJson(type, withMapsAsObjects(type, JSON.parse(JSON.stringify(value, exactly))));
    const fault = type.verify(message);
    if (fault !== null) throw new TypeError(fault);
    return Buffer.concat([writeMessagePath(this.#pathOf(type)), type.encode(message).finish()]);
  }

  messageNamed(name: string | null): protobuf.Type {
    const all = this.#messages.flatMap(withNested);
    const type =
      all.find((one) => name === null || one.fullName === `.${name}`) ?? all.find((one) => one.name === name);
    if (type === undefined) throw new TypeError(`the schema has no message ${name ?? 'at all'}`);
    return type;
  }

  outlineOf(name: string | null): unknown {
    const fields = this.messageNamed(name).fieldsArray.map((field) => [field.jsonName, outlineOfField(field)]);
    return { type: 'object', properties: Object.fromEntries(fields) };
  }

  #decode(payload: Buffer, step: NestedAt): unknown {
    const messageAt = ([first = 0, ...inner]: readonly number[]) =>
      inner.reduce((type, index) => type && step(type, index), this.#messages[first]);
    const { path, message } = readMessagePath(payload, (indexes) => messageAt(indexes) !== undefined);
    const type = messageAt(path);
    if (type === undefined) throw new TypeError('the schema has no message');
    return withDefaults(type, protojson.toJson(type, type.decode(message)));
  }

  #pathOf(type: protobuf.Type): readonly number[] {
    const { parent } = type;
    if (!(parent instanceof protobuf.Type)) return [this.#messages.indexOf(type)];
    return [...this.#pathOf(parent), nestedIn(parent).indexOf(type)];
  }
}

/**
 * Nobody writes an entry. Its index comes from a client that counts entries at other places, as Java does for a schema that
 * says `map<…>`. Such a client can only mean the sole nested message; among several, we don't guess.
 */
function nestedAt(parent: protobuf.Type, index: number): protobuf.Type | undefined {
  const found = nestedIn(parent)[index];
  if (found === undefined || mapOf(found) === undefined) return found;
  const [only, ...more] = messagesIn(parent.nestedArray);
  return more.length === 0 ? only : undefined;
}

function outlineOfField({ type, resolvedType, repeated, map }: protobuf.Field): unknown {
  if (resolvedType?.fullName === '.google.protobuf.Timestamp' && !repeated && !map)
    return { type: 'string', format: 'date-time' };
  if (repeated || map || resolvedType instanceof protobuf.Type) return { type: 'object' };
  if (resolvedType instanceof protobuf.Enum || type === 'string' || type === 'bytes') return { type: 'string' };
  return { type: type === 'bool' ? 'boolean' : type === 'float' || type === 'double' ? 'number' : 'integer' };
}

function exactly(_: string, value: unknown): unknown {
  return typeof value === 'bigint' || (typeof value === 'number' && !Number.isFinite(value)) ? String(value) : value;
}

/** A program may publish a map as a list of `{ key, value }`, as a schema from Java spells it. Changes the JSON, and returns it. */
function withMapsAsObjects(type: protobuf.Type, json: unknown): unknown {
  if (!isKeywords(json) || type.fullName.startsWith('.google.protobuf.')) return json;
  for (const { name, jsonName, map, repeated, resolvedType } of type.fieldsArray) {
    const key = Object.hasOwn(json, name) ? name : jsonName;
    const given = json[key];
    if (map && Array.isArray(given) && given.every((one) => isKeywords(one) && 'key' in one && 'value' in one)) {
      Object.assign(json, { [key]: Object.fromEntries(given.map((one) => [one.key, one.value])) });
    }
    if (!(resolvedType instanceof protobuf.Type)) continue;
    for (const one of map || repeated ? Object.values(json[key] ?? {}) : [given]) withMapsAsObjects(resolvedType, one);
  }
  return json;
}

/** Adds the fields that ProtoJSON leaves out because they are empty or zero. Fields that can be absent stay absent. */
function withDefaults(type: protobuf.Type, json: unknown): unknown {
  if (!isKeywords(json)) return json;
  if (type.fullName === '.google.protobuf.Any' && typeof json['@type'] === 'string' && !('@value' in json)) {
    const content = type.root.lookupType(json['@type'].replace(/^.*\//, ''));
    const isAny = content.fullName === type.fullName;
    return {
      '@type': json['@type'],
      ...(isAny ? { value: withDefaults(type, json.value) } : propertiesOf(withDefaults(content, json))),
    };
  }
  if (type.fullName.startsWith('.google.protobuf.')) return json;
  const known = type.fieldsArray.flatMap((field) => {
    const { jsonName, resolvedType, map, repeated } = field;
    const inner = (one: unknown) => (resolvedType instanceof protobuf.Type ? withDefaults(resolvedType, one) : one);
    const value = Object.hasOwn(json, jsonName) ? json[jsonName] : undefined;
    if (repeated) return [[jsonName, Array.isArray(value) ? value.map(inner) : []]];
    if (map)
      return [[jsonName, Object.fromEntries(Object.entries(value ?? {}).map(([key, one]) => [key, inner(one)]))]];
    if (value !== undefined) return [[jsonName, inner(value)]];
    return field.hasPresence || resolvedType instanceof protobuf.Type ? [] : [[jsonName, zeroOf(field)]];
  });
  return {
    ...Object.fromEntries(known),
    ...Object.fromEntries(Object.entries(json).filter(([key]) => key[0] === '[')),
  };
}

function zeroOf({ type, resolvedType }: protobuf.Field): unknown {
  if (resolvedType instanceof protobuf.Enum) return resolvedType.valuesById[0];
  return type === 'bool' ? false : type === 'string' || type === 'bytes' ? '' : type.endsWith('64') ? '0' : 0;
}
