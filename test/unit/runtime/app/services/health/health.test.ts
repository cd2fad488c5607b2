import { NO_WORK } from '../../../../../../core/events/scheduling/work.ts';
import type { RuntimeStatus } from '../../../../../../runtime/app/assembly/runtime.ts';
import {
  findingsOfPipeline,
  findingsOfProcess,
  type PipelineFacts,
  RECENT_SAMPLES,
} from '../../../../../../runtime/app/services/health/health.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const health = suite('page/health');

const STATUS: RuntimeStatus = { replicas: [], pipelines: { pipelines: [], topics: [] }, plugins: [] };
const WELL = {
  ...{ name: 'billing', topic: 'orders', state: 'running', generator: 'no generator', stall: null, failure: null },
  ...{
    parked: 0,
    work: NO_WORK,
    parkedKeys: 0,
    stoppedPartitions: [],
    retrying: 0,
    lateTimers: null,
    recent: { handled: [], waiting: [] },
  },
} as unknown as PipelineFacts;

function labels(facts: Partial<PipelineFacts>, status: Partial<RuntimeStatus> = {}): string {
  const findings = findingsOfPipeline({ ...WELL, ...facts }, { ...STATUS, ...status });
  return findings.map(({ level, label }) => `${level} ${label}`).join(', ');
}

function minute(rate: number, waitingAt: (sample: number) => number): PipelineFacts['recent'] {
  const samples = Array.from({ length: RECENT_SAMPLES }, (_, at) => at);
  return { handled: samples.map(() => rate), waiting: samples.map(waitingAt) };
}

health('whatever holds events up is a finding, the worst first', () => {
  assert.is(labels({}), '');
  assert.is(labels({ problemKeys: 2 }), 'warn Keys with problems');
  assert.is(labels({ lateTimers: { keys: 1, lateMs: 9000, cause: 'busy', detail: 'late' } }), 'warn Timers late');
  assert.is(
    labels({
      state: 'paused',
      stoppedPartitions: [1],
    }),
    'bad Blocked, warn Paused',
  );
  assert.is(labels({ parked: 3, parkedKeys: 1 }), 'warn Parked');
  assert.is(labels({ generator: 'failing', generatorProblem: 'no file' }), 'bad Generator failing');
  const damaged = [{ topic: 'orders', partition: 0, stoppedFor: 'unreadable', losses: [] }];
  assert.is(labels({}, { damaged }), 'bad Partition stopped');
  assert.is(labels({ topic: 'other' }, { damaged }), '');
});

health("a task's retry is a finding while nothing succeeds, or its target is unavailable", () => {
  const counts = { running: 0, waiting: 1, ended: 0, retried: 1, failed: 0, reason: null };
  const labelsAt = (rate: number, isUnavailable: boolean) =>
    labels({ tasks: { ...counts, lastRetry: { detail: 'down', isUnavailable } }, recent: minute(rate, () => 0) });
  assert.equal(
    [labelsAt(0, false), labelsAt(5, false), labelsAt(5, true)],
    ['warn Tasks retrying', '', 'warn Tasks retrying'],
  );
});

health('retries are a finding only while nothing succeeds', () => {
  assert.is(labels({ retrying: 2, recent: minute(0, () => 2) }), 'warn Retrying');
  assert.is(labels({ retrying: 2, recent: minute(5, () => 2) }), '');
});

health('a pipeline falls behind if its backlog keeps growing and is more than a moment of work', () => {
  assert.is(labels({ recent: minute(10, (at) => 100 * at) }), 'warn Falling behind');
  assert.is(labels({ recent: minute(1000, (at) => 100 * at) }), '');
  assert.is(labels({ recent: minute(10, (at) => 10_000 - at) }), '');
});

health('a backlog that does not grow is a finding if it is old and needs minutes', () => {
  const tasks = { running: 5, waiting: 0, ended: 0, retried: 0, failed: 0, reason: null, callMs: 3000 };
  const labelsOf = (waiting: number, oldestWaitingMs: number) =>
    labels({ tasks, handlerMs: 1, work: { ...NO_WORK, running: 5, waiting, oldestWaitingMs } });
  assert.equal([labelsOf(260, 20_000), labelsOf(260, 1000), labelsOf(20, 20_000)], ['warn Backlog', '', '']);
  const work = { ...NO_WORK, running: 5, waiting: 20, oldestWaitingMs: 90_000 };
  assert.is(labels({ tasks: { ...tasks, waiting: 20, callMs: 0 }, work }), 'warn Backlog');
});

health('a process without a quorum or a connection says so', () => {
  assert.is(findingsOfProcess(STATUS)[0]?.label, 'No quorum');
  const connection = {
    connectString: 'zk:2181',
    state: 'lost',
    server: null,
    failures: { 'zk:2181': 'refused' },
  } as const;
  assert.match(findingsOfProcess({ ...STATUS, connection })[0]?.detail ?? '', 'zk:2181: refused');
  assert.equal(findingsOfProcess({ ...STATUS, connection: { ...connection, server: 'zk:2181' } }), []);
});

health.run();
