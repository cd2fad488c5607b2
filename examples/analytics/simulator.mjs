/** Made-up visitors of three sites, and a service that makes up their countries. */

import { once } from 'node:events';
import { createServer } from 'node:http';
import { setTimeout } from 'node:timers/promises';
import { eventOf, importHits, sitesOf } from './hits.mjs';

const DAY = 86_400_000;
const COUNTRIES = ['US', 'DE', 'IN', 'GB', 'BR', 'JP', 'FR', 'CA', 'NL', 'AU', 'SE', 'NA'];
const SITES = {
  'acme.example': '/ /pricing /tea/sencha /cart /tea/assam /checkout /pots /gifts /about /contact'.split(' '),
  'blog.example': '/cold-brew / /water-matters /first-flush /archive /about'.split(' '),
  'docs.example': '/start /api /webhooks / /limits /changelog'.split(' '),
};

/** The first items are the most likely. */
const pick = (items, chance = Math.random()) => items[Math.floor(items.length * chance ** 2.2)];

/** Resolves to its URL. */
export async function serveCountries() {
  const server = createServer(({ url }, response) => response.end(pick(COUNTRIES, (url.match(/\d*$/)[0] % 97) / 97)));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `http://127.0.0.1:${server.address().port}`;
}

function* visit() {
  const [site, ip] = [pick(Object.keys(SITES)), `2001:db8::${Math.floor(1500 * Math.random())}`];
  do yield { site, ip, path: pick(SITES[site]), agent: 'Mozilla/5.0' };
  while (Math.random() < 0.6);
}

/** The sites grow, and are busiest in the afternoons of weekdays. */
function* lastMonth() {
  const endMs = Date.now() - 200_000;
  for (let ms = endMs - 30 * DAY; ms < endMs; ms += 140_000) {
    const daily = 0.6 + 0.4 * Math.cos(2 * Math.PI * (ms / DAY - 0.6));
    const weekly = new Date(ms).getUTCDay() % 6 === 0 ? 0.7 : 1;
    if (Math.random() > daily * weekly * (1 - (endMs - ms) / (45 * DAY))) continue;
    for (const [at, hit] of [...visit()].slice(0, 7).entries())
      yield { ...eventOf(hit.site, hit), time: new Date(ms + at * 20_000).toISOString() };
  }
}

/** Imports a month if there are no hits yet, and then sends a hit every second. It never returns. */
export async function simulate(app, url) {
  if ((await sitesOf(app)).length === 0) await importHits(app, [...lastMonth()]);
  for (;;) {
    for (const { site, ...hit } of visit()) {
      const response = await fetch(`${url}/hits?site=${site}`, { method: 'POST', body: JSON.stringify(hit) });
      if (!response.ok) console.warn(`the simulator got ${response.status}: ${await response.text()}`);
      await setTimeout(1000);
    }
  }
}
