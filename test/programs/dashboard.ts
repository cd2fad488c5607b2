/** The tables of examples/analytics without its calls, branch by branch, and hits for them at any rate and for any number of sites. */

import type { definePipeline, Stream } from 'threadkeeper/streams';
import { Prng } from '../simulation/prng.ts';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;
const COUNTRIES = ['US', 'US', 'US', 'DE', 'DE', 'NA', 'IN', 'GB', 'BR', 'JP', 'FR', 'CA', 'NL', 'AU', 'SE'];

export interface SiteHit {
  readonly site: string;
  readonly ip: string;
  readonly path: string;
  readonly country: string;
}

const count = { by: 'count' } as const;
const visitors = { by: 'distinct', of: (hit: SiteHit) => hit.ip } as const;
const pages = { by: 'top', of: (hit: SiteHit) => hit.path } as const;
const countries = { by: 'top', of: (hit: SiteHit) => hit.country } as const;

const BRANCHES = {
  days: (hits: Stream<SiteHit>) =>
    hits
      .window({ days: { timezone: 'UTC' } }, { name: 'day', early: true })
      .aggregate({ hits: count, visitors, pages, countries })
      .keep({ name: 'days', historyMs: 400 * DAY }),
  hours: (hits: Stream<SiteHit>) =>
    hits
      .window({ tumbling: { sizeMs: HOUR } }, { name: 'hour', early: true })
      .aggregate({ hits: count, visitors })
      .keep({ name: 'hours', historyMs: 35 * DAY }),
  now: (hits: Stream<SiteHit>) =>
    hits
      .window({ sliding: { sizeMs: 5 * MINUTE } }, { name: 'recent' })
      .aggregate({ visitors })
      .keep({ name: 'now' }),
  visits: (hits: Stream<SiteHit>) =>
    hits
      .keyBy((hit) => `${hit.site} ${hit.ip}`)
      .window({ session: { gapMs: 30 * MINUTE } }, { name: 'visit', time: 'start' })
      .aggregate({ hits: count, site: { by: 'first', of: (hit) => hit.site } })
      .keyBy((visit) => visit.site ?? '')
      .window({ days: { timezone: 'UTC' } }, { name: 'day-of-visit', early: true })
      .aggregate({ visits: count, bounceRate: { by: 'mean', of: (visit) => (visit.hits === 1 ? 1 : 0) } })
      .keep({ name: 'visits', historyMs: 400 * DAY }),
};

export type Branch = keyof typeof BRANCHES;
export const ALL_BRANCHES = Object.keys(BRANCHES) as readonly Branch[];

/** @param define  that of any build. The definition is `site`, and reads the topic `hits`. Without branches, it only reads */
export function dashboardOf(define: typeof definePipeline, branches: readonly Branch[] = ALL_BRANCHES) {
  return define('site', (from) => {
    const hits = from('hits', { outOfOrderMs: 2000 }) as Stream<SiteHit>;
    if (branches.length === 0)
      return hits
        .keyBy((hit) => hit.site)
        .filter(() => false)
        .keep();
    return branches.map((branch) => BRANCHES[branch](hits));
  });
}

export interface Traffic {
  readonly hits: number;
  readonly sites: number;
  /** The mean time between two hits. */
  readonly everyMs: number;
}

/** By time, until about a day ago. A visit has three hits on average, a minute apart. */
export function eventsOf({ hits: total, sites, everyMs }: Traffic) {
  const [random, spanMs] = [new Prng(1), total * everyMs];
  const startMs = (Math.floor((Date.now() - spanMs) / DAY) - 1) * DAY;
  const hits: { readonly atMs: number; readonly data: SiteHit }[] = [];
  while (hits.length < total) {
    const visitor = random.below(Math.ceil(total / 10));
    const [site, country] = [`site-${visitor % sites}`, COUNTRIES[visitor % COUNTRIES.length] ?? ''];
    const ip = `10.${visitor >> 16}.${(visitor >> 8) & 255}.${visitor & 255}`;
    let atMs = startMs + random.below(spanMs);
    do {
      const path = `/articles/${random.below(1 + random.below(1 + random.below(500)))}`;
      hits.push({ atMs, data: { site, ip, path, country } });
      atMs += random.below(2 * MINUTE);
    } while (hits.length < total && random.chance(0.7));
  }
  return hits
    .sort((a, b) => a.atMs - b.atMs)
    .map(({ atMs, data }) => ({ type: 'hit', partitionkey: data.site, time: new Date(atMs).toISOString(), data }));
}
