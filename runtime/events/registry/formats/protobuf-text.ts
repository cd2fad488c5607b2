/** Writes a FileDescriptorProto as the text of a `.proto` file, for clients that read schemas as text. Custom options are left out. */

import protobuf from 'protobufjs';
import descriptors from 'protobufjs/ext/descriptor.js';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import {
  EDITIONS,
  type EnumDescriptor,
  FIELD_TYPES,
  type FieldDescriptor,
  type FileDescriptor,
  isEntry,
  LABELS,
  type MessageDescriptor,
  type Options,
  type Range,
  type Reservations,
} from './protobuf-descriptor.ts';
import { camelCase } from './protobuf-maps.ts';

type Lines = readonly string[];

/** Tells a reader of the text that it was made from a descriptor. */
export const ENTRY_NOTE = '// The descriptor has the entry type of a map here.';

/** @throws Error for a group, which protobufjs reads as text only */
export function printFile(file: FileDescriptor): string {
  const syntax = file.syntax || 'proto2';
  const edition = Object.keys(EDITIONS).find((year) => EDITIONS[year] === file.edition) ?? file.edition;
  const head = [
    syntax === 'editions' ? `edition = "${edition}";` : `syntax = "${syntax}";`,
    ...(file.package ? [`package ${file.package};`] : []),
    ...file.dependency.map((name, at) => `import ${file.publicDependency.includes(at) ? 'public ' : ''}"${name}";`),
    ...optionLines(descriptors.FileOptions, file.options),
  ];
  const stream = (is: boolean | undefined): string => (is === true ? 'stream ' : '');
  const parts = [
    head,
    ...file.messageType.map((message) => messageLines(message, syntax)),
    ...file.enumType.map(enumLines),
    ...file.extension.map((field) => extensionLines(field, syntax)),
    ...file.service.map(({ name, method }) =>
      block(
        `service ${name}`,
        method.map(
          (one) =>
            `rpc ${one.name}(${stream(one.clientStreaming)}${one.inputType}) returns (${stream(one.serverStreaming)}${one.outputType});`,
        ),
      ),
    ),
  ];
  return `${parts.map((lines) => lines.join('\n')).join('\n\n')}\n`;
}

/**
 * A map whose entry type comes before a nested message is written as a list of that type, as Confluent's registry writes all
 * of them: Java counts only the messages that the text spells out.
 */
function messageLines(message: MessageDescriptor, syntax: string): Lines {
  const spelledOut = message.nestedType.slice(0, message.nestedType.findLastIndex((one) => !isEntry(one)) + 1);
  const entries = message.nestedType.slice(spelledOut.length);
  const nested = spelledOut.flatMap((one) => [...(isEntry(one) ? [ENTRY_NOTE] : []), ...messageLines(one, syntax)]);
  const oneofOf = (field: FieldDescriptor) => (field.proto3Optional === true ? undefined : field.oneofIndex);
  const fields = message.field.flatMap((field) => {
    const entry = entries.find(({ name }) => `.${field.typeName}`.endsWith(`.${name}`));
    if (entry !== undefined) return fieldLine(field, `map<${entry.field.map(typeText).join(', ')}>`);
    const oneof = oneofOf(field);
    if (oneof === undefined) return fieldLine(field, labelOf(field, syntax) + typeText(field));
    const members = message.field.filter((one) => oneofOf(one) === oneof);
    const lines = members.map((one) => fieldLine(one, typeText(one)));
    return field === members[0] ? block(`oneof ${message.oneofDecl[oneof]?.name}`, lines) : [];
  });
  return block(`message ${message.name}`, [
    ...optionLines(descriptors.MessageOptions, message.options),
    ...reservedLines(message, 1),
    ...message.extensionRange.map((range) => `extensions ${rangeText(range, 1)};`),
    ...(entries.length === 0 ? [...fields, ...nested] : [...nested, ...fields]),
    ...message.enumType.flatMap(enumLines),
    ...message.extension.flatMap((field) => extensionLines(field, syntax)),
  ]);
}

function enumLines(type: EnumDescriptor): Lines {
  return block(`enum ${type.name}`, [
    ...optionLines(descriptors.EnumOptions, type.options),
    ...reservedLines(type, 0),
    ...type.value.map(({ name, number = 0, options }) => {
      return `${name} = ${number}${bracketed(assignments(descriptors.EnumValueOptions, options))};`;
    }),
  ]);
}

function extensionLines(field: FieldDescriptor, syntax: string): Lines {
  return block(`extend ${field.extendee}`, [fieldLine(field, labelOf(field, syntax) + typeText(field))]);
}

function fieldLine(field: FieldDescriptor, type: string): string {
  const { name, number, defaultValue, jsonName, options } = field;
  const kind = FIELD_TYPES[field.type];
  // The default of bytes is escaped already.
  const fallback =
    kind === 'string' ? JSON.stringify(defaultValue) : kind === 'bytes' ? `"${defaultValue}"` : defaultValue;
  return `${type} ${name} = ${number}${bracketed([
    ...(defaultValue ? [`default = ${fallback}`] : []),
    ...(jsonName && jsonName !== camelCase(name) ? [`json_name = ${JSON.stringify(jsonName)}`] : []),
    ...assignments(descriptors.FieldOptions, options),
  ])};`;
}

function labelOf({ label, proto3Optional }: FieldDescriptor, syntax: string): string {
  if (label === LABELS.repeated) return 'repeated ';
  if (label === LABELS.required) return 'required ';
  return syntax === 'proto2' || proto3Optional === true ? 'optional ' : '';
}

function typeText({ name, type, typeName }: FieldDescriptor): string {
  if (FIELD_TYPES[type] === 'group')
    throw new Error(`${name} is a group: register the text of the .proto file instead`);
  return typeName || (FIELD_TYPES[type] ?? '');
}

function reservedLines({ reservedRange, reservedName }: Reservations, beyond: 0 | 1): Lines {
  return [...reservedRange.map((range) => rangeText(range, beyond)), ...reservedName.map((name) => `"${name}"`)].map(
    (what) => `reserved ${what};`,
  );
}

function rangeText({ start = 0, end = 0 }: Range, beyond: 0 | 1): string {
  return end - beyond === start ? String(start) : `${start} to ${end - beyond}`;
}

/** `java_package = "shop"`, `features.field_presence = IMPLICIT`. */
function assignments(type: protobuf.Type, options: Options | undefined): Lines {
  return Object.entries(options ?? {}).flatMap(([key, value]) => {
    const resolved = type.fields[key]?.resolve().resolvedType;
    if (resolved === undefined || Array.isArray(value) || !/^\w+$/.test(key)) return [];
    const name = key.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
    if (resolved instanceof protobuf.Type)
      return assignments(resolved, propertiesOf(value)).map((inner) => `${name}.${inner}`);
    return `${name} = ${resolved === null ? JSON.stringify(value) : resolved.valuesById[Number(value)]}`;
  });
}

function optionLines(type: protobuf.Type, options: Options | undefined): Lines {
  return assignments(type, options).map((assignment) => `option ${assignment};`);
}

function bracketed(options: Lines): string {
  return options.length === 0 ? '' : ` [${options.join(', ')}]`;
}

function block(head: string, lines: Lines): Lines {
  return [`${head} {`, ...lines.map((line) => `  ${line}`), '}'];
}
