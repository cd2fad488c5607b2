/** As many seeds of the simulated world as CI has time for. `npm run soak -- world` runs them without end. */

import { suite } from '../support/suite.ts';
import { expectToPass } from './seeds.ts';

const t = suite('world/more seeds', { timeoutMs: 580_000 });

t('the app keeps its promises at every site', async () => {
  await expectToPass('--from=100', '--count=8');
});

t.run();
