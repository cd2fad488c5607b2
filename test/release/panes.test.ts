/** Hopping windows with panes give what release 0.1.1 gives, and continue the windows that it has left open. */

import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Plugin } from '../../core/hooks/define.ts';
import window from '../../plugins/operators/window.ts';
import { groupOfPanes } from '../../plugins/streams/windows/pane-names.ts';
import { seededChance } from '../../runtime/testing/seeded-chance.ts';
import { hoppingOptions, LAST_STEP, PANE_AGGREGATES, play, playRest, storyOf } from '../support/hopping-stories.ts';
import { operatorBench } from '../support/operator-bench.ts';
import { builtRelease, RELEASES } from '../support/releases.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('release/panes', { timeoutMs: 200_000 });
const OLD_ROOT = await builtRelease(RELEASES['0.1.1']);
const oldFile = pathToFileURL(join(OLD_ROOT, 'dist/plugins/operators/window/index.js'));
const oldWindow: Plugin = (await import(oldFile.href)).default;
const STEPS = 300;

/** Release 0.1.1 plays the steps before `upgradeAt`, and this build the others. */
async function compare(seed: number, aggregates: object, upgradeAt: number): Promise<void> {
  const random = seededChance(seed);
  const options = { ...hoppingOptions(random), aggregates };
  const expected = await operatorBench(oldWindow, options);
  let bench = await operatorBench(oldWindow, options);
  let hasPanes = false;
  for (const [at, step] of [...storyOf(random, options.hopping, STEPS), LAST_STEP].entries()) {
    if (at === upgradeAt)
      bench = Object.assign(await operatorBench(window, options, bench.state), { nowMs: bench.nowMs });
    assert.equal(play(bench, step), play(expected, step), `seed ${seed}, step ${at}`);
    hasPanes ||= bench.state.names().some((name) => groupOfPanes(name) !== null);
  }
  assert.equal(playRest(bench), playRest(expected), `seed ${seed}, at the end`);
  assert.is(hasPanes, options.hopping.sizeMs > options.hopping.everyMs && !('collect' in aggregates), `seed ${seed}`);
}

t('each event and tick emits the same results, in the same order and with the same ids', async () => {
  for (const seed of seedsToPlay(12)) await compare(seed, PANE_AGGREGATES, 0);
});

t('so it does after an upgrade with open windows', async () => {
  for (const seed of seedsToPlay(12)) await compare(100 + seed, PANE_AGGREGATES, STEPS / 2);
});

t('collect keeps the order of arrival', async () => {
  const aggregates = { ...PANE_AGGREGATES, collect: { by: 'collect', of: 'id', max: 5 } };
  for (const seed of seedsToPlay(4)) await compare(200 + seed, aggregates, 0);
});

t.run();
