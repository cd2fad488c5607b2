/**
 * Decides whether every value that one JSON Schema accepts is accepted by another: the basis of compatible versions.
 *
 * `backward`: readers with the new schema can read what was written with the old one; `forward`: readers with the old schema
 * can read what is written with the new one; `full`: both.
 *
 * Every keyword of the reader needs a proof in the writer's schema. That schema is split into facts, schema objects that all
 * hold at once; each case of its `anyOf` and `oneOf` is proved separately. An unknown fact proves nothing, and a reader's
 * keyword without a rule below must appear in a fact word for word. So errors are on the safe side: what is called compatible
 * is compatible, and what cannot be decided is refused. Two exceptions follow Confluent's registry: `propertyNames` is not
 * compared, and a required property may be missing if it has a default.
 * Source: JSON Schema, draft-04 to 2020-12, as ajv applies it; the names are those of Confluent's Schema Registry.
 */

import { isSameJson } from '../../kit/json-text.ts';
import { propertiesOf } from '../../kit/properties.ts';
import {
  asSchema,
  documentOf,
  isKeywords,
  type JsonSchema,
  type Keywords,
  modern,
  resolveReference,
  type SchemaDocument,
  schemasIn,
} from './schema-document.ts';
import {
  areApart,
  boundOf,
  type DataType,
  isMultipleOf,
  type SchemaConstraints,
  typesIn,
  typesOf,
  valuesIn,
} from './schema-facts.ts';
import { patternOf } from './schema-pattern.ts';

export type { JsonSchema } from './schema-document.ts';

export type Compatibility = 'none' | 'backward' | 'forward' | 'full';

interface Comparison {
  readonly reader: SchemaDocument;
  readonly writer: SchemaDocument;
  /** For each pair being compared: how deep in the data its comparison began. */
  readonly open: Map<string, number>;
  readonly names: Map<Keywords, number>;
  /** Comparisons left. */
  left: number;
}

/** What is known about the data at one location. */
interface SchemaLocation {
  readonly facts: SchemaConstraints;
  readonly at: string;
  readonly depth: number;
}

/** The maximum number of comparisons. Larger schemas are not reported as compatible. */
const COMPARISONS_MAX = 20_000;
/** Limits, and the types that they apply to. */
const BOUNDS: Readonly<Record<string, readonly DataType[]>> = {
  minimum: ['integer', 'fraction'],
  exclusiveMinimum: ['integer', 'fraction'],
  maximum: ['integer', 'fraction'],
  exclusiveMaximum: ['integer', 'fraction'],
  minLength: ['string'],
  maxLength: ['string'],
  minItems: ['array'],
  maxItems: ['array'],
  minProperties: ['object'],
  maxProperties: ['object'],
};
/** Keywords that apply to one type only. */
const OBJECT_KEYWORDS = ['properties', 'patternProperties', 'additionalProperties', 'required'];
const ARRAY_KEYWORDS = ['prefixItems', 'items'];
/** Keywords with their own rule below. */
const DECIDED = new Set<string>([
  'type',
  'nullable',
  'enum',
  'const',
  'allOf',
  'anyOf',
  'oneOf',
  '$ref',
  'multipleOf',
  ...Object.keys(BOUNDS),
  ...OBJECT_KEYWORDS,
  ...ARRAY_KEYWORDS,
]);
/** The other keywords that affect validity. `format` does not, and neither do unknown ones, such as `connect.index`. */
const UNDECIDED = new Set([
  'not',
  'if',
  'then',
  'else',
  'pattern',
  'uniqueItems',
  'contains',
  'minContains',
  'maxContains',
  'additionalItems',
  'dependencies',
  'dependentRequired',
  'dependentSchemas',
  'unevaluatedItems',
  'unevaluatedProperties',
  '$dynamicRef',
  '$dynamicAnchor',
  '$recursiveRef',
  '$recursiveAnchor',
]);
/** Keywords whose meaning depends on others: all of them must be the same. */
const COMPANIONS: Readonly<Record<string, readonly string[]>> = {
  if: ['then', 'else'],
  contains: ['minContains', 'maxContains'],
};

/** What the reader may refuse of the data that the writer accepts. @throws RangeError for an unsupported draft */
export function refusals({
  reader,
  writer,
}: {
  readonly reader: JsonSchema;
  readonly writer: JsonSchema;
}): readonly string[] {
  const comparison = {
    reader: documentOf(reader),
    writer: documentOf(writer),
    open: new Map(),
    names: new Map(),
    left: COMPARISONS_MAX,
  };
  return compare(reader, [writer], { at: 'data', depth: 0 }, comparison);
}

/** @param writers  schemas that all hold */
function compare(
  reader: JsonSchema,
  writers: readonly JsonSchema[],
  { at, depth }: Omit<SchemaLocation, 'facts'>,
  comparison: Comparison,
): readonly string[] {
  if (reader === true || (isKeywords(reader) && isEmpty(reader))) return [];
  return eachCase(writers, new Set(), comparison, (facts) => admit(reader, { facts, at, depth }, comparison));
}

/** Splits the writer's schemas into the cases of their alternatives, and collects the refusals of each case. */
function eachCase(
  writers: readonly JsonSchema[],
  known: SchemaConstraints,
  comparison: Comparison,
  judge: (facts: SchemaConstraints) => readonly string[],
): readonly string[] {
  const facts = new Set(known);
  const choices: (readonly JsonSchema[])[] = [];
  const waiting = [...writers];
  for (let schema = waiting.pop(); schema !== undefined; schema = waiting.pop()) {
    // No value satisfies this schema.
    if (schema === false) return [];
    if (schema === true) continue;
    const fact = modern(schema, comparison.writer);
    if (facts.has(fact)) continue;
    facts.add(fact);
    const target = typeof fact.$ref === 'string' ? resolveReference(fact.$ref, comparison.writer) : null;
    if (target !== null) waiting.push(target);
    for (const part of schemasIn(fact.allOf)) waiting.push(part);
    for (const list of [fact.anyOf, fact.oneOf]) if (Array.isArray(list)) choices.push(schemasIn(list));
  }
  return eachChoice(choices, facts, comparison, judge);
}

function eachChoice(
  [first, ...others]: readonly (readonly JsonSchema[])[],
  facts: SchemaConstraints,
  comparison: Comparison,
  judge: (facts: SchemaConstraints) => readonly string[],
): readonly string[] {
  if (first === undefined) return judge(facts);
  return first.flatMap((one) => {
    comparison.left -= 1;
    if (comparison.left < 0) return ['data: the schemas are too large to be compared'];
    return eachCase([one], facts, comparison, (more) => eachChoice(others, more, comparison, judge));
  });
}

/** Why the reader may refuse data that satisfies the facts. */
function admit(reader: JsonSchema, place: SchemaLocation, comparison: Comparison): readonly string[] {
  const { at, depth, facts } = place;
  comparison.left -= 1;
  if (comparison.left < 0) return [`${at}: the schemas are too large to be compared`];
  if (reader === true) return [];
  if (reader === false) return [`${at}: nothing is accepted any more`];
  const keywords = modern(reader, comparison.reader);
  const pair = [keywords, ...[...facts].filter(saysSomething)].map((one) => nameOf(one, comparison)).join();
  const since = comparison.open.get(pair);
  // A pair found again deeper in the data is compatible if the rest of it is. Found again at the same location, it
  // proves nothing.
  if (since !== undefined) return since < depth ? [] : [`${at}: a schema that only refers to itself cannot be decided`];
  comparison.open.set(pair, depth);
  const found = [
    ...referenceRefusals(keywords, place, comparison),
    ...typeRefusals(keywords, place),
    ...valueRefusals(keywords, place),
    ...boundRefusals(keywords, place),
    ...multipleRefusals(keywords, place),
    ...alternativeRefusals(keywords, place, comparison),
    ...(mayBe('object', facts) ? objectRefusals(keywords, place, comparison) : []),
    ...(mayBe('array', facts) ? itemRefusals(keywords, place, comparison) : []),
    ...otherRefusals(keywords, place, comparison),
  ];
  comparison.open.delete(pair);
  return found;
}

function referenceRefusals(
  { $ref, allOf }: Keywords,
  place: SchemaLocation,
  comparison: Comparison,
): readonly string[] {
  const parts = schemasIn(allOf).flatMap((part) => admit(part, place, comparison));
  if ($ref === undefined) return parts;
  const target = resolveReference(String($ref), comparison.reader);
  if (target === null)
    return [`${place.at}: ${String($ref)} is an invalid reference, or one that cannot be followed`, ...parts];
  return [...admit(target, place, comparison), ...parts];
}

function typeRefusals(reader: Keywords, { facts, at }: SchemaLocation): readonly string[] {
  if (reader.type === undefined) return [];
  const admitted = typesOf(reader);
  const written = typesIn(facts);
  if (written === null) return [`${at}: only ${[reader.type].flat().join(', ')} is accepted now, anything was before`];
  const refused = [...written].filter((one) => !admitted.has(one));
  // A number is an integer or a fraction.
  const names = refused.map((one) => (one === 'fraction' ? 'number' : one));
  const shown = names.filter((name) => name !== 'integer' || !names.includes('number'));
  return shown.map((name) => `${at}: ${name} is not accepted`);
}

function valueRefusals(reader: Keywords, { facts, at }: SchemaLocation): readonly string[] {
  const lists = [reader.const === undefined ? null : [reader.const], reader.enum].filter(Array.isArray);
  if (lists.length === 0) return [];
  const writes = valuesIn(facts);
  if (writes === null) return [`${at}: only certain values are accepted now, others were before`];
  const isAdmitted = (value: unknown) => lists.every((list) => list.some((one) => isSameJson(one, value)));
  return writes.filter((value) => !isAdmitted(value)).map((value) => `${at}: ${JSON.stringify(value)} is not accepted`);
}

function boundRefusals(reader: Keywords, { facts, at }: SchemaLocation): readonly string[] {
  return Object.entries(BOUNDS).flatMap(([name, types]) => {
    const bound = reader[name];
    if (typeof bound !== 'number' || !types.some((type) => mayBe(type, facts))) return [];
    if ([...facts].some((fact) => boundOf(name, fact, bound))) return [];
    return [`${at}: ${name} ${bound} is narrower than before`];
  });
}

function multipleRefusals({ multipleOf: step }: Keywords, { facts, at }: SchemaLocation): readonly string[] {
  if (typeof step !== 'number') return [];
  if (!mayBe('fraction', facts) && (!mayBe('integer', facts) || isMultipleOf(1, step))) return [];
  if ([...facts].some(({ multipleOf }) => typeof multipleOf === 'number' && isMultipleOf(multipleOf, step))) return [];
  return [`${at}: multipleOf ${step} is narrower than before`];
}

function alternativeRefusals(reader: Keywords, place: SchemaLocation, comparison: Comparison): readonly string[] {
  const { facts, at } = place;
  const admits = (one: JsonSchema): boolean => admit(one, place, comparison).length === 0;
  const problems: string[] = [];
  if (reader.anyOf !== undefined && !schemasIn(reader.anyOf).some(admits))
    problems.push(`${at}: none of the alternatives accepts it`);
  if (reader.oneOf === undefined || isWordForWord('oneOf', reader, place, comparison)) return problems;
  const choices = schemasIn(reader.oneOf);
  const others = (chosen: JsonSchema) => choices.filter((one) => one !== chosen);
  const isAlone = (chosen: JsonSchema) =>
    others(chosen).every(
      (one) => one === false || (isKeywords(one) && areApart(factsOf(one, comparison.reader), facts)),
    );
  if (!choices.some((one) => admits(one) && isAlone(one)))
    problems.push(`${at}: it cannot be decided whether exactly one alternative of oneOf accepts it`);
  return problems;
}

function objectRefusals(reader: Keywords, place: SchemaLocation, comparison: Comparison): readonly string[] {
  const { facts, at } = place;
  const isRequired = (name: unknown) => [...facts].some(({ required }) => asList(required).includes(name));
  const hasDefault = (name: unknown) =>
    propertiesOf(propertiesOf(reader.properties)[String(name)]).default !== undefined;
  const missing = asList(reader.required)
    .filter((name) => !isRequired(name) && !hasDefault(name))
    .map((name) => `${at}.${String(name)} is required now, and may be missing`);
  if (!OBJECT_KEYWORDS.some((name) => name !== 'required' && reader[name] !== undefined)) return missing;
  const inner = (name: string) => ({ at: `${at}.${name}`, depth: place.depth + 1 });
  const named = new Set([reader, ...facts].flatMap(({ properties }) => Object.keys(propertiesOf(properties))));
  const patterns = Object.keys(propertiesOf(reader.patternProperties));
  return [
    ...missing,
    ...[...named].flatMap((name) => {
      const writes = [...facts].flatMap((fact) => schemasOfProperty(fact, name) ?? []);
      const reads = schemasOfProperty(reader, name) ?? [false];
      return reads.flatMap((one) => compare(one, writes, inner(name), comparison));
    }),
    // All other names: by the patterns that both schemas have, and by the rule for the remaining names.
    ...patterns.flatMap((pattern) => {
      const writes = [...facts].flatMap((fact) => schemasOfPattern(fact, pattern));
      return compare(asSchema(propertiesOf(reader.patternProperties)[pattern]), writes, inner(pattern), comparison);
    }),
    ...compare(
      asSchema(reader.additionalProperties),
      [...facts].flatMap((fact) => schemasOfOthers(fact, patterns)),
      inner('*'),
      comparison,
    ),
  ];
}

/** Schemas that apply to the property; null if a pattern is invalid, and nothing is known. */
function schemasOfProperty(
  { properties, patternProperties, additionalProperties }: Keywords,
  name: string,
): readonly JsonSchema[] | null {
  const own = Object.hasOwn(propertiesOf(properties), name) ? [asSchema(propertiesOf(properties)[name])] : [];
  try {
    const matching = Object.entries(propertiesOf(patternProperties))
      .filter(([pattern]) => patternOf(pattern).test(name))
      .map(([, schema]) => asSchema(schema));
    const all = [...own, ...matching];
    return all.length > 0 ? all : [asSchema(additionalProperties)];
  } catch {
    return null;
  }
}

/** Schemas that apply to names that match the pattern and are not listed. */
function schemasOfPattern(
  { patternProperties, additionalProperties }: Keywords,
  pattern: string,
): readonly JsonSchema[] {
  if (patternProperties === undefined) return [asSchema(additionalProperties)];
  return Object.hasOwn(propertiesOf(patternProperties), pattern)
    ? [asSchema(propertiesOf(patternProperties)[pattern])]
    : [];
}

/** Schemas that apply to names that match none of the patterns and are not listed. */
function schemasOfOthers(
  { patternProperties, additionalProperties }: Keywords,
  patterns: readonly string[],
): readonly JsonSchema[] {
  const isLeftOver = Object.keys(propertiesOf(patternProperties)).every((pattern) => patterns.includes(pattern));
  return isLeftOver ? [asSchema(additionalProperties)] : [];
}

function itemRefusals(reader: Keywords, place: SchemaLocation, comparison: Comparison): readonly string[] {
  if (!ARRAY_KEYWORDS.some((name) => reader[name] !== undefined)) return [];
  const { facts, at, depth } = place;
  const itemAt = (keywords: Keywords, index: number) =>
    schemasIn(keywords.prefixItems)[index] ?? asSchema(keywords.items);
  const listed = [reader, ...facts].reduce((most, { prefixItems }) => Math.max(most, schemasIn(prefixItems).length), 0);
  // One more item represents all items after the listed ones.
  return Array.from({ length: listed + 1 }, (_, index) => {
    const writes = [...facts].map((fact) => itemAt(fact, index));
    const name = index === listed ? `${at}[]` : `${at}[${index}]`;
    return compare(itemAt(reader, index), writes, { at: name, depth: depth + 1 }, comparison);
  }).flat();
}

function otherRefusals(reader: Keywords, place: SchemaLocation, comparison: Comparison): readonly string[] {
  return Object.keys(reader)
    .filter((name) => UNDECIDED.has(name) && !isWordForWord(name, reader, place, comparison))
    .map((name) => `${place.at}: ${name} has changed and cannot be compared`);
}

/** Whether one fact has the same value for this keyword, and for those that it depends on. */
function isWordForWord(name: string, reader: Keywords, { facts }: SchemaLocation, comparison: Comparison): boolean {
  const isAll = name.startsWith('unevaluated');
  const others = (keywords: Keywords) => Object.keys(keywords).filter(isCompared);
  return [...facts].some((fact) => {
    const names = isAll ? [...others(reader), ...others(fact)] : [name, ...(COMPANIONS[name] ?? [])];
    return names.every((one) => sameWords(one, [reader[one], fact[one]], comparison));
  });
}

/** Equal text means the same if the drafts are the same, and the targets of its references too. */
function sameWords(name: string, [a, b]: readonly [unknown, unknown], { reader, writer }: Comparison): boolean {
  if (!isSameJson(a, b)) return false;
  if (typeof a === 'object' && reader.draft !== writer.draft) return false;
  const refers = /"\$(?:ref|dynamicRef|recursiveRef)"/.test(JSON.stringify({ [name]: a }));
  return !refers || isSameJson(reader.root, writer.root);
}

function mayBe(type: DataType, facts: SchemaConstraints): boolean {
  return typesIn(facts)?.has(type) ?? true;
}

/** Whether the fact has keywords next to references to other schemas, which are separate facts. */
function saysSomething(fact: Keywords): boolean {
  return Object.keys(fact).some((name) => isCompared(name) && !['$ref', 'allOf', 'anyOf'].includes(name));
}

function nameOf(keywords: Keywords, { names }: Comparison): number {
  const name = names.getOrInsertComputed(keywords, () => names.size);
  return name;
}

function isEmpty(schema: Keywords): boolean {
  return !Object.keys(schema).some(isCompared);
}

function isCompared(keyword: string): boolean {
  return DECIDED.has(keyword) || UNDECIDED.has(keyword);
}

export function asList(value: unknown): readonly unknown[] {
  return Array.isArray(value) ? value : [];
}

/** Every schema object that holds if this one does, without alternatives. */
function factsOf(schema: Keywords, side: SchemaDocument): SchemaConstraints {
  const facts = new Set<Keywords>();
  const waiting: JsonSchema[] = [schema];
  for (let one = waiting.pop(); one !== undefined; one = waiting.pop()) {
    const fact = isKeywords(one) ? modern(one, side) : null;
    if (fact === null || facts.has(fact)) continue;
    facts.add(fact);
    const target = typeof fact.$ref === 'string' ? resolveReference(fact.$ref, side) : null;
    if (target !== null) waiting.push(target);
    for (const part of schemasIn(fact.allOf)) waiting.push(part);
  }
  return facts;
}
