import { type EventTextOptions, type InputEvent, readEventText } from '../../../../../runtime/cli/base/input-events.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('cli/input-events');

const CLOUD_EVENT = { specversion: '1.0', type: 'paid', id: 'a', partitionkey: 'own', data: 1 };

function readOne(text: string, options: EventTextOptions): InputEvent {
  const [event, ...others] = readEventText(text, options);
  assert.is(others.length, 0);
  if (event === undefined) throw new Error('there is no event');
  return event;
}

t('a CloudEvent keeps its own type and key', () => {
  const text = JSON.stringify(CLOUD_EVENT);
  assert.equal(readOne(text, { type: 'event', key: 'other' }), { event: CLOUD_EVENT, place: null });
});

t('attributes that are null are removed, and specversion may be a number', () => {
  const { event } = readOne(JSON.stringify({ ...CLOUD_EVENT, subject: null, time: null }), { type: 'event' });
  assert.equal(event, CLOUD_EVENT);
  assert.is(readOne('{"specversion":1.0,"type":"paid"}', { type: 'event' }).event.specversion, 1);
});

t('a list of CloudEvents is several events; a list with anything else is data', () => {
  const second = { ...CLOUD_EVENT, id: 'b' };
  const read = (list: readonly unknown[]) => readEventText(JSON.stringify(list), { type: 'event' });
  assert.equal(
    read([{ ...CLOUD_EVENT, subject: null }, second]).map(({ event }) => event),
    [CLOUD_EVENT, second],
  );
  for (const data of [[], [CLOUD_EVENT, 1]])
    assert.equal(read(data), [{ event: { type: 'event', data }, place: null }]);
});

t('a delivery gives its event, and its place if it has one', () => {
  const delivery = { topic: 't', partition: 2, offset: 7, key: 'own', event: CLOUD_EVENT };
  const read = readOne(JSON.stringify(delivery), { type: 'event' });
  assert.equal(read, { event: CLOUD_EVENT, place: { partition: 2, offset: 7 } });
  const live = { ...delivery, partition: null, offset: null };
  assert.is(readOne(JSON.stringify(live), { type: 'event' }).place, null);
});

t('any other JSON is data, even if it looks like part of an event', () => {
  for (const data of [null, 0, 'text', [1], { type: 'paid' }, { event: { type: 'paid' } }, { specversion: '1.0' }]) {
    const { event } = readOne(JSON.stringify(data), { type: 'event', key: 'k' });
    assert.equal(event, { type: 'event', data, partitionkey: 'k' });
  }
});

t('plain text is always data; otherwise invalid JSON is an error', () => {
  assert.equal(readOne('{"a":1}', { type: 'line', isText: true }).event, { type: 'line', data: '{"a":1}' });
  assert.throws(() => readEventText('{"a":', { type: 'line' }), /^column 6: expected a value/);
});

t.run();
