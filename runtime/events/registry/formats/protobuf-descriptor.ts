/**
 * Describes a parsed `.proto` file as a FileDescriptorProto, the form in which Confluent's Python, Go, .NET and JavaScript
 * clients exchange schemas. protobufjs has `toDescriptor`, but forgets files, and misnames the entries of maps.
 * Source: google/protobuf/descriptor.proto.
 */

import protobuf from 'protobufjs';
import descriptors from 'protobufjs/ext/descriptor.js';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { camelCase, entryName, mapOf, withoutComments } from './protobuf-maps.ts';

const { Enum, Field, MapField, Service, Type } = protobuf;

export type Options = Readonly<Record<string, unknown>>;
interface Named {
  readonly name: string;
  readonly options?: Options | undefined;
}
export interface Range {
  readonly start: number;
  readonly end: number;
}
export interface Reservations {
  readonly reservedRange: readonly Range[];
  readonly reservedName: readonly string[];
}

export interface FieldDescriptor extends Named {
  readonly number: number;
  readonly label: number;
  readonly type: number;
  readonly typeName?: string | undefined;
  readonly extendee?: string | undefined;
  readonly defaultValue?: string | undefined;
  readonly oneofIndex?: number | undefined;
  readonly jsonName?: string | undefined;
  readonly proto3Optional?: boolean | undefined;
}

export interface EnumDescriptor extends Named, Reservations {
  readonly value: readonly (Named & { readonly number: number })[];
}

export interface MessageDescriptor extends Named, Reservations {
  readonly field: readonly FieldDescriptor[];
  readonly extension: readonly FieldDescriptor[];
  readonly nestedType: readonly MessageDescriptor[];
  readonly enumType: readonly EnumDescriptor[];
  readonly extensionRange: readonly Range[];
  readonly oneofDecl: readonly Named[];
}

interface MethodDescriptor extends Named {
  readonly inputType: string;
  readonly outputType: string;
  readonly clientStreaming?: boolean | undefined;
  readonly serverStreaming?: boolean | undefined;
}

export interface FileDescriptor extends Named {
  readonly package?: string | undefined;
  readonly syntax?: string | undefined;
  readonly edition?: number | undefined;
  readonly dependency: readonly string[];
  readonly publicDependency: readonly number[];
  readonly messageType: readonly MessageDescriptor[];
  readonly enumType: readonly EnumDescriptor[];
  readonly extension: readonly FieldDescriptor[];
  readonly service: readonly (Named & { readonly method: readonly MethodDescriptor[] })[];
}

/** By `FieldDescriptorProto.Type`, which starts at 1. */
export const FIELD_TYPES =
  ' double float int64 uint64 int32 fixed64 fixed32 bool string group message bytes uint32 enum sfixed32 sfixed64 sint32 sint64'.split(
    ' ',
  );
export const LABELS = { optional: 1, required: 2, repeated: 3 } as const;
export const EDITIONS: Readonly<Record<string, number>> = { 2023: 1000, 2024: 1001 };

/** One file of a root that has its imports too. */
export interface ProtoFile {
  readonly text: string;
  readonly package: string | undefined;
  readonly imports: readonly string[];
  readonly options: Options | undefined;
  /** What it defines at the top level, in order. */
  readonly objects: readonly protobuf.ReflectionObject[];
}

export function describeFile(file: ProtoFile): FileDescriptor {
  const { objects, imports } = file;
  const code = withoutComments(file.text);
  const [, syntax = 'proto2'] = /\b(?:syntax|edition)\s*=\s*["'](\w+)/.exec(code) ?? [];
  const open = [...code.matchAll(/\bimport\s+public\s*["']([^"']+)/g)].map(([, name = '']) => imports.indexOf(name));
  return {
    name: 'default',
    package: file.package,
    ...(syntax in EDITIONS ? { syntax: 'editions', edition: EDITIONS[syntax] } : { syntax }),
    dependency: imports,
    publicDependency: open,
    options: optionsOf(file),
    messageType: objects.filter((one) => one instanceof Type).map(describeMessage),
    enumType: objects.filter((one) => one instanceof Enum).map(describeEnum),
    extension: objects.filter((one) => one instanceof Field).map((field) => describeField(field)),
    service: objects.filter((one) => one instanceof Service).map(describeService),
  };
}

/** Sorts what Confluent's `normalize` sorts. Messages keep their order, because records name them by index. */
export function normalizeFile(file: FileDescriptor): FileDescriptor {
  const dependency = [...new Set(file.dependency)].sort();
  const open = file.publicDependency.map((at) => file.dependency[at]);
  return {
    ...file,
    dependency,
    publicDependency: dependency.flatMap((name, at) => (open.includes(name) ? at : [])),
    messageType: file.messageType.map(normalizeMessage),
    enumType: file.enumType.map(normalizeEnum),
    extension: byNumber(file.extension),
  };
}

export function isEntry({ options }: MessageDescriptor): boolean {
  return options?.mapEntry === true;
}

function normalizeMessage(message: MessageDescriptor): MessageDescriptor {
  const fields = byNumber(message.field);
  const oneofs = [...new Set(fields.flatMap(({ oneofIndex }) => oneofIndex ?? []))];
  const nested = message.nestedType.map(normalizeMessage);
  const entries = nested.filter(isEntry).sort((a, b) => (a.name < b.name ? -1 : 1));
  const messages = nested.filter((one) => !isEntry(one));
  return {
    ...message,
    ...normalizeReservations(message),
    field: fields.map((one) =>
      one.oneofIndex === undefined ? one : { ...one, oneofIndex: oneofs.indexOf(one.oneofIndex) },
    ),
    oneofDecl: oneofs.flatMap((at) => message.oneofDecl[at] ?? []),
    // With several nested messages, the places of the entries decide which one an index names.
    nestedType:
      messages.length > 1 ? nested.map((one) => (isEntry(one) && entries.shift()) || one) : [...messages, ...entries],
    enumType: message.enumType.map(normalizeEnum),
    extension: byNumber(message.extension),
    extensionRange: byStart(message.extensionRange),
  };
}

function normalizeEnum(type: EnumDescriptor): EnumDescriptor {
  return { ...type, ...normalizeReservations(type), value: byNumber(type.value) };
}

function normalizeReservations({ reservedRange, reservedName }: Reservations): Reservations {
  return { reservedRange: byStart(reservedRange), reservedName: reservedName.toSorted() };
}

function byNumber<Item extends Named & { readonly number: number }>(items: readonly Item[]): readonly Item[] {
  return items.toSorted((a, b) => a.number - b.number || (a.name < b.name ? -1 : 1));
}

function byStart(ranges: readonly Range[]): readonly Range[] {
  return ranges.toSorted((a, b) => a.start - b.start);
}

export function serializeFile(file: FileDescriptor): string {
  const { FileDescriptorProto } = descriptors;
  return Buffer.from(FileDescriptorProto.encode(FileDescriptorProto.fromObject(file)).finish()).toString('base64');
}

/** @throws Error for bytes that are not a descriptor */
export function deserializeFile(base64: string): FileDescriptor {
  const { FileDescriptorProto } = descriptors;
  const message = FileDescriptorProto.decode(Buffer.from(base64, 'base64'));
  return FileDescriptorProto.toObject(message, { arrays: true }) as FileDescriptor;
}

function describeMessage(type: protobuf.Type): MessageDescriptor {
  const fields = type.fieldsArray.filter(({ declaringField }) => declaringField === null);
  // The synthetic oneofs of `optional` fields must come last.
  const oneofs = type.oneofsArray.toSorted((a, b) => Number(a.isProto3Optional) - Number(b.isProto3Optional));
  const { nestedArray } = type;
  return {
    name: type.name,
    options: optionsOf(type),
    field: fields.map((field) =>
      describeField(field, field.partOf === null ? undefined : oneofs.indexOf(field.partOf)),
    ),
    oneofDecl: oneofs.map(({ name }) => ({ name })),
    nestedType: nestedArray
      .filter((one) => one instanceof Type)
      .map((nested) => {
        const map = mapOf(nested);
        return map === undefined ? describeMessage(nested) : describeEntry(map);
      }),
    enumType: nestedArray.filter((one) => one instanceof Enum).map(describeEnum),
    extension: nestedArray.filter((one) => one instanceof Field).map((field) => describeField(field)),
    extensionRange: (type.extensions ?? []).map(([start = 0, last = 0]) => ({ start, end: last + 1 })),
    ...reservationsOf(type, 1),
  };
}

function describeField(field: protobuf.Field, oneofIndex?: number): FieldDescriptor {
  const { name, options } = field;
  const isMap = field instanceof MapField;
  const isRequired = 'rule' in field && field.rule === 'required';
  return {
    name,
    number: field.id,
    label: isMap || field.repeated ? LABELS.repeated : isRequired ? LABELS.required : LABELS.optional,
    ...(isMap
      ? { type: FIELD_TYPES.indexOf('message'), typeName: `${field.parent?.fullName}.${entryName(field)}` }
      : typeOf(field)),
    extendee: field.extensionField?.parent?.fullName,
    defaultValue:
      options?.default === undefined ? undefined : String(options.default).replace(/^(-?)Infinity$/, '$1inf'),
    oneofIndex,
    jsonName: field.jsonName,
    proto3Optional: options?.proto3_optional,
    options: optionsOf(field),
  };
}

function typeOf({ type, resolvedType }: protobuf.FieldBase): Pick<FieldDescriptor, 'type' | 'typeName'> {
  if (resolvedType === null) return { type: FIELD_TYPES.indexOf(type) };
  const kind =
    resolvedType instanceof Enum ? 'enum' : 'group' in resolvedType && resolvedType.group ? 'group' : 'message';
  return { type: FIELD_TYPES.indexOf(kind), typeName: resolvedType.fullName };
}

function describeEntry(map: protobuf.MapField): MessageDescriptor {
  const field = [
    { name: 'key', jsonName: 'key', number: 1, label: LABELS.optional, type: FIELD_TYPES.indexOf(map.keyType) },
    { name: 'value', jsonName: 'value', number: 2, label: LABELS.optional, ...typeOf(map) },
  ];
  return { ...describeMessage(new Type(entryName(map))), field, options: { mapEntry: true } };
}

function describeEnum(type: protobuf.Enum): EnumDescriptor {
  const value = Object.entries(type.values).map(([name, number]) => {
    return { name, number, options: optionsOf({ options: type.valuesOptions?.[name] }) };
  });
  return { name: type.name, value, options: optionsOf(type), ...reservationsOf(type, 0) };
}

function describeService(service: protobuf.Service): FileDescriptor['service'][number] {
  const method = service.methodsArray.map((one) => ({
    name: one.name,
    inputType: one.resolvedRequestType?.fullName ?? one.requestType,
    outputType: one.resolvedResponseType?.fullName ?? one.responseType,
    clientStreaming: one.requestStream,
    serverStreaming: one.responseStream,
  }));
  return { name: service.name, method };
}

/** @param beyond  1 where a range ends after its last number */
function reservationsOf({ reserved = [] }: protobuf.Type | protobuf.Enum, beyond: 0 | 1): Reservations {
  const ranges = reserved.filter((one) => typeof one !== 'string');
  return {
    reservedName: reserved.filter((one) => typeof one === 'string'),
    reservedRange: ranges.map(([start = 0, last = 0]) => ({ start, end: last + beyond })),
  };
}

/** Custom options keep their parentheses: they make two schemas differ, but are not serialized. */
function optionsOf({ options }: { readonly options?: Options | undefined }): Options | undefined {
  const nested: Record<string, unknown> = {};
  for (const [key, value] of Object.entries(options ?? {})) {
    if (['default', 'json_name', 'proto3_optional'].includes(key)) continue;
    nested[key.includes('(') ? key : camelCase(key)] =
      key === 'features' ? optionsOf({ options: propertiesOf(value) }) : value;
  }
  return Object.keys(nested).length === 0 ? undefined : nested;
}
