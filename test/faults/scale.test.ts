/** The short form of `npm run soak -- scale`: a real process, the real log, `kill -9`, and a clock that jumps a day ahead. */

import { playScale } from '../soak/scale-soak.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('faults/scale');

for (const kind of ['delayed', 'keys'] as const) {
  t(
    `${kind === 'keys' ? 'timers' : 'delayed events'} survive kills, and each takes effect once when it is due`,
    async () => {
      assert.is(await playScale(kind, 10_000, () => {}), null);
    },
  );
}

t.run();
