/** Decides whether work is getting done, and if not, why. A pure function of the status; the page shows its findings. */

import type { DeadLetter } from '../../../../core/events/contracts.ts';
import { partText } from '../../../../core/events/disk/disk-text.ts';
import type { Stall } from '../../../../core/events/scheduling/stall.ts';
import { pluginMessageOf } from '../../../../core/kit/errors.ts';
import { describeStuck, type StuckGroup } from '../../../events/topics/consume/stuck-groups.ts';
import type { PipelineStatus } from '../../../pipelines/base/pipeline-status.ts';
import { describeConnection } from '../ensemble/connection.ts';
import { callMsOf, describeHeld } from './combined-flows.ts';
import type { FlowSeries } from './flow-history.ts';
import type { RuntimeStatus } from './runtime-status.ts';

export interface Finding {
  /** `bad`: work is not getting done. `warn`: it is, but not all of it, or not in time. */
  readonly level: 'bad' | 'warn';
  /** A word or two, such as "Stalled". */
  readonly label: string;
  readonly detail: string;
  /** What to do about it; null: the detail says it all. */
  readonly advice: string | null;
  /** The tab of the pipeline's view that lists the events or keys. */
  readonly tab?: 'running' | 'retrying' | 'parked' | 'failed' | 'problems';
  /** The list of runs shows them under this phase. */
  readonly phase?: 'held';
}

export interface PipelineFacts extends PipelineStatus {
  /** Of an event that waits for its retry. */
  readonly failure: string | null;
  /** The last minute. */
  readonly recent: Pick<FlowSeries, 'handled' | 'waiting'>;
}

export type TopicFacts = Pick<RuntimeStatus, 'damaged' | 'pipelines'>;

/** Samples in `recent`. */
export const RECENT_SAMPLES = 12;
/** A backlog that takes less time than this is ordinary. */
const BEHIND_SECONDS = 30;
/** A backlog that does not grow is worth a finding once it is this old, and needs this much longer. */
const LONG_BACKLOG = { ageMs: 10_000, needsMs: 60_000 };
const SPEED_UP = 'Raise concurrency or threads, or check the handler and its limits.';

const ADVICE: Readonly<Record<Stall['cause'], string>> = {
  'source-failed': 'Fix the cause. A generator starts again after a restart or a change of its configuration.',
  loading: 'Wait until the state is loaded, or fix the error.',
  'commit-waits': 'Check the ensemble, the brokers and the disk.',
  'target-away': 'Bring the target back, or fix the error. The events wait, and lose no attempts.',
  suspects: 'Wait. If an event or a task ends the process, it fails at the seventh crash.',
  'no-room': 'Raise stateMiB or inFlightMax, or release parked events.',
  'slots-busy': 'Raise concurrency, or lower timeoutMs.',
  'internal-error': 'Restart the process, and report the bug with the stack from the log.',
};

const TABS: Readonly<Partial<Record<Stall['cause'], Pick<Finding, 'tab'>>>> = {
  'target-away': { tab: 'retrying' },
  'slots-busy': { tab: 'running' },
};

/** For the partitions of one process, the worst first. Empty: all is well. */
export function findingsOfPipeline(facts: PipelineFacts, status: TopicFacts): readonly Finding[] {
  const findings = [
    ...stalls(facts),
    ...ofTopic(facts, status),
    ...ofGenerator(facts),
    ...ofEvents(facts),
    ...ofTasks(facts),
    ...ofKeys(facts),
  ];
  return worstFirst(findings);
}

export function worstFirst(findings: Finding[]): readonly Finding[] {
  return findings.sort((a, b) => Number(b.level === 'bad') - Number(a.level === 'bad'));
}

/** What concerns all pipelines. */
export function findingsOfProcess(status: RuntimeStatus): Finding[] {
  const { connection, replicas, processes = [], plugins, leftBehind = [] } = status;
  const findings: Finding[] = [];
  if (status.awaitsWorker) findings.push(bad('No worker', 'no process runs the pipelines', 'Start the worker.'));
  const serving = replicas.filter(({ role }) => role.active).length;
  if (connection?.server === null) {
    findings.push(bad('Not connected', `the process ${describeConnection(connection)}`));
  } else if (connection === undefined && serving === 0) {
    findings.push(bad('No quorum', 'no replica is serving, so nothing can be committed', 'The log has the cause.'));
  }
  for (const { name, report } of processes) {
    if (report === null) findings.push(warn('No response', `process ${name} does not respond`));
    else if (report.config.problem !== null)
      findings.push(warn('Old configuration', `process ${name} ${report.config.problem}`));
  }
  const reported = processes.flatMap(({ name, report }) =>
    (report?.plugins ?? []).map((one) => ({ ...one, plugin: `${one.plugin} in process ${name}` })),
  );
  for (const { plugin, state, detail = state } of processes.length > 1 ? reported : plugins) {
    if (state === 'failing') findings.push(bad('Plugin failing', `${plugin}: ${detail}`));
    if (state === 'degraded') findings.push(warn('Plugin degraded', `${plugin}: ${detail}`));
  }
  for (const { path, problem } of status.invalidZnodes ?? [])
    findings.push(warn('Invalid znode', `${path}: ${problem}`, 'Correct it. Its readers keep the last good value.'));
  findings.push(...(status.stuckGroups ?? []).map(ofStuckGroup));
  const { backup, disk } = status;
  if (disk?.problem != null) {
    const advice = `Free up space. ${disk.largest.map((part) => `${partText(part).replace(/^./, (first) => first.toUpperCase())}.`).join(' ')}`;
    findings.push(
      disk.state === 'full' ? bad('Events refused', disk.problem, advice) : warn('Disk low', disk.problem, advice),
    );
  }
  if (backup !== undefined && (backup.problem !== null || backup.isLate)) {
    const lost =
      backup.safeAtMs === null ? 'everything' : `the last ${count(Math.round(backup.ageMs / 1000), 'second')}`;
    const age =
      backup.waitingCalls === undefined
        ? `a lost disk would lose ${lost}`
        : `it holds up ${count(backup.waitingCalls, 'call')}`;
    findings.push(
      backup.problem === null ? warn('Backup late', age) : warn('Backup failing', `${age}: ${backup.problem}`),
    );
  }
  return [...findings, ...leftBehind.map(({ problem, fix }) => warn('Left behind', problem, `${fix}.`))];
}

export function findingsOfLetters(letters: readonly DeadLetter[]): readonly Finding[] {
  const cause = letters.at(-1)?.cause;
  if (cause === undefined) return [];
  const error = pluginMessageOf(cause);
  const detail = `${count(letters.length, 'event')} failed permanently, most recently with: ${error.slice(0, 300)}`;
  return [{ ...warn('Dead letters', detail, 'Fix the cause and redrive them, or discard them.'), tab: 'failed' }];
}

function ofStuckGroup(stuck: StuckGroup): Finding {
  const detail = describeStuck(stuck);
  if (stuck.error === undefined) return warn('Consumer held up', detail, 'If the work hangs, restart its process.');
  return bad('Consumer failing', detail, "Fix the cause, or reset the group's offset to skip the event.");
}

function stalls({ stall }: PipelineFacts): readonly Finding[] {
  if (stall === null) return [];
  const { cause, detail } = stall;
  const level = cause === 'loading' || cause === 'slots-busy' || cause === 'suspects' ? 'warn' : 'bad';
  return [{ level, label: 'Stalled', detail: `${detail} (${cause})`, advice: ADVICE[cause], ...TABS[cause] }];
}

function ofKeys({ problemKeys = 0, heldKeys = 0, heldCause }: PipelineFacts): readonly Finding[] {
  const keys = problemKeys - heldKeys;
  const advice = 'Fix the cause and retry them, or cancel them.';
  const held: Finding = { ...warn('Held runs', describeHeld(heldKeys, heldCause), advice), phase: 'held' };
  return [
    ...(heldKeys > 0 ? [held] : []),
    ...(keys > 0
      ? [warn('Keys with problems', `${count(keys, 'key')} ${keys === 1 ? 'needs' : 'need'} attention`)]
      : []),
  ].map((finding) => ({ ...finding, tab: 'problems' }));
}

function ofTopic({ topic }: PipelineFacts, { damaged = [], pipelines }: TopicFacts): readonly Finding[] {
  const stopped = damaged.filter((one) => one.topic === topic && one.stoppedFor !== null);
  const problem = pipelines.topics.find(({ name }) => name === topic)?.registryProblem;
  return [
    ...stopped.slice(0, 1).map(({ partition, stoppedFor }) => {
      const more = stopped.length > 1 ? ` (${stopped.length} partitions are stopped)` : '';
      return bad('Partition stopped', `${topic}/${partition} cannot be opened: ${stoppedFor}${more}`);
    }),
    ...(problem === undefined ? [] : [bad('No schema', `events wait for the schema registry: ${problem}`)]),
  ];
}

function ofGenerator({ generator, generatorProblem, state }: PipelineFacts): readonly Finding[] {
  const findings: Finding[] = [];
  if (generator === 'failing') findings.push(bad('Generator failing', generatorProblem ?? 'it creates no events'));
  if (generator === 'degraded') findings.push(warn('Generator degraded', generatorProblem ?? 'it reports a problem'));
  if (state === 'paused') findings.push(warn('Paused', 'it takes no new events until you resume it'));
  if (state === 'draining' || state === 'drained')
    findings.push(warn(state === 'drained' ? 'Drained' : 'Draining', 'its generator is paused until you resume it'));
  return findings;
}

function ofEvents(facts: PipelineFacts): readonly Finding[] {
  const { parked, parkedKeys, stoppedPartitions, retrying, failure, recent, stall, state } = facts;
  const findings: Finding[] = [];
  if (facts.lateTimers !== null && state !== 'paused') findings.push(warn('Timers late', facts.lateTimers.detail));
  if (facts.memoryProblem !== undefined) findings.push(warn('Low on memory', facts.memoryProblem));
  if (facts.partitionProblem !== undefined) findings.push(warn('Waiting for partitions', facts.partitionProblem));
  if (facts.readAheadProblem !== undefined) findings.push(warn('Not reading ahead', facts.readAheadProblem));
  for (const { heldBy, detail } of facts.limiters ?? [])
    if (heldBy === 'paused' || heldBy === 'missing') findings.push(warn(`Limiter ${heldBy}`, detail ?? ''));
  const release = 'Fix the cause and retry, or skip the event.';
  if (stoppedPartitions.length > 0) {
    const detail = `a failed event blocks partition ${stoppedPartitions.join(', ')}`;
    findings.push({ ...bad('Blocked', detail, release), tab: 'parked' });
  } else if (parked > 0) {
    const detail = `failed events block ${count(parkedKeys, 'key')}, with ${count(parked, 'event')} waiting`;
    findings.push({ ...warn('Parked', detail, release), tab: 'parked' });
  }
  const isFree = stall === null && state === 'running';
  // Some retries among many successes are ordinary.
  if (isFree && retrying > 0 && !recent.handled.slice(-2).some(Boolean)) {
    const detail = `it is retrying ${count(retrying, 'event')}, and has handled none lately`;
    findings.push({ ...warn('Retrying', failure === null ? detail : `${detail}: ${failure}`), tab: 'retrying' });
  }
  if (isFree && parked === 0 && !facts.tasks?.isPaused)
    findings.push(...[...fallingBehind(recent), ...longBacklog(facts)].slice(0, 1));
  return findings;
}

/** Events are still handled during an outage, because they only start the tasks. */
function ofTasks({ tasks, recent, state }: PipelineFacts): readonly Finding[] {
  if (tasks?.isPaused) return [warn('Tasks paused', 'no task or step starts until you resume it')];
  if (tasks?.lastRetry === undefined || tasks.waiting === 0 || state !== 'running') return [];
  const { detail, isUnavailable } = tasks.lastRetry;
  return isUnavailable || !recent.handled.slice(-2).some(Boolean) ? [warn('Tasks retrying', detail)] : [];
}

/** The backlog has grown in both halves of the last minute, and is more than a moment's work. */
function fallingBehind({ handled, waiting }: PipelineFacts['recent']): readonly Finding[] {
  const [first, middle, last] = [waiting[0], waiting[RECENT_SAMPLES / 2], waiting[RECENT_SAMPLES - 1]];
  if (first == null || middle == null || last == null || first >= middle || middle >= last) return [];
  const rate = handled.reduce<number>((sum, one) => sum + (one ?? 0), 0) / handled.length;
  if (last <= rate * BEHIND_SECONDS) return [];
  const detail = `its backlog grew by ${(last - first).toLocaleString('en')} in the last minute`;
  return [warn('Falling behind', detail, SPEED_UP)];
}

function longBacklog(facts: PipelineFacts): readonly Finding[] {
  const { waiting, running, oldestWaitingMs } = facts.work;
  const needsMs = running === 0 ? 0 : (waiting * (callMsOf(facts) ?? 0)) / running;
  // Less than one more call for each running one is ordinary, however long the calls are.
  if (waiting <= running || oldestWaitingMs === null || oldestWaitingMs < LONG_BACKLOG.ageMs) return [];
  const backlog = (detail: string, ms: number) => [
    warn(
      'Backlog',
      `${waiting.toLocaleString('en')} events or tasks ${detail} ${count(Math.round(ms / 60_000), 'minute')}`,
      SPEED_UP,
    ),
  ];
  if (needsMs >= LONG_BACKLOG.needsMs) return backlog('wait, which at this pace takes about', needsMs);
  // Tasks that hang or wait for a rate have no pace, and cause no stall.
  return facts.tasks?.waiting && oldestWaitingMs >= LONG_BACKLOG.needsMs
    ? backlog('have waited for up to', oldestWaitingMs)
    : [];
}

function bad(label: string, detail: string, advice: string | null = null): Finding {
  return { level: 'bad', label, detail, advice };
}

export function warn(label: string, detail: string, advice: string | null = null): Finding {
  return { level: 'warn', label, detail, advice };
}

function count(number: number, noun: string): string {
  return `${number.toLocaleString('en')} ${noun}${number === 1 ? '' : 's'}`;
}
