import {
  type FlowCounts,
  FlowHistory,
  PIPELINES_MAX,
  SAMPLE_MS,
  SAMPLES_MAX,
} from '../../../../../../runtime/app/services/health/flow-history.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const history = suite('page/flow-history');

function flow(name: string, counts: Partial<FlowCounts> = {}): FlowCounts {
  return { name, handled: 0, retried: 0, deadLetters: 0, skipped: 0, calls: 0, callsMs: 0, waiting: 0, ...counts };
}

history('a sample has the rates and the mean duration since the one before', () => {
  const flows = new FlowHistory();
  flows.add([flow('a', { handled: 100 }), flow('b')], 0);
  flows.add(
    [
      flow('a', { handled: 150, retried: 4, deadLetters: 1, calls: 10, callsMs: 25, waiting: 7 }),
      flow('b', { handled: 5, waiting: null }),
    ],
    5000,
  );
  assert.equal(flows.series('a', 6000), { agesMs: [1000], handled: [10], failed: [1], waiting: [7], callMs: [2.5] });
  assert.equal(flows.series('b', 6000), { agesMs: [1000], handled: [1], failed: [0], waiting: [null], callMs: [null] });
  assert.equal(flows.series(null, 6000).handled, [11]);
});

history('failed attempts include those of tasks', () => {
  const flows = new FlowHistory();
  flows.add([flow('a', { tasks: { retried: 1, failed: 1 } })], 0);
  flows.add([flow('a', { tasks: { retried: 9, failed: 3 } })], 5000);
  assert.equal(flows.series('a', 5000).failed, [2]);
});

history('it keeps one hour, oldest first', () => {
  const flows = new FlowHistory();
  for (let at = 0; at <= 2000; at += 1) flows.add([flow('a', { waiting: at })], at * SAMPLE_MS);
  const { agesMs, waiting } = flows.series('a', 2000 * SAMPLE_MS);
  assert.equal([agesMs.length, agesMs[0], agesMs.at(-1)], [SAMPLES_MAX, 3_600_000 - SAMPLE_MS, 0]);
  assert.equal([waiting[0], waiting.at(-1)], [2001 - SAMPLES_MAX, 2000]);
});

history('pipelines beyond the bound count in the total, and get the room of removed ones', () => {
  const flows = new FlowHistory();
  const all = Array.from({ length: PIPELINES_MAX + 1 }, (_, at) => flow(`p${at}`, { waiting: 1 }));
  flows.add(all, 0);
  flows.add(all, 5000);
  assert.equal(flows.series(null, 5000).waiting, [PIPELINES_MAX + 1]);
  assert.equal(flows.series(`p${PIPELINES_MAX}`, 5000).waiting, []);
  flows.add(all.slice(1), 10_000);
  assert.equal(flows.series(`p${PIPELINES_MAX}`, 10_000).waiting, [null, 1]);
  assert.equal(flows.series('p0', 10_000).waiting, []);
});

history.run();
