/** A topic read backwards in pages, and the count of its events. */

import type { CloudEvent } from '../../../../../../core/events/envelope/envelope.ts';
import { TOPIC_DEFAULTS } from '../../../../../../core/events/topics/topic-settings.ts';
import { memoryFileSystem } from '../../../../../../runtime/events/storage/segments/memory-file-system.ts';
import { type SearchOptions, searchTopic } from '../../../../../../runtime/events/topics/consume/topic-search.ts';
import { countEvents, countTopic } from '../../../../../../runtime/events/topics/event-count.ts';
import type { TopicLog } from '../../../../../../runtime/events/topics/topic-log.ts';
import { EventLogWorld } from '../../../../../support/event-log-world.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const searching = suite('runtime/event-log/topic-search');
const signal = new AbortController().signal;
let world: EventLogWorld;

searching.before.each(() => {
  world = new EventLogWorld({ files: memoryFileSystem(), directory: '/events' });
});
searching.after.each(() => world.log.close());

async function topicWith({ partitions = 1, events = 0, bytes = 1, batch = 100 }): Promise<TopicLog> {
  const topic = await world.log.openTopic('t', { ...TOPIC_DEFAULTS, partitions });
  const event = (at: number): CloudEvent => {
    return {
      specversion: '1.0',
      source: '/t',
      type: 't',
      id: `${at}`,
      partitionkey: `k${at % 7}`,
      data: 'x'.repeat(bytes),
    };
  };
  for (let first = 0; first < events; first += batch) {
    await topic.publish(
      Array.from({ length: Math.min(batch, events - first) }, (_, at) => event(first + at)),
      signal,
    );
  }
  return topic;
}

async function pagesOf(topic: TopicLog, given: Partial<SearchOptions>) {
  const options: SearchOptions = {
    before: 'end',
    partition: null,
    limit: 50,
    select: async (one) => one,
    signal,
    ...given,
  };
  const pages = [await searchTopic(topic, options)];
  for (let before = pages[0]?.next; before != null; before = pages.at(-1)?.next) {
    pages.push(await searchTopic(topic, { ...options, before }));
  }
  return pages;
}

searching('the pages have every event once, newest first', async () => {
  const topic = await topicWith({ partitions: 3, events: 1000, batch: 37 });
  const events = (await pagesOf(topic, { limit: 90 })).flatMap((page) => page.events);
  assert.is(new Set(events.map(({ event }) => event.id)).size, 1000);
  for (const { index, highWater } of topic.partitions) {
    const offsets = events.filter(({ partition }) => partition === index).map(({ offset }) => offset);
    assert.equal(
      offsets,
      Array.from({ length: highWater }, (_, at) => highWater - 1 - at),
    );
  }
  const times = events.map(({ timeMs }) => timeMs);
  assert.equal(
    times,
    times.toSorted((a, b) => b - a),
  );
});

searching('a page of large events is short, and the next one continues it', async () => {
  const pages = await pagesOf(await topicWith({ events: 12, bytes: 1 << 20, batch: 1 }), {});
  assert.equal(
    pages.map(({ events }) => events.map(({ offset }) => offset)),
    [
      [11, 10, 9, 8],
      [7, 6, 5, 4],
      [3, 2, 1, 0],
    ],
  );
});

searching('one call examines a bounded number of events', async () => {
  const topic = await topicWith({ events: 20_500, batch: 500 });
  const pages = await pagesOf(topic, { select: async (one) => (one.offset === 3 ? one : null) });
  assert.equal(
    pages.map(({ examined, events }) => [examined, events.length]),
    [
      [20_000, 0],
      [500, 1],
    ],
  );
});

searching('an empty topic has one empty page', async () => {
  assert.equal(await pagesOf(await topicWith({ partitions: 2 }), {}), [
    { events: [], examined: 0, problems: [], ends: [0, 0], next: null },
  ]);
});

searching('a count stays within its budget, and later calls complete it without reading anything twice', async () => {
  const topic = await topicWith({ events: 300, bytes: 10_000, batch: 10 });
  const exact = [];
  for (let call = 0; call < 4; call += 1) exact.push((await countTopic(topic.partitions, { bytes: 900_000 })).isExact);
  assert.equal([exact[0], exact[3]], [false, true]);
  assert.equal(await countTopic(topic.partitions, { bytes: 0 }), { events: 300, isExact: true });
  assert.equal(await countEvents(topic.partition(0), 95, { bytes: 1 << 20 }), { events: 205, isExact: true });
  assert.equal(await countTopic(topic.partitions, { bytes: 1 << 20 }), { events: 300, isExact: true });
});

searching.run();
