/** What the turns of two builds make of their costs. */
import { compareInTurns, type Side } from '../../bench/release-cost/turns.ts';
import { assert, suite } from '../../support/suite.ts';

const t = suite('bench/release-cost-turns');

/** @param msOf  the cost of an event in that turn, from 0 */
function sideOf(msOf: (turn: number) => number, results = 1): Side {
  let turn = 0;
  return async (events) => ({ processorMs: events * msOf(turn++), results });
}

const steady = (ms: number) => sideOf(() => ms);

t('it gives the cost of an event on each build, and their ratio', async () => {
  assert.equal(await compareInTurns(steady(1), steady(3), 3), { releaseUs: 1000, changeUs: 3000, ratio: 3 });
});

t('a cold start and a few dear rounds do not decide', async () => {
  const uneven = sideOf((turn) => (turn < 4 ? 50 : 10));
  assert.is((await compareInTurns(steady(10), uneven, 3)).ratio, 1);
});

t('a build that skips work is an error, and not cheap', async () => {
  const lazy = sideOf(() => 1, 0);
  await assert.rejects(compareInTurns(steady(1), lazy, 3), /1 results on the release, and 0 on the change/);
});

t.run();
