/**
 * What a schema registry holds, and how to look things up in it.
 *
 * A schema has one id in the whole registry. A subject is a list of versions, each of which names a schema. A soft-deleted
 * version is hidden from look-ups by subject, but its schema stays readable by id, so that old records still decode.
 * Source: the API reference of Confluent's Schema Registry.
 */

import { RegistryError } from './registry-error.ts';

export const SCHEMA_TYPES = ['AVRO', 'JSON', 'PROTOBUF'] as const;
export const MODES = ['READWRITE', 'READONLY', 'IMPORT'] as const;
export const LEVELS = [
  'NONE',
  'BACKWARD',
  'BACKWARD_TRANSITIVE',
  'FORWARD',
  'FORWARD_TRANSITIVE',
  'FULL',
  'FULL_TRANSITIVE',
] as const;

export type SchemaType = (typeof SCHEMA_TYPES)[number];
export type Mode = (typeof MODES)[number];
export type Level = (typeof LEVELS)[number];

export interface Reference {
  /** What the schema calls it: an Avro name, a `$ref`, or the path of an `import`. */
  readonly name: string;
  readonly subject: string;
  readonly version: number;
}

export interface SchemaSource {
  readonly schemaType: SchemaType;
  /** For Protobuf: the text of a `.proto` file, or its FileDescriptorProto in base 64. */
  readonly schema: string;
  readonly references: readonly Reference[];
  /** Stored and returned, never interpreted. */
  readonly metadata?: unknown;
}

export interface StoredSchema extends SchemaSource {
  /** A hash of the content at its registration. Schemas with the same one are equal. */
  readonly guid: string;
}

export interface Version {
  readonly version: number;
  readonly id: number;
  readonly deleted?: true;
}

/** What the registry and each subject can set. Absent: the default. */
export interface Settings {
  readonly compatibility?: Level | undefined;
  readonly mode?: Mode | undefined;
  readonly normalize?: boolean | undefined;
}

export interface Subject extends Settings {
  /** Ascending. */
  readonly versions: readonly Version[];
  /** The schema that the configuration names, and since when. Clients may have added later versions. */
  readonly configured?: { readonly id: number; readonly sinceMs: number } | undefined;
}

export interface RegistryState extends Settings {
  /** Ids are never used again, not even after a hard deletion. */
  readonly lastId: number;
  readonly subjects: ReadonlyMap<string, Subject>;
  readonly schemas: ReadonlyMap<number, StoredSchema>;
}

export const EMPTY_REGISTRY: RegistryState = { lastId: 0, subjects: new Map(), schemas: new Map() };

export interface Visibility {
  /** Whether soft-deleted versions count. */
  readonly deleted: boolean;
}
export const LIVE: Visibility = { deleted: false };
export const WITH_DELETED: Visibility = { deleted: true };

export type VersionName = number | 'latest';

export function versionsOf(state: RegistryState, subject: string, { deleted }: Visibility): readonly Version[] {
  return (state.subjects.get(subject)?.versions ?? []).filter((one) => deleted || one.deleted !== true);
}

/** @throws RegistryError if the subject has none */
export function existingVersions(state: RegistryState, subject: string, visibility: Visibility): readonly Version[] {
  const versions = versionsOf(state, subject, visibility);
  if (versions.length === 0) throw new RegistryError('subjectNotFound', `Subject '${subject}' not found.`);
  return versions;
}

/** @throws RegistryError */
export function findVersion(state: RegistryState, subject: string, name: VersionName, visibility: Visibility): Version {
  const versions = existingVersions(state, subject, visibility);
  const found = name === 'latest' ? versions.at(-1) : versions.find(({ version }) => version === name);
  if (found === undefined) throw new RegistryError('versionNotFound', `Version ${name} not found.`);
  return found;
}

/** @throws RegistryError */
export function schemaOf(state: RegistryState, id: number): StoredSchema {
  const schema = state.schemas.get(id);
  if (schema === undefined) throw new RegistryError('schemaNotFound', `Schema ${id} not found`);
  return schema;
}

export function idOf(state: RegistryState, guid: string): number | undefined {
  for (const [id, schema] of state.schemas) if (schema.guid === guid) return id;
  return undefined;
}

/** The newest version of the subject with this content. */
export function versionWith(state: RegistryState, subject: string, guid: string, visibility: Visibility) {
  return versionsOf(state, subject, visibility).findLast(({ id }) => schemaOf(state, id).guid === guid);
}

/** The versions of all subjects, by subject name. */
export function allVersions(state: RegistryState, visibility: Visibility) {
  return [...state.subjects.keys()]
    .sort()
    .flatMap((subject) => versionsOf(state, subject, visibility).map((version) => ({ subject, ...version })));
}

/** The ids of the schemas that refer to a version. */
export function referrersOf(state: RegistryState, subject: string, version: number, visibility: Visibility): number[] {
  const refers = (id: number): boolean =>
    schemaOf(state, id).references.some((one) => one.subject === subject && one.version === version);
  return [...new Set(allVersions(state, visibility).map(({ id }) => id))].filter(refers).sort((a, b) => a - b);
}

/** The effective settings of a subject, or of the registry if `subject` is null. */
export function settingsOf(state: RegistryState, subject: string | null) {
  const own = subject === null ? undefined : state.subjects.get(subject);
  return {
    compatibility: own?.compatibility ?? state.compatibility ?? 'BACKWARD',
    mode: own?.mode ?? state.mode ?? 'READWRITE',
    normalize: own?.normalize ?? state.normalize,
  };
}
