/** Records as any program may write them: random bytes, JSON in odd spellings, CloudEvents in both modes, faulty headers. */

import type { RawRecord, RecordHeader } from '../../../../../core/events/envelope/carried-record.ts';
import { ownRecordOf } from '../../../../../core/events/envelope/passed-record.ts';
import type { Prng } from '../../../../simulation/prng.ts';

const TRACE = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01';
const JSON_VALUES = [
  '{"id":1234567890123456789}',
  '{ "total": 1.0, "total": 2e3,\n"2": -0, "1": "\\u00e9\\/" }',
  '{"a":1}',
  '[1e999]',
  '"text"',
  'null',
  ' 5',
  `${'['.repeat(80)}${']'.repeat(80)}`,
  `{"long":"${'x'.repeat(3000)}"}`,
];
const VALUES = [
  null,
  '',
  'hello world',
  '\ufeff{"who":"Zoë"}',
  Buffer.from('\ufeff{"who":"Zoë"}', 'utf16le'),
  Buffer.from('{"who":"Zoë"}', 'latin1'),
  Buffer.from('00000000020674656108', 'hex'),
  ...JSON_VALUES,
];
const KEYS = [null, '', 'ada', 'Köln', '\ufffd', Buffer.from('00000000000000c8', 'hex')];
const NAMES = [
  '__TypeId__',
  'attempts',
  'attempts',
  '',
  '__proto__',
  'größe',
  'ce_Bad-Name',
  'ce_7',
  'ce_color',
  'ce_data',
];
const KNOWN: readonly (readonly [string, string])[] = [
  ['traceparent', TRACE],
  ['ce_traceparent', TRACE],
  ['tracestate', 'a=b'],
  ['ce_partitionkey', 'stale'],
  ['ce_time', 'yesterday'],
  ['ce_n', '012'],
  ['content-type', ''],
  ['content-type', 'text/plain'],
  ['content-type', 'text/plain; charset=utf-16'],
  ['content-type', 'application/json'],
  ['content-type', 'application/avro'],
  ['content-type', 'application/cloudevents+json'],
  ['threadkeeper-types', 'n=number'],
  ['threadkeeper-types', 'data=bytes'],
];

/** @param id  makes the id of a CloudEvent unique */
export function arbitraryRecord(prng: Prng, id: string): RawRecord {
  const bytes = (usual: readonly (string | Buffer | null)[]): Buffer | null =>
    bytesOf(prng.chance(0.7) ? prng.pick(usual) : randomBytes(prng));
  const others = Array.from({ length: prng.pick([0, 0, 1, 2, 6]) }, (): RecordHeader => {
    return prng.chance(0.5) ? headerOf(prng.pick(KNOWN)) : [prng.pick(NAMES), bytes([null, '', '1'])];
  });
  const [key, value] = [bytes(KEYS), bytes(VALUES)];
  const attributes = { specversion: '1.0', id, source: '/shop', type: 'order' } as const;
  switch (prng.below(5)) {
    case 0: {
      const headers = Object.entries(attributes).map(([name, text]) => headerOf([`ce_${name}`, text]));
      return { key, value, headers: [...headers, ...others] };
    }
    case 1: {
      const whole = `{ "data" : ${prng.pick(JSON_VALUES)} , ${JSON.stringify(attributes).slice(1)}`;
      const headers = [...others, headerOf(['content-type', 'application/cloudevents+json'])];
      return { key, value: Buffer.from(whole), headers };
    }
    case 2: {
      // One of ours, of which a program in between has changed a part.
      const { type, ...leading } = attributes;
      const extension = prng.pick([{}, { n: 12 }, { traceparent: TRACE }]);
      const time = '2024-05-01T10:00:00Z';
      const own = ownRecordOf({ ...leading, time, type, partitionkey: 'ada', ...extension, data: { a: 1 } });
      return { ...own, ...prng.pick([{}, { key }, { value }, { headers: [...own.headers, ...others] }]) };
    }
    default:
      return { key, value, headers: others };
  }
}

/** For comparisons that print well. */
export function hexOf({ key, value, headers }: RawRecord) {
  const hex = (bytes: Buffer | null): string | null => bytes?.toString('hex') ?? null;
  return { key: hex(key), value: hex(value), headers: headers.map(([name, bytes]) => [name, hex(bytes)] as const) };
}

function randomBytes(prng: Prng): Buffer {
  const range = prng.pick([32, 128, 256]);
  return Buffer.from(Array.from({ length: prng.below(12) }, () => prng.below(range)));
}

function headerOf([name, text]: readonly [string, string]): RecordHeader {
  return [name, Buffer.from(text)];
}

function bytesOf(value: string | Buffer | null): Buffer | null {
  return typeof value === 'string' ? Buffer.from(value) : value;
}
