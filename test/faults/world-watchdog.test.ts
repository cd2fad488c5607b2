/** A story of the simulated world that would never end fails. */

import { assert, suite } from '../support/suite.ts';
import type { Story } from '../world/contracts.ts';
import { Player } from '../world/player.ts';

const t = suite('faults/world watchdog');

const file = new URL('../world/stuck-thread.js', import.meta.url);

/** Its site is unknown, so it has no app, and is cheap. */
function storyWith(...kinds: readonly string[]): Story {
  const steps = kinds.map((kind) => ({ kind, afterMs: 1, args: {} }));
  return { seed: 1, mix: { site: 'none', kinds: [], settings: 1 }, steps };
}

t('a task that never returns fails its story, with the last lines, and the next story gets a new thread', async () => {
  const player = new Player({ file, silentLooksMax: 2 });
  for (const story of [storyWith('block'), { ...storyWith('block'), seed: 2 }])
    assert.match((await player.play(story)).failure?.message ?? '', /the world gets stuck.*0\.0010 block/s);
});

t('tasks that never let the time pass fail their story', async () => {
  const player = new Player({ file });
  const { failure } = await player.play(storyWith('spin'));
  await player.close();
  assert.is(failure?.rule, 'the world never rests');
});

t.run();
