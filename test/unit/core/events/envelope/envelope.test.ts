import { completeEvent, EventFormatError, keyOf, parseEvent } from '../../../../../core/events/envelope/envelope.ts';
import { assert, suite } from '../../../../support/suite.ts';

const envelope = suite('core/events/envelope/envelope');

const EVENT = { specversion: '1.0', id: '1', source: '/s', type: 't' };

envelope('a minimal CloudEvent is valid and unchanged', () => {
  assert.is(parseEvent(EVENT), EVENT);
});

envelope('an invalid event reports all problems at once', () => {
  const faulty = { specversion: '0.3', id: '', type: 7, time: 'yesterday', 'Bad-Name': 1, level: 1.5 };
  try {
    parseEvent(faulty);
    assert.unreachable('it passed');
  } catch (error) {
    assert.instance(error, EventFormatError);
    const { faults } = error as EventFormatError;
    assert.equal(
      faults.map((fault) => fault.split(':')[0]),
      ['specversion', 'id', 'source', 'type', 'time', 'Bad-Name', 'level'],
    );
  }
});

envelope('anything but an object is refused', () => {
  for (const value of [null, 'text', 3, [EVENT], undefined])
    assert.throws(() => parseEvent(value), /expected an object/);
});

envelope('data and data_base64 exclude each other', () => {
  assert.throws(() => parseEvent({ ...EVENT, data: 1, data_base64: 'AA==' }), /not allowed together with data/);
});

envelope('a date that does not exist is not a valid time', () => {
  assert.throws(() => parseEvent({ ...EVENT, time: '2024-13-01T00:00:00Z' }), /time: expected an RFC 3339 time/);
  assert.ok(parseEvent({ ...EVENT, time: '2024-12-01T00:00:00.123+02:00' }));
});

envelope('completing adds missing attributes and replaces none', () => {
  const event = completeEvent({ type: 't', id: 'mine' }, { id: 'given', source: '/x', time: '2024-01-01T00:00:00Z' });
  const time = '2024-01-01T00:00:00Z';
  assert.equal(event, { specversion: '1.0', id: 'mine', source: '/x', time, type: 't', filledtime: time });
});

const ONE_FAULT: readonly (readonly [string, unknown])[] = [
  ['specversion', '0.3'],
  ['id', ''],
  ['source', 7],
  ['type', undefined],
  ['subject', ''],
  ['datacontenttype', 1],
  ['dataschema', null],
  ['partitionkey', ''],
  ['data_base64', 5],
  ['time', 'yesterday'],
  ['notbefore', '2024-13-01T00:00:00Z'],
  ['expiresat', 0],
  ['Upper', 'x'],
  ['under_score', 'x'],
  ['level', 1.5],
  ['big', 2 ** 31],
  ['nested', {}],
  ['traceparent', 5],
  ['tracestate', true],
];

envelope('a single invalid attribute is found in an otherwise valid event, complete or not', () => {
  const defaults = { id: 'given', source: '/x', time: '2024-01-01T00:00:00Z' };
  for (const [name, value] of ONE_FAULT) {
    const faulty = { ...EVENT, [name]: value };
    for (const check of [() => parseEvent(faulty), () => completeEvent(faulty, defaults)]) {
      assert.throws(check, (error: unknown) => error instanceof EventFormatError && error.faults.length === 1, name);
    }
  }
});

envelope('an attribute name that would change the prototype is refused like any other invalid name', () => {
  const event = JSON.parse('{ "type": "t", "__proto__": { "id": "sly" } }');
  assert.throws(
    () => completeEvent(event, { id: '1', source: '/x', time: '2024-01-01T00:00:00Z' }),
    /__proto__: expected an attribute name/,
  );
});

envelope('the key is the partitioning extension, and is optional', () => {
  assert.is(keyOf(parseEvent({ ...EVENT, partitionkey: 'k' })), 'k');
  assert.is(keyOf(parseEvent(EVENT)), null);
});

envelope('a time of null is refused like any other that is no time', () => {
  assert.throws(() => parseEvent({ ...EVENT, time: null }), /time: expected an RFC 3339 time, found null/);
});

envelope.run();
