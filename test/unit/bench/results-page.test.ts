/** What `--record` makes of RESULTS.md. */

import { showConditions } from '../../bench/conditions.ts';
import { withReport } from '../../bench/results-page.ts';
import { assert, suite } from '../../support/suite.ts';

const t = suite('bench/results-page');
const PAGE = ['commit', 'machine', 'kafka-cost', 'kafka']
  .map((name) => `<!-- begin ${name} -->\nold ${name}\n<!-- end ${name} -->\n`)
  .join('');

function reportOf(commit: string, node = 'v24'): string {
  const command = "bench --record --only 'a$'";
  const taken = { date: 'today', command, commit, machine: 'Xeon', disk: 'ext4', node, java: 'JDK', loadBefore: 0 };
  return ['## Title', showConditions(taken), '| load | ours | aim |\n| a | 1 | 2 |'].join('\n\n');
}

t('a report replaces only its section, with its command and without its aims', () => {
  const page = withReport(PAGE, 'kafka', reportOf('abc'));
  assert.match(page, "-->\n`bench --only 'a$'`\n\n| load | ours |\n| a | 1 |\n<!-- end kafka -->");
  assert.equal(page.match(/old .*|Title/g), ['old kafka-cost']);
});

t('the top names the machine once, and says when the commits differ', () => {
  const mixed = withReport(withReport(PAGE, 'kafka', reportOf('abc')), 'memory-20', reportOf('def', 'v20'));
  assert.equal(mixed.match(/Xeon.*/g), ['Xeon, ext4; Node.js v24; JDK.']);
  assert.match(mixed, 'different commits: abc (kafka); def (memory-20).');
  assert.match(withReport(mixed, 'kafka', reportOf('def')), 'All tables measure commit def.');
});

t.run();
