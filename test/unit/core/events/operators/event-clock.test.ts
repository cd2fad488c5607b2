import { timeKey, timeOfKey } from '../../../../../core/events/operators/event-clock.ts';
import { assert, suite } from '../../../../support/suite.ts';

const clock = suite('events/event-clock');

clock('times in keys sort like the times, and are read back', () => {
  const times = [-1e12, -1, 0, 1, 1_700_000_000_000, 253_402_300_799_999];
  assert.equal([...times].reverse().map(timeKey).sort().map(timeOfKey), times);
});

clock.run();
