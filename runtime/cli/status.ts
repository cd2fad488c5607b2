/** `threadkeeper status` and `threadkeeper debug`: print the state of a running process, or inject faults into it. */

import { partText } from '../../core/events/disk/disk-text.ts';
import { textOfMismatch } from '../../core/events/plan/mismatches.ts';
import { epochOf, toZxid, type Zxid } from '../../core/kit/zxid.ts';
import type { RuntimeStatus } from '../app/assembly/runtime.ts';
import { describeConnection } from '../app/services/ensemble/connection.ts';
import {
  type CombinedFlow,
  callMsOf,
  combineFlows,
  discardLines,
  stallLines,
} from '../app/services/health/combined-flows.ts';
import type { ProcessStatus } from '../app/services/health/process-reports.ts';
import { lossAdvice } from '../events/shared/loss-advice.ts';
import { describeInvalid } from '../events/shared/znode-values.ts';
import { describeStuck } from '../events/topics/consume/stuck-groups.ts';
import type { MemoryStatus, PipelineStatus } from '../pipelines/base/pipeline-status.ts';
import { type AskFlags, printAnswer } from './base/asking.ts';
import { formatTable } from './base/printing.ts';
import { mebibytes } from './base/progress.ts';

type Replica = number | 'leader';
type DebugFlags = Pick<AskFlags, 'clientPort'>;

export async function printStatus(flags: AskFlags): Promise<number> {
  return await printAnswer(flags, { name: 'status' }, formatStatus);
}

export async function killReplica(replica: Replica, { clientPort }: DebugFlags): Promise<number> {
  const request = { name: 'kill', params: { replica } } as const;
  return await printAnswer({ clientPort, json: false }, request, (killed) => `killed replica ${killed}`);
}

export async function freezeReplica(replica: Replica, ms: number, { clientPort }: DebugFlags): Promise<number> {
  const request = { name: 'freeze', params: { replica, ms } } as const;
  return await printAnswer({ clientPort, json: false }, request, () => `replica ${replica} was frozen for ${ms} ms`);
}

const PORT_COLUMNS = [
  { key: 'kafkaPort', head: 'kafka' },
  { key: 'adminPort', head: 'admin' },
  { key: 'metricsPort', head: 'metrics' },
] as const;

export function formatStatus(status: RuntimeStatus): string {
  const { connection, replicas, pipelines, processes = [], plugins, damaged = [], leftBehind = [] } = status;
  const parts = [
    connection === undefined ? formatReplicas(replicas) : describeConnection(connection),
    ...(processes.length === 0
      ? formatFlows(pipelines.pipelines.map(alone))
      : [...formatProcesses(processes), ...formatFlows(combineFlows(processes))]),
    ...formatMemory(pipelines.memory),
    ...pipelines.topics.flatMap(({ name, registryProblem }) =>
      registryProblem === undefined ? [] : `topic ${name} waits for its schema registry: ${registryProblem}`,
    ),
    ...pipelines.topics.flatMap(({ name, writeProblem }) =>
      writeProblem === undefined ? [] : `topic ${name} cannot be written: ${writeProblem}`,
    ),
    ...pipelines.topics.flatMap(({ name, dropped }) =>
      dropped === 0 ? [] : `topic ${name} has dropped ${dropped} duplicate events (dedupeMs)`,
    ),
    ...formatDisk(status),
    ...formatBackup(status),
    ...formatDamage(damaged),
    ...(status.awaitsWorker ? ['', 'no process runs the pipelines: events are stored until a worker joins'] : []),
    ...(status.invalidZnodes === undefined ? [] : ['', ...status.invalidZnodes.map(describeInvalid)]),
    ...(status.stuckGroups === undefined ? [] : ['', ...status.stuckGroups.map(describeStuck)]),
    ...(leftBehind.length === 0 ? [] : ['', ...leftBehind.map(textOfMismatch)]),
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
  return parts.join('\n');
}

function formatReplicas(replicas: RuntimeStatus['replicas']): string {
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
    ];
  });
  const heads = ['replica', 'role', 'port', ...portColumns.map(({ head }) => head), 'zxid', 'lag'];
  return formatTable([...heads, 'znodes', 'sessions', 'connections', 'watches'], rows);
}

function formatDisk({ disk }: RuntimeStatus): readonly string[] {
  return disk?.problem == null ? [] : ['', disk.problem, ...disk.largest.map((part) => `  ${partText(part)}`)];
}

function formatBackup({ backup }: RuntimeStatus): readonly string[] {
  if (backup === undefined) return [];
  const { to, safeAtMs, ageMs, problem, waitingCalls = 0 } = backup;
  const newest =
    safeAtMs === null
      ? 'no safe moment yet'
      : `the newest safe moment is ${formatDuration(ageMs)} old (${new Date(safeAtMs).toISOString()})`;
  const waiting = waitingCalls === 0 ? '' : `; calls that wait for it: ${waitingCalls}`;
  return [
    '',
    `backup in ${to}: ${newest}${waiting}`,
    ...(problem === null ? [] : [`the backup is failing: ${problem}`]),
  ];
}

function formatDamage(damaged: NonNullable<RuntimeStatus['damaged']>): readonly string[] {
  const lines = damaged.flatMap(({ topic, partition, stoppedFor, losses }) => [
    ...(stoppedFor === null ? [] : [`${topic}/${partition} is stopped: ${stoppedFor}`]),
    ...losses.map(({ message }) => `${topic}/${partition} is damaged: ${message}`),
    ...(losses.length === 0 ? [] : [`  ${lossAdvice(topic)}`]),
  ]);
  return lines.length === 0 ? [] : ['', ...lines];
}

function formatProcesses(processes: readonly ProcessStatus[]): readonly string[] {
  const heads = ['process', 'address', 'version', 'pid', 'since', 'configuration'];
  const rows = processes.map(({ name, address, version, pid, startedAt, report }) => {
    const config = report === null ? 'does not answer' : String(report.config.number || '-');
    return [name, address, version, String(pid), startedAt.replace(/\.\d+Z$/, 'Z'), config];
  });
  const troubles = processes.flatMap(({ name, report }) =>
    report === null || report.config.problem === null ? [] : `${name}: ${report.config.problem}`,
  );
  return ['', formatTable(heads, rows), ...troubles];
}

/** The status of a pipeline that runs only in this process. */
function alone(pipeline: PipelineStatus): CombinedFlow {
  const { name, generator, generatorProblem } = pipeline;
  const problem = `${name}: its generator is ${generator}: ${generatorProblem}`;
  return {
    ...pipeline,
    handlerMs: callMsOf(pipeline),
    problems: [
      ...(generatorProblem === null ? [] : [problem]),
      ...stallLines(pipeline),
      ...discardLines(name, [pipeline]),
    ],
  };
}

const FLOW_KEYS = [
  ...(['name', 'topic', 'state', 'generator'] as const),
  ...(['generated', 'handled', 'inFlight', 'retried', 'parked', 'delayed', 'deadLetters'] as const),
];
/** `in flight` for `inFlight`. */
const FLOW_HEADS = ['pipeline', ...FLOW_KEYS.slice(1).map((key) => key.replace(/[A-Z]/, ' $&').toLowerCase())];

function formatMemory(memory: MemoryStatus | undefined): readonly string[] {
  if (memory === undefined) return [];
  const [budget, cached, work] = [memory.budgetBytes, memory.cachedBytes, memory.workBytes].map(mebibytes);
  return [
    `memory: caches give way (${memory.evictions} evictions). On the main thread, they have ${cached} MiB and work has ${work} MiB, of a budget of ${budget} MiB`,
  ];
}

function formatFlows(pipelines: readonly CombinedFlow[]): readonly string[] {
  const flows = pipelines.map((pipeline) => FLOW_KEYS.map((key) => String(pipeline[key])));
  const troubles = pipelines.flatMap(({ problems }) => problems);
  return flows.length === 0
    ? []
    : ['', formatTable(FLOW_HEADS, flows), ...formatWork(pipelines), ...formatCalls(pipelines), ...troubles];
}

/** Events and tasks alike. A process of an older release reports none. */
function formatWork(pipelines: readonly CombinedFlow[]): readonly string[] {
  const counts = ['waiting', 'delayed', 'running', 'failed'] as const;
  const rows = pipelines
    .filter(({ slots, work }) => slots > 0 && work !== undefined)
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

function formatDuration(ms: number | null): string {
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
