/**
 * Opens the `schemas` of the configuration: reads files, compiles schemas, registers versions. Out: validators by topic.
 *
 * Reports the problems of all topics at once, incompatible schemas included, as problems of the configuration.
 */

import { readFile } from 'node:fs/promises';
import { extname, resolve } from 'node:path';
import { isKeywords, type JsonSchema } from '../../../../core/events/schemas/schema-document.ts';
import { ConfigError, type ConfigProblem } from '../../../../core/kit/errors.ts';
import { parseJsonConfig } from '../../../../core/kit/json-text.ts';
import { decodeText } from '../../../../core/kit/saved-text.ts';
import type { Znodes } from '../../shared/znodes.ts';
import type { TopicSchemaConfig } from '../config/pipeline-config.ts';
import { checkSchema, IncompatibleSchemaError, registerSchema, type SchemaText } from './schema-registry.ts';
import { jsonSchemaValidator, loadStandardSchema, standardSchemaValidator, type Validator } from './validator.ts';

interface SchemasOptions {
  readonly schemas: Readonly<Record<string, TopicSchemaConfig>>;
  readonly directory: string;
  readonly origin: string;
  /** Null: versions are not compared. */
  readonly znodes: Znodes | null;
  /** False: only checks, and registers no version. Default true. */
  readonly registers?: boolean;
}

interface OpenSchema {
  readonly text: SchemaText;
  readonly validate: Validator;
}

/** @throws ConfigError with every problem; any other error of the ensemble */
export async function openSchemas(options: SchemasOptions): Promise<ReadonlyMap<string, Validator>> {
  const { schemas, directory, origin, znodes, registers = true } = options;
  const problems: ConfigProblem[] = [];
  const validators = new Map<string, Validator>();
  for (const [topic, config] of Object.entries(schemas)) {
    const key = `schemas.${topic}.schema`;
    const opened = await openSchema(config, directory).catch((error: unknown) => {
      problems.push({ origin, key, expected: `a schema: ${messageOf(error)}`, found: null });
      return null;
    });
    if (opened === null) continue;
    validators.set(topic, opened.validate);
    if (znodes === null) continue;
    const registration = { topic, compatibility: config.compatibility, text: opened.text };
    try {
      await (registers ? registerSchema(znodes, registration) : checkSchema(znodes, registration));
    } catch (error) {
      if (!(error instanceof IncompatibleSchemaError)) throw error;
      problems.push({
        origin,
        key,
        expected: `a change that is ${config.compatibility} compatible`,
        found: error.message,
      });
    }
  }
  if (problems.length > 0) throw new ConfigError(problems);
  return validators;
}

async function openSchema({ schema, version }: TopicSchemaConfig, directory: string): Promise<OpenSchema> {
  if (typeof schema !== 'string') return await openJsonSchema(schema);
  const file = resolve(directory, schema);
  if (extname(file).toLowerCase() === '.json') return await openJsonSchema(await readSchemaFile(file));
  const standard = await loadStandardSchema(file);
  if (version === null)
    throw new Error(`${file} is code: set a \`version\`, and change it with every change of the schema`);
  const text: SchemaText = { kind: 'standard-schema', vendor: standard['~standard'].vendor, version };
  return { text, validate: standardSchemaValidator(standard) };
}

async function readSchemaFile(file: string): Promise<unknown> {
  const bytes = await readFile(file);
  try {
    return parseJsonConfig(decodeText(bytes));
  } catch (error) {
    throw new Error(`${file}: ${messageOf(error)}`, { cause: error });
  }
}

async function openJsonSchema(value: unknown): Promise<OpenSchema> {
  if (!isJsonSchema(value)) throw new Error('expected an object, or true or false');
  return { text: { kind: 'json-schema', schema: value }, validate: await jsonSchemaValidator(value) };
}

function isJsonSchema(value: unknown): value is JsonSchema {
  return typeof value === 'boolean' || isKeywords(value);
}

function messageOf(error: unknown): string {
  if (error instanceof RangeError) return 'it is nested too deeply to be compiled';
  return error instanceof Error ? error.message : String(error);
}
