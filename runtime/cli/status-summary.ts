/**
 * `threadkeeper status` in a terminal: the verdict, the findings and notices, a line for each pipeline, and one for the replicas.
 * It leaves out zeros, but nothing that holds up or drops an event. Long texts are wrapped, and never cut.
 */

import { countText } from '../../core/kit/findings/finding.ts';
import { describeConnection } from '../app/services/ensemble/connection.ts';
import type { RuntimeStatus } from '../app/services/health/runtime-status.ts';
import { formatTable, printable } from './base/printing.ts';
import { wrapped } from './base/wrapping.ts';
import {
  type Flow,
  type FullStatus,
  flowsOf,
  formatBackup,
  formatDuplicates,
  formatDuration,
  formatHealth,
  formatMemory,
  fullStatus,
  withoutFindings,
} from './status.ts';
import { formatSqlTables } from './status-tables.ts';

/** Beyond this, only pipelines that have something to report get a row. */
const ROWS_MAX = 20;
/** A longer name gets a line of its own, so that it does not push all counts off the screen. */
const NAME_MAX = 28;
/** In a healthy pipeline, events wait for a moment too. */
const LONG_WAIT_MS = 1000;
const HEADS = ['pipeline', 'state', 'handled', 'waiting', 'running', 'failed'];

export function formatSummary(sent: RuntimeStatus, width: number): string {
  const status = fullStatus(sent);
  const { connection, pipelines } = status;
  const flows = flowsOf(status);
  const notes = [...flows.flatMap(notesOf), ...formatMemory(pipelines.memory), ...formatDuplicates(pipelines.topics)];
  const ofProcess = [
    connection === undefined ? formatReplicas(status) : describeConnection(connection),
    ...formatProcesses(status),
    ...formatBackup(status).filter((line) => line !== ''),
    ...(flows.length === 0 ? [] : ['handled events are counted since the start']),
    `for details: threadkeeper status ${flows.length === 0 ? '' : 'NAME, or status '}--all`,
  ];
  const wrap = (text: string): string => wrapped(text, width);
  const paragraphs = [
    formatHealth(status).map(wrap),
    formatRows(flows, status, width),
    formatSqlTables(sent),
    withoutFindings(notes, status).map(printable).map(wrap),
    ofProcess.map(wrap),
  ];
  return paragraphs.flatMap((lines) => (lines.length === 0 ? [] : lines.join('\n'))).join('\n\n');
}

function formatRows(flows: readonly Flow[], status: FullStatus, width: number): readonly string[] {
  if (flows.length === 0) return [];
  const shown = chosen(flows, status);
  const [heads = '', ...rows] = formatTable(HEADS, shown.map(cellsOf)).split('\n');
  const remarksAt = Math.max(heads.length, ...rows.map((row) => row.length)) + 2;
  const lines = shown.flatMap((flow, at) => {
    const [row = '', remarks] = [rows[at], remarksOf(flow).join(', ')];
    const whole = `${row.padEnd(remarksAt)}${remarks}`.trimEnd();
    return [
      ...(flow.name.length > NAME_MAX ? [flow.name] : []),
      ...(whole.length <= width || remarks === '' ? [whole] : [row, wrapped(`  ${remarks}`, width)]),
    ];
  });
  const more = flows.length - shown.length;
  return [heads, ...lines, ...(more === 0 ? [] : [`and ${more} more, in which nothing waits or has failed`])];
}

function chosen(flows: readonly Flow[], { findings, notices = [] }: FullStatus): readonly Flow[] {
  const named = new Set([...findings, ...notices].map(({ pipeline }) => pipeline));
  const isQuiet = (flow: Flow): boolean =>
    !named.has(flow.name) &&
    stateOf(flow) === 'running' &&
    flow.work.waiting + failedOf(flow) + obstaclesOf(flow).length + notesOf(flow).length === 0;
  const quiet = flows.filter(isQuiet);
  const room = Math.max(0, ROWS_MAX - (flows.length - quiet.length));
  const omitted = new Set(quiet.slice(room));
  return flows.filter((flow) => !omitted.has(flow));
}

function cellsOf(flow: Flow): readonly string[] {
  const { name, handled, work, queue } = flow;
  const counts = [work.waiting, queue?.running ?? work.running, failedOf(flow)];
  return [name.length > NAME_MAX ? '' : name, stateOf(flow), String(handled), ...counts.map(String)];
}

function stateOf({ state, queue }: Flow): string {
  return queue?.isPaused ? 'paused' : state;
}

function failedOf({ work, queue }: Flow): number {
  return queue?.failed ?? work.failed;
}

function remarksOf(flow: Flow): readonly string[] {
  const { generator, generated, steps = [] } = flow;
  // A stream's merge is its generator, but only passes on the events of its inputs.
  const isMerged = steps.some(({ kind, topic }) => kind === 'from' && topic !== flow.topic);
  return [...(generator === 'no generator' || isMerged ? [] : [`${generated} generated`]), ...obstaclesOf(flow)];
}

/** The counts of the full tables that are usually 0. */
function obstaclesOf({ generator, work, queue, retrying, parked, deadLetters }: Flow): readonly string[] {
  const counts = { delayed: work.delayed, retrying, parked, held: queue?.held ?? 0 };
  // With several processes, it is such as `running in web-1`.
  const isGeneratorFine = /^(no generator|running( in [^,]+)?)$/.test(generator);
  return [
    ...(isGeneratorFine ? [] : [`generator ${generator}`]),
    ...((work.oldestWaitingMs ?? 0) < LONG_WAIT_MS ? [] : [`longest wait ${formatDuration(work.oldestWaitingMs)}`]),
    ...Object.entries(counts).flatMap(([what, count]) => (count === 0 ? [] : `${count} ${what}`)),
    // A queue's column counts failed runs.
    ...(deadLetters > 0 && queue ? [countText(deadLetters, 'dead letter')] : []),
  ];
}

/** To wait for later events is what a window does, so that is no note. */
function notesOf({ name, notes, eventTime = [] }: Flow): readonly string[] {
  const causes = eventTime.flatMap(({ heldBy, cause }) => (heldBy === 'events' ? [] : (cause ?? [])));
  return [...notes, ...Array.from(new Set(causes), (cause) => `${name}: its time is held, because ${cause}`)];
}

const VERBS: Readonly<Record<string, readonly [one: string, several: string]>> = {
  leading: ['leads', 'lead'],
  following: ['follows', 'follow'],
  observing: ['observes', 'observe'],
  inactive: ['is not serving', 'are not serving'],
};

/** Such as `replica 2 leads, 1 and 3 follow; ports 2181, 2182, 2183`. */
function formatReplicas({ replicas }: FullStatus): string {
  const roleOf = ({ role }: (typeof replicas)[number]) =>
    role.active && role.state in VERBS ? role.state : 'inactive';
  const roles = Object.entries(VERBS).flatMap(([role, [one, several]]) => {
    const ids = replicas.filter((replica) => roleOf(replica) === role).map(({ id }) => id);
    const last = ids.pop();
    if (last === undefined) return [];
    return ids.length === 0 ? `${last} ${one}` : `${ids.join(', ')} and ${last} ${several}`;
  });
  const kinds = [
    ['port', 'clientPort'],
    ['TLS port', 'secureClientPort'],
    ['Kafka port', 'kafkaPort'],
  ] as const;
  const ports = kinds.flatMap(([noun, key]) => {
    const open = replicas.flatMap((replica) => replica[key] ?? []);
    return open.length === 0 ? [] : `${noun}${open.length === 1 ? '' : 's'} ${open.join(', ')}`;
  });
  return roles.length === 0 ? 'no replica responds' : [`replica ${roles.join(', ')}`, ...ports].join('; ');
}

function formatProcesses({ processes }: FullStatus): readonly string[] {
  const names = processes.map(({ name, report }) => (report === null ? `${name} (does not answer)` : name));
  return names.length === 0 ? [] : [`processes: ${names.join(', ')}`];
}
