import { readKafkaRecord, writeKafkaRecord } from '../../../../../core/events/envelope/kafka-binding.ts';
import { copyEvents } from '../../../../../core/events/records/event-copy.ts';
import { Prng } from '../../../../simulation/prng.ts';
import { seedsToPlay } from '../../../../support/seeds.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { randomEvent } from './random-events.ts';

const t = suite('events/records/event-copy');

const EVENT = { specversion: '1.0', id: '1', source: '/s', type: 't' } as const;
const PLACE = { topic: 'orders', partition: 2, offset: 7, time: '2024-05-01T10:00:00Z' };

t('an event is copied as it reads back from the log, or not at all', () => {
  let copied = 0;
  for (const seed of seedsToPlay(2000)) {
    const event = randomEvent(new Prng(seed));
    const [copy] = copyEvents([event]) ?? [];
    if (copy === undefined) continue;
    copied += 1;
    assert.equal(copy, readKafkaRecord(writeKafkaRecord(event), PLACE), `seed ${seed}`);
  }
  assert.ok(copied > 0);
});

t('data that JSON would change is not copied', () => {
  const sound = ['', 0, null, [], {}, { a: [1, { b: 'c' }], id: 2 ** 60 }];
  for (const data of sound) assert.equal(copyEvents([{ ...EVENT, data }]), [{ ...EVENT, data }]);
  const changed = [
    ...[Number.NaN, -0, undefined, new Date(0), new Map(), new Uint8Array(1), Object.create(null), Array(1)],
    ...[{ a: undefined }, { a: [Number.POSITIVE_INFINITY] }, { toJSON: () => 1 }],
  ];
  for (const data of changed) assert.is(copyEvents([EVENT, { ...EVENT, data }]), null);
});

t('a copy shares nothing that its producer may change', () => {
  const data = { list: [{ a: 1 }] };
  const [copy] = copyEvents([{ ...EVENT, data }]) ?? [];
  data.list[0] = { a: 2 };
  data.list.push({ a: 3 });
  assert.equal(copy?.data, { list: [{ a: 1 }] });
});

t.run();
