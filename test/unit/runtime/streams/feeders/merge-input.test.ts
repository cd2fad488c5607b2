/** An input that may be read only up to a limit, as in a backfill. */

import { MergeInput } from '../../../../../runtime/streams/feeders/merge-input.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { unchecked } from '../../../../support/unchecked.ts';

const t = suite('runtime/pipelines/merge-input');
const [PIECE, END] = [4, 12];

t('it skips no event if its limit rises while it reads ahead', async () => {
  let limit = 2;
  async function* scanPartition(_: number, from: number) {
    for (let first = from; first < END; first += PIECE) {
      const offsets = Array.from({ length: Math.min(PIECE, END - first) }, (_, at) => first + at);
      const events = offsets.map((offset) => ({ offset, bytes: 1, event: { time: '2020-01-01T00:00:00Z' } }));
      yield { events, next: first + offsets.length };
      limit = END;
    }
  }
  const bounds = { extent: async () => ({ topicId: 'id', ends: [END] }), startOf: async () => 0, watch() {} };
  const topic = {
    name: 'numbers',
    schema: null,
    listeners: new Set(),
    propagator: { scanUnread: () => null, bounds, scanPartition },
  };
  const input = new MergeInput(
    { topic: 'numbers', convert: (event) => event },
    {
      stored: { topic: 'numbers', topicId: 'id', offsets: [0] },
      findMoved: async () => null,
      group: null,
      limitOf: () => limit,
      topics: unchecked({ named: () => topic }),
      seams: unchecked({ clock: { isVirtual: true, now: () => Date.parse('2021-01-01') } }),
      onMore() {},
      signal: new AbortController().signal,
    },
  );
  await input.look();
  const [queue] = input.queues;
  assert.ok(queue !== undefined);
  input.readAhead(queue, Infinity);
  await input.untilRead();
  limit = END;
  while (queue.readTo < END) await input.read(queue);
  const taken: unknown[] = [];
  while (!queue.isEmpty) taken.push(queue.take()?.offset);
  assert.equal(taken, [...Array(END).keys()]);
});

t.run();
