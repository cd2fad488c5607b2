/** The advice for late events covers those that were seen. */

import { LateEvents } from '../../../../../core/events/time/late-events.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/time/late-events');
const [MINUTE_MS, DAY_MS] = [60_000, 86_400_000];
const NEWEST_MS = Date.UTC(2026, 0, 1);

function add(events: LateEvents, gapsMs: readonly number[], { atMs = 0, isAdvanced = false } = {}): void {
  for (const gapMs of gapsMs) {
    const late = { id: 'e', key: null, timeMs: NEWEST_MS - gapMs, arrivedMs: NEWEST_MS };
    const clock = { newestMs: NEWEST_MS, watermarkMs: NEWEST_MS, outOfOrderMs: 0, idleMs: null };
    events.add(0, { late, mover: null, ...clock, isAdvanced }, atMs);
  }
}

const times = (length: number, gapMs: number) => Array.from({ length }, () => gapMs);
const valuesIn = (text = '') => [...text.matchAll(/(?:` to|would need) (\d+)/g)].map(([, value]) => Number(value));

t('it covers the first events of an import that takes an hour, and forgets them after ten quiet minutes', () => {
  const events = new LateEvents();
  for (let minute = 0; minute < 60; minute += 1)
    add(events, times(40, (60 - minute) * 6 * DAY_MS), { atMs: minute * MINUTE_MS });
  assert.equal(valuesIn(events.explain(0, 60 * MINUTE_MS)?.advice), [366 * DAY_MS]);
  add(events, [1500], { atMs: 70 * MINUTE_MS });
  assert.equal(valuesIn(events.explain(0, 70 * MINUTE_MS)?.advice), [2000]);
});

t('a few events that are far later get a value of their own, and many decide the advice', () => {
  const events = new LateEvents();
  add(events, [...times(5, 300 * DAY_MS), ...times(100, 4000)]);
  assert.equal(valuesIn(events.explain(0, 0)?.advice), [5000, 366 * DAY_MS]);
  add(events, [...times(20, 300 * DAY_MS), ...times(100, 4000)]);
  assert.equal(valuesIn(events.explain(0, 0)?.advice), [366 * DAY_MS]);
});

t('a new reason outweighs a more frequent one that is some minutes old', () => {
  const events = new LateEvents();
  add(events, times(1000, 4000));
  add(events, times(40, 4000), { isAdvanced: true });
  assert.match(events.explain(0, 0)?.advice ?? '', 'outOfOrderMs');
  add(events, times(40, 4000), { isAdvanced: true, atMs: 8 * MINUTE_MS });
  assert.match(events.explain(0, 8 * MINUTE_MS)?.advice ?? '', 'Advance the time only');
});

t('the log gets a line when its advice has become too low, and few of them', () => {
  const events = new LateEvents();
  const advised = Array.from({ length: 365 }, (_, day) => {
    add(events, [(day + 0.5) * DAY_MS]);
    return events.takeCorrections(0).flatMap((line) => valuesIn(line));
  });
  assert.equal(
    advised.flat().map((ms) => ms / DAY_MS),
    [2, 3, 7, 14, 31, 62, 92, 183, 366],
  );
});

t.run();
