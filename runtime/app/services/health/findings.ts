/**
 * The one verdict on health: a pure function from the status to its findings. `status`, the page, the gauge, `/readyz` and the log all
 * show its result. core/kit/findings/kinds.ts has each code's level and advice.
 */

import { partText } from '../../../../core/events/disk/disk-text.ts';
import type { Mismatch } from '../../../../core/events/plan/mismatches.ts';
import { findingsOfTables } from '../../../../core/events/tables/status.ts';
import {
  countText,
  type Finding,
  finding,
  type JudgedFinding,
  shownFinding,
  spanText,
  worstFirst,
} from '../../../../core/kit/findings/finding.ts';
import type { BackupStatus, DamagedPartition, DiskStatus } from '../../../ensemble/replicas.ts';
import { lossAdvice } from '../../../events/shared/loss-advice.ts';
import { describeInvalid } from '../../../events/shared/znode-values.ts';
import type { ThreadDeath } from '../../../kit/plugin-phases.ts';
import { RECENT_FAILURES } from '../../../pipelines/base/pipeline-status.ts';
import { describeConnection } from '../ensemble/connection.ts';
import { judgePipeline } from './pipeline-findings.ts';
import { CRASH_LOOP, type Crash, type ProcessReport } from './process-reports.ts';
import { type GroupFacts, ofGroups } from './progress-findings.ts';
import type { RuntimeStatus } from './runtime-status.ts';

export interface HealthFacts extends Omit<RuntimeStatus, 'replicas' | 'findings'>, GroupFacts {
  /** Absent unless the replicas run in this process. */
  readonly quorum?: {
    readonly serving: number;
    readonly total: number;
    /** The ids of those that hang. The others go on reporting that they serve, for up to a minute. */
    readonly hanging?: readonly number[];
    readonly lacksMajority?: boolean;
  };
  readonly crashes?: readonly Crash[] | undefined;
  /** With an external ensemble: pipelines have run there, and no process runs any now. */
  readonly lacksWorker?: boolean;
  /** Without `processes`: why this process does not have the latest configuration. */
  readonly configProblem?: string | null;
  /** That of this process, with `ownThread`. */
  readonly threadDeath?: ThreadDeath | undefined;
}

/** The worst first. Empty: all is well. */
export function findingsOf(facts: HealthFacts): readonly Finding[] {
  return judge(facts).map(shownFinding);
}

/** The same findings, with what the alerts need. */
export function judge(facts: HealthFacts): readonly JudgedFinding[] {
  const { damaged = [], leftBehind = [], invalidZnodes = [] } = facts;
  return worstFirst([
    ...ofEnsemble(facts),
    ...ofProcesses(facts),
    ...ofDisk(facts.disk),
    ...ofBackup(facts.backup),
    ...damaged.flatMap((partition) => [...ofDamage(partition, facts)]),
    ...leftBehind.map(ofMismatch),
    ...invalidZnodes.map((znode) => finding('invalid-znode', describeInvalid(znode))),
    ...ofGroups(facts),
    ...(facts.tables === undefined ? [] : findingsOfTables(facts)),
  ]);
}

function* ofEnsemble({ connection, quorum }: HealthFacts): Iterable<Finding> {
  if (connection?.server === null) yield finding('not-connected', `the process ${describeConnection(connection)}`);
  if (quorum === undefined) return;
  const { serving, total, hanging = [], lacksMajority } = quorum;
  const cause = hanging.map((id) => `; replica ${id} hangs`).join('');
  if (serving === 0 || lacksMajority)
    yield finding('no-quorum', `no replica is serving, so nothing can be committed${cause}`);
  else if (serving < total) yield finding('replica-down', `${serving} of ${total} replicas are serving${cause}`);
}

/** Each process is judged by its own partitions, as its metrics are. */
function* ofProcesses(facts: HealthFacts): Iterable<JudgedFinding> {
  const { processes = [], pipelines, plugins, awaitsWorker, lacksWorker, configProblem, threadDeath, crashes } = facts;
  if (configProblem) yield finding('old-configuration', configProblem);
  if (awaitsWorker || lacksWorker)
    yield finding('no-worker', 'no process runs the pipelines, so new work is stored until a worker joins');
  const isAlone = processes.length <= 1;
  if (isAlone)
    yield* ofReport({ ...pipelines, plugins, threadDeath: processes[0]?.report?.threadDeath ?? threadDeath, crashes });
  for (const { name, version } of processes.filter(({ isOutdated }) => isOutdated))
    yield finding(
      'old-release',
      `process ${name} runs Threadkeeper ${version}, and holds up the partitions that it gets`,
    );
  for (const { name, report } of processes) {
    if (report === null) yield finding('process-silent', `process ${name} does not respond`);
    else if (report.config.problem !== null) yield finding('old-configuration', `${name}: ${report.config.problem}`);
    if (report === null || isAlone) continue;
    for (const one of ofReport(report)) yield { ...one, detail: `in process ${name}, ${one.detail}` };
  }
}

function* ofReport({
  pipelines,
  topics,
  plugins = [],
  threadDeath,
  crashes = [],
}: Pick<ProcessReport, 'pipelines' | 'topics' | 'plugins' | 'threadDeath' | 'crashes'>): Iterable<JudgedFinding> {
  yield* ofCrashes(crashes, threadDeath);
  yield* pipelines.flatMap(judgePipeline);
  for (const { name, registryProblem, writeProblem } of topics) {
    if (writeProblem !== undefined)
      yield finding('topic-unwritable', `topic ${name} cannot be written: ${writeProblem}`);
    if (registryProblem !== undefined)
      yield finding('no-schema', `topic ${name} waits for its schema registry: ${registryProblem}`);
  }
  for (const { plugin, state, detail = state } of plugins)
    if (state === 'failing' || state === 'degraded') yield finding(`plugin-${state}`, `${plugin}: ${detail}`);
}

function* ofCrashes(crashes: readonly Crash[], threadDeath: ThreadDeath | undefined): Iterable<JudgedFinding> {
  const death = threadDeath !== undefined && threadDeath.agoMs < RECENT_FAILURES.ms ? threadDeath : null;
  // A new thread has taken over. If that goes on, it is a crash loop.
  if (death !== null)
    yield {
      ...finding('thread-died', `the app's thread died ${spanText(death.agoMs)} ago: ${death.cause}`),
      isQuiet: true,
    };
  const recent = crashes.filter(({ agoMs }) => agoMs < CRASH_LOOP.ms);
  if (recent.length < CRASH_LOOP.starts) return;
  const starts = `has started after a crash ${recent.length} times in the last ${spanText(CRASH_LOOP.ms)}`;
  const running = recent.at(-1)?.running.join(', ') || 'no call';
  yield finding(
    'crash-loop',
    `${death === null ? 'the worker' : "the app's thread"} ${starts}. Running before the last crash: ${running}`,
  );
}

function* ofDisk(disk: DiskStatus | undefined): Iterable<Finding> {
  if (disk?.problem == null) return;
  const found = finding(disk.state === 'full' ? 'disk-full' : 'disk-low', disk.problem);
  yield { ...found, advice: [found.advice, ...disk.largest.map((part) => sentence(partText(part)))].join(' ') };
}

function* ofBackup(backup: BackupStatus | undefined): Iterable<Finding> {
  if (backup === undefined) return;
  const { safeAtMs, ageMs, waitingCalls, problem, isLate } = backup;
  const lost = safeAtMs === null ? 'everything' : `the last ${spanText(ageMs)}`;
  const effect =
    waitingCalls === undefined ? `a lost disk would lose ${lost}` : `it holds up ${countText(waitingCalls, 'call')}`;
  if (problem !== null) yield finding('backup-failing', `the backup is failing, so ${effect}: ${problem}`);
  else if (isLate) yield finding('backup-late', `the backup is late, so ${effect}`);
}

function* ofDamage(
  { topic, partition, stoppedFor, losses, stateProblem }: DamagedPartition,
  { pipelines }: HealthFacts,
): Iterable<Finding> {
  const name = `${topic}/${partition}`;
  if (stateProblem !== undefined) yield finding('state-damaged', `state in ${name}: ${stateProblem}`);
  for (const { message } of losses)
    yield { ...finding('records-lost', `${name} is damaged: ${message}`), advice: sentence(lossAdvice(topic)) };
  if (stoppedFor === null) return;
  const detail = `${name} is stopped: ${stoppedFor}`;
  const users = pipelines.pipelines.filter((one) => one.topic === topic);
  if (users.length === 0) yield finding('partition-stopped', detail);
  for (const user of users) yield finding('partition-stopped', detail, user.name);
}

function ofMismatch({ hasWaitingWork, pipeline, problem, fix }: Mismatch): Finding {
  return { ...finding(hasWaitingWork ? 'no-handler' : 'left-behind', problem, pipeline), advice: sentence(fix) };
}

function sentence(text: string): string {
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}.`;
}
