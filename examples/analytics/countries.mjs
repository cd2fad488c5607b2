/** The client of your country service: `GET $COUNTRY_URL/<ip>` responds with a code such as `DE`, or with 404. */

import { UnavailableError } from 'threadkeeper/plugin';

const CACHED_MAX = 50_000;
/** It has promises, so that a visitor's hits share one request. */
const cache = new Map();

/** Resolves to null if the country is unknown, or if you have no service. */
export function countryOf(ip) {
  if (cache.size >= CACHED_MAX) cache.clear();
  if (!cache.has(ip)) cache.set(ip, request(ip));
  return cache.get(ip);
}

async function request(ip) {
  const url = process.env.COUNTRY_URL;
  if (url === undefined) return null;
  try {
    const response = await fetch(`${url}/${ip}`, { signal: AbortSignal.timeout(5000) });
    const code = (await response.text()).trim();
    if (response.status === 404) return null;
    if (!response.ok) throw new Error(`status ${response.status}`);
    return code;
  } catch (cause) {
    cache.delete(ip);
    // With this error, the hits wait for the service, and don't become dead letters.
    throw new UnavailableError(`the country service at ${url} has failed: ${cause.message}`, { cause });
  }
}
