/** The client of the payment API, and a stand-in for that API which fails every other call. */

import { createServer, type Server } from 'node:http';
import { UnavailableError } from 'threadkeeper/plugin';

interface Charge {
  readonly idempotencyKey: string;
  readonly cents: number;
}

export async function charge(url: string, payment: Charge, signal: AbortSignal): Promise<void> {
  const response = await fetch(url, { method: 'POST', body: JSON.stringify(payment), signal }).catch((cause) => {
    throw new UnavailableError('the payment API cannot be reached', { cause });
  });
  await response.body?.cancel();
  // An outage is not the order's fault, so it uses none of its attempts.
  if (response.status >= 500) throw new UnavailableError(`the payment API responded with ${response.status}`);
  if (!response.ok) throw new Error(`the payment API refused the charge with ${response.status}`);
}

export function flakyPaymentApi(): Server {
  let calls = 0;
  return createServer((_request, response) => {
    calls += 1;
    response.writeHead(calls % 2 === 1 ? 503 : 204).end();
  });
}
