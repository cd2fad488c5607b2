import { parseWhen } from '../../../../../../runtime/cli/shell/commands/past.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const when = suite('cli/shell/commands/past');

const NOW = Date.UTC(2024, 4, 2);

when('a moment is a zxid, a time in UTC, or an age', () => {
  assert.equal(parseWhen('0x10000002a', NOW), 0x10000002a);
  assert.equal(parseWhen('2h', NOW), new Date(NOW - 7_200_000));
  for (const text of ['2024-05-01', '2024-05-01 00:00', '2024-05-01T02:00+02:00', '1714521600', 'May 1, 2024'])
    assert.equal(parseWhen(text, NOW), new Date(Date.UTC(2024, 4, 1)), text);
});

when('an invalid moment, or one with two readings, is refused', () => {
  assert.throws(() => parseWhen('yesterday', NOW), /"yesterday" is not a valid moment: give a zxid/);
  assert.throws(() => parseWhen('01.02.2024', NOW), /2024-02-01 or 2024-01-02/);
});

when.run();
