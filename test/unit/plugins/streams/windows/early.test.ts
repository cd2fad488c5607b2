/** Early results, and the options that are refused with them and with the aggregates that store pieces. */

import type { OperatorOutput } from '../../../../../core/hooks/operator.ts';
import { propertiesOf } from '../../../../../core/kit/properties.ts';
import window from '../../../../../plugins/operators/window.ts';
import { operatorBench, second } from '../../../../support/operator-bench.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('plugins/streams/windows (early)');

const MINUTE = { tumbling: { sizeMs: 60_000 } };
const at = (...times: readonly number[]) => times.map((seconds) => ({ partitionkey: 'ada', time: second(seconds) }));
const secondsOf = (time: unknown): number => (Date.parse(String(time)) - Date.parse(second(0))) / 1000;

function linesOf(outputs: readonly OperatorOutput[]): readonly string[] {
  return outputs.map(({ event: { id = '', time, data }, discard }) => {
    const { start, end, count, final } = propertiesOf(data);
    const version = id.slice(id.lastIndexOf('Z') + 1);
    return discard?.cause ?? `${secondsOf(start)}-${secondsOf(end)}${version} at ${secondsOf(time)}: ${count} ${final}`;
  });
}

t('an event emits its open windows after those that it closes, and a late one only amends', async () => {
  const bench = await operatorBench(window, { ...MINUTE, early: true, lateMs: 30_000 });
  assert.equal(linesOf(bench.feed(...at(10, 5, 70, 20, 100, 30))), [
    '0-60~e1 at 10: 1 false',
    '0-60~e2 at 5: 2 false',
    '0-60 at 60: 2 true',
    '60-120~e1 at 70: 1 false',
    '0-60~1 at 60: 3 true',
    '60-120~e2 at 100: 2 false',
    'late',
  ]);
});

t('an event emits each hopping window that it counts in', async () => {
  const bench = await operatorBench(window, { hopping: { sizeMs: 60_000, everyMs: 30_000 }, early: true });
  assert.equal(linesOf(bench.feed(...at(40))), ['0-60~e1 at 40: 1 false', '30-90~e1 at 40: 1 false']);
});

t('an event that joins two sessions emits the whole', async () => {
  const bench = await operatorBench(window, { session: { gapMs: 10_000 }, outOfOrderMs: 60_000, early: true });
  assert.equal(linesOf(bench.feed(...at(0, 15, 7, 8, 100))), [
    '0-10~e1 at 0: 1 false',
    '15-25~e1 at 15: 1 false',
    '0-25~e3 at 7: 3 false',
    '0-25~e4 at 8: 4 false',
    '0-25 at 25: 4 true',
    '100-110~e1 at 100: 1 false',
  ]);
});

t('no id comes twice if early is turned off and on again', async () => {
  const { state, feed } = await operatorBench(window, { ...MINUTE, early: true });
  feed(...at(1));
  assert.equal((await operatorBench(window, MINUTE, state)).feed(...at(2)), []);
  const again = await operatorBench(window, { ...MINUTE, early: true }, state);
  assert.equal(linesOf(again.feed(...at(3))), ['0-60~e2 at 3: 3 false']);
});

t('without the new options, entries and results have no new fields', async () => {
  for (const [kind, entry] of [
    [{ days: {} }, { sum: { count: 1 }, revision: 0 }],
    [{ session: { gapMs: 1 } }, { startMs: Date.parse(second(0)), lastMs: Date.parse(second(0)), sum: { count: 1 } }],
  ] as const) {
    const { state, feed } = await operatorBench(window, kind);
    feed(...at(0));
    assert.equal(state.range('o', 't')[0]?.[1], entry);
    assert.equal(Object.keys(propertiesOf(feed(...at(86_400))[0]?.event.data)), ['key', 'start', 'end', 'count']);
  }
});

t('options that cannot work are refused, with the reason', async () => {
  const dense = { hopping: { sizeMs: 1001, everyMs: 1 } };
  const rule = (value: object, kind: object = MINUTE) => ({ ...kind, aggregates: { value: { of: 'data', ...value } } });
  for (const [options, reason] of [
    [{ ...MINUTE, early: true, aggregates: { final: { by: 'count' } } }, /another name for the aggregate "final"/],
    [{ ...dense, early: true }, /a larger everyMs/],
    [rule({ by: 'distinct' }, dense), /a larger everyMs/],
    [rule({ by: 'percentile' }), /"p", the percentile/],
    [rule({ by: 'percentile', p: 101 }), /0 to 100/],
    [rule({ by: 'sum', p: 50 }), /no "p" for sum/],
    [{ months: { timezone: 'data.zone' } }, /an IANA time zone/],
    [{ months: { timezone: {} } }, /timezone.part/],
    [{ months: {}, days: {} }, /one of tumbling/],
  ] as const)
    await assert.rejects(() => operatorBench(window, options), reason);
});

t.run();
