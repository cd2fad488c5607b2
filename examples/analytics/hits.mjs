/** Checks a hit, and stores the hits of the past. */

import { isIP } from 'node:net';
import { site } from './site.mjs';

/** In one import, which sorts them in memory. */
export const HITS_MAX = 1_000_000;
const CHARS_MAX = 500;
const BATCH = 2000;

export class InputError extends Error {}

/** Returns a hit's event. Its path loses the query, and long strings are cut. */
export function eventOf(name, { ip, path, agent = '' }) {
  if (!/^[\w.-]{1,100}$/.test(name)) throw new InputError('expected a site such as example.com');
  if (typeof ip !== 'string' || isIP(ip) === 0) throw new InputError('expected an IP address as ip');
  if (typeof path !== 'string' || typeof agent !== 'string') throw new InputError('expected strings as path and agent');
  const data = { ip, path: path.split('?', 1)[0].slice(0, CHARS_MAX), agent: agent.slice(0, CHARS_MAX) };
  return { type: 'hit', source: name, partitionkey: name, data };
}

/** Resolves once the tables count these events. Each has a `time` in UTC. */
export async function importHits(app, events) {
  await app.catchUp('site');
  const isFirst = (await sitesOf(app)).length === 0;
  const sorted = events.toSorted((a, b) => Number(a.time > b.time) - Number(a.time < b.time));
  for (let at = 0; at < sorted.length; at += BATCH) await app.publish('hits', sorted.slice(at, at + BATCH));
  await app.catchUp('site');
  // Newer hits have closed the windows of these, before the import or during it.
  const isBackfilled = !isFirst || (await app.statusOf('site')).discarded?.late > 0;
  // The tables keep their old values, and count live hits, until the new ones are ready.
  if (isBackfilled) await app.backfill(site);
  // This ends the last visits. The margin is for live hits that are on their way.
  await app.advanceTime('site', Date.now() - 60_000);
  return { isBackfilled };
}

/** The sites that have hits. */
export async function sitesOf(app) {
  const names = [];
  for await (const { key } of app.states(site.kept('days'), { limit: 1000 })) names.push(key);
  return names;
}
