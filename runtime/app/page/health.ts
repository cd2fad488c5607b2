/** Decides whether work is getting done, and if not, why. A pure function of the status; the page shows its findings. */

import type { FailureCause } from '../../../core/events/contracts.ts';
import type { Stall } from '../../../core/events/scheduling/stall.ts';
import type { PipelineStatus } from '../../events/pipeline/status/pipeline-status.ts';
import { describeConnection } from '../connection.ts';
import type { RuntimeStatus } from '../runtime.ts';
import type { FlowSeries } from './flow-history.ts';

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
}

export interface PipelineFacts extends PipelineStatus {
  /** Dead letters that were neither redriven nor discarded, as far as memory has them. */
  readonly letters: number;
  /** Of the latest of them. */
  readonly lastCause: FailureCause | null;
  /** Of an event that waits for its retry. */
  readonly failure: string | null;
  /** The last minute. */
  readonly recent: Pick<FlowSeries, 'handled' | 'waiting'>;
}

/** Samples in `recent`. */
export const RECENT_SAMPLES = 12;
/** A backlog that takes less time than this is ordinary. */
const BEHIND_SECONDS = 30;

const ADVICE: Readonly<Record<Stall['cause'], string>> = {
  'source-failed': 'Fix the cause. A generator starts again after a restart or a change of its configuration.',
  loading: 'Wait until the state is loaded, or fix the error.',
  'commit-waits': 'Check the ensemble, the brokers and the disk.',
  'target-away': 'Bring the target back. The events wait, and lose no attempts.',
  suspects: 'Wait. If one of them ends the process, it becomes a dead letter after its attempts.',
  'no-room': 'Raise stateMiB or inFlightMax, or release parked events.',
  'slots-busy': 'Raise concurrency, or lower timeoutMs.',
};

const TABS: Readonly<Partial<Record<Stall['cause'], Pick<Finding, 'tab'>>>> = {
  'target-away': { tab: 'retrying' },
  'slots-busy': { tab: 'running' },
};

/** The worst first. Empty: all is well. */
export function findingsOfPipeline(facts: PipelineFacts, status: RuntimeStatus): readonly Finding[] {
  const findings = [
    ...stalls(facts, status),
    ...ofTopic(facts, status),
    ...ofGenerator(facts),
    ...ofEvents(facts),
    ...ofTasks(facts),
    ...ofKeys(facts, status),
  ];
  return findings.sort((a, b) => Number(b.level === 'bad') - Number(a.level === 'bad'));
}

/** What concerns all pipelines. */
export function findingsOfProcess(status: RuntimeStatus): Finding[] {
  const { connection, replicas, processes = [], plugins, leftBehind = [] } = status;
  const findings: Finding[] = [];
  const serving = replicas.filter(({ role }) => role.active).length;
  if (connection?.server === null) {
    findings.push(bad('Not connected', `the process ${describeConnection(connection)}`));
  } else if (connection === undefined && serving === 0) {
    findings.push(bad('No quorum', 'no replica is serving, so nothing can be committed', 'The log has the cause.'));
  }
  for (const { name, report } of processes)
    if (report === null) findings.push(warn('No response', `process ${name} does not respond`));
  for (const { plugin, state, detail = state } of plugins) {
    if (state === 'failing') findings.push(bad('Plugin failing', `${plugin}: ${detail}`));
    if (state === 'degraded') findings.push(warn('Plugin degraded', `${plugin}: ${detail}`));
  }
  const { backup } = status;
  if (backup !== undefined && (backup.problem !== null || backup.isLate)) {
    const age = `a lost disk would lose ${backup.safeAtMs === null ? 'everything' : `the last ${count(Math.round(backup.ageMs / 1000), 'second')}`}`;
    findings.push(
      backup.problem === null ? warn('Backup late', age) : warn('Backup failing', `${age}: ${backup.problem}`),
    );
  }
  return [...findings, ...leftBehind.map(({ problem, fix }) => warn('Left behind', problem, `${fix}.`))];
}

/** Its own, or else those of other processes that share the pipeline. */
function stalls({ name, stall }: PipelineFacts, { processes = [] }: RuntimeStatus): readonly Finding[] {
  const findingOf = ({ cause, detail }: Stall, where = ''): Finding => ({
    level: cause === 'loading' || cause === 'slots-busy' || cause === 'suspects' ? 'warn' : 'bad',
    label: 'Stalled',
    detail: `${where}${detail} (${cause})`,
    advice: ADVICE[cause],
    ...TABS[cause],
  });
  if (stall !== null) return [findingOf(stall)];
  return processes.flatMap(({ name: process, report }) => {
    const other = report?.pipelines.find((one) => one.name === name)?.stall;
    return other == null ? [] : findingOf(other, `in process ${process}, `);
  });
}

/** Each process counts the keys of its own partitions. */
function ofKeys({ name, problemKeys = 0 }: PipelineFacts, { processes = [] }: RuntimeStatus): readonly Finding[] {
  const reported = processes.map(({ report }) => report?.pipelines.find((one) => one.name === name)?.problemKeys ?? 0);
  const keys = Math.max(
    problemKeys,
    reported.reduce((sum, one) => sum + one, 0),
  );
  if (keys === 0) return [];
  const detail = `${count(keys, 'key')} ${keys === 1 ? 'needs' : 'need'} attention`;
  return [{ ...warn('Keys with problems', detail), tab: 'problems' }];
}

function ofTopic({ topic }: PipelineFacts, { damaged = [], pipelines }: RuntimeStatus): readonly Finding[] {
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
  const { parked, parkedKeys, stoppedPartitions, retrying, failure, letters, lastCause, recent, stall, state } = facts;
  const findings: Finding[] = [];
  if (facts.lateTimers !== null && state !== 'paused') findings.push(warn('Timers late', facts.lateTimers.detail));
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
  if (isFree && parked === 0) findings.push(...fallingBehind(recent));
  if (lastCause !== null) {
    const error = lastCause.message.replace(`plugin ${lastCause.plugin} failed in ${lastCause.hook}: `, '');
    const detail = `${count(letters, 'event')} failed permanently, most recently with: ${error.slice(0, 300)}`;
    findings.push({
      ...warn('Dead letters', detail, 'Fix the cause and redrive them, or discard them.'),
      tab: 'failed',
    });
  }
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
  const detail = `its backlog grew by ${count(last - first, 'event')} in the last minute`;
  return [warn('Falling behind', detail, 'Raise concurrency or threads, or check the handler and its limits.')];
}

function bad(label: string, detail: string, advice: string | null = null): Finding {
  return { level: 'bad', label, detail, advice };
}

function warn(label: string, detail: string, advice: string | null = null): Finding {
  return { level: 'warn', label, detail, advice };
}

function count(number: number, noun: string): string {
  return `${number.toLocaleString('en')} ${noun}${number === 1 ? '' : 's'}`;
}
