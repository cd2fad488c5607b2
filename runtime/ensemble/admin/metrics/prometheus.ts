/**
 * The page that Prometheus scrapes, in its text format 0.0.4: ZooKeeper's metrics under their names without `zk_`, then
 * our own, with times in seconds and sizes in bytes.
 *
 *     # HELP name text        \ and line ends escaped
 *     # TYPE name counter | gauge | summary | histogram
 *     name{label="value",…} number
 */

import { getHeapStatistics } from 'node:v8';
import type { Summary } from '../../../../core/ensemble/server/summary.ts';
import { bySubject, finding, type JudgedFinding } from '../../../../core/kit/findings/finding.ts';
import { incidentsOf } from '../../../../core/kit/findings/incidents.ts';
import { readVersion } from '../../../kit/package-version.ts';
import type { LoopDelays } from '../loop-delays.ts';
import { maxFileDescriptors, openFileDescriptors } from '../machine-facts.ts';
import { type ReplicaView, serverState } from '../replica-view.ts';
import {
  type AttemptsReport,
  type BackupStatus,
  BUCKETS_MS,
  type DiskStatus,
  type EventLogReport,
  type Histogram,
  type LatestReport,
  type MergeReport,
  type RuntimeReport,
  type StepReport,
  type TimeReport,
  type WaitingWork,
} from './runtime-report.ts';
import { METRICS, type Metric } from './zookeeper-metrics.ts';

export const PROMETHEUS_CONTENT_TYPE = 'text/plain; version=0.0.4; charset=utf-8';

const MS_PER_SECOND = 1000;
const US_PER_SECOND = 1_000_000;
const QUANTILES = [0.5, 0.9, 0.99] as const;

type Labels = Readonly<Record<string, string>>;

interface Sample {
  /** Added to the family's name: `_sum`, `_count`. */
  readonly suffix?: string;
  readonly labels?: Labels;
  readonly value: number;
}

/** A metric with all its samples. */
export interface Family {
  readonly name: string;
  readonly help: string;
  readonly type: 'counter' | 'gauge' | 'summary' | 'histogram';
  readonly samples: readonly Sample[];
}

/** @param runtime  the main thread's report; null: another replica reports on the process */
export function* prometheusText(view: ReplicaView, runtime: LatestReport | null): Generator<string, void, undefined> {
  for (const metric of METRICS) {
    const family = familyOf(metric, view);
    if (family !== null) yield formatFamily(family);
  }
  for (const family of ownFamilies(view, runtime)) if (family.samples.length > 0) yield formatFamily(family);
}

/** Texts such as role and version are not metrics here, but labels of `threadkeeper_info`. */
function familyOf(metric: Metric, view: ReplicaView): Family | null {
  const { name, help } = metric;
  switch (metric.kind) {
    case 'text':
      return null;
    case 'summary':
    case 'detailed':
      return { name, help, type: 'summary', samples: summarySamples(metric.read(view)) };
    default: {
      const value = metric.read(view);
      const type = metric.kind === 'counter' ? 'counter' : 'gauge';
      return value === null ? null : { name, help, type, samples: [{ value }] };
    }
  }
}

export function formatFamily({ name, help, type, samples }: Family): string {
  const lines = samples.map(
    ({ suffix = '', labels = {}, value }) => `${name}${suffix}${formatLabels(labels)} ${formatNumber(value)}\n`,
  );
  const escaped = help.replace(/\\/g, '\\\\').replace(/\n/g, '\\n');
  return `# HELP ${name} ${escaped}\n# TYPE ${name} ${type}\n${lines.join('')}`;
}

export function summarySamples(summary: Summary): Sample[] {
  const quantiles = QUANTILES.map((quantile) => ({
    labels: { quantile: String(quantile) },
    value: summary.count === 0 ? Number.NaN : summary.quantile(quantile),
  }));
  return [...quantiles, { suffix: '_sum', value: summary.sum }, { suffix: '_count', value: summary.count }];
}

function formatLabels(labels: Labels): string {
  const pairs = Object.entries(labels).map(([name, value]) => `${name}="${escapeLabel(value)}"`);
  return pairs.length === 0 ? '' : `{${pairs.join(',')}}`;
}

function escapeLabel(value: string): string {
  return value.replace(/\\/g, '\\\\').replace(/"/g, '\\"').replace(/\n/g, '\\n');
}

function formatNumber(value: number): string {
  if (Number.isNaN(value)) return 'NaN';
  if (Number.isFinite(value)) return String(value);
  return value > 0 ? '+Inf' : '-Inf';
}

function* ownFamilies(view: ReplicaView, runtime: LatestReport | null): Generator<Family, void, undefined> {
  yield* replicaFamilies(view);
  yield* storageFamilies(view);
  yield* threadFamilies(view);
  yield* processFamilies();
  if (runtime !== null) yield* runtimeFamilies(runtime);
  // The replica that reports the findings may be one of those that hang.
  else if (view.replica.role.state === 'looking') yield* findingFamilies([finding('no-quorum', 'it has no leader')]);
  if (runtime?.backup !== undefined) yield* backupFamilies(runtime.backup);
  if (runtime?.storeDisk !== undefined) yield* familiesOf(DISK, [runtime.storeDisk], () => ({}));
  const lags = runtime === null ? [] : lagsOutsideLog(runtime);
  if (runtime?.eventLog !== undefined) yield* eventLogFamilies(runtime.eventLog, lags);
  else if (lags.length > 0) yield* lagFamilies(lags);
}

/** The metrics of a process without replicas. @param isConnected  whether it can reach its ensemble */
export function* connectedFamilies(runtime: LatestReport, isConnected: boolean): Generator<Family, void, undefined> {
  yield gauge('threadkeeper_connected', 'Whether a server of the external ensemble is reachable', isConnected ? 1 : 0);
  yield* processFamilies();
  yield* runtimeFamilies(runtime);
  if (runtime.storeDisk !== undefined) yield* familiesOf(DISK, [runtime.storeDisk], () => ({}));
  const lags = lagsOutsideLog(runtime);
  if (lags.length > 0) yield* lagFamilies(lags);
}

function gauge(name: string, help: string, value: number | readonly Sample[]): Family {
  return { name, help, type: 'gauge', samples: typeof value === 'number' ? [{ value }] : value };
}

function counter(name: string, help: string, value: number | readonly Sample[]): Family {
  return { ...gauge(name, help, value), type: 'counter' };
}

function* replicaFamilies(view: ReplicaView): Generator<Family, void, undefined> {
  const { replica, meters } = view;
  const { tree, peer, role } = replica;
  const labels = { version: readVersion(), replica: String(view.id), role: serverState(view) ?? role.state };
  yield gauge('threadkeeper_info', 'The replica, its role and version', [{ labels, value: 1 }]);
  yield gauge('threadkeeper_serving', 'Whether clients are served: 1 with a quorum, 0 without', role.active ? 1 : 0);
  yield gauge('threadkeeper_epoch', 'Epoch of the last leader whose history this replica has', peer.currentEpoch);
  yield gauge('threadkeeper_last_zxid', 'Last transaction applied: epoch and counter', tree.lastProcessedZxid);
  yield gauge('threadkeeper_tree_bytes', 'Memory for znodes, outside the JavaScript heap', tree.bytesHeld);
  const links = [...view.links()].map(({ peer: id, ...link }) => ({ ...link, labels: { peer: String(id) } }));
  yield gauge(
    'threadkeeper_link_queued_bytes',
    'Bytes sent to another replica that it has not read yet',
    links.map(({ labels, queuedBytes }) => ({ labels, value: queuedBytes })),
  );
  yield gauge(
    'threadkeeper_link_up',
    'Whether the link to another replica is up',
    links.map(({ labels, isUp }) => ({ labels, value: isUp ? 1 : 0 })),
  );
  yield counter(
    'threadkeeper_faulty_connections_total',
    'Connections closed for what they sent, or for not reading',
    meters.faultyConnectionCount,
  );
}

function* storageFamilies({ meters, storageProblem }: ReplicaView): Generator<Family, void, undefined> {
  yield {
    name: 'threadkeeper_fsync_seconds',
    help: 'Time to sync the transaction log',
    type: 'summary',
    samples: [
      { suffix: '_sum', value: meters.syncTimeSumMs / MS_PER_SECOND },
      { suffix: '_count', value: meters.syncTime.count },
    ],
  };
  yield counter(
    'threadkeeper_slow_fsyncs_total',
    'Syncs of the transaction log that took longer than fsyncWarningThresholdMs',
    meters.slowSyncCount,
  );
  yield counter(
    'threadkeeper_failed_snapshots_total',
    'Snapshots that could not be written',
    meters.failedSnapshotCount,
  );
  yield gauge('threadkeeper_storage_writable', 'Whether the disk accepts writes', storageProblem === null ? 1 : 0);
}

function delayFamily(delays: LoopDelays): Family {
  const quantiles = delays.read(QUANTILES).map((delayMs, index) => ({
    labels: { quantile: String(QUANTILES[index]) },
    value: delayMs / MS_PER_SECOND,
  }));
  const { count, sumMs } = delays.totals();
  return {
    name: 'threadkeeper_event_loop_delay_seconds',
    help: 'Delay of the event loop in the replica’s thread. The quantiles are those of the last minute',
    type: 'summary',
    samples: [...quantiles, { suffix: '_sum', value: sumMs / MS_PER_SECOND }, { suffix: '_count', value: count }],
  };
}

function* threadFamilies({ loop }: ReplicaView): Generator<Family, void, undefined> {
  const { active, idle } = loop.utilization();
  yield counter('threadkeeper_thread_seconds_total', 'Time that the replica’s thread was active or idle', [
    { labels: { state: 'active' }, value: active / MS_PER_SECOND },
    { labels: { state: 'idle' }, value: idle / MS_PER_SECOND },
  ]);
  if (loop.delays !== null) yield delayFamily(loop.delays);
  const heap = getHeapStatistics();
  yield gauge('threadkeeper_heap_used_bytes', 'Used JavaScript heap of the replica’s thread', heap.used_heap_size);
  yield gauge('threadkeeper_heap_limit_bytes', 'Largest JavaScript heap of the replica’s thread', heap.heap_size_limit);
}

/** Under the names of Prometheus' own client libraries. All replicas of a process report the same values. */
function* processFamilies(): Generator<Family, void, undefined> {
  const { user, system } = process.cpuUsage();
  yield counter('process_cpu_seconds_total', 'Processor time of the process', (user + system) / US_PER_SECOND);
  yield gauge('process_resident_memory_bytes', 'Resident memory of the process', process.memoryUsage.rss());
  yield gauge('process_open_fds', 'Open file descriptors', openFileDescriptors());
  yield gauge('process_max_fds', 'Limit of file descriptors', maxFileDescriptors());
}

type Type = 'counter' | 'gauge';
/** One family per row, with one sample per item. An item whose value is null has none. */
type Table<Item> = readonly (readonly [type: Type, name: string, help: string, value: (item: Item) => number | null])[];

const SQL_TABLES: Table<NonNullable<RuntimeReport['tables']>[number]> = [
  ['gauge', 'table_rows', 'Rows of the SQL table', ({ rows }) => rows],
  ['gauge', 'table_bytes', 'Size of the SQL table, with its indexes and summaries', ({ bytes }) => bytes],
  ['gauge', 'table_lag', 'Offsets or changed keys that the SQL table has yet to read', ({ lag }) => lag],
];

const STATEMENTS: Table<NonNullable<RuntimeReport['statements']>[number]> = [
  ['counter', 'statement_runs_total', 'Runs of one of the ten dearest SQL statements', ({ runs }) => runs],
  ['counter', 'statement_seconds_total', 'Time of those runs', ({ totalMs }) => totalMs / MS_PER_SECOND],
];

const REPLICAS: Table<RuntimeReport['replicas'][number]> = [
  ['gauge', 'replica_up', 'Whether the replica has a thread', ({ isAlive }) => (isAlive ? 1 : 0)],
  ['counter', 'replica_restarts_total', 'Threads started to replace one that ended', ({ restarts }) => restarts],
];

/** Users scale by `pipeline_work_*`, and more processes would not speed up a merge. So its inputs have gauges of their own. */
function sharedWork({ work, signs }: RuntimeReport['pipelines'][number]): WaitingWork {
  return signs?.merge?.otherWork ?? work;
}

const MERGES: Table<MergeReport> = [
  ['gauge', 'pipeline_merge_waiting', 'Events that wait in the inputs of its merge', ({ waiting }) => waiting],
  [
    'gauge',
    'pipeline_merge_oldest_waiting_seconds',
    'For how long the oldest event has waited in the inputs of its merge',
    ({ oldestWaitingMs }) => (oldestWaitingMs ?? 0) / MS_PER_SECOND,
  ],
];

const PIPELINES: Table<RuntimeReport['pipelines'][number]> = [
  [
    'gauge',
    'pipeline_generator_failing',
    'Whether the generator is failing: retrying, or stopped by an error',
    ({ generator }) => (generator === 'failing' || generator === 'failed' ? 1 : 0),
  ],
  ['counter', 'pipeline_generated_total', 'Events generated', ({ generated }) => generated],
  ['counter', 'pipeline_handled_total', 'Events handled', ({ handled }) => handled],
  ['counter', 'pipeline_retried_total', 'Retries of events', ({ retried }) => retried],
  ['counter', 'pipeline_overflow_total', 'Events dropped by the overflow policy', ({ dropped }) => dropped],
  ['counter', 'pipeline_skipped_total', 'Events that failed for good, without a dead letter', ({ skipped }) => skipped],
  ['counter', 'pipeline_expired_total', 'Events that expired before they were handled', ({ expired }) => expired],
  ['counter', 'pipeline_cancelled_total', 'Events that were cancelled', ({ cancelled }) => cancelled],
  ['counter', 'pipeline_duplicates_total', 'Repeated requests that were not handled', ({ duplicates }) => duplicates],
  ['counter', 'pipeline_fenced_total', 'Events handled after another member had taken over', ({ fenced }) => fenced],
  ['counter', 'pipeline_thread_restarts_total', 'Handler threads replaced', ({ threadRestarts }) => threadRestarts],
  ['gauge', 'pipeline_work_waiting', 'Events and tasks that are due, and wait', (one) => sharedWork(one).waiting],
  ['gauge', 'pipeline_work_delayed', 'Events and tasks that wait for a time or a backoff', ({ work }) => work.delayed],
  ['gauge', 'pipeline_work_running', 'Events and tasks that are running', ({ work }) => work.running],
  ['gauge', 'pipeline_work_failed', 'Open dead letters, and keys with the label problem', ({ work }) => work.failed],
  [
    'gauge',
    'pipeline_work_oldest_waiting_seconds',
    'For how long the oldest waiting event or task has been due',
    (one) => (sharedWork(one).oldestWaitingMs ?? 0) / MS_PER_SECOND,
  ],
  ['gauge', 'pipeline_delayed', 'Events that are not due yet', ({ delayed }) => delayed],
  ['gauge', 'pipeline_parked', 'Events that wait behind a failing one', ({ parked }) => parked],
  ['gauge', 'pipeline_in_flight', 'Events being handled', ({ inFlight }) => inFlight],
  ['gauge', 'pipeline_slots', 'Calls of the handler that can run at once', ({ slots }) => slots],
  ['gauge', 'pipeline_running', 'Calls of the handler that run', ({ running }) => running],
  ['gauge', 'pipeline_retrying', 'Events that pause after a failure', ({ retrying }) => retrying],
  ['gauge', 'pipeline_stored', 'Events in the index of waiting events', ({ stored }) => stored],
  ['gauge', 'pipeline_keys', 'Keys that have state or timers', ({ keys }) => keys],
  ['gauge', 'pipeline_timers', 'Keys that have timers', ({ timers }) => timers],
  ['gauge', 'pipeline_tasks_running', 'Tasks that are running', ({ tasks }) => tasks?.running ?? 0],
  ['gauge', 'pipeline_tasks_waiting', 'Tasks that wait for a slot or a retry', ({ tasks }) => tasks?.waiting ?? 0],
  ['counter', 'pipeline_tasks_failed_total', 'Tasks that have failed for good', ({ tasks }) => tasks?.failed ?? 0],
  ['counter', 'pipeline_task_calls_total', 'Attempts of tasks that have ended', ({ tasks }) => tasks?.calls ?? 0],
  [
    'counter',
    'pipeline_task_call_seconds_total',
    'Duration of these attempts',
    ({ tasks }) => (tasks?.callsMs ?? 0) / MS_PER_SECOND,
  ],
  ['gauge', 'pipeline_problem_keys', 'Keys that have the label problem', ({ problemKeys = 0 }) => problemKeys],
  ['gauge', 'pipeline_held_keys', 'Runs that wait for a retry or a cancel', ({ heldKeys = 0 }) => heldKeys],
  ['gauge', 'pipeline_failed_keys', 'Keys whose label status is failed', ({ failedKeys = 0 }) => failedKeys],
  ['gauge', 'pipeline_store_bytes', 'Memory of state, timers and stored events', ({ storeBytes }) => storeBytes],
  [
    'gauge',
    'pipeline_oldest_seconds',
    'How long the oldest event that is due has been in this process',
    ({ oldestMs }) => (oldestMs ?? 0) / MS_PER_SECOND,
  ],
  ['counter', 'pipeline_calls_total', 'Calls of the handler that have ended', ({ calls }) => calls],
  ['counter', 'pipeline_call_seconds_total', 'Duration of these calls', ({ callsMs }) => callsMs / MS_PER_SECOND],
  ['counter', 'pipeline_dead_letters_total', 'Events given up, with a dead letter', ({ deadLetters }) => deadLetters],
];

const STEPS: Table<StepReport> = [
  ['counter', 'step_in_total', 'Events that an operator or a step has got', (step) => step.in],
  ['counter', 'step_out_total', 'Events that it has passed on', ({ out }) => out],
  ['gauge', 'step_state_entries', 'Entries of its state, in memory or on disk', ({ state }) => state?.entries ?? null],
  ['gauge', 'step_state_bytes', 'Estimated memory of its state', ({ state }) => state?.bytes ?? null],
];

const inSeconds = (ms: number | null): number | null => (ms === null ? null : ms / MS_PER_SECOND);

const EVENT_TIME: Table<TimeReport> = [
  ['gauge', 'watermark_timestamp_seconds', 'Where event time stands', (time) => inSeconds(time.watermarkMs)],
  ['gauge', 'newest_event_timestamp_seconds', 'Time of the newest event', (time) => inSeconds(time.newestMs)],
  [
    'gauge',
    'next_close_timestamp_seconds',
    'Watermark at which the next window closes',
    (time) => inSeconds(time.nextCloseMs),
  ],
];

const TOPICS: Table<RuntimeReport['topics'][number]> = [
  ['counter', 'topic_published_total', 'Events published', ({ published }) => published],
  ['counter', 'topic_dropped_total', 'Events dropped as duplicates (dedupeMs)', ({ dropped }) => dropped],
];

const EVENT_LOG: Table<EventLogReport> = [
  ['counter', 'event_log_transactions_total', 'Transactions that made events visible', (log) => log.transactions],
  [
    'gauge',
    'event_log_partitions_damaged',
    'Partitions that are stopped or have lost offsets',
    (log) => log.damaged.length,
  ],
  ['counter', 'event_log_marks_total', 'High watermarks moved by these transactions', ({ marks }) => marks],
  ['counter', 'event_log_move_rounds_total', 'Rounds in which partitions changed owners', (log) => log.moveRounds],
  ['counter', 'event_log_moved_partitions_total', 'Partitions that changed owners', (log) => log.movedPartitions],
  [
    'counter',
    'event_log_move_pause_seconds_total',
    'Time without an owner, for the slowest partition of each round',
    ({ movePauseMs }) => movePauseMs / MS_PER_SECOND,
  ],
];

const LOG_TOPICS: Table<EventLogReport['topics'][number]> = [
  ['gauge', 'event_log_partitions', 'Partitions of the topic', ({ partitions }) => partitions],
  ['gauge', 'event_log_partitions_served', 'Partitions that have an owner', ({ served }) => served],
  ['counter', 'event_log_published_total', 'Events that became visible', ({ published }) => published],
  ['counter', 'event_log_repeated_total', 'Duplicate events left out, by id', ({ repeated }) => repeated],
];

const DAMAGED: Table<EventLogReport['damaged'][number]> = [
  [
    'gauge',
    'event_log_partition_stopped',
    '1 while the partition cannot be opened',
    ({ stoppedFor }) => Number(stoppedFor !== null),
  ],
  [
    'gauge',
    'event_log_partition_lost_offsets',
    'Offsets that damage has made unreadable',
    ({ losses }) => losses.reduce((sum, { first, next }) => sum + next - first, 0),
  ],
];

const BACKUP: Table<BackupStatus> = [
  ['gauge', 'backup_age_seconds', 'Age of the newest moment in the backup', ({ ageMs }) => ageMs / MS_PER_SECOND],
  ['gauge', 'backup_failing', '1 while the last attempt has failed', ({ problem }) => Number(problem !== null)],
  ['counter', 'backup_requests_total', 'Requests to the location of the backup', ({ requests }) => requests],
  ['counter', 'backup_sent_bytes_total', 'Bytes sent to the location of the backup', ({ sentBytes }) => sentBytes],
];

const DISK: Table<DiskStatus> = [
  ['gauge', 'disk_free_bytes', 'Free space on the disk of the data directory', ({ freeBytes }) => freeBytes],
  ['gauge', 'disk_low', '1 while the disk is running out, or full', ({ state }) => Number(state !== 'ok')],
  ['gauge', 'disk_full', '1 while new events are refused for lack of space', ({ state }) => Number(state === 'full')],
];

const DISK_PARTS: Table<DiskStatus['largest'][number]> = [
  ['gauge', 'disk_topic_bytes', 'Size of the largest topics, while the disk is low', ({ bytes }) => bytes],
];

const GROUPS: Table<EventLogReport['groups'][number]> = [
  ['gauge', 'group_members', 'Members of the consumer group', ({ members }) => members],
  ['counter', 'group_rebalances_total', 'Rebalances', ({ rebalances }) => rebalances],
  ['counter', 'group_moved_partitions_total', 'Partitions that changed members', (group) => group.movedPartitions],
  [
    'counter',
    'group_pause_seconds_total',
    'Time that partitions had no member while they moved',
    ({ pauseMs }) => pauseMs / MS_PER_SECOND,
  ],
];

function* familiesOf<Item>(
  table: Table<Item>,
  items: readonly Item[],
  labelsOf: (item: Item) => Labels,
): Generator<Family, void, undefined> {
  for (const [type, name, help, value] of table) {
    const samples = items.flatMap((item) => {
      const known = value(item);
      return known === null ? [] : { labels: labelsOf(item), value: known };
    });
    yield { name: `threadkeeper_${name}`, help, type, samples };
  }
}

/** The causes of the built-in operators begin at 0, so that `increase` sees the first discard. */
const NO_DISCARDS = { late: 0, 'too-early': 0, 'no-key': 0 };

function* runtimeFamilies({
  replicas,
  pipelines,
  topics,
  attempts,
  tables,
  statements = [],
  findings = [],
  ageMs,
}: LatestReport): Generator<Family, void, undefined> {
  yield gauge(
    'threadkeeper_report_age_seconds',
    'Age of the metrics that come from the main thread',
    ageMs / MS_PER_SECOND,
  );
  yield* findingFamilies(findings);
  yield* familiesOf(REPLICAS, replicas, ({ id }) => ({ replica: String(id) }));
  if (tables !== undefined) {
    yield* familiesOf(SQL_TABLES, tables, ({ name }) => ({ table: name }));
    yield* familiesOf(STATEMENTS, statements, ({ sql }) => ({ statement: sql }));
  }
  yield* familiesOf(PIPELINES, pipelines, ({ name, topic }) => ({ pipeline: name, topic }));
  const merges = pipelines.flatMap(({ name, topic, signs }) => (signs?.merge ? { ...signs.merge, name, topic } : []));
  if (merges.length > 0) yield* familiesOf(MERGES, merges, ({ name, topic }) => ({ pipeline: name, topic }));
  yield gauge(
    'threadkeeper_pipeline_stalled',
    'Whether the pipeline is not moving, with the cause',
    pipelines.map(({ name, topic, stall }) => ({
      labels: { pipeline: name, topic, cause: stall?.cause ?? 'none' },
      value: stall === null ? 0 : 1,
    })),
  );
  yield counter(
    'threadkeeper_pipeline_discarded_total',
    'Events that operators could not use, by cause',
    pipelines.flatMap(({ name, topic, discarded }) =>
      Object.entries(discarded ? { ...NO_DISCARDS, ...discarded } : {}).map(([cause, value]) => ({
        labels: { pipeline: name, topic, cause },
        value,
      })),
    ),
  );
  yield* streamFamilies(pipelines);
  yield* familiesOf(TOPICS, topics, ({ name }) => ({ topic: name }));
  if (attempts !== undefined) yield* attemptFamilies(attempts);
}

function* streamFamilies(pipelines: RuntimeReport['pipelines']): Generator<Family, void, undefined> {
  const steps = pipelines.flatMap(({ name: pipeline, steps = [] }) =>
    steps.map((step) => ({ ...step, labels: { pipeline, step: step.name } })),
  );
  yield* familiesOf<(typeof steps)[number]>(STEPS, steps, ({ labels }) => labels);
  yield counter(
    'threadkeeper_step_discarded_total',
    'Events that an operator or a step could not use, by cause',
    steps.flatMap(({ labels, discarded }) =>
      Object.entries(discarded).map(([cause, value]) => ({ labels: { ...labels, cause }, value })),
    ),
  );
  const times = pipelines.flatMap(({ name: pipeline, eventTime = [] }) =>
    eventTime.map((time) => ({
      ...time,
      labels: { pipeline, operator: time.operator, partition: String(time.partition) },
    })),
  );
  yield* familiesOf<(typeof times)[number]>(EVENT_TIME, times, ({ labels }) => labels);
  yield gauge(
    'threadkeeper_watermark_held',
    'Whether the watermark waits for more than later events, with the cause',
    times.map(({ labels, heldBy }) => ({
      labels: { ...labels, cause: heldBy ?? 'none' },
      value: heldBy === null || heldBy === 'events' ? 0 : 1,
    })),
  );
}

function* findingFamilies(findings: readonly JudgedFinding[]): Generator<Family, void, undefined> {
  yield gauge(
    'threadkeeper_finding',
    '1 while something is wrong. The command status has the details',
    Array.from(bySubject(findings).values(), ({ code, level, pipeline = '' }) => ({
      labels: { code, level, pipeline },
      value: 1,
    })),
  );
  yield gauge(
    'threadkeeper_incident',
    'The worst finding of each subject that needs an alert. A worse one has a higher value',
    incidentsOf(findings).map(({ code, level, subject, urgency }) => ({
      labels: { code, level, subject },
      value: urgency,
    })),
  );
}

function* attemptFamilies({ kinds, runs }: AttemptsReport): Generator<Family, void, undefined> {
  yield counter(
    'threadkeeper_attempts_total',
    'Calls of handlers, jobs, steps and consumers that have ended',
    kinds.flatMap(({ pipeline, kind, outcomes }) =>
      Object.entries(outcomes).map(([outcome, value]) => ({ labels: { pipeline, kind, outcome }, value })),
    ),
  );
  yield {
    name: 'threadkeeper_attempt_duration_seconds',
    help: 'Duration of attempts',
    type: 'histogram',
    samples: kinds.flatMap(({ pipeline, kind, durations }) => histogramSamples(durations, { pipeline, kind })),
  };
  yield {
    name: 'threadkeeper_attempt_wait_seconds',
    help: 'Time from when work was due until its first attempt',
    type: 'histogram',
    samples: kinds.flatMap(({ pipeline, kind, waits }) => histogramSamples(waits, { pipeline, kind })),
  };
  yield counter(
    'threadkeeper_runs_ended_total',
    'Jobs and runs of workflows that have ended',
    runs.flatMap(({ pipeline, statuses }) =>
      Object.entries(statuses).map(([status, value]) => ({ labels: { pipeline, status }, value })),
    ),
  );
}

function histogramSamples({ counts, sumMs }: Histogram, labels: Labels): Sample[] {
  let count = 0;
  const buckets = BUCKETS_MS.map((ms, at) => {
    count += counts[at] ?? 0;
    return { suffix: '_bucket', labels: { ...labels, le: formatNumber(ms / MS_PER_SECOND) }, value: count };
  });
  return [
    ...buckets,
    { suffix: '_sum', labels, value: sumMs / MS_PER_SECOND },
    { suffix: '_count', labels, value: count },
  ];
}

export function* eventLogFamilies(report: EventLogReport, otherLags: Lags = []): Generator<Family, void, undefined> {
  yield* familiesOf(EVENT_LOG, [report], () => ({}));
  yield* familiesOf(LOG_TOPICS, report.topics, ({ name }) => ({ topic: name }));
  yield* familiesOf(DAMAGED, report.damaged, ({ topic, partition }) => ({ topic, partition: String(partition) }));
  yield* familiesOf(GROUPS, report.groups, ({ group, topic }) => ({ group, topic }));
  yield* lagFamilies([...report.groups, ...otherLags]);
  if (report.disk === undefined) return;
  yield* familiesOf(DISK, [report.disk], () => ({}));
  const topics = report.disk.largest.filter(({ topic }) => topic !== undefined);
  yield* familiesOf(DISK_PARTS, topics, ({ topic = '' }) => ({ topic }));
}

export function backupFamilies(status: BackupStatus): Generator<Family, void, undefined> {
  return familiesOf(BACKUP, [status], () => ({}));
}

type Lags = NonNullable<RuntimeReport['brokerLags']>;

/** A merge lags behind its inputs like a group. A definition stores no merged topic, so what its steps have taken counts here too. */
function lagsOutsideLog({ brokerLags = [], pipelines }: RuntimeReport): Lags {
  const ofMerges = pipelines.flatMap(({ signs: { merge, withSteps = [] } = {} }) => {
    const takenFrom = (topic: string): number => withSteps.find((one) => one.topic === topic)?.count ?? 0;
    return (
      merge?.inputs.map(({ topic, waiting }) => ({ group: merge.group, topic, lag: waiting + takenFrom(topic) })) ?? []
    );
  });
  return [...brokerLags, ...ofMerges];
}

function lagFamilies(lags: Lags): Generator<Family, void, undefined> {
  const table: Table<Lags[number]> = [
    ['gauge', 'group_lag', 'Visible events that are not settled yet', ({ lag }) => lag],
  ];
  // A pipeline that has read an input itself, before it merged, has left a group of the same name. The later one counts.
  const unique = new Map(lags.map((one) => [`${one.group}/${one.topic}`, one]));
  return familiesOf(table, [...unique.values()], ({ group, topic }) => ({ group, topic }));
}
