/** The first seeds of the simulated world. more-seeds.test.ts continues them. */

import { suite } from '../support/suite.ts';
import { expectToPass } from './seeds.ts';

const t = suite('world/few seeds', { timeoutMs: 300_000 });

t('the app keeps its promises on the event log, and a seed replays alike', async () => {
  await expectToPass('--site=log', '--count=2', '--twice');
});

t.run();
