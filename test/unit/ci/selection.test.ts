/** Which files a run of CI takes. */
import { ALWAYS, MINUTES, type Selection, selectTests } from '../../ci/selection.ts';
import type { Duration } from '../../support/durations.ts';
import { assert, suite } from '../../support/suite.ts';

const t = suite('ci/selection');
const always = ALWAYS.map((name) => `${name}.test.ts`);
const slow = Array.from({ length: 300 }, (_, at) => `faults/f${at}.test.ts`);
const [QUICK, HUGE] = ['unit/quick.test.ts', 'world/huge.test.ts'];
const row = (processor: number, run = 1): Duration => ({ processor, wall: undefined, run });
const rows = new Map([
  [QUICK, row(1)],
  [HUGE, row(400)],
  ...[...always, ...slow].map((name) => [name, row(20)] as const),
]);
const names = [...rows.keys(), 'soak/long.test.ts'];
const situation = { names, durations: { commit: 'abc', files: rows }, changed: [] };

const minutesOf = ({ seconds }: Selection) => Math.ceil(seconds / 60);
const chosenFor = (reason: string, { chosen }: Selection) => [...chosen.keys()].filter((n) => chosen.get(n) === reason);

t('it takes npm test and the fixed files, fills the usual time, and names all others but the soaks', () => {
  const selection = selectTests(situation);
  assert.equal(chosenFor('npm test', selection), [QUICK]);
  assert.equal(chosenFor('always', selection), always.toSorted());
  assert.is(minutesOf(selection), MINUTES.usual);
  assert.equal([...selection.chosen.keys(), ...selection.leftOut].sort(), [...rows.keys()].sort());
});

t('the order in which it finds the files does not matter', () => {
  assert.equal(selectTests({ ...situation, names: names.toReversed() }), selectTests(situation));
});

t('changed files come on top, and a deleted one does not count', () => {
  const changed = slow.slice(0, 4);
  const selection = selectTests({ ...situation, changed: [...changed, 'faults/gone.test.ts', 'soak/long.test.ts'] });
  assert.equal(chosenFor('changed', selection), changed);
  assert.is(minutesOf(selection), MINUTES.usual + 1);
});

t('a file without a row counts as changed, and costs as much as its siblings', () => {
  const selection = selectTests({ ...situation, names: [QUICK, 'faults/new.test.ts'] });
  assert.equal(chosenFor('changed', selection), ['faults/new.test.ts']);
  assert.is(
    Math.round(selection.seconds),
    Math.round(selectTests({ ...situation, names: [QUICK, slow[0] ?? ''] }).seconds),
  );
});

t('many changed files take the place of those whose turn it is', () => {
  const selection = selectTests({ ...situation, changed: slow.slice(0, 40) });
  assert.is(chosenFor('changed', selection).length, 40);
  assert.is(minutesOf(selection), MINUTES.withChanged);
});

t('if everything has changed, all of it runs, and no other file has its turn', () => {
  const selection = selectTests({ ...situation, changed: slow });
  assert.equal(chosenFor('changed', selection), slow);
  assert.equal(chosenFor('its turn', selection), []);
  assert.is(chosenFor('always', selection).length, always.length);
});

t('with recorded runs, every file gets its turn, also a huge one', () => {
  const files = new Map(rows);
  for (let run = 2; run <= 8; run += 1) {
    const { chosen } = selectTests({ ...situation, durations: { commit: 'abc', files } });
    for (const name of chosen.keys()) files.set(name, row(rows.get(name)?.processor ?? 0, run));
  }
  assert.equal(
    [...files].filter(([, { run }]) => run === 1),
    [],
  );
});

t('without a recorded run, the turns move on when other tests change', () => {
  const turnsAfter = (name: string) => chosenFor('its turn', selectTests({ ...situation, changed: [name] })).sort();
  assert.not.equal(turnsAfter(QUICK), turnsAfter(always[0] ?? ''));
});

t('with all, it leaves nothing out', () => {
  const { chosen, leftOut } = selectTests({ ...situation, all: true });
  assert.equal([chosen.size, leftOut], [rows.size, []]);
});

t.run();
