/**
 * Registers the schema that the configuration names for a topic in the ensemble's schema registry.
 *
 * A schema that the configuration named before adds no version, even if clients have added later ones. Any other is compared
 * with the latest version.
 */

import { addVersion, changeSubject, checkWritable } from '../../../../core/events/registry/registry-changes.ts';
import { RegistryError } from '../../../../core/events/registry/registry-error.ts';
import { standsForCode } from '../../../../core/events/registry/registry-input.ts';
import {
  type Level,
  LIVE,
  type RegistryState,
  type SchemaSource,
  schemaOf,
  settingsOf,
  versionsOf,
} from '../../../../core/events/registry/registry-state.ts';
import type { Compatibility } from '../../../../core/events/schemas/schema-compatibility.ts';
import type { ParsedSchema } from '../../../events/registry/formats/parsed-schema.ts';
import { candidateOf, parsedOf, problemsOf, registryIn } from '../../../events/registry/schema-registry.ts';
import type { Znodes } from '../../../events/shared/znodes.ts';
import { type Apply, moveEarlierVersions } from './old-schemas.ts';

const LEVEL_OF = { none: 'NONE', backward: 'BACKWARD', forward: 'FORWARD', full: 'FULL' } as const;

export interface Registration {
  readonly topic: string;
  readonly subject: string;
  readonly compatibility: Compatibility;
  readonly source: SchemaSource;
  readonly nowMs: number;
  /** False: only checks, and changes nothing. */
  readonly registers: boolean;
}

export interface Registered {
  readonly id: number;
  /** When the configuration began to name it. */
  readonly sinceMs: number;
  /** The subject's other versions. */
  readonly others: readonly ParsedSchema[];
}

/** @throws RegistryError for an incompatible schema, with no version added; any error of `znodes` */
export async function registerConfigured(znodes: Znodes, registration: Registration): Promise<Registered> {
  const store = registryIn(znodes);
  let imagined = await store.read();
  const imagine: Apply = async (decide) => {
    const { state, result } = await decide(imagined);
    imagined = state;
    return result;
  };
  const apply: Apply = registration.registers ? (decide) => store.change(decide) : imagine;
  await moveEarlierVersions(znodes, registration, apply);
  return await apply(async (before) => {
    const { state, result: configured } = await configure(before, registration);
    const others = versionsOf(state, registration.subject, LIVE).filter(({ id }) => id !== configured.id);
    return { state, result: { ...configured, others: await Promise.all(others.map(({ id }) => parsedOf(state, id))) } };
  });
}

async function configure(before: RegistryState, { topic, subject, source, compatibility, nowMs }: Registration) {
  // A client may have made the same level transitive.
  const present = settingsOf(before, subject).compatibility;
  const level: Level = present.startsWith(LEVEL_OF[compatibility]) ? present : LEVEL_OF[compatibility];
  let state = level === present ? before : changeSubject(before, subject, { compatibility: level });
  const candidate = await candidateOf(state, source, { subject });
  const versions = versionsOf(state, subject, LIVE);
  const isSame = (id: number): boolean => schemaOf(before, id).guid === candidate.stored.guid;
  const known = state.subjects.get(subject)?.configured;
  if (known !== undefined && versions.some(({ id }) => id === known.id && isSame(id))) return { state, result: known };
  let latest = versions.at(-1);
  if (latest === undefined || !isSame(latest.id)) {
    checkWritable(state, subject);
    const isCode = latest !== undefined && [source, schemaOf(state, latest.id)].some(standsForCode);
    const problems =
      isCode && level !== 'NONE'
        ? ['schemas that are code cannot be compared: set compatibility to "none" to accept this version']
        : await problemsOf(state, candidate, level, versions);
    if (problems.length > 0) {
      const message = `the schema of topic ${topic} is not compatible with version ${latest?.version}`;
      throw new RegistryError('incompatible', `${message}: ${problems.join('; ')}`);
    }
    ({ state, result: latest } = addVersion(state, subject, candidate.stored));
  }
  const configured = { id: latest.id, sinceMs: nowMs };
  return { state: changeSubject(state, subject, { configured }), result: configured };
}
