import { checksum } from '../../../../../core/events/store/checksum.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/store/checksum');

t('equals what earlier releases have stored, at any length and with half of a surrogate pair', () => {
  const text = 'aé€😀\ud800z'.repeat(3000);
  const sums = [0, 1, 127, 128, 129, 8191, 8192, 8193, 8321, 20_001].map((length) => checksum(text.slice(0, length)));
  assert.equal(
    sums,
    [0, 813243793, 316808305, 1407810525, 1594834150, -1042454271, 408107546, -1317118035, 981688245, -1233831075],
  );
});

t.run();
