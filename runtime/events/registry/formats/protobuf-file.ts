/** Parses a `.proto` file with its imports. They come from the references and the built-in files, never from the user's disk. */

import protobuf from 'protobufjs';
import { messageOf } from '../../../../core/kit/errors.ts';
import type { Dependency } from './parsed-schema.ts';
import { deserializeFile, type ProtoFile } from './protobuf-descriptor.ts';
import { builtInFile } from './protobuf-imports.ts';
import { restoreMaps, withImpliedEntries } from './protobuf-maps.ts';
import { printFile } from './protobuf-text.ts';

/** The types that ProtoJSON writes in a form of their own. An `Any` may hold them without an import. */
const WELL_KNOWN = new protobuf.Root();
for (const name of ['any', 'duration', 'empty', 'field_mask', 'struct', 'timestamp', 'wrappers']) {
  WELL_KNOWN.addJSON(protobuf.common.get(`google/protobuf/${name}.proto`)?.nested ?? {});
}

/** Stands in for an unknown type in an `Any`: its JSON is `{ "@value": base64 }`, and its encoding is those bytes. */
const UNKNOWN = protobuf
  .parse('message Unknown { optional bytes value = 1 [json_name = "@value"]; }')
  .root.resolveAll()
  .lookupType('Unknown');
Object.assign(UNKNOWN, {
  decode: (value: Uint8Array) => ({ value }),
  encode: ({ value = new Uint8Array(0) }) => ({ finish: () => value }),
});

class SchemaRoot extends protobuf.Root {
  /** ProtoJSON calls this for the content of an `Any`. The library's own search would also accept the end of a name. */
  override lookupType(name: string): protobuf.Type {
    const found = [this, WELL_KNOWN].map((root) => root.lookup(`.${name}`, [protobuf.Type]));
    return found.filter((one) => one instanceof protobuf.Type).find((one) => one.fullName === `.${name}`) ?? UNKNOWN;
  }
}

/** No `.proto` file is without spaces, semicolons and braces. */
export function isSerialized(schema: string): boolean {
  return /^[A-Za-z0-9+/]+=*$/.test(schema);
}

export function textOf(schema: string): string {
  return isSerialized(schema) ? printFile(deserializeFile(schema)) : schema.replace(/\r\n?/g, '\n');
}

/** As in Confluent's registry, an import needs no reference of its name, as long as every type is found in some reference. */
export function parseFile(text: string, dependencies: readonly Dependency[]): ProtoFile {
  const root = new SchemaRoot();
  const parse = (source: string) => {
    const parsed = protobuf.parse(withImpliedEntries(source), root, { keepCase: true });
    return { package: parsed.package, imports: [...(parsed.imports ?? []), ...(parsed.weakImports ?? [])] };
  };
  const head = parse(text);
  const { nestedArray, options } = head.package === undefined ? root : root.define(head.package);
  const file = { text, ...head, objects: [...nestedArray], options: { ...options } };
  const wanted = new Set(head.imports);
  const loaded = new Set<unknown>();
  const missing: string[] = [];
  for (const name of wanted) {
    const source = builtInFile(name) ?? dependencies.find((one) => one.name === name)?.schema;
    if (source === undefined) {
      missing.push(name);
      for (const one of dependencies) wanted.add(one.name);
    } else if (typeof source !== 'string') root.addJSON(source.nested ?? {});
    else if (!loaded.has(source)) for (const inner of parse(textOf(source)).imports) wanted.add(inner);
    loaded.add(source);
  }
  qualifyTypes(root);
  try {
    root.resolveAll();
  } catch (error) {
    if (missing.length === 0) throw error;
    throw new Error(`${messageOf(error)}: it imports ${missing.join(', ')}, but has no reference of that name`);
  }
  restoreMaps(root);
  return file;
}

/** protoc looks for a type from the field's message outwards. protobufjs looks inwards first, and may find another of that name. */
function qualifyTypes(object: protobuf.ReflectionObject): void {
  if (object instanceof protobuf.Namespace) object.nestedArray.forEach(qualifyTypes);
  if (object instanceof protobuf.Type) object.fieldsArray.forEach(qualifyTypes);
  if (!(object instanceof protobuf.Field) || Object.hasOwn(protobuf.types.basic, object.type)) return;
  const inside = (outer: unknown, name: string) => (outer instanceof protobuf.Namespace ? outer.nested?.[name] : null);
  for (let scope = (object.declaringField ?? object).parent; scope !== null; scope = scope.parent) {
    const found = object.type.split('.').reduce<unknown>(inside, scope);
    if (!(found instanceof protobuf.Type || found instanceof protobuf.Enum)) continue;
    object.type = found.fullName;
    return;
  }
}
