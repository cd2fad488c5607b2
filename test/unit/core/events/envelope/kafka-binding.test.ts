import type { CloudEvent } from '../../../../../core/events/envelope/envelope.ts';
import {
  type KafkaRecord,
  readKafkaRecord,
  writeKafkaRecord,
} from '../../../../../core/events/envelope/kafka-binding.ts';
import { assert, suite } from '../../../../support/suite.ts';

const binding = suite('events/kafka-binding');

const PLACE = { topic: 'orders', partition: 2, offset: 17n, time: '2024-05-01T12:00:00.000Z' };
const EVENT: CloudEvent = {
  specversion: '1.0',
  id: 'a 1',
  source: '/sensors/"north"',
  type: 'reading',
  subject: 'Grüße, 100 % 🙂',
  time: '2018-01-01T00:00:00Z',
  partitionkey: 'Köln',
  data: { celsius: 21.5 },
};

/** A record as another program writes it. */
function record(value: string | Buffer | null, headers: Readonly<Record<string, string>> = {}, key = ''): KafkaRecord {
  return {
    key: key === '' ? null : Buffer.from(key),
    value: value === null ? null : Buffer.from(value),
    headers: new Map(Object.entries(headers).map(([name, text]) => [name, Buffer.from(text)])),
  };
}

const CE = { ce_specversion: '1.0', ce_id: '1', ce_source: '/s', ce_type: 't' };

binding('an event is a record in binary mode: plain headers, the data as it is, and the key as the record’s', () => {
  const { key, value, headers } = writeKafkaRecord({ ...EVENT, datacontenttype: 'application/json' });
  assert.is(key?.toString(), 'Köln');
  assert.is(value?.toString(), '{"celsius":21.5}');
  assert.equal(Object.fromEntries(Array.from(headers, ([name, text]) => [name, text.toString()])), {
    ce_specversion: '1.0',
    ce_id: 'a 1',
    ce_source: '/sensors/"north"',
    ce_type: 'reading',
    ce_subject: 'Grüße, 100 % 🙂',
    ce_time: '2018-01-01T00:00:00Z',
    ce_partitionkey: 'Köln',
    'content-type': 'application/json',
  });
});

binding('JSON has a content type, also if its event names none, and the event reads back without one', () => {
  const written = writeKafkaRecord(EVENT);
  assert.is(written.headers.get('content-type')?.toString(), 'application/json');
  assert.equal(readKafkaRecord(written, PLACE), EVENT);
  assert.is(writeKafkaRecord({ ...EVENT, data: undefined }).headers.has('content-type'), false);
});

binding('a stored event keeps a time that a new one may not have', () => {
  const notbefore = '2024-02-30T00:00:00Z';
  assert.is(readKafkaRecord(record('1', { ...CE, ce_notbefore: notbefore }), PLACE).notbefore, notbefore);
});

binding('every event reads back as it was written, whatever its data and attributes are', () => {
  const { data: _, ...bare } = EVENT;
  const bytes = Buffer.from([0, 255, 128, 10]).toString('base64');
  const digits = Buffer.from('123').toString('base64');
  const contents: readonly Partial<CloudEvent>[] = [
    ...[{ a: [1, null] }, 'text', '', 7, false, null].map((data) => ({ data })),
    ...[
      'text/plain',
      'text/plain; charset=latin1',
      'text/csv; charset=utf-16',
      'application/xml',
      'application/json',
      'application/json; charset=utf-16',
      'image/png',
    ].flatMap((datacontenttype) => [
      { datacontenttype },
      ...['grün', '5', 21, { a: 1 }, null].map((data) => ({ datacontenttype, data })),
      ...[bytes, digits, ''].map((base64) => ({ datacontenttype, data_base64: base64 })),
    ]),
    { data_base64: digits },
    { level: 3, urgent: false, text: '3', traceparent: '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01' },
  ];
  for (const content of contents) {
    const event = { ...bare, ...content } as CloudEvent;
    assert.equal(readKafkaRecord(writeKafkaRecord(event), PLACE), event);
  }
});

binding('data that is missing is a null value, which deletes the key of a compacted topic', () => {
  const { data: _, ...bare } = EVENT;
  assert.is(writeKafkaRecord(bare).value, null);
  assert.is(writeKafkaRecord({ ...bare, data: null }).value?.toString(), 'null');
});

binding('structured events of other programs are read, and get the record’s key', () => {
  const json = JSON.stringify({ specversion: '1.0', id: '1', source: '/s', type: 't', subject: null, data: 5 });
  const headers = { 'content-type': 'Application/CloudEvents+json; charset=UTF-8', ce_id: 'ignored' };
  const expected = { specversion: '1.0', id: '1', source: '/s', type: 't', data: 5, partitionkey: 'k' };
  assert.equal(readKafkaRecord(record(json, headers, 'k'), PLACE), expected);
});

binding('binary events of other programs are read by their content type', () => {
  const read = (type: string, value: string | Buffer) =>
    readKafkaRecord(record(value, { ...CE, 'content-type': type }), PLACE);
  assert.equal(read('application/vnd.acme+json; charset=utf-8', '[1]').data, [1]);
  assert.is(read('text/csv', 'a,b').data, 'a,b');
  assert.is(read('application/avro', 'ab').data_base64, 'YWI=');
  assert.is(read('application/json', 'no json').data, 'no json');
  assert.is(read('text/plain', Buffer.from([255])).data_base64, '/w==');
});

binding('JSON of other programs may have a byte order mark; in another encoding it stays bytes', () => {
  const json = '{"who":"Zoë"}';
  for (const value of [`\ufeff${json}`, Buffer.from(`\ufeff${json}`, 'utf16le')]) {
    assert.equal(readKafkaRecord(record(value), PLACE).data, { who: 'Zoë' });
    const event = readKafkaRecord(record(value, { 'content-type': 'application/cloudevents+json' }), PLACE);
    assert.equal(event.data, { who: 'Zoë' });
  }
  const latin = Buffer.from(json, 'latin1');
  assert.is(readKafkaRecord(record(latin), PLACE).data_base64, latin.toString('base64'));
  assert.equal(readKafkaRecord(record('"\ufffd"'), PLACE).data, '\ufffd');
});

binding('UTF-16 is read where the content type or a byte order mark says so', () => {
  const little = Buffer.from('"Zoë"', 'utf16le');
  const big = Buffer.from(little).swap16();
  const read = (type: string, value: Buffer) => readKafkaRecord(record(value, { 'content-type': type }), PLACE).data;
  assert.is(read('application/json; charset=UTF-16LE', little), 'Zoë');
  assert.is(read('text/plain; charset="utf-16be"', big), '"Zoë"');
  for (const value of [little, Buffer.concat([Buffer.of(0xfe, 0xff), big])])
    assert.is(read('text/plain; charset=utf-16', value), '"Zoë"');
  assert.is(read('text/plain', Buffer.from('\ufeffZoë', 'utf16le').swap16()), 'Zoë');
  assert.is(readKafkaRecord(record(little), PLACE).data_base64, little.toString('base64'));
});

binding('binary values are bytes, even if they are valid UTF-8 or look like UTF-16', () => {
  for (const hex of [
    '00000000020674656108',
    '0000000000000005',
    '0031',
    '3100',
    '0a03746561',
    'fffe',
    '7b22ff223a317d',
  ]) {
    const value = Buffer.from(hex, 'hex');
    assert.is(readKafkaRecord(record(value), PLACE).data_base64, value.toString('base64'), hex);
  }
  assert.is(readKafkaRecord(record('a\tb\r\n\x1b[1mc'), PLACE).data, 'a\tb\r\n\x1b[1mc');
});

binding('the key of the record wins over a stale attribute', () => {
  const headers = { ...CE, ce_partitionkey: 'old' };
  assert.is(readKafkaRecord(record('1', headers, 'new'), PLACE).partitionkey, 'new');
  assert.is(readKafkaRecord(record('1', headers), PLACE).partitionkey, 'old');
});

binding('the trace is written under its own names too, and read from them', () => {
  const { headers } = writeKafkaRecord({ ...EVENT, traceparent: '00-a-b-01', tracestate: 'a=b' });
  assert.equal(
    ['ce_traceparent', 'traceparent', 'tracestate'].map((name) => String(headers.get(name))),
    ['00-a-b-01', '00-a-b-01', 'a=b'],
  );
  const { traceparent, tracestate } = readKafkaRecord(record('1', { ...CE, traceparent: 'p', tracestate: 's' }), PLACE);
  assert.equal([traceparent, tracestate], ['p', 's']);
});

binding('a record without CloudEvents headers becomes an event that is named by its place', () => {
  const event = readKafkaRecord(record('{"total":5}', { traceparent: '00-a-b-01', other: 'x' }, 'ada'), PLACE);
  assert.equal(event, {
    specversion: '1.0',
    id: '2-17',
    source: 'kafka:orders',
    type: 'orders',
    time: '2024-05-01T12:00:00.000Z',
    traceparent: '00-a-b-01',
    partitionkey: 'ada',
    data: { total: 5 },
  });
  assert.is(readKafkaRecord(record('plain text'), PLACE).data, 'plain text');
  assert.is(readKafkaRecord(record(Buffer.from([1, 200])), PLACE).data_base64, 'Acg=');
  assert.not('data' in readKafkaRecord(record(null), PLACE));
});

binding('of faulty attributes the valid ones stay, and the place of the record supplies the rest', () => {
  const headers = {
    ...CE,
    ce_specversion: '0.3',
    ce_time: 'yesterday',
    'ce_Bad-Name': '1',
    ce_color: 'red',
    ce_data: 'x',
  };
  const event = readKafkaRecord(record('5', headers), PLACE);
  const time = '2024-05-01T12:00:00.000Z';
  assert.equal(event, { specversion: '1.0', id: '1', source: '/s', type: 't', time, color: 'red', data: 5 });
  const structured = { 'content-type': 'application/cloudevents+json' };
  assert.is(readKafkaRecord(record('{"id":', structured), PLACE).data, '{"id":');
  assert.equal(readKafkaRecord(record('[1]', structured), PLACE).data, [1]);
});

binding('a key that is no text is named in base 64, so that its events keep their order', () => {
  const bytes = { ...record('1'), key: Buffer.from([0, 0, 0, 200]) };
  assert.is(readKafkaRecord(bytes, PLACE).partitionkey, 'AAAAyA==');
  assert.not('partitionkey' in readKafkaRecord({ ...record('1'), key: Buffer.alloc(0) }, PLACE));
});

binding.run();
