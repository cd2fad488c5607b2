import type { CloudEvent } from '../../../../../core/events/envelope/envelope.ts';
import {
  HttpEventError,
  readHttpEvents,
  writeBinary,
  writeStructured,
} from '../../../../../core/events/envelope/http-binding.ts';
import { assert, suite } from '../../../../support/suite.ts';

const binding = suite('events/http-binding');

const PLAIN = { type: 'plain' };
const STRUCTURED = { 'content-type': 'application/cloudevents+json' };
const BINARY = { 'ce-specversion': '1.0', 'ce-id': '1', 'ce-source': '/s', 'ce-type': 't' };

const EVENT: CloudEvent = {
  specversion: '1.0',
  id: 'a 1',
  source: '/sensors/"north"',
  type: 'reading',
  subject: 'Grüße, 100 % 🙂',
  time: '2024-01-01T00:00:00Z',
  partitionkey: 'k',
  data: { celsius: 21.5 },
};

function read(headers: Readonly<Record<string, string>>, body: string | Buffer): readonly Partial<CloudEvent>[] {
  return readHttpEvents(headers, Buffer.from(body), PLAIN);
}

function refusal(headers: Readonly<Record<string, string>>, body: string | Buffer): HttpEventError {
  try {
    read(headers, body);
  } catch (error) {
    if (error instanceof HttpEventError) return error;
  }
  throw new Error('it was taken');
}

binding('binary messages are read back as written, whatever characters the attributes contain', () => {
  const { headers, body } = writeBinary(EVENT);
  for (const value of Object.values(headers)) assert.match(value, /^[\x21-\x7e]+(; [\x21-\x7e]+)?$/);
  assert.is(headers['ce-subject'], 'Gr%C3%BC%C3%9Fe,%20100%20%25%20%F0%9F%99%82');
  assert.is(body.toString(), '{"celsius":21.5}');
  assert.equal(readHttpEvents(headers, body, PLAIN), [{ ...EVENT, datacontenttype: 'application/json' }]);
});

binding('structured messages are read back as written', () => {
  const { headers, body } = writeStructured(EVENT);
  assert.equal(readHttpEvents(headers, body, PLAIN), [EVENT]);
});

binding('binary mode preserves the bytes of binary data and text', () => {
  const bytes = Buffer.from([0, 255, 128, 10]);
  const { data: _, ...bare } = EVENT;
  for (const event of [
    { ...bare, datacontenttype: 'application/octet-stream', data_base64: bytes.toString('base64') },
    { ...bare, datacontenttype: 'text/plain; charset=utf-8', data: 'grün\n' },
    {
      ...bare,
      datacontenttype: 'text/plain; charset=latin1',
      data_base64: Buffer.from('gr\xfcn', 'latin1').toString('base64'),
    },
    { ...bare },
  ]) {
    const { headers, body } = writeBinary(event as CloudEvent);
    assert.equal(readHttpEvents(headers, body, PLAIN), [event]);
  }
});

binding('a batch yields its events in order, and an invalid event is reported by its number', () => {
  const headers = { 'content-type': 'application/cloudevents-batch+json' };
  const second = { ...EVENT, id: 'b' };
  assert.equal(read(headers, JSON.stringify([EVENT, second])), [EVENT, second]);
  assert.equal(read(headers, '[]'), []);
  assert.match(
    refusal(headers, JSON.stringify([EVENT, { ...second, type: '' }])).message,
    /^event 2: .*type: expected/,
  );
  assert.match(refusal(headers, '{}').message, /expected a list/);
});

binding('values of plain JSON and NDJSON become data', () => {
  assert.equal(read({ 'content-type': 'application/json' }, '{"a":1}'), [{ type: 'plain', data: { a: 1 } }]);
  assert.equal(read({ 'content-type': 'application/vnd.x+json; v=1' }, '[1,null]'), [
    { type: 'plain', data: 1 },
    { type: 'plain', data: null },
  ]);
  assert.equal(read({ 'content-type': 'application/x-ndjson' }, '{"a":1}\n\n{"a":2}\r\n'), [
    { type: 'plain', data: { a: 1 } },
    { type: 'plain', data: { a: 2 } },
  ]);
});

binding('a body may start with a byte order mark', () => {
  assert.equal(read({ 'content-type': 'application/json' }, '\ufeff{"a":1}'), [{ type: 'plain', data: { a: 1 } }]);
  assert.equal(read({ 'content-type': 'application/x-ndjson' }, '\ufeff1\r\n2'), [
    { type: 'plain', data: 1 },
    { type: 'plain', data: 2 },
  ]);
  const latin = Buffer.from('"Zoë"', 'latin1');
  assert.match(refusal({ 'content-type': 'application/json' }, latin).message, /^the body: expected text in UTF-8/);
});

binding('JSON is read in the charset of its content type, and an unknown charset is refused by name', () => {
  const latin = Buffer.from('{"who":"Zoë"}', 'latin1');
  for (const charset of ['iso-8859-1', '"Windows-1252"', 'latin1; q=1']) {
    const type = `; charset=${charset}`;
    assert.equal(read({ 'content-type': `application/json${type}` }, latin)[0]?.data, { who: 'Zoë' });
    assert.equal(read({ 'content-type': `application/x-ndjson${type}` }, latin)[0]?.data, { who: 'Zoë' });
    assert.equal(read({ ...BINARY, 'content-type': `text/json${type}` }, latin)[0]?.data, { who: 'Zoë' });
  }
  const event = Buffer.from(JSON.stringify(EVENT).replace(' 🙂', ''), 'latin1');
  const [structured] = read({ 'content-type': 'application/cloudevents+json; charset=latin1' }, event);
  assert.is(structured?.subject, 'Grüße, 100 %');
  const { status, message } = refusal({ 'content-type': 'application/json; charset=klingon' }, '{}');
  assert.is(status, 415);
  assert.match(message, /^charset "klingon" is not supported: send UTF-8$/);
  const wrong = refusal({ 'content-type': 'application/json; charset=shift_jis' }, Buffer.of(0x22, 0x81, 0x22));
  assert.match(wrong.message, /^the body: expected text in SHIFT_JIS, found another encoding in line 1/);
});

binding('data received in another charset is sent as UTF-8, and labelled so', () => {
  const headers = { ...BINARY, 'content-type': 'application/json; charset=latin1' };
  const events = readHttpEvents(headers, Buffer.from('"Zoë"', 'latin1'), PLAIN);
  const message = writeBinary(events[0] as CloudEvent);
  assert.is(message.headers['content-type'], 'application/json; charset=utf-8');
  assert.is(readHttpEvents(message.headers, message.body, PLAIN)[0]?.data, 'Zoë');
});

binding('an invalid message is refused with the right status and the place of the problem', () => {
  assert.is(refusal({ 'content-type': 'text/html' }, '<p>').status, 415);
  assert.is(refusal({}, 'x').status, 415);
  const line = refusal({ 'content-type': 'application/x-ndjson' }, '{}\n{oops\n');
  assert.is(line.status, 400);
  assert.match(line.message, /^line 2: invalid JSON: column \d+: expected /);
  assert.match(refusal({ 'ce-specversion': '1.0', 'ce-id': '%zz' }, '').message, /^header ce-id/);
  assert.match(refusal({ 'ce-specversion': '0.3', 'ce-id': 'x' }, '').message, /specversion: expected "1.0"/);
  assert.match(refusal({ 'content-type': 'application/cloudevents+json' }, '{').message, /invalid JSON/);
});

binding('attributes that are null in JSON count as missing, but data may be null', () => {
  const event = { ...EVENT, subject: null, time: null, dataschema: null, level: null, data: null };
  const { subject: _, time: __, ...bare } = EVENT;
  assert.equal(read(STRUCTURED, JSON.stringify(event)), [{ ...bare, data: null }]);
  const batch = { 'content-type': 'application/cloudevents-batch+json' };
  assert.equal(read(batch, JSON.stringify([event])), [{ ...bare, data: null }]);
});

binding('the content type determines the mode, even if headers repeat the attributes', () => {
  assert.equal(read({ ...BINARY, ...STRUCTURED }, JSON.stringify(EVENT)), [EVENT]);
  const batch = { ...BINARY, 'content-type': 'application/cloudevents-batch+json' };
  assert.equal(read(batch, JSON.stringify([EVENT, EVENT])), [EVENT, EVENT]);
});

binding('header values may be quoted, percent-encoded, or plain UTF-8', () => {
  const subjectOf = (value: string): unknown => read({ ...BINARY, 'ce-subject': value }, '')[0]?.subject;
  assert.is(subjectOf('"Euro \\"sign\\" %E2%82%AC"'), 'Euro "sign" €');
  assert.is(subjectOf('%22a%22'), '"a"');
  assert.is(subjectOf('a "b" c'), 'a "b" c');
  assert.is(subjectOf('50%25'), '50%');
  // München as Node.js receives it from curl, in a UTF-8 and in a Latin-1 terminal.
  assert.is(subjectOf(Buffer.from('München').toString('latin1')), 'München');
  assert.is(subjectOf('München'), 'München');
});

binding('an empty binary payload is valid data', () => {
  const { data: _, ...bare } = EVENT;
  const event = { ...bare, data_base64: '' };
  assert.equal(read(STRUCTURED, JSON.stringify(event)), [event]);
});

binding('text that is not UTF-8 is kept as bytes', () => {
  const body = Buffer.from('Curaçao', 'latin1');
  for (const contentType of ['text/plain', 'text/plain; charset=utf-8']) {
    assert.is(read({ ...BINARY, 'content-type': contentType }, body)[0]?.data_base64, body.toString('base64'));
    assert.is(read({ ...BINARY, 'content-type': contentType }, 'Curaçao')[0]?.data, 'Curaçao');
  }
});

binding('lines of concatenated files may each start with a byte order mark', () => {
  assert.equal(read({ 'content-type': 'application/x-ndjson' }, '\ufeff1\n\ufeff2\n'), [
    { type: 'plain', data: 1 },
    { type: 'plain', data: 2 },
  ]);
});

binding('lines of JSON may end with carriage returns alone', () => {
  assert.equal(read({ 'content-type': 'application/x-ndjson' }, '1\r2\r'), [
    { type: 'plain', data: 1 },
    { type: 'plain', data: 2 },
  ]);
});

binding.run();
