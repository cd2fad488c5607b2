/** The full text of `threadkeeper status`. Scripts read it, so its lines stay as they are. status-summary.ts shortens it for a terminal. */

import { type Finding, problemText } from '../../core/kit/findings/finding.ts';
import { type Notice, noticeText } from '../../core/kit/findings/notice.ts';
import { epochOf, toZxid, type Zxid } from '../../core/kit/zxid.ts';
import type { RuntimeStatus } from '../app/assembly/runtime.ts';
import { describeConnection } from '../app/services/ensemble/connection.ts';
import {
  type CombinedFlow,
  callMsOf,
  combineFlows,
  discardLines,
  noteLines,
  type Queue,
  queueOf,
} from '../app/services/health/combined-flows.ts';
import type { ProcessStatus } from '../app/services/health/process-reports.ts';
import { combineStreams, type Stream } from '../app/services/health/stream-flows.ts';
import type { MemoryStatus, PipelineStatus, TopicStatus } from '../pipelines/base/pipeline-status.ts';
import { formatTable } from './base/printing.ts';
import { mebibytes } from './base/progress.ts';
import { formatStream } from './status-streams.ts';
import { formatSqlTables, formatStatements } from './status-tables.ts';

const PORT_COLUMNS = [
  { key: 'kafkaPort', head: 'kafka' },
  { key: 'adminPort', head: 'admin' },
  { key: 'metricsPort', head: 'metrics' },
] as const;

export type FullStatus = ReturnType<typeof fullStatus>;

/** Fills in the members that the public type leaves optional. */
export function fullStatus(sent: RuntimeStatus) {
  const { version = '-', findings = [], processes = [] } = sent;
  return { ...sent, version, findings, processes };
}

export function formatStatus(sent: RuntimeStatus): string {
  const status = fullStatus(sent);
  const { connection, pipelines, processes, plugins } = status;
  const parts = [
    ...(processes.length === 0 ? [] : formatProcesses(processes)),
    ...formatFlows(flowsOf(status)),
    ...formatMemory(pipelines.memory),
    ...formatDuplicates(pipelines.topics),
    ...[...formatSqlTables(sent), ...formatStatements(sent)].flatMap((table) => ['', table]),
    '',
    connection === undefined ? formatReplicas(status) : describeConnection(connection),
    ...formatBackup(status),
    ...(plugins.length === 0
      ? []
      : [
          '',
          formatTable(
            ['plugin', 'health', ''],
            plugins.map(({ plugin, state, detail }) => [plugin, state, detail ?? '']),
          ),
        ]),
  ];
  return [...formatHealth(status), ...withoutFindings(parts, status)].join('\n');
}

/** The verdict, the findings and the notices. */
export function formatHealth({ findings, notices }: FullStatus): readonly string[] {
  const listed = findings.length === 0 ? [] : ['', 'findings:', ...findings.map(formatFinding)];
  return [formatVerdict(findings), ...listed, ...formatNotices(notices)];
}

/** Leaves out the lines that a finding has already said. */
export function withoutFindings(lines: readonly string[], { findings }: FullStatus): readonly string[] {
  const problems = new Set(findings.map(problemText));
  return lines.filter((line) => !problems.has(line));
}

export function flowsOf({ pipelines, processes }: FullStatus): readonly Flow[] {
  return processes.length === 0 ? pipelines.pipelines.map(alone) : inAll(processes);
}

export function formatDuplicates(topics: readonly TopicStatus[]): readonly string[] {
  return topics.flatMap(({ name, dropped }) =>
    dropped === 0 ? [] : `topic ${name} has dropped ${dropped} duplicate events (dedupeMs)`,
  );
}

/** In the words of the web page. */
function formatVerdict(findings: readonly Finding[]): string {
  if (findings.length === 0) return 'healthy';
  const verdict = findings.some(({ level }) => level === 'bad') ? 'unhealthy' : 'needs attention';
  return `${verdict} (${findings.length} ${findings.length === 1 ? 'finding' : 'findings'})`;
}

export function formatFinding(found: Finding): string {
  return `${problemText(found)}\n  [${found.level}: ${found.code}] ${found.advice}`;
}

function formatNotices(notices: readonly Notice[] = []): readonly string[] {
  const lines = notices.map((one) => `${noticeText(one)}\n  [${one.code}] ${one.advice}`);
  return lines.length === 0 ? [] : ['', 'notices (these may be meant):', ...lines];
}

function formatReplicas({ replicas, version }: FullStatus): string {
  // Only the kinds of ports that are open have a column.
  const portColumns = PORT_COLUMNS.filter(({ key }) => replicas.some((replica) => replica[key] !== null));
  const newest = toZxid(Math.max(...replicas.map(({ zxid }) => Number(zxid))));
  const rows = replicas.map((replica) => {
    const { id, role, zxid, znodeCount, sessionCount, connectionCount, watchCount } = replica;
    return [
      String(id),
      role.active ? role.state : `${role.state} (not serving)`,
      formatPorts(replica),
      ...portColumns.map(({ key }) => String(replica[key] ?? '-')),
      zxid,
      formatLag(newest, toZxid(Number(zxid))),
      ...[znodeCount, sessionCount, connectionCount, watchCount].map(String),
      version,
    ];
  });
  const heads = ['replica', 'role', 'port', ...portColumns.map(({ head }) => head), 'zxid', 'lag'];
  return formatTable([...heads, 'znodes', 'sessions', 'connections', 'watches', 'version'], rows);
}

export function formatBackup({ backup }: RuntimeStatus): readonly string[] {
  if (backup === undefined) return [];
  const { to, safeAtMs, ageMs, waitingCalls = 0 } = backup;
  const newest =
    safeAtMs === null
      ? 'no safe moment yet'
      : `the newest safe moment is ${formatDuration(ageMs)} old (${new Date(safeAtMs).toISOString()})`;
  const waiting = waitingCalls === 0 ? '' : `; calls that wait for it: ${waitingCalls}`;
  return ['', `backup in ${to}: ${newest}${waiting}`];
}

function formatProcesses(processes: readonly ProcessStatus[]): readonly string[] {
  const heads = ['process', 'address', 'version', 'pid', 'since', 'configuration'];
  const rows = processes.map(({ name, address, version, pid, startedAt, report }) => {
    const config = report === null ? 'does not answer' : String(report.config.number || '-');
    return [name, address, version, String(pid), startedAt.replace(/\.\d+Z$/, 'Z'), config];
  });
  return ['', formatTable(heads, rows)];
}

export type Flow = CombinedFlow & Stream;

function inAll(processes: readonly ProcessStatus[]): readonly Flow[] {
  const all = processes.flatMap(({ report }) => report?.pipelines ?? []);
  return combineFlows(processes).map((flow) => ({
    ...flow,
    ...combineStreams(all.filter(({ name }) => name === flow.name)),
  }));
}

/** The status of a pipeline that runs only in this process. */
function alone(pipeline: PipelineStatus): Flow {
  const notes = [...noteLines(pipeline), ...discardLines(pipeline.name, [pipeline])];
  return { ...pipeline, handlerMs: callMsOf(pipeline), queue: queueOf([pipeline]), notes };
}

const FLOW_KEYS = [
  ...(['name', 'topic', 'state', 'generator'] as const),
  ...(['generated', 'handled', 'inFlight', 'retried', 'parked', 'delayed', 'deadLetters'] as const),
];
/** `in flight` for `inFlight`. */
const FLOW_HEADS = ['pipeline', ...FLOW_KEYS.slice(1).map((key) => key.replace(/[A-Z]/, ' $&').toLowerCase())];

export function formatMemory(memory: MemoryStatus | undefined): readonly string[] {
  if (memory === undefined) return [];
  const [budget, cached, work] = [memory.budgetBytes, memory.cachedBytes, memory.workBytes].map(mebibytes);
  return [
    `memory: caches give way (${memory.evictions} evictions). On the main thread, they have ${cached} MiB and work has ${work} MiB, of a budget of ${budget} MiB`,
  ];
}

export function formatFlows(pipelines: readonly Flow[]): readonly string[] {
  const flows = pipelines.map((pipeline) => FLOW_KEYS.map((key) => String(pipeline[key])));
  const notes = pipelines.flatMap(({ notes }) => notes);
  if (flows.length === 0) return [];
  const handlers = pipelines.filter(({ queue }) => queue === undefined);
  const queues = [...formatQueues(pipelines, 'job'), ...formatQueues(pipelines, 'run')];
  const tables = [formatTable(FLOW_HEADS, flows), ...formatWork(handlers), ...formatCalls(handlers)];
  return [...queues, '', ...tables, ...notes, ...pipelines.flatMap(formatStream)];
}

const QUEUE_HEADS = {
  job: ['jobs of', 'state', 'running', 'waiting', 'delayed', 'held', 'failed'],
  run: ['steps of', 'state', 'running', 'waiting', 'delayed', 'held runs', 'failed runs'],
};

function formatQueues(pipelines: readonly CombinedFlow[], noun: Queue['noun']): readonly string[] {
  const rows: string[][] = [];
  for (const { name, state, slots, work, queue } of pipelines) {
    if (queue?.noun !== noun) continue;
    const counts = [work.waiting, work.delayed, queue.held, queue.failed].map(String);
    const times = [work.oldestWaitingMs, queue.attemptMs].map(formatDuration);
    rows.push([name, queue.isPaused ? 'paused' : state, `${queue.running} of ${slots}`, ...counts, ...times]);
  }
  return rows.length === 0 ? [] : ['', formatTable([...QUEUE_HEADS[noun], 'longest wait', 'per attempt'], rows)];
}

/** Events and tasks alike. */
function formatWork(pipelines: readonly CombinedFlow[]): readonly string[] {
  const counts = ['waiting', 'delayed', 'running', 'failed'] as const;
  const rows = pipelines
    .filter(({ slots, work }) => slots > 0 || work.waiting > 0)
    .map(({ name, work }) => [
      name,
      ...counts.map((count) => String(work[count])),
      formatDuration(work.oldestWaitingMs),
    ]);
  return rows.length === 0 ? [] : ['', formatTable(['work of', ...counts, 'longest wait'], rows)];
}

const CALL_HEADS = ['pipeline', 'running', 'retrying', 'stored', 'keys', 'timers', 'oldest', 'calls', 'per call'];

/** What the handlers are doing. A pipeline that only generates has no row. */
function formatCalls(pipelines: readonly CombinedFlow[]): readonly string[] {
  const rows = pipelines
    .filter(({ slots }) => slots > 0)
    .map(({ name, running, slots, retrying, stored, keys, timers, oldestMs, calls, handlerMs }) => [
      name,
      `${running} of ${slots}`,
      ...[retrying, stored, keys, timers].map(String),
      formatDuration(oldestMs),
      String(calls),
      formatDuration(handlerMs),
    ]);
  return rows.length === 0 ? [] : ['', formatTable(CALL_HEADS, rows)];
}

export function formatDuration(ms: number | null): string {
  if (ms === null) return '-';
  if (ms < 1000) return `${ms < 10 ? ms.toFixed(2) : Math.round(ms)} ms`;
  return ms < 120_000 ? `${(ms / 1000).toFixed(1)} s` : `${Math.round(ms / 60_000)} min`;
}

function formatPorts({ clientPort, secureClientPort }: RuntimeStatus['replicas'][number]): string {
  return `${clientPort ?? '-'}${secureClientPort === null ? '' : `, ${secureClientPort} (TLS)`}`;
}

/** The number of txns behind the newest; unknown if the epochs differ. */
function formatLag(newest: Zxid, zxid: Zxid): string {
  return epochOf(newest) === epochOf(zxid) ? String(newest - zxid) : '-';
}
