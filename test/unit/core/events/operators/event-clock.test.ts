import { observeTime, timeKey, timeOfKey, watermark } from '../../../../../core/events/operators/event-clock.ts';
import { StateTable } from '../../../../../core/events/operators/state-table.ts';
import { seededChance } from '../../../../../runtime/testing/seeded-chance.ts';
import { assert, suite } from '../../../../support/suite.ts';

const clock = suite('events/event-clock');

clock('the watermark follows the newest event at its distance, and never goes back', () => {
  const state = new StateTable();
  const rules = { outOfOrderMs: 10, idleMs: null };
  assert.is(watermark(state, 0, rules), Number.NEGATIVE_INFINITY);
  assert.equal(
    [100, 50, 120, 119].map((timeMs) => observeTime(state, timeMs, 0, rules)),
    [90, 90, 110, 110],
  );
});

clock('the watermark of an idle partition advances with the clock if configured', () => {
  const state = new StateTable();
  const rules = { outOfOrderMs: 0, idleMs: 1000 };
  observeTime(state, 100, 5000, rules);
  assert.is(watermark(state, 5999, rules), 100);
  assert.is(watermark(state, 6000, rules), 1100);
  assert.is(watermark(state, 6000, { outOfOrderMs: 0, idleMs: null }), 100);
});

clock('windows closed while a partition was idle stay closed when events arrive again, until these catch up', () => {
  const state = new StateTable();
  const rules = { outOfOrderMs: 10, idleMs: 1000 };
  observeTime(state, 100, 0, rules);
  assert.is(watermark(state, 5000, rules), 5090);
  // The source paused, and is now behind the clock by that time.
  assert.equal(
    [110, 105, 120].map((timeMs, index) => observeTime(state, timeMs, 5001 + index, rules)),
    [5091, 5091, 5091],
  );
  assert.is(watermark(state, 5900, rules), 5091);
  assert.is(observeTime(state, 5200, 5901, rules), 5190);
  // Idle again, before and after it has caught up.
  assert.is(watermark(state, 6901, rules), 6190);
});

clock('the watermark never goes back for random events', () => {
  const draw = seededChance(5);
  for (let world = 0; world < 500; world += 1) {
    const state = new StateTable();
    const rules = { outOfOrderMs: Math.floor(draw() * 50), idleMs: draw() < 0.2 ? null : Math.floor(draw() * 100) + 1 };
    let [nowMs, before] = [0, Number.NEGATIVE_INFINITY];
    for (let step = 0; step < 40; step += 1) {
      nowMs += Math.floor(draw() ** 4 * 500);
      const now =
        draw() < 0.6 ? observeTime(state, Math.floor(draw() * 600), nowMs, rules) : watermark(state, nowMs, rules);
      assert.ok(now >= before, `world ${world}, step ${step}: ${now} after ${before}`);
      before = now;
    }
  }
});

clock('times in keys sort like the times, and are read back', () => {
  const times = [-1e12, -1, 0, 1, 1_700_000_000_000, 253_402_300_799_999];
  assert.equal([...times].reverse().map(timeKey).sort().map(timeOfKey), times);
});

clock.run();
