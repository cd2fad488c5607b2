/** An event whose data is text behaves, and is stored, like the event with that data. */

import { inspect } from 'node:util';
import { parseEntryChanges } from '../../../../../core/events/entries/entries.ts';
import { copyForHandler } from '../../../../../core/events/envelope/data-copy.ts';
import type { CloudEvent } from '../../../../../core/events/envelope/envelope.ts';
import { eventOfRecord, recordToWrite } from '../../../../../core/events/envelope/passed-record.ts';
import { dataTextOf, jsonCharsOf, textEntry, withTextData } from '../../../../../core/events/envelope/text-data.ts';
import { EventBatchWriter } from '../../../../../core/events/records/event-batch-writer.ts';
import { deliveryIn, waitingText } from '../../../../../core/events/state/record-format.ts';
import { joinTexts, splitTexts } from '../../../../../runtime/pipelines/base/handler/flat-deliveries.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('events/text data');
const data = { data: {}, note: 'é "$&" '.repeat(2000) };
const TEXT = JSON.stringify(data);
const KEY = ',"data":{}';
const ATTRIBUTES = { specversion: '1.0', id: 'a', source: '/api', time: '2027-01-01T00:00:00Z' } as const;
const EVENT = { ...ATTRIBUTES, type: 'start', partitionkey: KEY, data, priority: 2 };
const PLACE = { topic: 't', partition: 0, offset: 7, timeMs: 1 };

const asText = () => withTextData(EVENT, TEXT);
const deliveryOf = (event: CloudEvent) => ({ ...PLACE, key: KEY, event, topicId: 'id' });

t('code that knows nothing of the text finds the data', () => {
  for (const copy of [{ ...asText() }, structuredClone(asText()), Object.freeze(asText())]) assert.equal(copy, EVENT);
  assert.is(JSON.stringify(asText()), JSON.stringify(EVENT));
  assert.is(inspect(asText()), inspect(EVENT));
});

t('an event loses its text once its data may have changed, and its copies keep theirs', () => {
  const [changed, replaced, deleted] = [asText(), asText(), asText()];
  const copy = copyForHandler(changed);
  changed.data.note = 'changed';
  replaced.data = { data: {}, note: 'replaced' };
  Reflect.deleteProperty(deleted, 'data');
  assert.equal([changed.data.note, replaced.data.note], ['changed', 'replaced']);
  assert.equal([changed, replaced, deleted, copy].map(dataTextOf), [undefined, undefined, undefined, TEXT]);
});

t('the event log and Kafka get the same bytes as from the object, without a parse', () => {
  const event = asText();
  const [fromText, fromObject] = [event, EVENT].map((one) => {
    const writer = new EventBatchWriter();
    writer.add(one, 1);
    return [writer.finish(null).toString('hex'), JSON.stringify(recordToWrite(one))];
  });
  assert.equal(fromText, fromObject);
  assert.is(dataTextOf(event), TEXT);
  assert.is(dataTextOf(eventOfRecord(recordToWrite(event), PLACE)), TEXT);
});

t('a waiting event is stored as the same JSON, and one with a rank comes back as text', () => {
  for (const rank of [{ priority: 2, stamp: 12345 }, undefined]) {
    const stored = (event: CloudEvent) => waitingText({ dueMs: 0, as: 1, seek: 0, rank }, deliveryOf(event));
    assert.equal(JSON.parse(stored(asText())), JSON.parse(stored(EVENT)));
    assert.is(dataTextOf(deliveryIn(stored(asText())).event), rank && TEXT);
    for (const event of [asText(), EVENT, { ...EVENT, data: TEXT }, { ...EVENT, subject: TEXT }])
      assert.equal(deliveryIn(stored(event)), deliveryOf(event));
  }
});

t('the text reaches another thread as text', () => {
  const { deliveries, texts } = structuredClone(splitTexts([deliveryOf(EVENT), deliveryOf(asText())]));
  const events = joinTexts(deliveries, texts).map(({ event }) => event);
  assert.equal(events.map(dataTextOf), [undefined, TEXT]);
  assert.equal(events, [EVENT, EVENT]);
});

t('an entry takes text as it is, and stores the whole of an event whose data is text', () => {
  const changes = parseEntryChanges({ text: textEntry(TEXT), event: asText() }, 'JSON forms');
  assert.equal([...(changes?.texts?.values() ?? [])], [TEXT, JSON.stringify(EVENT)]);
});

t('data of which JSON would lose a part has no length', () => {
  const cycle: unknown[] = [];
  cycle.push(cycle, cycle);
  const lost = [
    new Map(),
    Promise.resolve(),
    Number.NaN,
    1n,
    () => {},
    [undefined],
    new Date(Number.NaN),
    Buffer.of(1),
    cycle,
  ];
  for (const value of lost) assert.ok(Number.isNaN(jsonCharsOf({ value })), inspect(value));
  for (const value of [new Date(0), undefined, null, [1, 'a', true]]) assert.ok(jsonCharsOf({ value }) > 0);
});

t.run();
