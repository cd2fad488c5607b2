/** Checks a hit, and stores the hits of the past. */

import { isIP } from 'node:net';
import { site } from './site.mjs';

/** In one import. The topic remembers so many ids. */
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

/** Resolves once the tables count these events. Each has a `time`, and their order does not matter. */
export async function importHits(app, events) {
  for (let at = 0; at < events.length; at += BATCH) await app.publish('hits', events.slice(at, at + BATCH));
  await app.catchUp('site');
  // The other tables take hits in any order. But for a session, late ones are dead letters until a backfill.
  if ((await app.deadLetters('site')).length > 0) await app.backfill(site.kept('visits'));
  // This ends the last visits, even if no hit follows.
  await app.advanceTime('site', Date.now() - 60_000);
}

/** The sites that have hits. */
export async function sitesOf(app) {
  const names = [];
  for await (const { key } of app.states(site.kept('days'), { limit: 1000 })) names.push(key);
  return names;
}
