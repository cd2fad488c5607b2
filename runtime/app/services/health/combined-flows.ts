/** Combines the status of the same pipelines in several processes: adds the counts, and names the process that runs each generator. */

import { describeTenant } from '../../../../core/events/scheduling/fair/waiting-tenants.ts';
import { sumWork, type WorkStatus } from '../../../../core/events/scheduling/work.ts';
import type { PipelineStatus } from '../../../pipelines/base/pipeline-status.ts';
import type { ProcessStatus } from './process-reports.ts';

/** How many tenants of a pipeline get a line. */
const TENANTS_MAX = 5;
const COUNTS = [
  ...(['generated', 'handled', 'inFlight', 'retried', 'parked', 'delayed', 'deadLetters'] as const),
  ...(['running', 'slots', 'retrying', 'stored', 'keys', 'timers', 'calls', 'callsMs'] as const),
];

/** A pipeline in all processes. */
export interface CombinedFlow
  extends Pick<PipelineStatus, 'name' | 'topic' | 'work' | 'oldestMs' | 'handlerMs' | (typeof COUNTS)[number]> {
  /** Several states if the processes differ. */
  readonly state: string;
  readonly generator: string;
  readonly notes: readonly string[];
  readonly queue?: Queue | undefined;
}

/** A job or a workflow. Its handler's own calls are bookkeeping, so these counts are of its attempts and its runs. */
export interface Queue extends Readonly<Record<'running' | 'held' | 'failed', number>> {
  readonly noun: 'job' | 'run';
  readonly isPaused: boolean;
  readonly attemptMs: number | null;
}

/** Undefined for other handlers. @param flows  one pipeline in all processes */
export function queueOf(flows: readonly PipelineStatus[]): Queue | undefined {
  const noun = flows.map(({ signs }) => signs?.runNoun).find(Boolean);
  if (noun === undefined) return undefined;
  const sum = (of: (flow: PipelineStatus) => number | undefined) => flows.reduce((all, one) => all + (of(one) ?? 0), 0);
  return {
    noun,
    isPaused: flows.some(({ tasks }) => tasks?.isPaused),
    running: sum(({ tasks }) => tasks?.running),
    held: sum(({ heldKeys }) => heldKeys),
    failed: sum(({ failedKeys }) => failedKeys),
    attemptMs: largest(flows.map(({ tasks }) => tasks?.callMs ?? null)),
  };
}

/** In the order in which the processes list them. */
export function combineFlows(processes: readonly ProcessStatus[]): readonly CombinedFlow[] {
  const flows = processes.flatMap(({ name: process, report }) =>
    (report?.pipelines ?? []).map((flow) => ({ ...flow, process })),
  );
  return [...new Set(flows.map(({ name }) => name))].map((name) => {
    const same = flows.filter((flow) => flow.name === name);
    const work = workOf(same, processes);
    const generators = same.filter(({ generator }) => generator !== 'standby' && generator !== 'no generator');
    return {
      ...sumCounts(same),
      name,
      topic: same[0]?.topic ?? '',
      work,
      queue: queueOf(same),
      oldestMs: largest(same.map(({ oldestMs }) => oldestMs)),
      handlerMs: largest(same.map(callMsOf)),
      state: unique(same.map(({ state }) => state)),
      generator:
        unique(generators.map(({ generator, process }) => `${generator} in ${process}`)) || (same[0]?.generator ?? ''),
      notes: [
        ...uncountedLines(name, work, processes),
        ...same.flatMap((flow) => noteLines(flow, ` in ${flow.process}`)),
        ...discardLines(name, same),
      ],
    };
  });
}

/** The status with the `work` of all processes that have responded. */
export function withAllWork(own: PipelineStatus, processes: readonly ProcessStatus[]): PipelineStatus {
  const same = processes.flatMap(({ report }) => report?.pipelines.find(({ name }) => name === own.name) ?? []);
  return { ...own, work: workOf(same.length === 0 ? [own] : same, processes) };
}

/** Like `withAllWork`, for a list that lacks this process. */
export function withOthersWork(own: PipelineStatus, others: readonly ProcessStatus[]): PipelineStatus {
  const same = others.flatMap(({ report }) => report?.pipelines.find(({ name }) => name === own.name) ?? []);
  return { ...own, work: workOf([own, ...same], others) };
}

/**
 * Adds up the work of all processes. A frozen process drops out of the list of processes a while before it loses its partitions. So we
 * count partitions to find out whether some work is missing from the sum. That is not possible if a process reports no `partitions`,
 * as when it has the topic in its own memory.
 */
function workOf(flows: readonly PipelineStatus[], processes: readonly ProcessStatus[]): WorkStatus {
  const work = sumWork(flows.map((flow) => flow.work));
  const shares = flows.flatMap(({ partitions }) => partitions ?? []);
  const uncountedPartitions =
    shares.length === flows.length
      ? Math.max(...shares.map(({ all }) => all)) - shares.reduce((sum, { own }) => sum + own, 0)
      : silentIn(processes).length;
  return uncountedPartitions > 0 ? { ...work, uncountedPartitions } : work;
}

function uncountedLines(name: string, { uncountedPartitions: count }: WorkStatus, processes: readonly ProcessStatus[]) {
  if (count === undefined) return [];
  const silent = silentIn(processes);
  const cause = silent.length > 0 ? `no response from ${silent.join(', ')}` : 'no process runs them at the moment';
  return [`${name}: its counts lack ${count} of its partitions: ${cause}`];
}

function silentIn(processes: readonly ProcessStatus[]): readonly string[] {
  return processes.flatMap(({ name, report }) => (report === null ? name : []));
}

/** The time per call of its events or its tasks, whichever is longer. The instant calls between steps would dilute a common mean. */
export function callMsOf({ handlerMs, tasks }: PipelineStatus): number | null {
  return largest([handlerMs, tasks?.callMs ?? null]);
}

export function sumCounts(flows: readonly PipelineStatus[]): Pick<PipelineStatus, (typeof COUNTS)[number]> {
  const counts = COUNTS.map((key) => [key, flows.reduce((sum, flow) => sum + flow[key], 0)]);
  return Object.fromEntries(counts);
}

/** What explains a wait or a count, although nobody has to act on it. Everything else is a finding. */
export function noteLines(flow: PipelineStatus, where = ''): readonly string[] {
  const { name, stall, lateTimers, failedKeys = 0, tenants = [], partitionProblem, tasks, limiters = [], signs } = flow;
  const lines = lateTimers ? [`${name}${where}: ${lateTimers.detail}`] : [];
  const ofTasks = tasksNote(flow);
  if (ofTasks !== null) lines.push(`${name}${where}: ${ofTasks}`);
  if (tasks?.lastRetry) lines.push(`${name}${where}: ${tasks.lastRetry.detail}`);
  for (const tenant of tenants.slice(0, TENANTS_MAX)) lines.push(`${name}${where}: ${describeTenant(tenant)}`);
  if (partitionProblem !== undefined) lines.push(`${name}${where}: ${partitionProblem}`);
  for (const { detail } of limiters) if (detail !== null) lines.push(`${name}${where}: ${detail}`);
  if (failedKeys > 0 && signs?.runNoun === undefined)
    lines.push(`${name}${where}: ${failedKeys === 1 ? '1 key has' : `${failedKeys} keys have`} the status failed`);
  if (stall?.cause === 'slots-busy') lines.push(`${name}${where}: ${stall.detail} (slots-busy)`);
  return lines;
}

function tasksNote({ tasks, signs }: PipelineStatus): string | null {
  if (tasks === undefined) return null;
  // A queue's counts are in its table.
  if (signs?.runNoun) return tasks.reason && `waiting ${signs.runNoun === 'job' ? 'jobs' : 'steps'}: ${tasks.reason}`;
  if (tasks.running + tasks.waiting + tasks.ended + tasks.failed + (tasks.requests ?? 0) === 0) return null;
  const requests = tasks.requests === undefined ? '' : `${tasks.requests} open requests, `;
  const waiting = `${tasks.waiting + tasks.ended} waiting${tasks.reason === null ? '' : `: ${tasks.reason}`}`;
  return `tasks: ${tasks.running} running, ${tasks.failed} failed, ${requests}${waiting}`;
}

/** A line such as `clicks: its operators discarded 7 events: 6 lines, 1 too-early`, and one for events without a row, if any. */
export function discardLines(
  name: string,
  flows: readonly Pick<PipelineStatus, 'discarded' | 'withoutRow'>[],
): readonly string[] {
  const withoutRow = flows.reduce((sum, flow) => sum + (flow.withoutRow ?? 0), 0);
  const ofLookup = withoutRow === 0 ? [] : [`${name}: lookup found no row for ${withoutRow} of its events`];
  const counts = new Map<string, number>();
  for (const [cause, count] of flows.flatMap(({ discarded = {} }) => Object.entries(discarded))) {
    counts.set(cause, (counts.get(cause) ?? 0) + count);
  }
  const total = [...counts.values()].reduce((sum, count) => sum + count, 0);
  const causes = [...counts].map(([cause, count]) => `${count} ${cause}`).join(', ');
  return total === 0
    ? ofLookup
    : [`${name}: its operators discarded ${total} ${total === 1 ? 'event' : 'events'}: ${causes}`, ...ofLookup];
}

/** The number of events that a pipeline still has to handle: each process reports that of its own partitions. Null: unknown. */
export function combineLags(processes: readonly ProcessStatus[], pipeline: string): number | null {
  const lags = processes.flatMap(({ report }) => report?.lags[pipeline] ?? []);
  return lags.length === 0 ? null : lags.reduce((sum, lag) => sum + lag, 0);
}

function largest(values: readonly (number | null)[]): number | null {
  const known = values.flatMap((value) => value ?? []);
  return known.length === 0 ? null : Math.max(...known);
}

function unique(texts: readonly string[]): string {
  return [...new Set(texts)].join(', ');
}
