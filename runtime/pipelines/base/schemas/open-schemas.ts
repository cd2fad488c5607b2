/**
 * Opens the `schemas` of the configuration: reads files, compiles schemas, registers versions. Out: the schemas by topic.
 *
 * Reports the problems of all topics at once, incompatible schemas included, as problems of the configuration.
 */

import { readFile } from 'node:fs/promises';
import { extname, resolve } from 'node:path';
import { REGISTRY_CODES, RegistryError } from '../../../../core/events/registry/registry-error.ts';
import { codeSource, fieldsOf, jsonSource } from '../../../../core/events/registry/registry-input.ts';
import { EMPTY_REGISTRY, type SchemaSource } from '../../../../core/events/registry/registry-state.ts';
import { isKeywords } from '../../../../core/events/schemas/schema-document.ts';
import { ConfigError, type ConfigProblem, isError, messageOf } from '../../../../core/kit/errors.ts';
import { parseJsonConfig } from '../../../../core/kit/json-text.ts';
import { decodeText } from '../../../../core/kit/saved-text.ts';
import { externalApi } from '../../../events/registry/external-registry.ts';
import { ParsedJsonSchema } from '../../../events/registry/formats/json.ts';
import { apiOf, type RegistryApi } from '../../../events/registry/registry-api.ts';
import { SchemaCache, subjectPath } from '../../../events/registry/schema-cache.ts';
import { candidateOf, registryIn } from '../../../events/registry/schema-registry.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import type { Znodes } from '../../../events/shared/znodes.ts';
import { reportingWait } from '../../../kit/plugin-phases.ts';
import { registerConfigured } from './configured-schemas.ts';
import type { TopicSchemaConfig } from './schema-settings.ts';
import { onlyFor, plainSchema, RegisteredSchema, type TopicSchema } from './topic-schema.ts';
import { loadStandardSchema, standardSchemaValidator, type Validator, withDatesRevived } from './validator.ts';

export interface SchemasOptions {
  readonly schemas: Readonly<Record<string, TopicSchemaConfig>>;
  readonly directory: string;
  readonly origin: string;
  /** Null: only reads the schemas, and opens none. */
  readonly services: SchemaServices | null;
  /** False: only checks, and registers no version. Default true. */
  readonly registers?: boolean;
}

interface SchemaServices {
  readonly znodes: Znodes;
  readonly seams: Seams;
  /** Ends the wait for a registry. */
  readonly closing: AbortSignal;
}

/** What `schema` names. */
interface GivenSchema {
  readonly source: SchemaSource;
  /** Null: data is stored in the wire format. */
  readonly plain: { readonly validate: Validator; readonly validateRead: Validator } | null;
}

const BINARY_FORMATS: Readonly<Record<string, 'AVRO' | 'PROTOBUF'>> = { '.avsc': 'AVRO', '.proto': 'PROTOBUF' };

/** @throws ConfigError with every problem; any other error of the ensemble */
export async function openSchemas(options: SchemasOptions): Promise<ReadonlyMap<string, TopicSchema>> {
  const { schemas, directory, origin, services, registers = true } = options;
  const problems: ConfigProblem[] = [];
  const opened = new Map<string, TopicSchema>();
  for (const [topic, config] of Object.entries(schemas)) {
    const report = (key: string, expected: string, found: string | null): void => {
      problems.push({ origin, key: `schemas.${topic}.${key}`, expected, found });
    };
    const onWait = (seconds: number) =>
      services?.seams.log.warn(`still waiting for the schema of topic ${topic} to load after ${seconds} s`);
    const given = await reportingWait(readSchema(config, directory), onWait).catch((error: unknown) => {
      return report('schema', `a schema: ${messageOf(error)}`, null);
    });
    if (given === undefined || services === null) continue;
    try {
      opened.set(topic, onlyFor(config.types, await openSchema({ topic, config, given, registers }, services)));
    } catch (error) {
      if (!(error instanceof RegistryError) && !(isExternal(config) && isError(error))) throw error;
      const isIncompatible = error instanceof RegistryError && error.status === 409;
      if (isIncompatible) report('schema', `a change that is ${config.compatibility} compatible`, error.message);
      else report(isExternal(config) ? 'from' : 'schema', 'a registry that accepts the request', error.message);
    }
  }
  if (problems.length > 0) throw new ConfigError(problems);
  return opened;
}

interface SchemaOpenOptions {
  readonly topic: string;
  readonly config: TopicSchemaConfig;
  readonly given: GivenSchema | null;
  readonly registers: boolean;
}

async function openSchema(
  opening: SchemaOpenOptions,
  { znodes, seams, closing: signal }: SchemaServices,
): Promise<TopicSchema> {
  const { topic, config, given, registers } = opening;
  const { subject = `${topic}-value`, anySubject = false, message = null, compatibility } = config;
  const api = isExternal(config) ? externalApi(config.from, signal) : apiOf(registryIn(znodes));
  const schemas = new SchemaCache(api, () => seams.clock.elapsedMs());
  const registered = (id: number | null) =>
    new RegisteredSchema({ topic, schemas, subject, anySubject, id, message, seams, signal });
  if (isExternal(config)) return registered(await registerExternally(api, subject, opening));
  if (given === null) return registered(null);
  const registration = { topic, subject, compatibility, source: given.source, nowMs: seams.clock.now(), registers };
  const { id, sinceMs, others } = await registerConfigured(znodes, registration);
  if (given.plain === null) return registered(id);
  const earlier = others.flatMap((one) => (one instanceof ParsedJsonSchema ? one.compiled.faultOfRead : []));
  return plainSchema({ ...given.plain, earlier, sinceMs, registry: registered(id) });
}

/** The registry's own compatibility level applies. @returns the id; null: the configuration names no schema */
async function registerExternally(api: RegistryApi, subject: string, { given, registers }: SchemaOpenOptions) {
  if (given !== null && registers)
    return Number(fieldsOf(await api('POST', `${subjectPath(subject)}/versions`, given.source)).id);
  // A wrong password or path fails the start. An unavailable registry is only waited for once an event needs it.
  const versions = await api('GET', `${subjectPath(subject)}/versions`).catch((error: unknown) => {
    if (!(error instanceof RegistryError)) return;
    if ([401, 403].includes(error.status) || error.errorCode === 404) throw error;
  });
  if (given !== null && versions !== undefined) await checkExternally(api, subject, given.source);
  return null;
}

/** Only a clear no counts: a registry may accept the schema although it lacks or forbids these requests. @throws RegistryError */
async function checkExternally(api: RegistryApi, subject: string, source: SchemaSource): Promise<void> {
  const path = subjectPath(subject);
  // A registry accepts a version that it has, even one that could not follow the latest. Rollbacks depend on that.
  const isNew = await api('POST', path, source).then(
    () => false,
    (error: unknown) => error instanceof RegistryError && error.errorCode === REGISTRY_CODES.schemaNotFound,
  );
  if (!isNew) return;
  const verdict = fieldsOf(await api('POST', `/compatibility${path}/versions?verbose=true`, source).catch(() => null));
  if (verdict.is_compatible !== false) return;
  const problem = `Schema being registered is incompatible with an earlier schema for subject "${subject}"`;
  const reasons = [verdict.messages ?? []].flat().join('; ');
  throw new RegistryError('incompatible', reasons === '' ? problem : `${problem}: ${reasons}`);
}

function isExternal(config: TopicSchemaConfig): config is TopicSchemaConfig & { readonly from: string } {
  return config.from !== undefined && config.from !== 'registry';
}

/** Null: the configuration leaves the schema to the registry. */
async function readSchema(
  { schema, version, from, message }: TopicSchemaConfig,
  directory: string,
): Promise<GivenSchema | null> {
  if (schema === undefined && from !== undefined) return null;
  if (schema === undefined) throw new Error('set `schema`, or "from": "registry"');
  const file = typeof schema === 'string' ? resolve(directory, schema) : null;
  const extension = file === null ? '.json' : extname(file).toLowerCase();
  const schemaType = BINARY_FORMATS[extension];
  if (file !== null && schemaType !== undefined) {
    const source = { schemaType, schema: await readText(file, (text) => text), references: [] };
    (await candidateOf(EMPTY_REGISTRY, source)).parsed.messageNamed?.(message ?? null);
    return { source, plain: null };
  }
  if (file !== null && extension !== '.json') {
    if (from !== undefined) throw new Error(`${file} is code, which no registry can use: remove \`from\``);
    return await readCode(file, version);
  }
  const value = file === null ? schema : await readText(file, parseJsonConfig);
  if (typeof value !== 'boolean' && !isKeywords(value)) throw new Error('expected an object, or true or false');
  const source = jsonSource(value);
  const { parsed } = await candidateOf(EMPTY_REGISTRY, source);
  if (from !== undefined || !(parsed instanceof ParsedJsonSchema)) return { source, plain: null };
  return { source, plain: { validate: parsed.compiled.faultOf, validateRead: parsed.compiled.faultOfRead } };
}

async function readCode(file: string, version: string | null): Promise<GivenSchema> {
  const standard = await loadStandardSchema(file);
  if (version === null)
    throw new Error(`${file} is code: set a \`version\`, and change it with every change of the schema`);
  const validate = standardSchemaValidator(standard);
  const source = codeSource({ vendor: standard['~standard'].vendor, version });
  return { source, plain: { validate, validateRead: withDatesRevived(validate) } };
}

async function readText<Value>(file: string, parse: (text: string) => Value): Promise<Value> {
  const bytes = await readFile(file);
  try {
    return parse(decodeText(bytes));
  } catch (error) {
    throw new Error(`${file}: ${messageOf(error)}`, { cause: error });
  }
}
