/**
 * Protobuf schemas, by protobufjs. Values are in ProtoJSON, the standard mapping to JSON, with the fields that have their
 * default value: a handler reads 0, not undefined.
 * Source: the Protocol Buffers guide, "ProtoJSON Format".
 */

import protobuf from 'protobufjs';
import protojson from 'protobufjs/ext/protojson.js';
import { readMessagePath, writeMessagePath } from '../../../../core/events/registry/wire-format.ts';
import { isKeywords } from '../../../../core/events/schemas/schema-document.ts';
import { canonicalJson } from '../../../../core/events/schemas/schema-facts.ts';
import { type Dependency, OTHER_TYPE, type ParsedSchema, type ParseSchema } from './parsed-schema.ts';
import { protobufProblems, withNested } from './protobuf-compatibility.ts';
import { describeFile, deserializeFile, type ProtoFile, serializeFile } from './protobuf-descriptor.ts';
import { builtInFile } from './protobuf-imports.ts';
import { printFile } from './protobuf-text.ts';

export const parseProtobuf: ParseSchema = ({ schema }, dependencies) => new ProtobufSchema(schema, dependencies);

class ProtobufSchema implements ParsedSchema {
  readonly text: string;
  readonly canonical: string;
  readonly serialized: string;
  /** The top-level messages. */
  readonly #messages: readonly protobuf.Type[];

  constructor(schema: string, dependencies: readonly Dependency[]) {
    this.text = textOf(schema);
    const file = parseFile(this.text, dependencies);
    const descriptor = describeFile(file);
    this.canonical = canonicalJson(descriptor);
    this.serialized = isSerialized(schema) ? schema : serializeFile(descriptor);
    this.#messages = messagesIn(file.objects);
  }

  problemsReading(writer: ParsedSchema): readonly string[] {
    return writer instanceof ProtobufSchema ? protobufProblems(this.#messages, writer.#messages) : OTHER_TYPE;
  }

  decode(payload: Buffer): unknown {
    const { path, message } = readMessagePath(payload, (indexes) => this.#messageAt(indexes) !== undefined);
    const type = this.#messageAt(path);
    if (type === undefined) throw new TypeError('the schema has no message');
    return withDefaults(type, protojson.toJson(type, type.decode(message)));
  }

  encode(value: unknown, name: string | null = null): Uint8Array {
    const type = this.messageNamed(name);
    // Through JSON, as every event's data goes: a Date becomes the string that a Timestamp takes.
    const message = protojson.fromJson(type, JSON.parse(JSON.stringify(value, exactly)));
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

  #messageAt(path: readonly number[]): protobuf.Type | undefined {
    const [first = 0, ...inner] = path;
    return inner.reduce((type, at) => messagesIn(type?.nestedArray ?? [])[at], this.#messages[first]);
  }

  #pathOf(type: protobuf.Type): readonly number[] {
    const { parent } = type;
    if (!(parent instanceof protobuf.Type)) return [this.#messages.indexOf(type)];
    return [...this.#pathOf(parent), messagesIn(parent.nestedArray).indexOf(type)];
  }
}

function exactly(_: string, value: unknown): unknown {
  return typeof value === 'bigint' || (typeof value === 'number' && !Number.isFinite(value)) ? String(value) : value;
}

/** No `.proto` file is without spaces, semicolons and braces. */
function isSerialized(schema: string): boolean {
  return /^[A-Za-z0-9+/]+=*$/.test(schema);
}

function textOf(schema: string): string {
  return isSerialized(schema) ? printFile(deserializeFile(schema)) : schema.replace(/\r\n?/g, '\n');
}

function messagesIn(objects: readonly protobuf.ReflectionObject[]): readonly protobuf.Type[] {
  return objects.filter((one) => one instanceof protobuf.Type);
}

/** Imports come from the references and the built-in files, never from the disk. */
function parseFile(text: string, dependencies: readonly Dependency[]): ProtoFile {
  const root = new protobuf.Root();
  const parse = (source: string) => {
    const { package: name, imports = [], weakImports = [] } = protobuf.parse(source, root, { keepCase: true });
    return { package: name, imports: [...imports, ...weakImports] };
  };
  const head = parse(text);
  const { nestedArray, options } = head.package === undefined ? root : root.define(head.package);
  const file = { text, ...head, objects: [...nestedArray], options: { ...options } };
  const wanted = new Set(head.imports);
  for (const name of wanted) {
    const source = builtInFile(name) ?? dependencies.find((one) => one.name === name)?.schema;
    if (source === undefined) throw new Error(`it imports ${name}, but has no reference of that name`);
    if (typeof source !== 'string') root.addJSON(source.nested ?? {});
    else for (const inner of parse(textOf(source)).imports) wanted.add(inner);
  }
  root.resolveAll();
  return file;
}

/** Adds the fields that ProtoJSON leaves out because they are empty or zero. Fields that can be absent stay absent. */
function withDefaults(type: protobuf.Type, json: unknown): unknown {
  if (!isKeywords(json) || type.fullName.startsWith('.google.protobuf.')) return json;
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
