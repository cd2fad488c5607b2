import { readBatchHeader } from '../../../../../core/events/batch-bytes/batch-header.ts';
import type { CloudEvent } from '../../../../../core/events/envelope/envelope.ts';
import { EventBatchWriter } from '../../../../../core/events/records/event-batch-writer.ts';
import { FATE_ATTRIBUTES } from '../../../../../core/events/records/event-range.ts';
import { eventIn } from '../../../../../core/events/records/event-reader.ts';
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
