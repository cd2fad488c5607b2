/** The list of intended changes: each has its upgrade step, and excuses only the differences that it names. */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { checkProgram } from '../../release/behaviour/check.ts';
import type { Play } from '../../release/behaviour/programs.ts';
import type { Lines } from '../../release/behaviour/trace.ts';
import { findMissingSteps, type IntendedChange } from '../../release/intended-change.ts';
import { INTENDED_CHANGES } from '../../release/intended-changes.ts';
import { checkLiveProgram } from '../../release/promptness/check.ts';
import { findDelays } from '../../release/promptness/delays.ts';
import { judgeTypeBreaks } from '../../release/public-types.ts';
import { THIS_CHECKOUT } from '../../support/releases.ts';
import { assert, suite } from '../../support/suite.ts';

const t = suite('release/intended-changes');

t('each intended change has its upgrade step in the changelog', () => {
  assert.equal(findMissingSteps(INTENDED_CHANGES, readFileSync(join(THIS_CHECKOUT, 'CHANGELOG.md'), 'utf8')), []);
});

t("a step counts only in one row of the newest release's upgrade section, and only with an action", () => {
  const changelog = [
    '## 2.0.0',
    '### Upgrading',
    '| Affects | Change | Action |',
    '| jobs | `a \\| b` is refused | write `a` |',
    '| timers | they are later | |',
    '| tasks | they are sooner | wait |',
    '### Fixed',
    '| logs | lines are short | read them |',
    '## 1.0.0',
    '### Upgrading',
    '| keys | names are long | rename |',
  ].join('\n');
  const entries = ['is refused', 'are later', 'they are', 'are short', 'are long'].map((change) => ({ change }));
  assert.equal(findMissingSteps(entries, changelog), [
    'the row that says "are later" has no action',
    'several rows of the upgrade section say "they are"',
    'no row of the upgrade section says "are short"',
    'no row of the upgrade section says "are long"',
  ]);
});

t('a break of a type fails unless an entry names it', () => {
  const entry = { change: 'gone', types: ['a: a removed name', /^B\./] };
  const verdict = judgeTypeBreaks(['a: a removed name', 'aa: a removed name', 'B.c: a wider output'], [entry]);
  assert.equal(verdict, { problems: ['aa: a removed name'], used: [entry, entry] });
});

t("another trace fails unless the entries for its program turn the release's trace into exactly it", async () => {
  const replacing = (old: string, now: string): IntendedChange => ({
    change: now,
    behaviour: { programs: ['jobs'], correct: (lines) => lines.map((line) => line.replace(old, now)) },
  });
  const entries = [replacing('a', 'x'), replacing('b', 'y'), replacing('c', 'z')];
  const check = (program: 'jobs' | 'handlers', after: Lines) =>
    checkProgram(
      { differencesIn: async (play) => [{ ...play, subject: 'key', before: ['a', 'b'], after }] },
      { program, seeds: [1] },
      entries,
    );
  assert.equal(await check('jobs', ['x', 'y']), { problems: [], used: entries.slice(0, 2) });
  assert.is((await check('jobs', ['x', 'y', 'more'])).problems.length, 1);
  assert.is((await check('handlers', ['x', 'y'])).problems.length, 1);
});

t('an entry that allows added lines excuses no other line, and no missing one', async () => {
  const entry: IntendedChange = { change: 'letters', behaviour: { programs: ['jobs'], added: /^letter/ } };
  const passes = async (after: Lines) => {
    const difference = { subject: 'key', before: ['run', 'letter 1'], after };
    const comparison = { differencesIn: async (play: Play) => [{ ...play, ...difference }] };
    return (await checkProgram(comparison, { program: 'jobs', seeds: [1] }, [entry])).problems.length === 0;
  };
  assert.ok(await passes(['run', 'letter 0', 'letter 1', 'letter 1']));
  assert.not.ok(await passes(['run', 'run', 'letter 1']));
  assert.not.ok(await passes(['run', 'letter 2']));
});

t('a delay fails unless an entry names its program and its reader', async () => {
  const timeline = (atMs: number) => ({
    arrivals: ['join', 'session'].map((reader) => ({ reader, result: 'first', atMs })),
    endMs: 20_000,
  });
  const comparison = { play: async () => ({ delays: findDelays(timeline(0), timeline(9000)), count: 2 }) };
  const entry: IntendedChange = { change: 'later', promptness: { programs: ['jobs'], readers: ['join'] } };
  const { problems, used } = await checkLiveProgram(comparison, 'jobs', [entry]);
  assert.equal(used, [entry]);
  assert.match(problems.join('\n'), /^session[^\n]*$/);
  assert.is((await checkLiveProgram(comparison, 'handlers', [entry])).problems.length, 2);
});

t.run();
