import type { TimelineEntry } from '../../../../../core/events/timeline/entry.ts';
import { timelineRows } from '../../../../../runtime/cli/events/timeline.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('cli/events/timeline');

const LONG = 'x'.repeat(100);

function detailsOf(...parts: readonly Partial<TimelineEntry>[]): (string | undefined)[] {
  const event = { topic: 'orders', id: '1', type: 'order' };
  const entry = {
    pipeline: 'orders',
    key: 'ada',
    atMs: 0,
    event,
    outcome: 'handled',
    attempts: 1,
    emitted: [],
  } as const;
  return timelineRows(parts.map((part) => ({ ...entry, ...part }))).map((row) => row.at(-1));
}

t('a short state is shown in full', () => {
  assert.equal(detailsOf({ state: ['tea'] }, { state: ['tea', 'cups'] }), ['state: ["tea"]', 'state: ["tea","cups"]']);
});

t('a long state shows what has changed, with the items of a list by their names', () => {
  const charge = { name: 'charge', status: 'pending' };
  const steps = [
    { ...charge, status: 'done' },
    { name: 'ship', status: 'pending' },
  ];
  const [, second] = detailsOf({ state: { LONG, steps: [charge], note: 1 } }, { state: { LONG, steps } });
  assert.is(second, 'changed: steps[charge].status="done", steps[ship].status="pending", note removed');
});

t('an item that moves in its list has not changed, and a repeated name gives way to the index', () => {
  const [poll, ship] = [{ name: 'poll' }, { name: 'ship', status: 'done' }];
  const [, moved, added] = detailsOf(
    { state: { LONG, steps: [poll, ship] } },
    { state: { LONG, steps: [ship, poll] } },
    { state: { LONG, steps: [ship, poll, poll] } },
  );
  assert.equal([moved, added], ['state: reordered', 'changed: steps[2].name="poll"']);
});

t('times are left out, unless nothing else has changed', () => {
  const [, second, third] = detailsOf(
    { state: { LONG, count: 1, seenAtMs: 1 } },
    { state: { LONG, count: 2, seenAtMs: 2 } },
    { state: { LONG, count: 2, seenAtMs: 3 } },
  );
  assert.equal([second, third], ['changed: count=2', 'changed: seenAtMs=3']);
});

t('a state is compared with the last one of its own pipeline', () => {
  const state = { LONG, count: 1 };
  const [, other, , last] = detailsOf({ state }, { pipeline: 'mail', state: { LONG, count: 7 } }, {}, { state });
  assert.match(other ?? '', /^state: \{"LONG":"x+…$/);
  assert.is(last, 'state: unchanged');
});

t('a state that was stored only in part is not compared', () => {
  const [, cut, next] = detailsOf({ state: { LONG } }, { state: `{"${LONG}`, isCut: true }, { state: { LONG } });
  assert.match(`${cut}\n${next}`, /^state: .+…\nstate: .+…$/);
});

t.run();
