import { readBatchHeader } from '../../../../../core/events/batch-bytes/batch-header.ts';
import type { CloudEvent } from '../../../../../core/events/envelope/envelope.ts';
import { writeKafkaRecord } from '../../../../../core/events/envelope/kafka-binding.ts';
import { eventOfRecord } from '../../../../../core/events/envelope/passed-record.ts';
import { causeOf } from '../../../../../core/events/records/cause.ts';
import { EventBatchWriter } from '../../../../../core/events/records/event-batch-writer.ts';
import { FATE_ATTRIBUTES } from '../../../../../core/events/records/event-range.ts';
import { eventIn, rawRecordIn } from '../../../../../core/events/records/event-reader.ts';
import { batchOf, RecordBatchWriter } from '../../../../../core/events/records/record-batch-writer.ts';
import { RangeCutter, StoredRange } from '../../../../../core/events/records/stored-range.ts';
import { Prng } from '../../../../simulation/prng.ts';
import { seedsToPlay } from '../../../../support/seeds.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { randomEvent } from './random-events.ts';
import { contentOf } from './record-content.ts';

const t = suite('events/records/stored-range');
const PLACE = { topic: 'orders', partition: 2 };
const EVENT: CloudEvent = { specversion: '1.0', id: '1', source: '/s', type: 't', data: { a: 1 } };

function written(events: readonly CloudEvent[]): Buffer {
  const writer = new EventBatchWriter();
  for (const event of events) writer.add(event, 1000);
  return writer.finish(null);
}

function ordinary({ notbefore: _, expiresat: __, ...event }: CloudEvent): CloudEvent {
  return event;
}

function rangesIn(batch: Buffer, { from = 0, max = Infinity } = {}): readonly StoredRange[] {
  const cutter = new RangeCutter(batch, readBatchHeader(batch, 0));
  const ranges: StoredRange[] = [];
  for (let cut = cutter.cut(from, max); cut !== null; cut = cutter.cut(from, max))
    ranges.push(new StoredRange(PLACE, cut));
  return ranges;
}

const spansIn = (...args: Parameters<typeof rangesIn>) => rangesIn(...args).map(({ offset, next }) => [offset, next]);

t('ranges and their slices have the events that the usual reader finds', () => {
  let compared = 0;
  for (const seed of seedsToPlay(60)) {
    const prng = new Prng(seed);
    const batch = written(Array.from({ length: prng.between(1, 30) }, () => ordinary(randomEvent(prng))));
    const expected = contentOf(batch).map((record) => [record.offset, eventIn(record, PLACE)]);
    for (const range of rangesIn(batch, { from: prng.between(0, 3), max: prng.between(1, 9) })) {
      const from = prng.between(0, range.count - 1);
      const to = prng.between(from + 1, range.count);
      const found = range.slice(from, to).open();
      assert.equal(
        found.map(({ offset, event }) => [offset, event]),
        expected.slice(range.offset + from, range.offset + to),
      );
      compared += found.length;
    }
  }
  assert.ok(compared > 100, `${compared} events`);
});

const TIME = '2024-05-01T10:00:00.001Z';
const USUAL: CloudEvent = { specversion: '1.0', id: '1', source: '/s', time: TIME, type: 't', data: { a: 1 } };

function plainIn(events: readonly CloudEvent[]): readonly boolean[] {
  return rangesIn(written(events)).flatMap((range) => {
    const found: boolean[] = [];
    for (const cursor = range.cursor(); cursor.next(); cursor.delivery()) found.push(cursor.isPlain);
    return found;
  });
}

t('a cursor finds in a plain record what the general reader finds', () => {
  const texts = [
    '',
    'a',
    'k'.repeat(70),
    'é',
    TIME,
    '2024-02-30T10:00:00.000Z',
    '2024-05-01T12:00:00+02:00',
    '2024-05-01T24:61:00.000Z',
  ];
  const values = [
    '{"a": 1}',
    '{"a":12345678901234567890}',
    '12345678901234567',
    '{"é":1e3}',
    '{',
    '[]',
    '"a"',
    'a',
    '',
    'null',
  ];
  const extras = [
    {},
    { partitionkey: 'a' },
    { filledtime: TIME, subject: 's' },
    { datacontenttype: 'application/json' },
  ];
  let plain = 0;
  for (const seed of seedsToPlay(100)) {
    const prng = new Prng(seed);
    const writer = new RecordBatchWriter();
    const extra = prng.pick(extras);
    for (let count = 0; count < 40; count++) {
      const record = { ...writeKafkaRecord({ ...USUAL, ...extra, id: `${count}`, type: prng.pick(['t', 'u']) }) };
      const headers = new Map(record.headers);
      const text = Buffer.from(prng.pick(texts));
      if (prng.chance(0.3)) headers.set(prng.pick([...headers.keys(), 'ce_partial']), text);
      if (prng.chance(0.1)) record.key = prng.pick([null, text]);
      if (prng.chance(0.3))
        record.value = prng.pick([null, Buffer.from([0x22, 0xff, 0x22]), ...values.map((one) => Buffer.from(one))]);
      writer.add({ timeMs: 1000 + count, ...record, headers });
    }
    const batch = writer.finish();
    const cursor = (rangesIn(batch)[0] as StoredRange).cursor();
    for (const record of contentOf(batch)) {
      const { offset, timeMs } = record;
      const event = eventOfRecord(rawRecordIn(record), { ...PLACE, offset, timeMs });
      assert.ok(cursor.next());
      assert.equal([cursor.offset, cursor.writtenMs, cursor.delivery().event], [offset, timeMs, event], `seed ${seed}`);
      if (!cursor.isPlain) continue;
      if (prng.chance(0.3)) continue;
      const { id, source, time, isTimeFilled, isPartial, attributes, event: built } = cursor.cause;
      assert.equal(
        { id, source, time, isTimeFilled, isPartial, event: built, attributes: built },
        causeOf(event),
        `seed ${seed}`,
      );
      assert.equal(Object.entries({ ...attributes, data: 0 }), Object.entries({ ...event, data: 0 }), `seed ${seed}`);
      const expected = [event.partitionkey ?? '', Date.parse(event.time ?? ''), event.data];
      assert.equal([cursor.key, cursor.timeMs, cursor.value], expected, `seed ${seed}`);
      assert.ok(typeof built.data !== 'object' || built.data === null || built.data !== cursor.value);
      plain += 1;
    }
    assert.not(cursor.next());
  }
  assert.ok(plain > 700, `${plain} plain records`);
});

t('records are plain with any JSON and with several types, but not with an attribute that steers a stream', () => {
  const mixed = Array.from({ length: 200 }, (_, at) => ({
    ...USUAL,
    type: `mixed${at % 3}`,
    data: [5, 'a', null, [1]][at % 4],
  }));
  assert.ok(plainIn(mixed).slice(100).every(Boolean));
  for (const more of [{ partial: true }, { resumeafter: 'a/b' }, { redriveedit: 'a' }, { dataschema: '/a' }])
    assert.equal(plainIn(Array(3).fill({ ...USUAL, ...more })), [false, false, false]);
});

t('ranges end before an event that may need its own fate', () => {
  for (const name of FATE_ATTRIBUTES)
    assert.equal(spansIn(written([EVENT, EVENT, { ...EVENT, [name]: '2030-01-01T00:00:00Z' }, EVENT])), [[0, 2]], name);
});

t('they end before a structured record, whose value has the attributes', () => {
  const writer = new RecordBatchWriter();
  for (const type of ['application/json', 'Application/CloudEvents+json'])
    writer.add({
      timeMs: 1,
      key: null,
      value: Buffer.from(JSON.stringify(EVENT)),
      headers: [['content-type', Buffer.from(type)]],
    });
  assert.equal(spansIn(writer.finish()), [[0, 1]]);
});

t('a range has no gap, and no more than a quarter of a MiB', () => {
  const whole = written(Array(6).fill(EVENT));
  const compacted = batchOf(readBatchHeader(whole, 0), contentOf(whole).toSpliced(2, 1));
  assert.equal(spansIn(compacted), [
    [0, 2],
    [3, 6],
  ]);
  const large = (kib: number): CloudEvent => ({ ...EVENT, data: 'x'.repeat(kib << 10) });
  assert.equal(spansIn(written([100, 100, 100, 300, 1].map(large))), [
    [0, 2],
    [2, 3],
  ]);
});

t('a damaged record is left to the usual reader', () => {
  const batch = written([EVENT, EVENT, EVENT]);
  const cutOff = batch.subarray(0, batch.length - 3);
  assert.equal(spansIn(cutOff), [[0, 2]]);
});

t.run();
