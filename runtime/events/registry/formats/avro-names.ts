/**
 * The names in an Avro schema: one spelling for all the ways to write them, and an escape for those that avsc refuses.
 * Source: Apache Avro 1.12 specification, "Names" and "Aliases".
 */

import { isKeywords, type Keywords } from '../../../../core/events/schemas/schema-document.ts';

const NAMED_KINDS: readonly unknown[] = ['record', 'error', 'enum', 'fixed'];
const ESCAPE = '_escaped_';
const ESCAPED = new RegExp(`${ESCAPE}([0-9a-f]{4})`, 'g');

/** Leaves a valid name as it is. */
export function escapeName(name: string): string {
  return name.replace(/[^\w.]|(?<=^|\.)\d/g, (found) => ESCAPE + found.charCodeAt(0).toString(16).padStart(4, '0'));
}

export function unescapeNames(text: string): string {
  if (!text.includes(ESCAPE)) return text;
  return text.replace(ESCAPED, (_, code: string) => String.fromCharCode(Number.parseInt(code, 16)));
}

/** A copy of a type or a field. The types inside it stay as they are. */
export function withEscapedNames(keywords: Keywords): Keywords {
  const escaped = (value: unknown): unknown =>
    Array.isArray(value) ? value.map(escaped) : typeof value === 'string' ? escapeName(value) : value;
  const { name, namespace, aliases, symbols } = keywords;
  return {
    ...keywords,
    name: escaped(name),
    namespace: escaped(namespace),
    aliases: escaped(aliases),
    symbols: escaped(symbols),
  };
}

/**
 * The schema as Avro's Java library prints it: a namespace apart from its name, and only where it is not inherited, and
 * without attributes that have their default value. Those are undefined. The schema must be valid.
 */
export function asJavaPrints(root: unknown): { readonly printed: unknown; readonly invalidNames: readonly string[] } {
  const names: unknown[] = [];
  const printField = (field: Keywords, space: string): Keywords => {
    names.push(field.name, field.aliases);
    const order = field.order === 'ascending' ? undefined : field.order;
    return {
      ...field,
      type: print(field.type, space),
      order,
      aliases: aliasesOf(field, ''),
      doc: field.doc || undefined,
    };
  };
  const printNamed = (type: Keywords, outer: string): Keywords => {
    names.push(type.name, type.namespace, type.aliases, type.symbols);
    const [, qualifier, name] = /^(?:(.*)\.)?(.*)$/s.exec(String(type.name ?? '')) ?? [];
    const space = qualifier ?? String(type.namespace === undefined ? outer : (type.namespace ?? ''));
    return {
      ...type,
      name: name || undefined,
      namespace: space === outer ? undefined : space,
      aliases: aliasesOf(type, space),
      doc: type.doc || undefined,
      fields: Array.isArray(type.fields) ? type.fields.map((field) => printField(field, space)) : type.fields,
    };
  };
  const print = (schema: unknown, space: string): unknown => {
    if (Array.isArray(schema)) return schema.map((branch) => print(branch, space));
    if (!isKeywords(schema)) return typeof schema === 'string' ? shortName(schema, space) : schema;
    if (Object.keys(schema).length === 1) return print(schema.type, space);
    const type = schema.logicalType === 'decimal' && schema.scale === 0 ? { ...schema, scale: undefined } : schema;
    if (NAMED_KINDS.includes(schema.type)) return printNamed(type, space);
    const inner = schema.type === 'array' ? 'items' : schema.type === 'map' ? 'values' : 'type';
    return { ...type, [inner]: print(schema[inner], space) };
  };
  const printed = print(root, '');
  const given = names.flat().filter((name) => typeof name === 'string');
  return { printed, invalidNames: given.filter((name) => escapeName(name) !== name) };
}

function aliasesOf({ aliases }: Keywords, space: string): readonly string[] | undefined {
  if (!Array.isArray(aliases) || aliases.length === 0) return undefined;
  return aliases.map((alias) => shortName(String(alias), space)).sort();
}

function shortName(name: string, space: string): string {
  const dot = name.lastIndexOf('.');
  return dot >= 0 && name.slice(0, dot) === space ? name.slice(dot + 1) : name;
}
