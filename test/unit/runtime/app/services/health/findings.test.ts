import { NO_WORK } from '../../../../../../core/events/scheduling/work.ts';
import { finding } from '../../../../../../core/kit/findings/finding.ts';
import { FindingLog } from '../../../../../../core/kit/findings/finding-log.ts';
import { FINDING_KINDS } from '../../../../../../core/kit/findings/kinds.ts';
import { findingsOf, type HealthFacts } from '../../../../../../runtime/app/services/health/findings.ts';
import type { PipelineStatus } from '../../../../../../runtime/pipelines/base/pipeline-status.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('app/services/health/findings');
const MINUTE_MS = 60_000;

const WELL = {
  ...{ name: 'billing', topic: 'orders', state: 'running', generator: 'no generator', stall: null, slots: 5 },
  ...{ parked: 0, work: NO_WORK, parkedKeys: 0, stoppedPartitions: [], retrying: 0, lateTimers: null },
} as unknown as PipelineStatus;
const TASKS = { running: 0, waiting: 1, ended: 0, retried: 1, failed: 0, reason: null };
const LATE = { keys: 1, lateMs: MINUTE_MS, cause: 'busy', detail: 'late' } as const;
const BUSY = { cause: 'slots-busy', detail: 'busy' } as const;
const LOST = { connectString: 'zk:2181', state: 'lost', server: null, failures: { 'zk:2181': 'refused' } } as const;

function found(flow: Partial<PipelineStatus>, facts: Partial<HealthFacts> = {}) {
  return findingsOf({ pipelines: { pipelines: [{ ...WELL, ...flow }], topics: [] }, plugins: [], ...facts });
}

function backlog(waiting: number, minutes: number, handlerMs: number): Partial<PipelineStatus> {
  return { handlerMs, work: { ...NO_WORK, running: 5, waiting, oldestWaitingMs: minutes * MINUTE_MS } };
}

const CASES: readonly (readonly [string, codes: string, Partial<PipelineStatus>, Partial<HealthFacts>?])[] = [
  ['an idle pipeline', '', {}],
  ['a recent death of the thread', 'thread-died', {}, { threadDeath: { cause: 'oops', agoMs: 14 * MINUTE_MS } }],
  ['an old death of the thread', '', {}, { threadDeath: { cause: 'oops', agoMs: 15 * MINUTE_MS } }],
  ['busy slots', '', { stall: BUSY }],
  ['a failed generator behind busy slots', 'source-failed', { stall: BUSY, generator: 'failed' }],
  ['two problems', 'partition-blocked problem-keys', { problemKeys: 2, stoppedPartitions: [1] }],
  ['parked events', 'parked', { parked: 3, parkedKeys: 1, ...backlog(30, 60, 1) }],
  [
    'dead letters without a topic',
    'letters-wait',
    { parked: 3, parkedKeys: 1, signs: { waitingLetters: { keys: 1, cause: 'no' } } },
  ],
  ['dead letters', 'dead-letters', { work: { ...NO_WORK, failed: 1 } }],
  ["a handler's late timers", 'timers-late', { lateTimers: LATE }],
  ["a queue's late timers", '', { lateTimers: LATE, signs: { runNoun: 'job' } }],
  ['a retry among successes', '', { tasks: { ...TASKS, lastRetry: { detail: 'down', isUnavailable: false } } }],
  ['an unavailable target', 'retrying', { tasks: { ...TASKS, lastRetry: { detail: 'down', isUnavailable: true } } }],
  ['a long backlog', 'backlog', backlog(2000, 1, 3000)],
  ['a new backlog', '', backlog(2000, 0.5, 3000)],
  ['a short backlog', '', backlog(200, 2, 3000)],
  ['an old backlog behind a rate', 'backlog', backlog(20, 15, 0)],
  ['one more call for each long one', '', backlog(5, 50, 0)],
  ['a short pause', '', { state: 'paused', ...backlog(2000, 4, 3000) }],
  ['a pause with overdue work', 'paused', { state: 'paused', ...backlog(1, 5, 0) }],
  ['a spare process', '', { partitionProblem: 'it has none', partitions: { own: 0, all: 1 } }],
  ['no serving replica', 'no-quorum', {}, { quorum: { serving: 0, total: 3 } }],
  ['a missing replica', 'replica-down', {}, { quorum: { serving: 2, total: 3 } }],
  ['a lost connection', 'not-connected', {}, { connection: LOST }],
  ['a connection', '', {}, { connection: { ...LOST, server: 'zk:2181' } }],
];

for (const [name, codes, flow, facts] of CASES)
  t(`the verdict on ${name} is ${codes || 'no finding'}`, () => {
    assert.is(
      found(flow, facts)
        .map(({ code }) => code)
        .join(' '),
      codes,
    );
  });

t('a stopped partition is a finding of the pipelines that use its topic', () => {
  const damaged = [{ topic: 'orders', partition: 0, stoppedFor: 'unreadable', losses: [] }];
  const subjects = (topic: string) => found({ topic }, { damaged }).map(({ code, pipeline }) => [code, pipeline]);
  assert.equal(subjects('orders'), [['partition-stopped', 'billing']]);
  assert.equal(subjects('other'), [['partition-stopped', undefined]]);
});

t('an error cannot control a terminal, and advice names the pipeline', () => {
  const [held] = found({ problemKeys: 1, heldKeys: 1, heldCause: 'a\u001b[2J' });
  assert.is(held?.detail, '1 run is held (a [2J)');
  assert.match(held?.advice ?? '', 'runs list billing');
});

t('the table has all bad kinds first, because findings are sorted by it', () => {
  const levels = Object.values(FINDING_KINDS).map(({ level }) => level);
  assert.equal(levels, levels.toSorted());
});

t('the log has a bad finding once after an unbroken minute, and once at its end', () => {
  const log = new FindingLog();
  const open = [finding('no-handler', 'work waits', 'mail'), finding('backlog', 'long', 'mail')];
  const linesAt = (seconds: number, findings = open) => log.update(findings, seconds * 1000).join('\n');
  assert.is(linesAt(0) + linesAt(50, []) + linesAt(60) + linesAt(110), '');
  assert.match(linesAt(120), /^finding no-handler: mail: work waits\. Deploy.*$/);
  assert.equal(
    [linesAt(600), linesAt(660, []), linesAt(670, [])],
    ['', 'finding no-handler of mail has ended after 10 minutes', ''],
  );
});

t.run();
