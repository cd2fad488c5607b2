/** The look-ahead, against a plain search of the partition. */

import type { CloudEvent } from '../../../../../../core/events/envelope/envelope.ts';
import { LookAhead } from '../../../../../../runtime/pipelines/keys/unhandled/look-ahead.ts';
import { seededChance } from '../../../../../../runtime/testing/seeded-chance.ts';
import { seedsToPlay } from '../../../../../support/seeds.ts';
import { assert, suite } from '../../../../../support/suite.ts';
import { unchecked } from '../../../../../support/unchecked.ts';

const t = suite('pipeline/look-ahead');
const PAGE = 10;

function rig(indexedMax = Infinity) {
  /** By offset. Null is a hole. */
  const keys: (string | null)[] = [];
  const counts = { pages: 0 };
  const seen: number[] = [];
  async function* scan(from: number) {
    for (let [at, end] = [from, keys.length]; at < end; at += PAGE) {
      const next = Math.min(end, at + PAGE);
      const eventOf = (partitionkey: string | null, index: number) =>
        partitionkey === null ? [] : { offset: at + index, event: unchecked<CloudEvent>({ partitionkey }) };
      counts.pages += 1;
      yield { events: keys.slice(at, next).flatMap(eventOf), next, end };
    }
  }
  return { keys, counts, seen, look: new LookAhead({ scan, indexedMax, onEvent: ({ offset }) => seen.push(offset) }) };
}

for (const indexedMax of [25, Infinity])
  t(`with room for ${indexedMax} events, it finds each unread one of a key, and reports each once`, async () => {
    for (const seed of seedsToPlay(5)) {
      const [random, { keys, seen, look }] = [seededChance(seed), rig(indexedMax)];
      const below = (count: number): number => Math.floor(random() * count);
      let passed = 0;
      for (let round = 0; round < 40; round += 1) {
        for (let count = below(30); count > 0; count -= 1) keys.push(below(8) === 0 ? null : `k${below(12)}`);
        if (below(3) === 0) passed += below(keys.length - passed + 1);
        look.passTo(passed);
        const asked = [`k${below(12)}`, `k${below(12)}`];
        const found = await Promise.all(asked.map((key) => look.eventsOf(key, 1000)));
        const wanted = asked.map((key) => keys.flatMap((one, at) => (one === key && at >= passed ? at : [])));
        assert.equal(
          found.map((events) => events.map(({ offset }) => offset)),
          wanted,
          `SEED=${seed}`,
        );
        assert.ok(look.size < indexedMax + PAGE);
      }
      assert.is(new Set(seen).size, seen.length);
      assert.ok(keys.every((key, at) => key === null || at < passed || seen.includes(at)));
    }
  });

t('after the first call, a key costs one page, and callers share it', async () => {
  const { keys, counts, look } = rig();
  for (let at = 0; at < 1000; at += 1) keys.push(`k${at}`);
  await look.eventsOf('none', 10);
  counts.pages = 0;
  await Promise.all(['k500', 'k503', 'k509', 'none'].map((key) => look.eventsOf(key, 10)));
  assert.is(counts.pages, 1);
});

t.run();
