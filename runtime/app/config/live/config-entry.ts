/**
 * One applied configuration, as stored in its znode: number, time, author, comment, and the sections that can change at runtime, as
 * written in the file. Secrets and values that JSON cannot hold are left out, and their paths are listed in `hidden`
 * (core/events/plan/redaction.ts). Pipelines are stored by name, so that a path means the same pipeline in every entry.
 */

import { createHash } from 'node:crypto';
import { type DeclaredSecrets, secretsIn } from '../../../../core/events/plan/declared-secrets.ts';
import { definedSteps } from '../../../../core/events/plan/outline.ts';
import { fillIn, HIDDEN, type Path, type Redacted, redact, textOf } from '../../../../core/events/plan/redaction.ts';
import { canonicalJson } from '../../../../core/kit/json-text.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import type { LoadedConfig } from '../load.ts';

/** Bytes of the largest entry, which one transaction writes into two znodes. */
export const ENTRY_BYTES_MAX = 256 * 1024;
export const AUTHOR_CHARACTERS_MAX = 100;
export const COMMENT_CHARACTERS_MAX = 500;

export type ConfigSections = LoadedConfig['sections'];

export interface ConfigEntry {
  /** Starts at 1, without gaps. */
  readonly number: number;
  /** ISO 8601. */
  readonly time: string;
  readonly author: string;
  readonly comment: string;
  /** SHA-256 of `config` and `checksums`, in hexadecimal. */
  readonly digest: string;
  readonly config: unknown;
  /** The paths of the omitted values. */
  readonly hidden: readonly Path[];
  /** Checksums of the omitted URLs and headers. Absent if nothing was omitted. */
  readonly checksums?: Readonly<Record<string, number>>;
  /** @internal The runtime has written the znode again, but anybody could have written the entry before that. */
  readonly isUntrusted?: true;
}

/** An entry in the history of configurations, without the configuration itself. */
export type EntryHead = Omit<ConfigEntry, 'config' | 'hidden' | 'checksums' | 'isUntrusted'>;

/** The comments of the entries that come with a process's code. */
export const DEPLOY_COMMENTS = { start: 'start', reload: 'hot reload' } as const;

export function isDeploy({ comment }: EntryHead): boolean {
  return comment === DEPLOY_COMMENTS.start || comment === DEPLOY_COMMENTS.reload;
}

/** The pipelines whose handlers or definitions an app has passed: as objects, or as files, which it turns into URLs. */
export function handlersIn({ config }: Pick<ConfigEntry, 'config'>): readonly string[] {
  return Object.entries(propertiesOf(propertiesOf(config).pipelines)).flatMap(([name, pipeline]) => {
    const { handler, operators } = propertiesOf(pipeline);
    const { use } = propertiesOf(definedSteps(pipeline) === null ? handler : [operators].flat()[0]);
    const isPassed = typeof use === 'string' ? use === HIDDEN || use.startsWith('file:') : use !== undefined;
    return isPassed ? name : [];
  });
}

type StoredPart = Pick<ConfigEntry, 'config' | 'hidden' | 'checksums' | 'digest'>;

/** The stored part of a configuration. */
export function entryOf(sections: ConfigSections, declared: DeclaredSecrets = new Map()): StoredPart {
  return storedPart(sections, secretsIn(recordable(sections), declared));
}

/** Whether the entry was made from these sections. It says itself what it has left out, so no plugin has to be loaded. */
export function isEntryOf(entry: ConfigEntry, sections: ConfigSections): boolean {
  return storedPart(sections, entry.hidden).digest === entry.digest;
}

/** @returns the entry without the secrets that it still has, or null if it has none */
export function scrubbed(entry: ConfigEntry, declared: DeclaredSecrets): ConfigEntry | null {
  const { value, hidden, checksums } = redact(entry.config, secretsIn(entry.config, declared));
  const known = new Set(entry.hidden.map(textOf));
  const added = hidden.filter((path) => !known.has(textOf(path)));
  if (added.length === 0) return null;
  const addedChecksums = Object.entries(checksums).filter(([path]) => !known.has(path));
  return {
    ...entry,
    ...withDigest({
      value,
      hidden: [...entry.hidden, ...added],
      checksums: { ...entry.checksums, ...Object.fromEntries(addedChecksums) },
    }),
  };
}

function storedPart(sections: ConfigSections, secrets: readonly Path[]): StoredPart {
  return withDigest(redact(recordable(sections), secrets));
}

function withDigest({ value: config, hidden, checksums }: Required<Redacted>): StoredPart {
  const hash = createHash('sha256').update(canonicalJson(config));
  if (Object.keys(checksums).length === 0) return { config, hidden, digest: hash.digest('hex') };
  return { config, hidden, checksums, digest: hash.update(canonicalJson(checksums)).digest('hex') };
}

/**
 * The configuration of an entry, in the form of a file.
 * @param running  provides the values that the entry leaves out
 * @param others  may provide its URLs and headers too
 * @throws Error that names the missing ones
 */
export function sectionsOf(
  entry: ConfigEntry,
  running: ConfigSections,
  others: readonly ConfigSections[] = [],
): unknown {
  const { value, missing } = fillIn({ ...entry, value: entry.config }, recordable(running), others.map(recordable));
  if (missing.length > 0) {
    const places = missing.map(textOf).join(', ');
    throw new Error(
      `configuration ${entry.number} was stored without ${places}, and the running configuration does not have it: apply a file that has it, or write it as \${NAME}`,
    );
  }
  const { strict, znodes, plugins, propagator, topics, pipelines, schemas, tables, limiters, timeline } =
    propertiesOf(value);
  return {
    strict,
    znodes,
    propagator,
    topics,
    plugins: Array.isArray(plugins) ? plugins.map(pluginOf) : plugins,
    pipelines: Object.values(propertiesOf(pipelines)),
    schemas,
    ...(tables !== undefined && { tables }),
    limiters,
    timeline,
  };
}

/** @throws RangeError for one that is too large */
export function encodeEntry(entry: ConfigEntry): Uint8Array {
  const data = Buffer.from(JSON.stringify(entry));
  if (data.length <= ENTRY_BYTES_MAX) return data;
  throw new RangeError(`the configuration has ${data.length} bytes, but its znode takes at most ${ENTRY_BYTES_MAX}`);
}

/** @throws Error for invalid data */
export function parseEntry(path: string, data: Uint8Array): ConfigEntry {
  const fields = propertiesOf(parseJson(path, data));
  const { number, time, author, comment, digest, config, hidden, checksums, isUntrusted } = fields;
  const isEntry =
    typeof number === 'number' &&
    Number.isSafeInteger(number) &&
    [time, author, comment, digest].every((text) => typeof text === 'string') &&
    Array.isArray(hidden) &&
    hidden.every((one: unknown) => Array.isArray(one) && one.every((name) => typeof name === 'string'));
  if (!isEntry)
    throw new Error(`${path} does not contain an applied configuration: delete the znode to start a new history`);
  // The checks above cover every field.
  const entry = { number, time, author, comment, digest, config, hidden, ...(isUntrusted === true && { isUntrusted }) };
  return (checksums === undefined ? entry : { ...entry, checksums: { ...propertiesOf(checksums) } }) as ConfigEntry;
}

function recordable({ znodes = {}, plugins = [], pipelines = [], schemas = {}, ...others }: ConfigSections): unknown {
  return {
    // Without defaults, so that a configuration that has none of them keeps its digest.
    ...others,
    znodes,
    plugins: plugins.map(({ use, options }) => ({ use, options })),
    pipelines: Object.fromEntries(pipelines.map((pipeline) => [pipeline.name, pipeline])),
    schemas,
  };
}

function pluginOf(value: unknown): unknown {
  const { use, options } = propertiesOf(value);
  return options === undefined ? use : [use, options];
}

function parseJson(path: string, data: Uint8Array): unknown {
  try {
    return JSON.parse(Buffer.from(data).toString('utf8'));
  } catch (cause) {
    throw new Error(`${path} does not contain valid JSON: delete the znode to start a new history`, { cause });
  }
}
