import { checkTypedOffset } from '../../../../../../runtime/app/api/requests/event-requests.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const typed = suite('requests/event-requests');

const topic = { name: 'orders', partitions: [{ highWater: 7 }, { highWater: 20_000_000 }] };

typed('a number up to the end of a partition is an offset, even if it looks like a date', () => {
  for (const offset of [0, 7, 2024, 19_991_231, 20_000_000])
    assert.not.throws(() => checkTypedOffset(topic, offset), String(offset));
});

typed('a number beyond the end is refused if it reads as a time', () => {
  for (const [offset, time] of [
    [1_714_557_600, '2024-05-01T10:00:00.000Z'],
    [20_240_501, '2024-05-01T00:00:00.000Z'],
  ] as const)
    assert.throws(() => checkTypedOffset(topic, offset), new RegExp(`beyond the end of orders .20000000.* ${time}$`));
  assert.not.throws(() => checkTypedOffset(topic, 30_000_001), 'beyond the end, and no time');
});

typed.run();
