/**
 * Reads a JSON Schema: detects its draft, translates its keywords into those of 2020-12, so that schemas of different drafts
 * can be compared, and resolves its references.
 */

import { propertiesOf } from '../../kit/properties.ts';

export type JsonSchema = boolean | Keywords;
export type Keywords = { readonly [keyword: string]: unknown };
export type SchemaDraft = 'draft-04' | 'draft-06' | 'draft-07' | '2019-09' | '2020-12';

const OFFICIAL = /^https?:\/\/json-schema\.org\/(?:(draft-0[467])|draft\/(2019-09|2020-12))\/schema#?$/;

/** By its `$schema`; 2020-12 without one. @throws RangeError for an unsupported draft */
export function draftOf(schema: JsonSchema): SchemaDraft {
  const named = typeof schema === 'boolean' ? undefined : schema.$schema;
  if (named === undefined) return '2020-12';
  const [, old, dated] = OFFICIAL.exec(String(named)) ?? [];
  const draft = old ?? dated;
  if (draft !== undefined) return draft as SchemaDraft;
  throw new RangeError(
    `$schema is ${JSON.stringify(named)}: supported are draft-04, draft-06, draft-07, 2019-09 and 2020-12`,
  );
}

/** Whether keywords next to a `$ref` are ignored. */
function ignoresBesideReferences(draft: SchemaDraft): boolean {
  return draft.startsWith('draft');
}

/** The keywords of one schema object as 2020-12 has them; nested schemas stay as they are. */
function modernKeywords(keywords: Keywords, draft: SchemaDraft): Keywords {
  if (draft === '2020-12') return keywords;
  if (ignoresBesideReferences(draft) && typeof keywords.$ref === 'string') return { $ref: keywords.$ref };
  const { items, additionalItems, prefixItems: _unknown, ...rest } = keywords;
  const listed = Array.isArray(items)
    ? { prefixItems: items, ...(additionalItems === undefined ? {} : { items: additionalItems }) }
    : items === undefined
      ? {}
      : { items };
  const modern = { ...rest, ...listed };
  return draft === 'draft-04' ? withExclusiveBounds(modern) : modern;
}

/** In draft-04, `exclusiveMinimum: true` makes `minimum` an exclusive limit. */
function withExclusiveBounds({ minimum, maximum, exclusiveMinimum, exclusiveMaximum, ...rest }: Keywords): Keywords {
  const bound = (name: string, value: unknown) => (value === undefined ? {} : { [name]: value });
  return {
    ...rest,
    ...bound(exclusiveMinimum === true ? 'exclusiveMinimum' : 'minimum', minimum),
    ...bound(exclusiveMaximum === true ? 'exclusiveMaximum' : 'maximum', maximum),
  };
}

export function isKeywords(value: unknown): value is Keywords {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Anything that is not a schema accepts every value. */
export function asSchema(value: unknown): JsonSchema {
  return typeof value === 'boolean' || isKeywords(value) ? value : true;
}

/** A schema as a whole: its draft, and what its keywords and references mean. */
export interface SchemaDocument {
  readonly root: JsonSchema;
  readonly draft: SchemaDraft;
  /** Keywords as 2020-12 has them, by their original schema object, so that each is always the same object. */
  readonly modern: Map<Keywords, Keywords>;
  /** Nested identifiers change the meaning of references, so none is followed. */
  readonly hasNestedIds: boolean;
}

export function documentOf(root: JsonSchema): SchemaDocument {
  const draft = draftOf(root);
  return { root, draft, modern: new Map(), hasNestedIds: hasIds(root, draft === 'draft-04' ? 'id' : '$id') };
}

/** Whether anything below the root has an identifier. */
function hasIds(root: unknown, name: string): boolean {
  const seen = new Set<unknown>();
  const waiting: unknown[] = Object.values(propertiesOf(root));
  for (let value = waiting.pop(); value !== undefined; value = waiting.pop()) {
    if (typeof value !== 'object' || value === null || seen.has(value)) continue;
    if (isKeywords(value) && typeof value[name] === 'string') return true;
    seen.add(value);
    for (const inner of Object.values(value)) waiting.push(inner);
  }
  return false;
}

export function modern(keywords: Keywords, document: SchemaDocument): Keywords {
  const found = document.modern.getOrInsertComputed(keywords, () =>
    withoutUnevaluated(modernKeywords(keywords, document.draft), document),
  );
  return found;
}

/** With one of these, the data decides which properties count as evaluated. */
const CONDITIONAL = ['anyOf', 'oneOf', 'if', 'dependentSchemas', 'dependencies', '$dynamicRef', '$recursiveRef'];

/** Writes `unevaluatedProperties` as `additionalProperties`, if the same properties are evaluated for all data. */
function withoutUnevaluated(keywords: Keywords, document: SchemaDocument): Keywords {
  const { unevaluatedProperties, ...own } = keywords;
  if (unevaluatedProperties === undefined || document.draft.startsWith('draft')) return keywords;
  const parts = new Set<Keywords>([own]);
  for (const part of parts) {
    if (part.additionalProperties !== undefined || part.unevaluatedProperties !== undefined) return own;
    const target = part.$ref === undefined ? true : resolveReference(String(part.$ref), document);
    if (target === null || CONDITIONAL.some((name) => part[name] !== undefined)) return keywords;
    for (const inner of [target, ...schemasIn(part.allOf)]) if (isKeywords(inner)) parts.add(inner);
  }
  const evaluated = (name: string): Keywords => {
    const names = [...parts].flatMap((part) => Object.keys(propertiesOf(part[name])));
    const all = { ...Object.fromEntries(names.map((one) => [one, true])), ...propertiesOf(own[name]) };
    return names.length === 0 ? {} : { [name]: all };
  };
  return {
    ...own,
    ...evaluated('properties'),
    ...evaluated('patternProperties'),
    additionalProperties: unevaluatedProperties,
  };
}

/** The target of a reference within the schema; null if it cannot be determined. */
export function resolveReference(reference: string, { root, hasNestedIds }: SchemaDocument): JsonSchema | null {
  if (hasNestedIds || !/^#(?:\/|$)/.test(reference)) return null;
  let found: unknown = root;
  for (const part of reference.split('/').slice(1)) {
    const name = decoded(part)?.replaceAll('~1', '/').replaceAll('~0', '~');
    if (name === undefined || typeof found !== 'object' || found === null || !Object.hasOwn(found, name)) return null;
    found = (found as Keywords)[name];
  }
  return typeof found === 'boolean' || isKeywords(found) ? found : null;
}

function decoded(part: string): string | undefined {
  try {
    return decodeURIComponent(part);
  } catch {
    return undefined;
  }
}

export function schemasIn(list: unknown): readonly JsonSchema[] {
  return Array.isArray(list) ? list.map(asSchema) : [];
}
