/** Creates functions that validate an event's data from a Standard Schema: a module that uses any library. */

import { pathToFileURL } from 'node:url';
import type { StandardSchema } from '../../../../core/kit/standard-schema.ts';
import { importDefault } from '../../../kit/default-export.ts';

/** @returns what is wrong with the data, or null */
export type Validator = (data: unknown) => string | null | Promise<string | null>;

const DATE_IN_JSON = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/;

/** For data that has been through JSON: a Date that passed when it was published is a string now. */
export function withDatesRevived(validate: Validator): Validator {
  const revive = (_: string, value: unknown) =>
    typeof value === 'string' && DATE_IN_JSON.test(value) ? new Date(value) : value;
  return async (data) => {
    const fault = await validate(data);
    if (fault === null || data === undefined) return fault;
    return (await validate(JSON.parse(JSON.stringify(data), revive))) === null ? null : fault;
  };
}

/** If the schema's own code throws, the data is invalid. */
export function standardSchemaValidator(schema: StandardSchema): Validator {
  return (data) => {
    try {
      const result = schema['~standard'].validate(data);
      return 'then' in result ? Promise.resolve(result).then(issuesText, failureText) : issuesText(result);
    } catch (error) {
      return failureText(error);
    }
  };
}

/** The schema that a module exports as its default. @throws Error if it exports none */
export async function loadStandardSchema(file: string): Promise<StandardSchema> {
  const found = await importDefault(pathToFileURL(file).href);
  if ((typeof found === 'object' || typeof found === 'function') && found !== null && '~standard' in found) {
    return found as StandardSchema;
  }
  throw new Error(`${file}: expected a Standard Schema as its default export`);
}

function failureText(error: unknown): string {
  return `the schema threw ${String(error)}`;
}

function issuesText(result: Awaited<ReturnType<StandardSchema['~standard']['validate']>>): string | null {
  if (result.issues === undefined) return null;
  const texts = result.issues.map(({ message, path = [] }) => {
    const place = path.map((part) => String(typeof part === 'object' ? part.key : part)).join('/');
    return `data${place === '' ? '' : `/${place}`} ${message}`;
  });
  return texts.join('; ');
}
