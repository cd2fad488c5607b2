/** Two cheap seeds of the simulated world. more-seeds.test.ts plays any kind. */

import { suite } from '../support/suite.ts';
import type { Story } from './contracts.ts';
import { expectToPass } from './seeds.ts';
import { kindOf, storyOf } from './story.ts';

const t = suite('world/few seeds');

/** A broker, a backlog, a mass expiry and a continuous backup each multiply the cost of a seed. */
const DEAR = ['move', 'backlog', 'mass-expiry', 'continuous-backup'];

function isCheapWithFault({ mix, steps }: Story): boolean {
  const hasFault = steps.some(({ kind }) => kindOf(kind).type === 'fault');
  return (
    mix.site === 'log' &&
    !mix.threads &&
    steps.length <= 30 &&
    hasFault &&
    !steps.some(({ kind }) => DEAR.includes(kind))
  );
}

// A new kind of step shifts every story, so fixed seeds would not stay cheap.
const [first, second] = Array.from({ length: 500 }, (_, at) => storyOf(at + 1)).filter(isCheapWithFault);

t('the app keeps its promises on the event log', async () => {
  await expectToPass(`--seed=${first?.seed}`);
});

t('a seed replays alike', async () => {
  await expectToPass(`--seed=${second?.seed}`, '--twice');
});

t.run();
