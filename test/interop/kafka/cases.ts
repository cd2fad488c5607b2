/** What the JavaScript programs of this folder share: a JSON line for each case, and patience. */

import { setTimeout as pause } from 'node:timers/promises';
import { propertiesOf } from '../../../core/kit/properties.ts';

export const TIME = 1_700_000_000_000;
export const PATIENCE_MS = 60_000;

export const [ADDRESS = '', PREFIX = ''] = process.argv.slice(2);
/** The same for clients that want a list. */
export const BROKERS = ADDRESS.split(',');

export async function tell(name: string, work: () => Promise<unknown>): Promise<void> {
  const line = await work().then(
    (result) => ({ case: name, result }),
    (error: unknown) => ({ case: name, failure: String(error) }),
  );
  console.log(JSON.stringify(line).replaceAll(PREFIX, ''));
}

/** The name of the error that Kafka or the client has for it. */
export async function errorOf(attempt: Promise<unknown>): Promise<string> {
  return await attempt.then(
    () => 'none',
    (error: unknown) => nameOf(error),
  );
}

/** Clients wrap what the server said, some in several layers. */
function nameOf(error: unknown): string {
  const { type, apiId, errors, cause } = propertiesOf(error);
  if (typeof type === 'string') return type;
  if (typeof apiId === 'string') return apiId;
  if (Array.isArray(errors) && errors.length > 0) return nameOf(errors[0]);
  return cause === undefined ? String(error) : nameOf(cause);
}

export async function until(isTrue: () => boolean): Promise<void> {
  const end = performance.now() + PATIENCE_MS;
  while (!isTrue()) {
    if (performance.now() > end) throw new Error('waited in vain');
    await pause(10);
  }
}
