/**
 * The changes of a schema registry. Each takes a state and returns the next one, or throws a RegistryError. What has not
 * changed stays the same object, so that the store can tell what to write.
 */

import { RegistryError } from './registry-error.ts';
import {
  allVersions,
  existingVersions,
  findVersion,
  idOf,
  LIVE,
  type RegistryState,
  referrersOf,
  type Settings,
  type StoredSchema,
  type Subject,
  settingsOf,
  type Version,
  type VersionName,
  versionsOf,
  WITH_DELETED,
} from './registry-state.ts';

export interface Change<Result> {
  readonly state: RegistryState;
  readonly result: Result;
}

/** An import keeps the numbers of another registry. Absent: the next free one. */
export interface Numbers {
  readonly id?: number | undefined;
  readonly version?: number | undefined;
}

/** The wire format has four bytes for it, and Java reads them with a sign. */
export const ID_MAX = 2 ** 31 - 1;

/** Adds a version, without a compatibility check. Repeating an import changes nothing. */
export function addVersion(
  state: RegistryState,
  subject: string,
  schema: StoredSchema,
  numbers: Numbers = {},
): Change<Version> {
  const versions = versionsOf(state, subject, WITH_DELETED);
  const { id = idOf(state, schema.guid) ?? state.lastId + 1, version = (versions.at(-1)?.version ?? 0) + 1 } = numbers;
  if (Math.max(id, version) > ID_MAX) throw new RegistryError('notPermitted', `Ids and versions end at ${ID_MAX}`);
  const holder = state.schemas.get(id);
  if (holder !== undefined && holder.guid !== schema.guid) {
    throw new RegistryError('notPermitted', `Overwrite new schema with id ${id} is not permitted.`);
  }
  const taken = versions.find((one) => one.version === version);
  if (taken?.id === id) return { state, result: taken };
  if (taken !== undefined) {
    throw new RegistryError('notPermitted', `Version ${version} of subject ${subject} is another schema.`);
  }
  const schemas = holder === undefined ? new Map(state.schemas).set(id, schema) : state.schemas;
  const added = [...versions, { version, id }].sort((a, b) => a.version - b.version);
  const next = { ...state, schemas, lastId: Math.max(state.lastId, id) };
  return { state: changeSubject(next, subject, { versions: added }), result: { version, id } };
}

interface Deletion {
  readonly subject: string;
  /** A hard deletion, which has to follow a soft one. */
  readonly permanent: boolean;
}

/** @returns the numbers of the deleted versions */
export function deleteSubject(state: RegistryState, deletion: Deletion): Change<readonly number[]> {
  const { subject, permanent } = deletion;
  const all = existingVersions(state, subject, WITH_DELETED);
  const live = versionsOf(state, subject, LIVE);
  if (permanent && live.length > 0) {
    const message = `Subject '${subject}' was not deleted first before being permanently deleted`;
    throw new RegistryError('subjectNotSoftDeleted', message);
  }
  if (!permanent && live.length === 0) {
    const message = `Subject '${subject}' was soft deleted. Set permanent=true to delete permanently`;
    throw new RegistryError('subjectSoftDeleted', message);
  }
  const numbers = (permanent ? all : live).map(({ version }) => version);
  return { state: deleteVersions(state, deletion, numbers), result: numbers };
}

export function deleteVersion(state: RegistryState, deletion: Deletion, name: VersionName): Change<number> {
  const { subject, permanent } = deletion;
  const { version, deleted } = findVersion(state, subject, name, { deleted: permanent || name !== 'latest' });
  const which = `Subject '${subject}' Version ${version}`;
  if (permanent && deleted !== true) {
    throw new RegistryError('versionNotSoftDeleted', `${which} was not deleted first before being permanently deleted`);
  }
  if (!permanent && deleted === true) {
    throw new RegistryError(
      'versionSoftDeleted',
      `${which} was soft deleted. Set permanent=true to delete permanently`,
    );
  }
  return { state: deleteVersions(state, deletion, [version]), result: version };
}

function deleteVersions(state: RegistryState, { subject, permanent }: Deletion, numbers: readonly number[]) {
  checkWritable(state, subject);
  const versions = versionsOf(state, subject, WITH_DELETED).flatMap((one): Version[] => {
    if (!numbers.includes(one.version)) return [one];
    return permanent ? [] : [{ ...one, deleted: true }];
  });
  // The settings go with the last version, but not at a soft deletion.
  const settings = versions.length > 0 ? {} : { compatibility: undefined, mode: undefined, normalize: undefined };
  const next = changeSubject(state, subject, { versions, ...settings });
  for (const version of numbers) {
    // A soft-deleted schema still decodes records, so it still needs what it refers to.
    const ids = referrersOf(next, subject, version, { deleted: permanent });
    if (ids.length === 0) continue;
    const message = `One or more references exist to the schema: version ${version} of ${subject} is used by the ids ${ids.join(', ')}`;
    throw new RegistryError('referenceExists', message);
  }
  const used = new Set(allVersions(next, WITH_DELETED).map(({ id }) => id));
  return { ...next, schemas: new Map([...next.schemas].filter(([id]) => used.has(id))) };
}

/** @param subject  null: the registry's own settings */
export function changeSettings(state: RegistryState, subject: string | null, settings: Settings): RegistryState {
  if (!('mode' in settings)) checkWritable(state, subject);
  return subject === null ? { ...state, ...settings } : changeSubject(state, subject, settings);
}

export function checkWritable(state: RegistryState, subject: string | null): void {
  if (settingsOf(state, subject).mode !== 'READONLY') return;
  throw new RegistryError(
    'notPermitted',
    `${subject === null ? 'The registry' : `Subject ${subject}`} is in read-only mode`,
  );
}

/** A subject without versions and settings disappears. */
export function changeSubject(state: RegistryState, name: string, change: Partial<Subject>): RegistryState {
  const subject: Subject = { versions: [], ...state.subjects.get(name), ...change };
  const subjects = new Map(state.subjects).set(name, subject);
  if (subject.versions.length === 0 && (subject.compatibility ?? subject.mode ?? subject.normalize) === undefined)
    subjects.delete(name);
  return { ...state, subjects };
}
