import { problemText } from '../../../../../../core/kit/findings/finding.ts';
import {
  combineFlows,
  combineLags,
  withAllWork,
} from '../../../../../../runtime/app/services/health/combined-flows.ts';
import { findingsOf } from '../../../../../../runtime/app/services/health/findings.ts';
import type { ProcessStatus } from '../../../../../../runtime/app/services/health/process-reports.ts';
import type { PipelineStatus } from '../../../../../../runtime/pipelines/base/pipeline-status.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const combined = suite('app/services/processes/combined flows');

const ORDERS: PipelineStatus = {
  name: 'orders',
  topic: 'orders',
  state: 'running',
  generator: 'standby',
  generatorProblem: null,
  generated: 0,
  dropped: 0,
  waiting: 0,
  calls: 0,
  callsMs: 0,
  slots: 0,
  running: 0,
  retrying: 0,
  stored: 0,
  keys: 0,
  timers: 0,
  storeBytes: 0,
  work: { waiting: 2, delayed: 0, running: 1, failed: 0, oldestWaitingMs: 5 },
  oldestMs: null,
  handlerMs: null,
  lateTimers: null,
  stall: null,
  inFlight: 1,
  handled: 10,
  retried: 0,
  deadLetters: 0,
  skipped: 0,
  expired: 0,
  cancelled: 0,
  duplicates: 0,
  fenced: 0,
  delayed: 0,
  parked: 0,
  parkedKeys: 0,
  stoppedPartitions: [],
  threadRestarts: 0,
};

interface Said {
  readonly flow?: Partial<PipelineStatus>;
  readonly lag?: number | null;
}

function processOf(name: string, { flow = {}, lag = null }: Said = {}): ProcessStatus {
  const report = {
    pipelines: [{ ...ORDERS, ...flow }],
    topics: [],
    lags: { orders: lag },
    config: { number: 1, problem: null },
    plugins: [],
  };
  const facts = {
    id: name,
    address: '10.0.0.1',
    version: '1.0.0',
    pid: 1,
    pidSpace: '',
    startedAt: '',
    generators: [],
  };
  return { name, ...facts, report };
}

const silent: ProcessStatus = { ...processOf('silent'), report: null };

combined('counts say how many partitions they lack, and status names the silent process', () => {
  const flow = { partitions: { own: 2, all: 6 } };
  const [one, two, three] = ['one', 'two', 'three'].map((name) => processOf(name, { flow }));
  assert.ok(one && two && three);
  const lacking = (processes: readonly ProcessStatus[]) =>
    withAllWork({ ...ORDERS, ...flow }, processes).work.uncountedPartitions;
  assert.is(lacking([one, two, three]), undefined);
  assert.is(lacking([one, two, three, silent]), undefined);
  assert.is(lacking([one, two, silent]), 2);
  // A frozen process has left the list, or the ensemble cannot be reached.
  assert.equal([lacking([one, two]), lacking([])], [2, 4]);
  // A process may report no partitions.
  assert.equal([lacking([one, processOf('old')]), lacking([one, processOf('old'), silent])], [undefined, 1]);
  assert.equal(combineFlows([one, two, silent])[0]?.notes, [
    'orders: its counts lack 2 of its partitions: no response from silent',
  ]);
});

combined('counts are added, and the generator is named with its process', () => {
  const runs = processOf('two', { flow: { generator: 'running', generated: 7 } });
  const [flow, ...others] = combineFlows([processOf('one'), runs, silent]);
  assert.equal(others, []);
  assert.equal(
    [flow?.state, flow?.generator, flow?.generated, flow?.handled, flow?.inFlight],
    ['running', 'running in two', 7, 20, 2],
  );
});

combined('what differs between processes is shown', () => {
  const failing = { state: 'paused', generator: 'failing', generatorProblem: 'its port is taken' } as const;
  const [flow] = combineFlows([
    processOf('one', { flow: { generator: 'running' } }),
    processOf('two', { flow: failing }),
  ]);
  assert.equal([flow?.state, flow?.generator], ['running, paused', 'running in one, failing in two']);
});

combined('slots are added, durations are the longest, and a stall names its process', () => {
  const stall = { cause: 'slots-busy', detail: 'all are busy' } as const;
  const [flow] = combineFlows([
    processOf('one', { flow: { slots: 8, running: 2, oldestMs: 70, handlerMs: 3 } }),
    processOf('two', { flow: { slots: 8, oldestMs: 9000, stall } }),
  ]);
  assert.equal([flow?.slots, flow?.running, flow?.oldestMs, flow?.handlerMs], [16, 2, 9000, 3]);
  assert.equal(flow?.notes, ['orders in two: all are busy (slots-busy)']);
});

combined('the events that are left are those of all processes', () => {
  const processes = [processOf('one', { lag: 5 }), processOf('two', { lag: 7 }), silent];
  assert.is(combineLags(processes, 'orders'), 12);
  assert.is(combineLags([processOf('one'), silent], 'orders'), null);
});

combined('each finding names its process', () => {
  const stall = { cause: 'target-away', detail: 'no database' } as const;
  const flow = { generator: 'failing', generatorProblem: 'its port is taken', stall } as const;
  const processes = [processOf('one'), processOf('two', { flow }), silent];
  assert.equal(
    findingsOf({ processes, pipelines: { pipelines: [ORDERS], topics: [] }, plugins: [] }).map(problemText),
    [
      'orders: its generator is failing: in process two, its port is taken',
      'orders is not moving (target-away): in process two, no database',
      'process silent does not respond',
    ],
  );
});

combined.run();
