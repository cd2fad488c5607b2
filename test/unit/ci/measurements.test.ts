/** From the log of a run to the table of durations. */
import { withMeasurements } from '../../ci/measurements.ts';
import { formatDurations, parseDurations } from '../../support/durations.ts';
import { assert, suite } from '../../support/suite.ts';

const t = suite('ci/measurements');
const COMMIT = 'c'.repeat(40);
const table = parseDurations('# Last recorded run: aaa\n1.0\t-\t3\ta\n2.0\t-\t2\tb\n4.0\t-\t1\tgone');
const passed = ' 9/12, 34 s  ok    a  (7, 5.5 s, processor 1.5 s)';

t("it takes today's passed files, and drops the rows of deleted files", () => {
  const log = [
    `commit ${COMMIT}`,
    passed,
    '10/12, 35 s  ok    new  (1, 0.4 s, processor 0.2 s)',
    '12/12, 37 s  FAIL  b  (1 passed, 1 failed, 9.0 s, processor 9.0 s)',
    '0.1.1: 1/1, 9 s  ok    b  (7, 9.0 s, processor 9.0 s)',
  ].join('\n');
  const { commit, files } = parseDurations(formatDurations(withMeasurements(table, log, ['a', 'b', 'new'])));
  assert.is(commit, COMMIT);
  assert.equal(Object.fromEntries(files), {
    a: { processor: 1.5, wall: 5.5, run: 4 },
    b: { processor: 2, wall: undefined, run: 2 },
    new: { processor: 0.2, wall: 0.4, run: 4 },
  });
});

t('a log of the runner alone leaves the commit as it is', () => {
  assert.is(withMeasurements(table, passed, ['a']).commit, 'aaa');
});

t('it refuses a log without results, and a table with a broken row', () => {
  assert.throws(() => withMeasurements(table, `commit ${COMMIT}`, ['a']), /no test file has passed/);
  assert.throws(() => parseDurations('<<<<<<< HEAD'), /not a row: <<</);
});

t.run();
