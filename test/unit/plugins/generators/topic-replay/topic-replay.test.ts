/** A recorded topic that is played again, on a virtual clock: what is chosen, in which order, when, and from where on. */

import type { EventLogAccess, Generator, HealthReport } from '../../../../../core/hooks/steps.ts';
import type { RecordedEvent, TopicPlace, TopicReader } from '../../../../../core/hooks/topic-access.ts';
import topicReplay from '../../../../../plugins/generators/topic-replay/index.ts';
import { type Bench, makeBench, makeGenerator } from '../../../../support/plugin-bench.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('plugins/topic-replay');

/** Offset, second of the recording, and the second that the event bears itself: null for none. */
type Recorded = readonly [offset: number, second: number, own?: number | null];

const SECOND = 1000;

function recorded(partition: number, [offset, second, own = second]: Recorded): RecordedEvent {
  const time = own === null ? {} : { time: new Date(own * SECOND).toISOString() };
  const event = {
    specversion: '1.0',
    id: `${partition}-${offset}`,
    source: '/s',
    type: 't',
    partitionkey: 'k',
    ...time,
  } as const;
  return { offset, timeMs: second * SECOND, event };
}

interface Recording {
  readonly partitions: readonly (readonly Recorded[])[];
  readonly starts?: readonly number[];
  readonly ends?: readonly number[];
  /** Events of a piece. */
  readonly pieceMax?: number;
}

/** Offsets that are missing are holes, which a piece passes over as the log does. */
function readerOf({ partitions, starts = [], ends = [], pieceMax = 2 }: Recording): TopicReader & { reads: number } {
  const events = partitions.map((rows, partition) => rows.map((row) => recorded(partition, row)));
  const endOf = (partition: number) => ends[partition] ?? (events[partition]?.at(-1)?.offset ?? -1) + 1;
  const offsetOf = (partition: number, place: TopicPlace): number => {
    if (place === 'start') return starts[partition] ?? 0;
    if (place === 'end') return endOf(partition);
    if ('offset' in place) return Math.min(place.offset, endOf(partition));
    return events[partition]?.find(({ timeMs }) => timeMs >= place.timeMs)?.offset ?? endOf(partition);
  };
  return {
    reads: 0,
    partitions: partitions.length,
    async offsetAt(partition, place) {
      if (events[partition] === undefined) throw new RangeError(`no partition ${partition}`);
      return offsetOf(partition, place);
    },
    async read(partition, from) {
      this.reads += 1;
      const left = (events[partition] ?? []).filter(({ offset }) => offset >= from);
      const piece = left.slice(0, pieceMax);
      const next = left[pieceMax]?.offset ?? endOf(partition);
      return { events: piece, next, problems: [] };
    },
  };
}

async function open(bench: Bench, reader: TopicReader, options: object = {}, checkpoint: unknown = null) {
  const eventLog = { reader: async () => reader, topic: () => Promise.reject(new Error('not asked for')) };
  const context = { ...bench.context, eventLog, checkpoint };
  return await makeGenerator(topicReplay, { topic: 'orders', ...options }, { ...bench, context });
}

interface Played {
  readonly ids: string[];
  /** Second of the clock at which each came. */
  readonly seconds: number[];
  readonly marks: unknown[];
  readonly batches: number[];
  place: unknown;
  end: unknown;
}

/** Plays for so many seconds of the clock, or to the end. */
async function play(bench: Bench, generator: Generator, seconds = 1000): Promise<Played> {
  const startMs = bench.clock.now();
  const played: Played = { ids: [], seconds: [], marks: [], batches: [], place: null, end: null };
  const running = (async () => {
    for await (const yielded of generator) {
      assert.ok('checkpoint' in yielded && Array.isArray(yielded.events));
      for (const { id, replayof } of yielded.events) {
        played.ids.push(String(id).replace(/~.*/, ''));
        played.seconds.push((bench.clock.now() - startMs) / SECOND);
        played.marks.push(replayof);
      }
      played.batches.push(yielded.events.length);
      played.place = yielded.checkpoint;
    }
    return 'ended';
  })().catch((error: unknown) => (bench.stop.signal.aborted ? 'stopped' : error));
  running.then((end) => {
    played.end = end;
  });
  await bench.clock.advance(seconds * SECOND);
  bench.stop.abort(new Error('stop'));
  await running;
  return played;
}

const TWO: Recording = {
  partitions: [
    [
      [0, 100],
      [1, 101],
      [2, 105],
    ],
    [
      [0, 100.5],
      [1, 103],
    ],
  ],
};
const MERGED = ['0-0', '1-0', '0-1', '1-1', '0-2'];

t('partitions are merged by time, with their original pauses divided by the speed', async () => {
  for (const speed of [1, 10]) {
    const bench = makeBench();
    const played = await play(bench, await open(bench, readerOf(TWO), { speed }));
    assert.equal([played.end, played.ids], ['ended', MERGED]);
    assert.equal(
      played.seconds,
      [0, 0.5, 1, 3, 5].map((second) => second / speed),
    );
    assert.equal(played.marks, ['orders/0/0', 'orders/1/0', 'orders/0/1', 'orders/1/1', 'orders/0/2']);
  }
});

t('at speed max nothing waits, and many events form one batch', async () => {
  const bench = makeBench();
  const rows = Array.from({ length: 600 }, (_, index): Recorded => [index, index * 3600]);
  const played = await play(
    bench,
    await open(bench, readerOf({ partitions: [rows], pieceMax: 100 }), { speed: 'max' }),
    0,
  );
  assert.equal([played.end, played.ids.length, played.batches], ['ended', 600, [0, 256, 256, 88]]);
});

t('a batch has at most batchSize events', async () => {
  const usual = makeBench();
  const bench = { ...usual, context: { ...usual.context, batchSize: 2 } };
  const played = await play(bench, await open(bench, readerOf(TWO), { speed: 'max' }), 0);
  assert.equal(played.batches, [0, 2, 2, 1]);
});

t('long pauses are cut to gapMsMax', async () => {
  const bench = makeBench();
  const rows: readonly Recorded[] = [
    [0, 0],
    [1, 86_400],
    [2, 86_401],
  ];
  const played = await play(bench, await open(bench, readerOf({ partitions: [rows] }), { gapMsMax: 5000 }));
  assert.equal(played.seconds, [0, 5, 6]);
});

t('a pause that one wrong clock causes is logged with its event', async () => {
  const bench = makeBench();
  const rows: readonly Recorded[] = [
    [0, 0],
    [1, 1, 86_400],
  ];
  await play(bench, await open(bench, readerOf({ partitions: [rows] }), { times: 'event' }), 1);
  assert.match(bench.lines.join(), /orders\/0\/1 is due in 1440 minutes; set gapMsMax/);
});

t('events of a partition keep the order of their offsets, whatever their times are', async () => {
  const bench = makeBench();
  const rows: readonly Recorded[] = [
    [0, 50, 30],
    [1, 51, 10],
    [2, 52, null],
    [3, 53, 40],
  ];
  const other: readonly Recorded[] = [[0, 50, 20]];
  const generator = await open(bench, readerOf({ partitions: [rows, other] }), { times: 'event' });
  const played = await play(bench, generator);
  assert.equal(played.ids, ['1-0', '0-0', '0-1', '0-2', '0-3']);
  assert.equal(played.seconds, [0, 10, 10, 10, 20]);
});

t('a time that goes back does not shorten later pauses', async () => {
  const bench = makeBench();
  const rows: readonly Recorded[] = [
    [0, 50, 30],
    [1, 51, 10],
    [2, 52, 31],
  ];
  const generator = await open(bench, readerOf({ partitions: [rows] }), { times: 'event', gapMsMax: 5000 });
  assert.equal((await play(bench, generator)).seconds, [0, 0, 1]);
});

t('events without a time are due at once', async () => {
  const bench = makeBench();
  const rows: readonly Recorded[] = [
    [0, 5, null],
    [1, 6, null],
  ];
  const played = await play(bench, await open(bench, readerOf({ partitions: [rows] }), { times: 'event' }), 0);
  assert.equal([played.end, played.seconds], ['ended', [0, 0]]);
});

t('from and to select by offset or time, and partitions by number', async () => {
  const chosen = async (options: object) => {
    const bench = makeBench();
    return (await play(bench, await open(bench, readerOf(TWO), { speed: 'max', ...options }), 0)).ids;
  };
  assert.equal(await chosen({ from: { offset: 1 } }), ['0-1', '1-1', '0-2']);
  assert.equal(await chosen({ to: { offset: 1 } }), ['0-0', '1-0']);
  assert.equal(await chosen({ from: { time: 101_000 }, to: { time: '1970-01-01T00:01:45Z' } }), ['0-1', '1-1']);
  // Unix time in seconds, and a date of numbers: both behind all that was recorded.
  for (const time of [1714557600, 20240501]) assert.equal(await chosen({ from: { time } }), [], String(time));
  assert.equal(await chosen({ partitions: [1, 1] }), ['1-0', '1-1']);
  assert.equal(await chosen({ from: 'end' }), []);
});

t('an invalid selection is refused at the start with the reason', async () => {
  const bench = makeBench();
  const unclear = open(bench, readerOf(TWO), { from: { time: '01.02.2024' } });
  await assert.rejects(unclear, /is 2024-02-01 or 2024-01-02/);
  for (const from of ['middle', { offset: -1 }, { time: 'soon' }, { offset: 1, time: 2 }, null]) {
    await assert.rejects(
      open(bench, readerOf(TWO), { from }),
      /expected start, end, \{"offset": N\}/,
      JSON.stringify(from),
    );
  }
  await assert.rejects(open(bench, readerOf(TWO), { speed: 0 }), /or more|"max"/);
  await assert.rejects(open(bench, readerOf(TWO), { topic: 'bench' }), /the pipeline's own/);
  await assert.rejects(makeGenerator(topicReplay, { topic: 'orders' }, bench), /needs the runtime with its ensemble/);
  const missing = await open(bench, readerOf(TWO), { partitions: [7] });
  assert.match(String((await play(bench, missing, 0)).end), /stopped|no partition 7/);
});

t('a delayed replay catches up and skips nothing', async () => {
  const bench = makeBench();
  const pulls = (await open(bench, readerOf(TWO)))[Symbol.asyncIterator]();
  const pull = async () => {
    const { value } = await pulls.next();
    return (value?.events ?? []).map(({ id }: { readonly id: string }) => id.replace(/~.*/, ''));
  };
  assert.equal(await pull(), []);
  assert.equal(await pull(), ['0-0']);
  const second = pulls.next();
  await bench.clock.untilWaiting();
  // A minute passes before the next one is asked for.
  await bench.clock.advance(60_000);
  const { value } = await second;
  assert.equal([...value.events, ...((await pulls.next()).value?.events ?? [])].length, 4);
});

t('a restart continues after the last event, with the end and the ids of the first start', async () => {
  const first = makeBench();
  const reader = readerOf(TWO);
  const before = await play(first, await open(first, reader), 2);
  assert.equal(before.ids, ['0-0', '1-0', '0-1']);
  const second = makeBench();
  const grown = readerOf({ partitions: TWO.partitions.map((rows) => [...rows, [rows.length, 900] as const]) });
  const pulls = await open(second, grown, { speed: 10 }, before.place);
  const after = await play(second, pulls);
  assert.equal([after.ids, after.end], [['1-1', '0-2'], 'ended'], 'what came later is not of this replay');
  const third = makeBench();
  const again = await play(third, await open(third, grown, {}, after.place), 0);
  assert.equal([again.ids, again.end], [[], 'ended']);
});

t('a replay starts again if its checkpoint is invalid or belongs to another selection', async () => {
  const first = makeBench();
  const { place } = await play(first, await open(first, readerOf(TWO), { speed: 'max' }), 0);
  const broken = { ...(place as object), stretches: [{ partition: 0, next: -1, end: 3 }] };
  for (const [options, checkpoint] of [
    [{ from: { offset: 2 } }, place],
    [{ from: { offset: 2 } }, { zxid: 5 }],
    [{ from: { offset: 2 } }, 7],
  ] as const) {
    const bench = makeBench();
    const played = await play(bench, await open(bench, readerOf(TWO), { speed: 'max', ...options }, checkpoint), 0);
    assert.equal(played.ids, ['0-2']);
  }
  const bench = makeBench();
  const played = await play(bench, await open(bench, readerOf(TWO), { speed: 'max' }, broken), 0);
  assert.equal(played.ids, MERGED);
});

t('events get new ids or keep theirs, and everything else is unchanged', async () => {
  const eventsOf = async (ids: string) => {
    const bench = makeBench();
    const generator = await open(bench, readerOf({ partitions: [[[0, 5]]] }), { ids });
    const events: unknown[] = [];
    for await (const yielded of generator)
      if ('events' in yielded && Array.isArray(yielded.events)) events.push(...yielded.events);
    return events;
  };
  const kept = {
    specversion: '1.0',
    source: '/s',
    type: 't',
    partitionkey: 'k',
    time: '1970-01-01T00:00:05.000Z',
    replayof: 'orders/0/0',
  };
  const run = makeBench().clock.now().toString(36);
  assert.equal(await eventsOf('same'), [{ ...kept, id: '0-0' }]);
  assert.equal(await eventsOf('new'), [{ ...kept, id: `0-0~bench.${run}` }]);
});

t('gaps from compaction are ignored, and removed or unreadable events cause a warning', async () => {
  const bench = makeBench();
  const holes = readerOf({
    partitions: [
      [
        [3, 1],
        [7, 2],
      ],
    ],
    ends: [9],
  });
  assert.equal((await play(bench, await open(bench, holes, { speed: 'max' }), 0)).ids, ['0-3', '0-7']);
  assert.equal(bench.lines, []);
  const cut = makeBench();
  const reader = readerOf({ partitions: [[[3, 1]]], starts: [2], ends: [4] });
  await play(cut, await open(cut, reader, { speed: 'max', from: { offset: 0 } }), 0);
  assert.equal(cut.lines, ['topic-replay: skipped offsets 0 to 1 of partition 0, which the retention has removed']);
  const damaged = makeBench();
  const broken: TopicReader = { ...reader, read: async () => ({ events: [], next: 4, problems: ['orders/0: torn'] }) };
  const played = await play(damaged, await open(damaged, broken, { speed: 'max', from: { offset: 2 } }), 0);
  assert.equal([played.end, damaged.lines], ['ended', ['topic-replay: skipped orders/0: torn']]);
});

t('a topic that is shorter than before fails the replay with a reason', async () => {
  const bench = makeBench();
  const { place } = await play(bench, await open(bench, readerOf(TWO)), 2);
  const other = makeBench();
  const reader = readerOf({ partitions: [[], []] });
  const generator = await open(other, reader, {}, place);
  const failure = (async () => {
    for await (const _ of generator);
  })();
  await assert.rejects(failure, /ends at offset 0, before 3: was the topic replaced\?/);
});

t('a replay waits for a missing topic, reports it, and then replays it', async () => {
  const bench = makeBench();
  const states: HealthReport[] = [];
  const eventLog: EventLogAccess = {
    reader: async () => {
      if (bench.clock.elapsedMs() < 5 * SECOND) throw new RangeError('there is no topic orders');
      return readerOf(TWO);
    },
    topic: () => Promise.reject(new Error('not asked for')),
  };
  const context = { ...bench.context, eventLog, report: (health: HealthReport) => void states.push(health) };
  const generator = await makeGenerator(topicReplay, { topic: 'orders', speed: 'max' }, { ...bench, context });
  const played = await play(bench, generator);
  assert.equal([played.ids, played.end], [MERGED, 'ended']);
  assert.equal(states[0], { state: 'failing', detail: 'there is no topic orders; retrying' });
  assert.equal(states.at(-1), { state: 'ok' });
});

t.run();
