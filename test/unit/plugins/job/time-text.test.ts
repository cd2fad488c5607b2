import { timeText } from '../../../../plugins/runs/time-text.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('plugins/runs/time-text');

t('a time has the text that Date gives it, whichever came before', () => {
  const times = [1_798_761_600_000, 1_798_761_600_007, 1_798_761_600_999.5, -1, -0.5, -999, 0, 8e15, 9e15, Number.NaN];
  for (const before of times) {
    for (const ms of times) {
      timeText(before);
      assert.is(timeText(ms), new Date(ms).toJSON());
    }
  }
});

t.run();
