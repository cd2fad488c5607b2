/** The short form of `npm run soak -- pressure`: whatever is offered, what waits is bounded, and memory with it. */

import { faultIn, offerWithoutPause } from '../support/pressure.ts';
import { assert, suite } from '../support/suite.ts';

const pressure = suite('faults/pressure');

for (const overflow of ['wait', 'drop-oldest'] as const) {
  pressure(
    `a generator that never waits, a handler that takes 1 ms, ${overflow}: every bound holds, memory is flat`,
    async () => {
      const report = await offerWithoutPause({ overflow, forMs: 1500 });
      assert.is(faultIn(report), null);
      const { yielded, handled, dropped } = report.last;
      if (overflow === 'wait') assert.is(dropped, 0);
      else assert.ok(yielded > 2 * handled && dropped > handled, `${yielded} offered, ${dropped} dropped`);
    },
  );
}

pressure.run();
