/** Reads the paths and bodies of requests to a schema registry, and the schemas in its responses. Each function throws a RegistryError. */

import { isKeywords, type Keywords } from '../schemas/schema-document.ts';
import { ID_MAX, type Numbers } from './registry-changes.ts';
import { invalidSchema, type REGISTRY_CODES, RegistryError } from './registry-error.ts';
import {
  LEVELS,
  MODES,
  type Mode,
  type Reference,
  SCHEMA_TYPES,
  type SchemaSource,
  type Settings,
  type VersionName,
} from './registry-state.ts';

const SUBJECT_LENGTH_MAX = 1000;

export function subjectIn(name: string): string {
  if (name.length <= SUBJECT_LENGTH_MAX && !/\p{Cc}/u.test(name)) return name;
  throw new RegistryError(
    'invalidSubject',
    `A subject has at most ${SUBJECT_LENGTH_MAX} characters, and no control characters`,
  );
}

export function versionIn(text: string): VersionName {
  if (text === 'latest' || text === '-1') return 'latest';
  if (/^\d+$/.test(text) && isId(Number(text))) return Number(text);
  const allowed = 'Allowed values are between [1, 2^31-1] and the string "latest"';
  throw new RegistryError('invalidVersion', `The specified version '${text}' is not a valid version id. ${allowed}`);
}

export function sourceIn(body: unknown): SchemaSource {
  const { schema, schemaType, references, metadata, ruleSet } = fieldsOf(body);
  if (typeof schema !== 'string' || schema.trim() === '') {
    throw invalidSchema('Empty schema: expected "schema" with the schema as a string');
  }
  // Ignoring a rule could store in the clear what it was meant to encrypt.
  if (hasContent(ruleSet)) throw new RegistryError('invalidRuleSet', 'Rule sets are not supported');
  if (!Array.isArray(references ?? [])) throw invalidSchema('expected a list of references');
  return {
    schemaType: choiceIn(schemaType || 'AVRO', SCHEMA_TYPES, 'invalidSchema', 'schema type'),
    schema,
    references: Array.isArray(references) ? references.map(referenceIn) : [],
    ...(hasContent(metadata) ? { metadata } : {}),
  };
}

/** Clients send null, 0 or -1 for a number that they leave to the registry. */
export function numbersIn(body: unknown): Numbers {
  const [id, version] = [fieldsOf(body).id, fieldsOf(body).version].map((value) => {
    if (isId(value)) return value;
    if ((value ?? 0) === 0 || value === -1) return undefined;
    throw new RegistryError('invalidSchema', `An id or a version is a whole number from 1 to ${ID_MAX}`);
  });
  return { id, version };
}

/** The settings that the body has. The others are to stay as they are. */
export function configIn(body: unknown): Settings {
  const { compatibility, compatibilityLevel, normalize = null } = fieldsOf(body);
  const level = compatibility ?? compatibilityLevel ?? null;
  const levelOf = () => ({ compatibility: choiceIn(level, LEVELS, 'invalidLevel', 'compatibility level') });
  if (normalize === null) return levelOf();
  if (!/^(?:true|false)$/.test(String(normalize))) throw new RegistryError('badRequest', 'normalize is true or false');
  return { ...(level === null ? {} : levelOf()), normalize: String(normalize) === 'true' };
}

export function modeIn(body: unknown): Mode {
  return choiceIn(fieldsOf(body).mode, MODES, 'invalidMode', 'mode');
}

function referenceIn(value: unknown): Reference {
  const { name, subject, version } = fieldsOf(value);
  if (typeof name === 'string' && typeof subject === 'string' && (isId(version) || version === -1)) {
    return { name, subject, version };
  }
  throw invalidSchema('a reference has a name, a subject and a version');
}

function choiceIn<Choice extends string>(
  value: unknown,
  choices: readonly Choice[],
  code: keyof typeof REGISTRY_CODES,
  what: string,
): Choice {
  const found = choices.find((choice) => typeof value === 'string' && choice === value.toUpperCase());
  if (found === undefined) throw new RegistryError(code, `Invalid ${what}. Valid values are ${choices.join(', ')}`);
  return found;
}

export function fieldsOf(body: unknown): Keywords {
  return isKeywords(body) ? body : {};
}

function hasContent(value: unknown): boolean {
  if (typeof value !== 'object') return value !== undefined;
  return value !== null && Object.values(value).some(hasContent);
}

function isId(value: unknown): value is number {
  return typeof value === 'number' && Number.isInteger(value) && value >= 1 && value <= ID_MAX;
}

const CODE_KEYWORD = 'x-standard-schema';

export function jsonSource(schema: unknown): SchemaSource {
  return { schemaType: 'JSON', schema: JSON.stringify(schema), references: [] };
}

/** A schema that is code is registered as a JSON Schema that names it, and accepts everything. */
export function codeSource({ vendor, version }: { readonly vendor: unknown; readonly version: unknown }): SchemaSource {
  return jsonSource({ [CODE_KEYWORD]: { vendor, version } });
}

export function standsForCode({ schema }: SchemaSource): boolean {
  return schema.startsWith(`{"${CODE_KEYWORD}":`);
}
