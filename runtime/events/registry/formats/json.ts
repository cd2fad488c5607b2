/**
 * JSON Schemas in the registry. The schemas that one refers to are copied into it, so that validation and the compatibility
 * check see a single document.
 */

import { refusals } from '../../../../core/events/schemas/schema-compatibility.ts';
import { isKeywords, type JsonSchema } from '../../../../core/events/schemas/schema-document.ts';
import { canonicalJson, parseJson } from '../../../../core/kit/json-text.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { decodeText } from '../../../../core/kit/saved-text.ts';
import { type CompiledSchema, compileJsonSchema } from './json-validation.ts';
import { type Dependency, OTHER_TYPE, type ParsedSchema, type ParseSchema } from './parsed-schema.ts';

const DRAFT_07 = 'http://json-schema.org/draft-07/schema#';
/** Their values are data, in which `$ref` means nothing. */
const DATA_KEYWORDS = new Set(['const', 'enum', 'default', 'examples']);
/** Their values are schemas by name, and a name may look like a keyword. */
const NAMED_SCHEMAS = new Set(['properties', 'patternProperties', 'definitions', '$defs', 'dependentSchemas']);

export const parseJsonSchema: ParseSchema = async ({ schema: text }, dependencies) => {
  const given = schemaIn(text);
  const whole = bundle(given, dependencies);
  const parsedAs = async (schema: JsonSchema) =>
    new ParsedJsonSchema({ text, canonical: canonicalJson(given), schema }, await compileJsonSchema(schema));
  try {
    return await parsedAs(whole);
  } catch (error) {
    // Confluent's clients mean draft-07 if they name no draft, or the address that means the latest one.
    if (!isKeywords(whole) || /draft/.test(String(whole.$schema))) throw error;
    return await parsedAs({ ...whole, $schema: DRAFT_07 });
  }
};

export class ParsedJsonSchema implements ParsedSchema {
  readonly text: string;
  readonly canonical: string;
  readonly normalized: string;
  readonly compiled: CompiledSchema;
  readonly #schema: JsonSchema;

  constructor(
    { text, canonical, schema }: { text: string; canonical: string; schema: JsonSchema },
    compiled: CompiledSchema,
  ) {
    this.text = text;
    this.canonical = this.normalized = canonical;
    this.#schema = schema;
    this.compiled = compiled;
  }

  problemsReading(writer: ParsedSchema): readonly string[] {
    return writer instanceof ParsedJsonSchema ? refusals({ reader: this.#schema, writer: writer.#schema }) : OTHER_TYPE;
  }

  decode(payload: Buffer): unknown {
    const value = parseJson(decodeText(payload));
    const fault = this.compiled.faultOfRead(value);
    if (fault !== null) throw new TypeError(fault);
    return value;
  }

  encode(value: unknown): Uint8Array {
    return Buffer.from(this.compiled.stringify(value));
  }
}

function schemaIn(text: string): JsonSchema {
  // For its messages and its limit on nesting. Its result would have long numbers as strings.
  parseJson(text);
  const schema: unknown = JSON.parse(text);
  if (typeof schema === 'boolean' || isKeywords(schema)) return schema;
  throw new TypeError('expected an object, or true or false');
}

function bundle(root: JsonSchema, dependencies: readonly Dependency[]): JsonSchema {
  if (dependencies.length === 0 || !isKeywords(root)) return root;
  const parts = dependencies.map(({ name, schema }, at) => ({
    name,
    schema: schemaIn(schema),
    key: `reference-${at}`,
  }));
  const places = new Map<string, string>();
  for (const { name, schema, key } of parts) {
    for (const address of [idOf(schema), name]) if (address !== '') places.set(address, `#/definitions/${key}`);
  }
  const relink = (schema: JsonSchema, own: string): unknown =>
    withReferences(schema, (reference) => {
      const [address = '', pointer = ''] = reference.split('#');
      if (pointer !== '' && !pointer.startsWith('/')) return reference;
      const base = idOf(schema);
      const absolute = URL.canParse(address, base) ? new URL(address, base).href : address;
      const place =
        address === ''
          ? own
          : (places.get(address) ?? places.get(absolute) ?? places.get(address.replace(/^\.\//, '')));
      return place === undefined ? reference : place + pointer;
    });
  const definitions = parts.map(({ schema, key }) => {
    const relinked = relink(schema, `#/definitions/${key}`);
    if (!isKeywords(relinked)) return [key, relinked];
    const { $id: _id, id: _oldId, $schema: _draft, ...keywords } = relinked;
    return [key, keywords];
  });
  const whole = propertiesOf(relink(root, '#'));
  return { ...whole, definitions: { ...propertiesOf(whole.definitions), ...Object.fromEntries(definitions) } };
}

function idOf(schema: JsonSchema): string {
  const id = isKeywords(schema) ? (schema.$id ?? schema.id) : undefined;
  return typeof id === 'string' ? id.replace(/#$/, '') : '';
}

function withReferences(schema: unknown, change: (reference: string) => string): unknown {
  if (Array.isArray(schema)) return schema.map((one) => withReferences(one, change));
  if (!isKeywords(schema)) return schema;
  const entries = Object.entries(schema).map(([keyword, value]) => {
    if (keyword === '$ref' && typeof value === 'string') return [keyword, change(value)];
    if (DATA_KEYWORDS.has(keyword)) return [keyword, value];
    if (!NAMED_SCHEMAS.has(keyword) || !isKeywords(value)) return [keyword, withReferences(value, change)];
    return [
      keyword,
      Object.fromEntries(Object.entries(value).map(([name, one]) => [name, withReferences(one, change)])),
    ];
  });
  return Object.fromEntries(entries);
}
