/** Events of many shapes, and headers as other programs may send them. */
import type { CloudEvent } from '../../../../../core/events/envelope/envelope.ts';
import type { RecordHeader } from '../../../../../core/events/records/record-view.ts';
import type { Prng } from '../../../../simulation/prng.ts';

const TEXTS = ['a', 'order.created', 'Grüße, 100 % 🙂', 'x'.repeat(63), 'é'.repeat(40), 'y'.repeat(300), '\ud800', ' '];
const TIMES = ['2018-01-01T00:00:00Z', '2024-02-29T23:59:59.123456+02:00', '2024-05-01T10:00:00.001Z'];
const CONTENT_TYPES = [
  'application/json',
  'text/plain',
  'text/plain; charset=latin1',
  'image/png',
  'application/a+xml',
];
const DATA = [5, null, true, 'text', '', '{"a":1}', [1, 'b', null], { deep: { er: [{}] }, id: '12345678901234567890' }];

/** Valid ones, as a program may hand them to the runtime. */
export function randomEvent(prng: Prng): CloudEvent {
  const maybe = (name: string, values: readonly unknown[]) => (prng.chance(0.3) ? { [name]: prng.pick(values) } : {});
  const key = prng.chance(0.5) ? { partitionkey: prng.pick(TEXTS) } : {};
  const data = prng.chance(0.2) ? maybe('data_base64', ['AAEC/w==', '', 'eA==']) : maybe('data', DATA);
  return {
    specversion: '1.0',
    id: prng.chance(0.5) ? String(prng.next()) : prng.pick(TEXTS),
    source: prng.pick(['/s', 'https://shop.example/orders']),
    type: prng.pick(['t', 'com.example.order.created']),
    ...maybe('time', TIMES),
    ...key,
    ...maybe('subject', TEXTS),
    ...maybe('datacontenttype', CONTENT_TYPES),
    ...maybe('flag', [true, false]),
    ...maybe('count', [-5, 0, 2 ** 31 - 1]),
    ...maybe('ext', ['', ...TEXTS]),
    ...maybe('notbefore', TIMES),
    ...maybe('traceparent', ['00-a-b-01', '00-c-d-01']),
    ...maybe('tracestate', ['a=b']),
    ...data,
  };
}

const HEADERS: readonly RecordHeader[] = [
  ['ce_specversion', Buffer.from('1.0')],
  ['ce_id', Buffer.from('1')],
  ['ce_source', Buffer.from('/s')],
  ['ce_type', Buffer.from('t')],
  ['ce_specversion', Buffer.from('0.3')],
  ['ce_id', Buffer.from('')],
  ['ce_id', null],
  ['ce_time', Buffer.from('yesterday')],
  ['ce_time', Buffer.from('2024-05-01T10:00:00Z')],
  ['ce_data', Buffer.from('no')],
  ['ce_Upper', Buffer.from('no')],
  ['ce_', Buffer.from('no')],
  ['ce___proto__', Buffer.from('no')],
  ['ce_constructor', Buffer.from('yes')],
  ['ce_partitionkey', Buffer.from('p')],
  ['ce_n', Buffer.from('12')],
  ['ce_n', Buffer.from([0xff, 0xfe])],
  ['content-type', Buffer.from('')],
  ['content-type', Buffer.from('text/plain')],
  ['content-type', Buffer.from('application/json')],
  ['content-type', Buffer.from('application/cloudevents+json; charset=UTF-8')],
  ['threadkeeper-types', Buffer.from('n=number data=bytes')],
  ['threadkeeper-types', Buffer.from('n=boolean id=number datacontenttype=number constructor=number x=number')],
  ['threadkeeper-types', Buffer.from('')],
  ['traceparent', Buffer.from('00-a-b-01')],
  ['other', null],
  ['other', Buffer.from('1')],
];
const STRUCTURED = '{"specversion":"1.0","id":"9","source":"/s","type":"t","data":5,"subject":null}';
const VALUES = [
  null,
  '',
  '5',
  '{"a":12345678901234567890}',
  'text',
  STRUCTURED,
  Buffer.from([0xef, 0xbb, 0xbf, 65, 200]),
];
const KEYS = [null, '', 'ada', 'Köln', '\ufffd', Buffer.from([0, 0, 200])];

/** What any program may have sent. */
export function randomRecord(prng: Prng) {
  const count = prng.below(8);
  const start = prng.chance(0.6) ? HEADERS.slice(0, 4) : [];
  return {
    key: bytesOf(prng.pick(KEYS)),
    value: bytesOf(prng.pick(VALUES)),
    headers: [...start, ...Array.from({ length: count }, () => prng.pick(HEADERS))],
  };
}

function bytesOf(value: string | Buffer | null): Buffer | null {
  return typeof value === 'string' ? Buffer.from(value) : value;
}
