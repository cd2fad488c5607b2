/** Makes up the events of an auction site. Each second has one new person, two new auctions and nine bids. */

import { createHash } from 'node:crypto';
import { defineGenerator, fields, number } from 'threadkeeper/plugin';

const START_MS = Date.UTC(2020, 0, 1);
const BATCH_SECONDS = 10;
const STATES = ['OR', 'ID', 'CA', 'WA', 'NY'];

/** The same seed and second always give the same events, in the order of their times. */
export function eventsOf(seed, second) {
  const bytes = createHash('sha512').update(`${seed} ${second}`).digest().values();
  const below = (limit) => bytes.next().value % limit;
  const recent = (newest, count) => newest - below(Math.min(count, newest + 1));
  const timeAt = (ms) => new Date(START_MS + second * 1000 + ms).toISOString();
  const event = (type, key, ms, data) => ({ type, partitionkey: String(key), time: timeAt(ms), data });

  const person = event('person', second, 0, { id: second, name: `person ${second}`, state: STATES[below(5)] });
  const auctions = [0, 1].map((at) => {
    const [id, ms] = [2 * second + at, 30 + 30 * at];
    return event('auction', id, ms, { id, seller: recent(second, 20), category: below(3), opened: timeAt(ms) });
  });
  const bids = Array.from({ length: 9 }, (_, at) => {
    const auction = recent(2 * second + 1, 10);
    return event('bid', auction, 105 + 97 * at, {
      auction,
      bidder: recent(second, 20),
      price: 100 * below(256) + below(100),
    });
  });
  return [person, ...auctions, ...bids];
}

export default defineGenerator({
  name: 'nexmark',
  options: fields({ seed: number({ otherwise: 1 }), seconds: number({ min: 1, whole: true, otherwise: 60 }) }),
  async *generate({ seed, seconds }, { checkpoint }) {
    for (let from = checkpoint ?? 0; from < seconds; from += BATCH_SECONDS) {
      const length = Math.min(BATCH_SECONDS, seconds - from);
      yield { events: Array.from({ length }, (_, at) => eventsOf(seed, from + at)).flat(), checkpoint: from + length };
    }
  },
});
