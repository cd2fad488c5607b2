import { Summary } from '../../../../../../core/ensemble/server/summary.ts';
import {
  eventLogFamilies,
  formatFamily,
  summarySamples,
} from '../../../../../../runtime/ensemble/admin/metrics/prometheus.ts';
import { parsePrometheusText } from '../../../../../support/prometheus-text.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const formatting = suite('admin/metrics/prometheus');

formatting('special characters in labels and help are escaped', () => {
  const text = formatFamily({
    name: 'threadkeeper_pipeline_handled_total',
    help: 'Events\nhandled \\o/',
    type: 'counter',
    samples: [{ labels: { pipeline: 'a"b\\c\nd', topic: 't' }, value: 1e21 }],
  });
  const family = parsePrometheusText(text).get('threadkeeper_pipeline_handled_total');
  assert.is(family?.help, 'Events\\nhandled \\\\o/');
  assert.equal(
    [...(family?.samples ?? [])],
    [['threadkeeper_pipeline_handled_total{pipeline="a\\"b\\\\c\\nd",topic="t"}', 1e21]],
  );
});

formatting('a summary has quantiles, sum and count; without measurements the quantiles are NaN', () => {
  const summary = new Summary();
  const read = () => {
    const text = formatFamily({ name: 'fsynctime', help: 'h', type: 'summary', samples: summarySamples(summary) });
    return parsePrometheusText(text).get('fsynctime')?.samples;
  };
  assert.ok(Number.isNaN(read()?.get('fsynctime{quantile="0.5"}')));
  for (const value of [1, 2, 3]) summary.record(value);
  const samples = read();
  assert.equal(
    ['fsynctime{quantile="0.5"}', 'fsynctime{quantile="0.99"}', 'fsynctime_sum', 'fsynctime_count'].map((name) =>
      samples?.get(name),
    ),
    [2, 3, 6, 3],
  );
});

formatting('metrics of the event log have times in seconds, and labels for topic and group', () => {
  const report = {
    damaged: [{ topic: 'orders', partition: 2, stoppedFor: null, losses: [{ first: 4, next: 9, message: '' }] }],
    transactions: 3,
    marks: 9,
    moveRounds: 2,
    movedPartitions: 5,
    movePauseMs: 1500,
    topics: [{ name: 'orders', partitions: 8, served: 7, published: 100, repeated: 4 }],
    groups: [
      { group: 'billing', topic: 'orders', members: 2, lag: 12, rebalances: 3, movedPartitions: 6, pauseMs: 250 },
    ],
  };
  const text = [...eventLogFamilies(report)].map(formatFamily).join('');
  const families = parsePrometheusText(text);
  const value = (name: string, labels = ''): number | undefined => families.get(name)?.samples.get(name + labels);
  assert.is(value('threadkeeper_event_log_move_pause_seconds_total'), 1.5);
  assert.is(value('threadkeeper_event_log_partitions_served', '{topic="orders"}'), 7);
  assert.is(value('threadkeeper_event_log_partition_lost_offsets', '{topic="orders",partition="2"}'), 5);
  assert.is(value('threadkeeper_group_lag', '{group="billing",topic="orders"}'), 12);
  assert.is(value('threadkeeper_group_pause_seconds_total', '{group="billing",topic="orders"}'), 0.25);
});

formatting.run();
