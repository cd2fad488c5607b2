/** The whole computation: from the hits of each site to four kept tables. A hit is `{ ip, path, agent }`, and its key is its site. */

import { definePipeline } from 'threadkeeper/streams';
import { countryOf } from './countries.mjs';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;
const ROBOT = /bot\b|crawl|spider|monitor|probe|health/i;
export const timezone = process.env.TIMEZONE ?? 'UTC';

const isHuman = (hit) => !ROBOT.test(hit.agent);
const count = { by: 'count' };
const visitors = { by: 'distinct', of: (hit) => hit.ip };
const pages = { by: 'top', of: (hit) => hit.path };
const countries = { by: 'top', of: (hit) => hit.country };

export const site = definePipeline('site', (from) => {
  const hits = from('hits')
    .filter(isHuman)
    .mapAsync(async ({ ip, path }, { key }) => ({ site: key, ip, path, country: await countryOf(ip) }));

  return [
    hits
      .window({ days: { timezone } }, { name: 'day', early: true })
      .aggregate({ hits: count, visitors, pages, countries })
      .keep({ name: 'days', historyMs: 400 * DAY }),
    hits
      .window({ tumbling: { sizeMs: HOUR } }, { name: 'hour', early: true })
      .aggregate({ hits: count, visitors })
      .keep({ name: 'hours', historyMs: 35 * DAY }),
    hits
      .window({ sliding: { sizeMs: 5 * MINUTE } }, { name: 'recent' })
      .aggregate({ visitors })
      .keep({ name: 'now' }),
    // A visit counts once it has ended, on the day on which it began.
    hits
      .keyBy((hit) => `${hit.site} ${hit.ip}`)
      .window({ session: { gapMs: 30 * MINUTE } }, { name: 'visit', time: 'start' })
      .aggregate({ hits: count, site: { by: 'first', of: (hit) => hit.site } })
      .keyBy((visit) => visit.site)
      .window({ days: { timezone } }, { name: 'day-of-visit', early: true })
      .aggregate({ visits: count, bounceRate: { by: 'mean', of: (visit) => (visit.hits === 1 ? 1 : 0) } })
      .keep({ name: 'visits', historyMs: 400 * DAY }),
  ];
});
