/** The schema registry of an ensemble: parses schemas, checks their compatibility, and registers them in the store. */

import { createHash } from 'node:crypto';
import { addVersion, checkWritable, type Numbers } from '../../../core/events/registry/registry-changes.ts';
import { RegistryError } from '../../../core/events/registry/registry-error.ts';
import {
  type Level,
  LIVE,
  type Reference,
  type RegistryState,
  type SchemaSource,
  type StoredSchema,
  schemaOf,
  settingsOf,
  type Version,
  type Visibility,
  versionsOf,
  versionWith,
  WITH_DELETED,
} from '../../../core/events/registry/registry-state.ts';
import { canonicalJson } from '../../../core/events/schemas/schema-facts.ts';
import type { Znodes } from '../shared/znodes.ts';
import type { ParsedSchema } from './formats/parsed-schema.ts';
import { parseSchema } from './parse-schema.ts';
import { RegistryStore } from './registry-store.ts';

const PROBLEMS_SHOWN = 20;

/** A schema that is valid, and may or may not be registered. */
export interface Candidate {
  readonly stored: StoredSchema;
  readonly parsed: ParsedSchema;
}

const stores = new WeakMap<Znodes, RegistryStore>();
const parsedSchemas = new WeakMap<StoredSchema, ParsedSchema>();

/** All users of the same znodes share one copy in memory. */
export function registryIn(znodes: Znodes): RegistryStore {
  const store = stores.get(znodes) ?? new RegistryStore(znodes);
  stores.set(znodes, store);
  return store;
}

/**
 * Registers a schema under a subject, unless the subject has it already.
 * @throws RegistryError, with nothing changed
 */
export function register(store: RegistryStore, subject: string, source: SchemaSource, numbers: Numbers = {}) {
  return store.change(async (state) => {
    const isImport = settingsOf(state, subject).mode === 'IMPORT';
    const candidate = await candidateOf(state, source, { deleted: isImport });
    const known = versionWith(state, subject, candidate.stored.guid, LIVE);
    const fits = (name: keyof Numbers): boolean => (numbers[name] ?? known?.[name]) === known?.[name];
    if (known !== undefined && fits('id') && fits('version')) return { state, result: known };
    checkWritable(state, subject);
    if (isImport !== (numbers.id !== undefined)) {
      const mode = isImport ? 'in import mode: set an id' : 'not in import mode';
      throw new RegistryError('notPermitted', `Subject ${subject} is ${mode}`);
    }
    if (isImport) return addVersion(state, subject, candidate.stored, numbers);
    const { compatibility } = settingsOf(state, subject);
    const problems = await problemsOf(state, candidate, compatibility, versionsOf(state, subject, LIVE));
    if (problems.length > 0) {
      const message = `Schema being registered is incompatible with an earlier schema for subject "${subject}" (${compatibility})`;
      throw new RegistryError('incompatible', `${message}: ${problems.join('; ')}`);
    }
    const added = addVersion(state, subject, candidate.stored);
    if ((numbers.version ?? added.result.version) === added.result.version) return added;
    throw new RegistryError('invalidSchema', `The next version of ${subject} is ${added.result.version}`);
  });
}

/** @param visibility  of the versions that it refers to @throws RegistryError for an invalid schema */
export async function candidateOf(state: RegistryState, given: SchemaSource, visibility = LIVE): Promise<Candidate> {
  // Version -1 means the latest one now.
  const references = given.references.map((one) => ({ ...one, version: referred(state, one, visibility).version }));
  const source = { ...given, references };
  const parsed = await parseIn(state, source);
  const identity = canonicalJson([source.schemaType, parsed.canonical, references, source.metadata ?? null]);
  const hash = createHash('sha256').update(identity).digest('hex');
  const guid = hash.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12}).*/, '$1-$2-$3-$4-$5');
  const stored = { ...source, guid };
  parsedSchemas.set(stored, parsed);
  return { stored, parsed };
}

/** A registered schema. @throws RegistryError for an unknown id */
export async function parsedOf(state: RegistryState, id: number): Promise<ParsedSchema> {
  const stored = schemaOf(state, id);
  const parsed = parsedSchemas.get(stored) ?? (await parseIn(state, stored));
  parsedSchemas.set(stored, parsed);
  return parsed;
}

/** Why a schema may not follow these versions at this level. Empty: it may. */
export async function problemsOf(
  state: RegistryState,
  { parsed }: Candidate,
  level: Level,
  versions: readonly Version[],
): Promise<readonly string[]> {
  if (level === 'NONE') return [];
  for (const { version, id } of level.endsWith('_TRANSITIVE') ? versions.toReversed() : versions.slice(-1)) {
    const old = await parsedOf(state, id);
    const backward = level.startsWith('FORWARD') ? [] : parsed.problemsReading(old);
    const forward = level.startsWith('BACKWARD') ? [] : old.problemsReading(parsed);
    const problems = [
      ...backward.map((why) => `the new schema refuses data of version ${version}: ${why}`),
      ...forward.map((why) => `version ${version} refuses data of the new schema: ${why}`),
    ];
    if (problems.length > 0) return problems.slice(0, PROBLEMS_SHOWN);
  }
  return [];
}

function parseIn(state: RegistryState, source: SchemaSource): Promise<ParsedSchema> {
  return parseSchema(source, (reference) => schemaOf(state, referred(state, reference, WITH_DELETED).id));
}

function referred(state: RegistryState, { name, subject, version }: Reference, visibility: Visibility): Version {
  const found = versionsOf(state, subject, visibility).findLast((one) => version === -1 || one.version === version);
  if (found !== undefined) return found;
  throw new RegistryError('invalidSchema', `Invalid reference ${name}: subject ${subject} has no version ${version}`);
}
