/** The schema registry of an ensemble: parses schemas, checks their compatibility, and registers them in the store. */

import { createHash } from 'node:crypto';
import { addVersion, checkWritable, type Numbers } from '../../../core/events/registry/registry-changes.ts';
import { invalidSchema, RegistryError } from '../../../core/events/registry/registry-error.ts';
import {
  idOf,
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
import { canonicalJson } from '../../../core/kit/json-text.ts';
import type { Znodes } from '../shared/znodes.ts';
import type { ParsedSchema } from './formats/parsed-schema.ts';
import { firstFreeGuid } from './old-guids.ts';
import { parseSchema } from './parse-schema.ts';
import { RegistryStore } from './registry-store.ts';

const PROBLEMS_SHOWN = 20;

/** A schema that is valid, and may or may not be registered. */
export interface Candidate {
  readonly stored: StoredSchema;
  readonly parsed: ParsedSchema;
}

export interface CandidateOptions {
  /** If the subject has an equal schema, the candidate gets its guid. */
  readonly subject?: string;
  /** The parameter of the request. The subject's setting counts too. */
  readonly normalize?: boolean;
  /** The id that an import asks for. */
  readonly id?: number | undefined;
  /** The schema may be an old one: it may refer to deleted versions, and break rules for new schemas. */
  readonly mayBeOld?: boolean;
}

const stores = new WeakMap<Znodes, RegistryStore>();
const parsedSchemas = new WeakMap<StoredSchema, ParsedSchema>();

/** All users of the same znodes share one copy in memory. */
export function registryIn(znodes: Znodes): RegistryStore {
  const store = stores.getOrInsertComputed(znodes, () => new RegistryStore(znodes));
  return store;
}

/**
 * Registers a schema under a subject, unless the subject has it already.
 * @throws RegistryError, with nothing changed
 */
export function register(
  store: RegistryStore,
  subject: string,
  source: SchemaSource,
  options: Numbers & { readonly normalize: boolean },
) {
  const { normalize, ...numbers } = options;
  return store.change(async (state) => {
    const isImport = settingsOf(state, subject).mode === 'IMPORT';
    const candidate = await candidateOf(state, source, { subject, normalize, id: numbers.id, mayBeOld: isImport });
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

/** @throws RegistryError for an invalid schema */
export async function candidateOf(
  state: RegistryState,
  given: SchemaSource,
  options: CandidateOptions = {},
): Promise<Candidate> {
  const { subject = null, id, mayBeOld = false } = options;
  const settings = settingsOf(state, subject);
  // An import takes each schema as it is.
  const normalize = id === undefined && (options.normalize === true || settings.normalize === true);
  // Version -1 means the latest one now.
  const versionOf = (one: Reference): number => referred(state, one, { deleted: mayBeOld }).version;
  const references = given.references.map((one) => ({ ...one, version: versionOf(one) }));
  const schema = normalize && options.normalize === true ? await asNormalizingClientsMean(given) : given.schema;
  const source = { ...given, schema, references };
  const parsed = await parseIn(state, source);
  const versions =
    subject === null ? [] : [LIVE, WITH_DELETED].map((one) => versionsOf(state, subject, one).toReversed());
  const rivals = [
    id !== undefined && state.schemas.has(id) ? [id] : [],
    ...versions.map((list) => list.map((one) => one.id)),
    [...state.schemas].flatMap(([other, stored]) => (!normalize && stored.schema === schema ? other : [])),
  ];
  const known = await equalAmong(state, rivals, { source, parsed, normalize });
  if (known === undefined && !mayBeOld && parsed.outdated !== undefined) {
    throw invalidSchema(`${parsed.outdated}. Only a subject in IMPORT mode accepts it`);
  }
  const stored = { ...source, guid: known?.guid ?? (await guidOf(state, { source, parsed, normalize })) };
  parsedSchemas.set(stored, parsed);
  return { stored, parsed };
}

/** A Java client that sends `normalize` leaves the entry types of maps out of its message indexes. */
async function asNormalizingClientsMean({ schemaType, schema }: SchemaSource): Promise<string> {
  return schemaType === 'PROTOBUF' ? (await import('./formats/protobuf-maps.ts')).withEntriesLast(schema) : schema;
}

interface Content {
  readonly source: SchemaSource;
  readonly parsed: ParsedSchema;
  readonly normalize: boolean;
}

function identityOf({ source: { schemaType, references, metadata = null }, parsed, normalize }: Content): string {
  if (!normalize) return canonicalJson([schemaType, parsed.canonical, references, metadata]);
  const sorted = [...new Set(references.map(canonicalJson))].sort().map((one) => JSON.parse(one));
  return canonicalJson([schemaType, parsed.normalized, sorted, metadata]);
}

/**
 * Compares contents, not guids: a schema may have been registered with another `normalize`, or by a release that told more
 * spellings apart. So a subject can have equal versions, and the one with the same text goes first.
 * @param groups  of ids, in the order in which they are searched
 */
async function equalAmong(state: RegistryState, groups: readonly (readonly number[])[], content: Content) {
  const identity = identityOf(content);
  const hasSameText = (id: number): number => Number(schemaOf(state, id).schema === content.source.schema);
  for (const id of new Set(groups.flatMap((ids) => ids.toSorted((a, b) => hasSameText(b) - hasSameText(a))))) {
    const source = schemaOf(state, id);
    if (identityOf({ ...content, source, parsed: await parsedOf(state, id) }) === identity) return source;
  }
  return undefined;
}

function guidOf(state: RegistryState, content: Content): Promise<string> {
  return firstFreeGuid(identityOf(content), async (seed) => {
    const hash = createHash('sha256').update(seed).digest('hex');
    const guid = hash.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12}).*/, '$1-$2-$3-$4-$5');
    const holder = idOf(state, guid);
    if (holder === undefined || (await equalAmong(state, [[holder]], { ...content, normalize: true }))) return guid;
    return null;
  });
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
  throw invalidSchema(`for the reference ${name}, subject ${subject} has no version ${version}`);
}
