import { publishPausesMs } from '../../../../../core/events/scheduling/publish-pauses.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/publish pauses');

for (const [attempts, delayMs, maxDelayMs, further] of [
  [1, 100, 10_000, []],
  [5, 100, 10_000, []],
  [6, 100, 10_000, [1600]],
  [4, 1000, 1000, [500, 1000]],
  [3, 10_000, 60_000, [8500, 20_000]],
  [7, 0, 0, [0, 0]],
] as const) {
  t(`a retry of ${attempts} attempts from ${delayMs} ms adds the pauses [${further}]`, () => {
    const pauses = [...publishPausesMs({ attempts, delayMs, maxDelayMs, jitter: 0.5 })];
    assert.equal(pauses, [100, 200, 400, 800, ...further]);
  });
}

t.run();
