/**
 * The entry types of Protobuf maps. protoc turns `map<K, V> tags` into a list of a nested message `TagsEntry`, which it puts
 * among the nested messages where the field stands. So the entry counts in the message indexes of the wire format.
 *
 * protobufjs has no entry types, and Confluent's Java client writes a map as that list. After parsing, both spellings look the
 * same: a MapField, and a nested type with the option `map_entry`.
 * Source: google/protobuf/descriptor.proto, `MessageOptions.map_entry`.
 */

import protobuf from 'protobufjs';

const STRING = /"[^"\\]*(?:\\.[^"\\]*)*"|'[^'\\]*(?:\\.[^'\\]*)*'/.source;
/** The group has what stays: a string, or a comment without an end, which the parser refuses. */
const STRING_OR_COMMENT = new RegExp(`//.*|/\\*[^]*?\\*/|(${STRING}|/\\*[^]*)`, 'g');
const STRING_OR_MAP = new RegExp(`${STRING}|\\bmap\\s*<[\\w\\s,.]*>\\s*(\\w+)`, 'g');
const STRING_BRACE_OR_ENTRY = new RegExp(
  `${STRING}|[{}]|\\b(message\\s+\\w+\\s*\\{\\s*option\\s+map_entry\\s*=\\s*true\\s*;[^{}]*\\})`,
  'g',
);
/** Begins the name of an entry type that the text does not spell out. */
const IMPLIED = '_implied_';

/** Keeps the line numbers, for the parser's messages. */
export function withoutComments(text: string): string {
  return text.replace(STRING_OR_COMMENT, (found, kept?: string) => kept ?? found.replace(/[^\n]+/g, ' '));
}

/** Declares an entry type before each `map` field, because protobufjs forgets the order of fields and nested types. */
export function withImpliedEntries(text: string): string {
  return withoutComments(text).replace(STRING_OR_MAP, (found, field?: string) =>
    field === undefined ? found : `message ${IMPLIED}${field} { option map_entry = true; } ${found}`,
  );
}

/** Moves the entry types that the text spells out to the end of their message, where they shift no index. */
export function withEntriesLast(text: string): string {
  const moved = [''];
  const result = withoutComments(text).replace(STRING_BRACE_OR_ENTRY, (found, entry?: string) => {
    if (found === '{') moved.push('');
    if (found === '}') return `${moved.pop() ?? ''}}`;
    if (entry === undefined) return found;
    moved.push(`${moved.pop()}  ${entry}\n`);
    return '';
  });
  return /\bmap_entry\b/.test(result) ? result.replace(/[ \t]+$/gm, '') : text;
}

/** Turns the lists of entries in this namespace into maps. Its types must be resolved. */
export function restoreMaps(namespace: protobuf.NamespaceBase): void {
  for (const inner of namespace.nestedArray) if (inner instanceof protobuf.Namespace) restoreMaps(inner);
  if (!(namespace instanceof protobuf.Type)) return;
  const fields = [...namespace.fieldsArray];
  for (const field of fields) {
    const { name, id, options, repeated, resolvedType: entry } = field;
    if (!repeated || !(entry instanceof protobuf.Type) || entry.parent !== namespace || !isEntryOf(entry, field))
      continue;
    const { 1: key, 2: value } = entry.fieldsById;
    if (key === undefined || value === undefined) continue;
    namespace.remove(field);
    const map = new protobuf.MapField(name, id, key.type, value.resolvedType?.fullName ?? value.type, options);
    namespace.add(map);
    map.resolve();
    // `add` has put it last.
    namespace.fields = Object.fromEntries(fields.map((one) => [one.name, namespace.fields[one.name] ?? one]));
  }
}

/** The map field whose entry type this is, if any. */
export function mapOf(entry: protobuf.Type): protobuf.MapField | undefined {
  const fields: readonly unknown[] =
    isMarked(entry) && entry.parent instanceof protobuf.Type ? entry.parent.fieldsArray : [];
  return fields.filter((one) => one instanceof protobuf.MapField).find((map) => isEntryOf(entry, map));
}

export function isImplied({ name }: protobuf.Type): boolean {
  return name.startsWith(IMPLIED);
}

export function entryName({ name }: protobuf.FieldBase): string {
  return `${camelCase(`_${name}`)}Entry`;
}

export function camelCase(name: string): string {
  return name.replace(/_+(.?)/g, (_, letter: string) => letter.toUpperCase());
}

function isEntryOf(entry: protobuf.Type, field: protobuf.FieldBase): boolean {
  return isMarked(entry) && [entryName(field), IMPLIED + field.name].includes(entry.name);
}

function isMarked({ options }: protobuf.Type): boolean {
  return options?.map_entry === true;
}

/** As in the descriptor: with the entry types of maps. */
export function nestedIn(parent: protobuf.Type): readonly protobuf.Type[] {
  return parent.nestedArray.filter((one) => one instanceof protobuf.Type);
}
