/** What `--record` makes of RESULTS.md. */

import { commandOf, showConditions } from '../../bench/conditions.ts';
import { withReport } from '../../bench/results-page.ts';
import { assert, suite } from '../../support/suite.ts';

const t = suite('bench/results-page');
const PAGE = ['kafka-cost', 'kafka']
  .map((name) => `<!-- begin ${name} -->\nold ${name}\n<!-- end ${name} -->\n`)
  .join('');

function reportOf(commit: string, node = 'v24'): string {
  const command = "bench --only 'a$'";
  const taken = { date: 'today', command, commit, machine: 'Xeon', disk: 'ext4', node, java: 'JDK', loadBefore: 0 };
  return ['## Title', showConditions(taken), '| load | ours | aim |\n| a | 1 | 2 |'].join('\n\n');
}

t('a report replaces only its section, with its command and without its aims', () => {
  const page = withReport(PAGE, 'kafka', reportOf('abc'));
  assert.match(page, "-->\n`bench --only 'a$'`\n\nCommit abc");
  assert.match(page, '\n\n| load | ours |\n| a | 1 |\n<!-- end kafka -->');
  assert.equal(page.match(/old .*|Title/g), ['old kafka-cost']);
});

t('each table keeps its own commit and machine', () => {
  const page = withReport(withReport(PAGE, 'kafka', reportOf('abc')), 'memory-20', reportOf('def', 'v20'));
  assert.equal(page.match(/Commit .*/g), [
    'Commit abc, on Xeon, ext4; Node.js v24; JDK.',
    'Commit def, on Xeon, ext4; Node.js v20; JDK.',
  ]);
});

t('a recorded command has no path of the machine', () => {
  const shown = "npm run bench -- jobs --only 'a|b' --baseline DIR";
  assert.is(commandOf(['jobs', '--only', 'a|b', '--record', '--baseline', '/old', '--dir', '/disk']), shown);
  assert.is(commandOf(['jobs', '--dir=/disk', '--only=a|b', '--baseline=/old,/older']), shown);
});

t.run();
