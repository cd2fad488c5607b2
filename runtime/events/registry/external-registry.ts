/** Sends the requests of the registry's API to an external schema registry. A user and a password in its URL go into a header, and never into a message. */

import { RegistryError } from '../../../core/events/registry/registry-error.ts';
import { fieldsOf } from '../../../core/events/registry/registry-input.ts';
import { isError, messageOf } from '../../../core/kit/errors.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { withAnySignal } from '../../kit/shared-abort.ts';
import type { RegistryApi } from './registry-api.ts';

const RESPONSE_WITHIN_MS = 10_000;
const RESPONSE_BYTES_MAX = 16 << 20;

/** The URL without a user and a password. @throws RangeError if it is not one of HTTP */
export function publicUrl(address: string): string {
  const url = URL.canParse(address) ? new URL(address) : null;
  if (url === null || !['http:', 'https:'].includes(url.protocol)) {
    throw new RangeError('expected the URL of a schema registry, such as http://localhost:8081');
  }
  return url.origin + url.pathname.replace(/\/+$/, '');
}

/** Its calls throw a RegistryError for the registry's own refusals, and an Error if it cannot be reached. */
export function externalApi(address: string, signal: AbortSignal): RegistryApi {
  const base = publicUrl(address);
  const { username, password } = new URL(address);
  const login = Buffer.from(`${unescaped(username)}:${unescaped(password)}`).toString('base64');
  const headers = {
    accept: 'application/vnd.schemaregistry.v1+json, application/json',
    'content-type': 'application/vnd.schemaregistry.v1+json',
    ...(username === '' ? {} : { authorization: `Basic ${login}` }),
  };
  return async (method, path, body) => {
    const request = { method, headers, body: body === undefined ? null : JSON.stringify(body) };
    const { status, json } = await withAnySignal([signal, AbortSignal.timeout(RESPONSE_WITHIN_MS)], async (until) => {
      const response = await fetch(base + path, { ...request, signal: until, redirect: 'error' });
      return { status: response.status, json: await jsonIn(response) };
    }).catch((error: unknown) => {
      const cause = isError(error) && error.cause !== undefined ? error.cause : error;
      throw new Error(
        `the schema registry at ${base} cannot be reached: ${messageOf(cause) || propertiesOf(cause).code}`,
      );
    });
    if (status < 300 && json !== undefined) return json;
    const { error_code: code, message = `HTTP status ${status} without a response of a schema registry` } =
      fieldsOf(json);
    throw new RegistryError(typeof code === 'number' ? code : status, `${base}: ${String(message)}`);
  };
}

/** Undefined: the body is not JSON. */
async function jsonIn({ body }: Response): Promise<unknown> {
  const chunks: Uint8Array[] = [];
  let size = 0;
  for await (const chunk of body ?? []) {
    size += chunk.length;
    if (size > RESPONSE_BYTES_MAX) throw new RangeError(`its response has more than ${RESPONSE_BYTES_MAX} bytes`);
    chunks.push(chunk);
  }
  try {
    return JSON.parse(Buffer.concat(chunks).toString());
  } catch {
    return undefined;
  }
}

/** People paste passwords with a bare percent sign. */
function unescaped(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}
