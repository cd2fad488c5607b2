/**
 * The versions of a topic's schema, in znodes: `/threadkeeper/schemas/<topic>` holds the number of the latest version and its
 * compatibility rule, `/threadkeeper/schemas/<topic>/<number>` each version, from 1, never changed.
 *
 * Registering is one transaction with a version check, so that two processes cannot both create version n. A schema equal to
 * the latest version adds none; one equal to an older version is compared like any other.
 */

import type { ZnodeOp } from '../../../../core/events/results/znode-op.ts';
import {
  type Compatibility,
  canonicalJson,
  compatibilityProblems,
  type JsonSchema,
  sameJson,
} from '../../../../core/events/schemas/schema-compatibility.ts';
import { parentsOf, type Znodes, type ZnodeValue } from '../../shared/znodes.ts';

const ROOT = '/threadkeeper/schemas';
/** Retries after concurrent registrations; more than this is no coincidence. */
const ATTEMPTS_MAX = 10;

/** What is stored for a version: a JSON Schema, or for a schema that is code, its author's name for it. */
export type SchemaText =
  | { readonly kind: 'json-schema'; readonly schema: JsonSchema }
  | { readonly kind: 'standard-schema'; readonly vendor: string; readonly version: string };

export interface Registration {
  readonly topic: string;
  readonly compatibility: Compatibility;
  readonly text: SchemaText;
}

/** The schema is not compatible with the latest version. */
export class IncompatibleSchemaError extends Error {
  readonly topic: string;
  readonly problems: readonly string[];

  constructor(topic: string, latest: number, problems: readonly string[]) {
    super(`the schema of topic ${topic} is not compatible with version ${latest}: ${problems.join('; ')}`);
    this.name = 'IncompatibleSchemaError';
    this.topic = topic;
    this.problems = problems;
  }
}

/**
 * @returns the number of the schema's version, from 1
 * @throws IncompatibleSchemaError, with nothing changed; any error of `znodes`
 */
export async function registerSchema(znodes: Znodes, registration: Registration): Promise<number> {
  const path = `${ROOT}/${registration.topic}`;
  for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt += 1) {
    const { head, latest, isSame } = await checkSchema(znodes, registration);
    if (isSame) return latest;
    const next = latest + 1;
    const data = Buffer.from(JSON.stringify({ latest: next, compatibility: registration.compatibility }));
    const ops: readonly ZnodeOp[] = [
      ...(head === null ? await missingParents(znodes, path) : []),
      head === null ? { type: 'create', path, data } : { type: 'set', path, data, version: head.version },
      { type: 'create', path: `${path}/${next}`, data: Buffer.from(canonicalJson(registration.text)) },
    ];
    if ((await znodes.commit(ops)) === 'committed') return next;
  }
  throw new Error(
    `the schema of topic ${registration.topic} was changed by other processes ${ATTEMPTS_MAX} times: try again`,
  );
}

/** The znode of the topic's schema, the number of its latest version (0: there is none), and whether the schema equals it. */
interface LatestVersion {
  readonly head: ZnodeValue | null;
  readonly latest: number;
  readonly isSame: boolean;
}

/** Compares the schema with the latest version. @throws IncompatibleSchemaError; any error of `znodes` */
export async function checkSchema(znodes: Znodes, registration: Registration): Promise<LatestVersion> {
  const path = `${ROOT}/${registration.topic}`;
  const head = await znodes.read(path);
  const latest = head === null ? 0 : latestOf(head.data);
  const before = latest === 0 ? null : await readVersion(znodes, path, latest);
  const isSame = before !== null && sameJson(before, registration.text);
  const problems = before === null || isSame ? [] : problemsOf(registration, before);
  if (problems.length > 0) throw new IncompatibleSchemaError(registration.topic, latest, problems);
  return { head, latest, isSame };
}

function problemsOf({ compatibility, text }: Registration, before: SchemaText): readonly string[] {
  if (compatibility === 'none') return [];
  if (text.kind === 'json-schema' && before.kind === 'json-schema') {
    return compatibilityProblems(compatibility, { before: before.schema, after: text.schema });
  }
  return [`schemas that are code cannot be compared: set compatibility to "none" to accept version ${versionOf(text)}`];
}

function versionOf(text: SchemaText): string {
  return text.kind === 'standard-schema' ? JSON.stringify(text.version) : 'as a JSON Schema';
}

function latestOf(data: Uint8Array): number {
  const head: unknown = JSON.parse(Buffer.from(data).toString('utf8'));
  const isHead = typeof head === 'object' && head !== null && 'latest' in head && typeof head.latest === 'number';
  return isHead ? (head.latest as number) : 0;
}

async function readVersion(znodes: Znodes, path: string, version: number): Promise<SchemaText | null> {
  const found = await znodes.read(`${path}/${version}`);
  // Only `registerSchema` writes it, and never changes it.
  return found === null ? null : (JSON.parse(Buffer.from(found.data).toString('utf8')) as SchemaText);
}

async function missingParents(znodes: Znodes, path: string): Promise<readonly ZnodeOp[]> {
  const missing: ZnodeOp[] = [];
  for (const parent of parentsOf(path)) {
    if ((await znodes.read(parent)) === null) missing.push({ type: 'create', path: parent, data: new Uint8Array(0) });
  }
  return missing;
}
