import { spawnSync } from 'node:child_process';
import { summarizeFailures } from '../../support/failure-summary.ts';
import { assert, suite } from '../../support/suite.ts';

const t = suite('support/failure-summary');

const FAILING = `
import { assert, suite } from ${JSON.stringify(import.meta.resolve('../../support/suite.js'))};
const t = suite('sums');
t('long story', () => assert.equal({ total: 41 }, { total: 42 }, 'a move\\n'.repeat(500) + 'x'.repeat(9000)));
t('passes', () => console.log('noise\\n'.repeat(100)));
t('short story', () => assert.ok(false, 'the second cause'));
t.run();`;

t("it has each failure's assertion once, however long the message before it is", () => {
  const env = { ...process.env, NO_COLOR: '1' };
  const { stdout } = spawnSync(process.execPath, ['--input-type=module', '-e', FAILING], { encoding: 'utf8', env });
  const summary = summarizeFailures(stdout).join('\n');
  assert.match(summary, /long story.*"total":·41.*"total":·42.*short story.*the second cause/s);
  assert.is(summary.match(/FAIL/g)?.length, 2);
  assert.not.match(summary, 'noise');
  assert.ok(summary.length < 2000, summary);
});

t('it has the last lines of a process that died without a report', () => {
  assert.is(summarizeFailures(`${'noise\n'.repeat(100)}out of memory\n`).at(-1), 'out of memory');
});

t("it has the failure from another runner's output", () => {
  const passes = 'ok\n'.repeat(50);
  assert.match(summarizeFailures(`  FAIL "outer"\n${passes}not ok 51\n${passes}`).join('\n'), 'not ok 51');
});

t.run();
