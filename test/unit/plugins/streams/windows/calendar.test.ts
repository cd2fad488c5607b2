/** Months, and time zones that come from the events. */

import { propertiesOf } from '../../../../../core/kit/properties.ts';
import window from '../../../../../plugins/operators/window.ts';
import { byZoneAt, ZONES_MAX } from '../../../../../plugins/streams/windows/zones.ts';
import { seededChance } from '../../../../../runtime/testing/seeded-chance.ts';
import { operatorBench } from '../../../../support/operator-bench.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { pick } from '../../operators/random-rows.ts';

const t = suite('plugins/streams/windows (calendar)');

const FROM_EVENT = { timezone: { part: 'data.zone' } };
const at = (time: string, zone?: unknown) => ({ partitionkey: 'ada', time, data: { zone } });
const LAST = at('2040-01-01T00:00:00Z', 'UTC');

async function benchOf(options: object, state?: Parameters<typeof operatorBench>[2]) {
  const bench = await operatorBench(window, options, state);
  bench.nowMs = Date.parse(LAST.time);
  return bench;
}

function linesOf(outputs: readonly { readonly event: { readonly data?: unknown; readonly partial?: unknown } }[]) {
  return outputs.map(({ event }) => {
    const { start, end, count } = propertiesOf(event.data);
    return `${start} ${end} ${count}${event.partial ? ' partial' : ''}`.replaceAll(':00.000Z', '');
  });
}

for (const [months, time, span] of [
  [{}, '2024-02-29T23:59:59.999Z', '2024-02-01T00:00 2024-03-01T00:00'],
  [{}, '1969-12-31T23:00:00Z', '1969-12-01T00:00 1970-01-01T00:00'],
  [{ count: 3 }, '2024-06-30T00:00:00Z', '2024-04-01T00:00 2024-07-01T00:00'],
  [{ count: 12, timezone: 'Asia/Kathmandu' }, '2023-12-31T18:15:00Z', '2023-12-31T18:15 2024-12-31T18:15'],
  [{ timezone: 'Europe/Berlin' }, '2024-03-31T21:59:59Z', '2024-02-29T23:00 2024-03-31T22:00'],
  [{ timezone: 'America/New_York' }, '2024-12-01T04:59:59Z', '2024-11-01T04:00 2024-12-01T05:00'],
  // Its clocks skipped midnight on 1 October 2023.
  [{ timezone: 'America/Asuncion' }, '2023-10-01T04:00:00Z', '2023-10-01T04:00 2023-11-01T03:00'],
] as const) {
  t(`with months ${JSON.stringify(months)}, ${time} counts in ${span}`, async () => {
    assert.equal(linesOf((await benchOf({ months })).feed(at(time), LAST)), [`${span} 1`]);
  });
}

t("a window has all instants of its day or month in the event's zone, and no others", async () => {
  const draw = seededChance(1);
  const zones = ['Europe/London', 'America/Santiago', 'Australia/Lord_Howe', 'Pacific/Kiritimati', 'Pacific/Pago_Pago'];
  for (const [kind, day] of [['months', undefined] as const, ['days', 'numeric'] as const]) {
    const bench = await benchOf({ [kind]: FROM_EVENT, early: true });
    const formats = zones.map((timeZone) => new Intl.DateTimeFormat('en', { timeZone, month: 'numeric', day }));
    for (let ms = Date.UTC(2024, 0); ms < Date.UTC(2025, 0); ms += Math.floor(draw() * 86_400_000)) {
      const format = pick(draw, formats);
      const outputs = bench.feed(at(new Date(ms).toISOString(), zones[formats.indexOf(format)]));
      const { start, end } = propertiesOf(outputs.at(-1)?.event.data);
      const [startMs, endMs] = [Date.parse(String(start)), Date.parse(String(end))];
      const isInside = [startMs - 1, startMs, endMs - 1, endMs].map((one) => format.format(one) === format.format(ms));
      assert.equal(isInside, [false, true, true, false], `${start} to ${end}`);
    }
  }
});

t('a key has a window for each start, also if two of them end together', async () => {
  const bench = await benchOf({ months: FROM_EVENT });
  const zones = ['Europe/London', 'Africa/Abidjan', 'europe/london', 'UTC', 'Europe/Lisbon'];
  bench.feed(...zones.map((zone) => at('2024-10-15T00:00:00Z', zone)));
  assert.is(bench.operator.inspect?.('ada', bench.state, 10).length, 2);
  assert.equal(bench.operator.timed?.outlook(bench.state)?.pending.fromMs, Date.UTC(2024, 8, 30));
  assert.equal(linesOf(bench.feed(LAST)).sort(), [
    '2024-09-30T23:00 2024-11-01T00:00 3',
    '2024-10-01T00:00 2024-11-01T00:00 2',
  ]);
});

t('a late event amends the window of its own zone', async () => {
  const bench = await benchOf({ months: FROM_EVENT, lateMs: 86_400_000 });
  const [london, utc] = [at('2024-10-15T00:00:00Z', 'Europe/London'), at('2024-10-15T00:00:00Z', 'UTC')];
  bench.feed(london, utc, utc, at('2024-11-01T01:00:00Z', 'UTC'));
  assert.equal(linesOf(bench.feed(london)), ['2024-09-30T23:00 2024-11-01T00:00 2']);
});

t('an open window keeps its start when the zone moves into the events, and back', async () => {
  const [berlin, event] = [{ months: { timezone: 'Europe/Berlin' } }, at('2024-03-15T00:00:00Z', 'Europe/Berlin')];
  const first = await benchOf(berlin);
  first.feed(event);
  (await benchOf({ months: FROM_EVENT }, first.state)).feed(event, at(event.time, 'Asia/Tokyo'));
  assert.equal(linesOf((await benchOf(berlin, first.state)).feed(event, LAST)), [
    '2024-02-29T15:00 2024-03-31T15:00 1 partial',
    '2024-02-29T23:00 2024-03-31T22:00 3 partial',
  ]);
});

t('an event without a valid zone fails, and the error names the part and the value', async () => {
  const bench = await benchOf({ days: FROM_EVENT });
  for (const zone of ['Mars/Olympus', '', 1, null, undefined, 'x'.repeat(10_000)]) {
    const found = (JSON.stringify(zone) ?? 'missing').slice(0, 64);
    assert.throws(() => bench.feed(at(LAST.time, zone)), new RegExp(`data.zone is ${found}, not an IANA time zone`));
  }
});

t('a zone is created once, until too many others have come', () => {
  const created: string[] = [];
  const zoneOf = byZoneAt('data', (zone) => created.push(zone));
  const use = (zone: string) => zoneOf({ key: '', timeMs: 0, id: '1', part: () => zone });
  for (let n = 0; n < ZONES_MAX; n += 1) assert.is(use(`zone-${n}`), use(`ZONE-${n}`));
  assert.is(use('zone-0'), 1);
  use('one more');
  assert.is(use('zone-0'), ZONES_MAX + 2);
});

t.run();
