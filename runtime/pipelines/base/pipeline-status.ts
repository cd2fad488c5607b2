/** What pipelines report for `threadkeeper status`, metrics and programs. Plain data; counters start with the process. */

import type { PartitionTime, StepStatus, ThreadStatus } from '../../../core/events/operators/stream-status.ts';
import type { CallProgress } from '../../../core/events/progress/call-ends.ts';
import { RECENT_MS, type RecentFailures } from '../../../core/events/progress/recent-outcomes.ts';
import type { RetentionLoss } from '../../../core/events/progress/removed-offsets.ts';
import type { Unmerged } from '../../../core/events/progress/unmerged.ts';
import type { FailureStreak } from '../../../core/events/scheduling/failure-streaks.ts';
import type { TenantStatus } from '../../../core/events/scheduling/fair/waiting-tenants.ts';
import type { ParkedKey } from '../../../core/events/scheduling/parked-events.ts';
import type { LateTimers, Stall } from '../../../core/events/scheduling/stall.ts';
import type { WorkStatus } from '../../../core/events/scheduling/work.ts';
import type { Notice } from '../../../core/kit/findings/notice.ts';
import type { GeneratorState } from '../../ensemble/replicas.ts';

/**
 * `paused`    takes no new events; running handlers finish
 * `draining`  the generator is paused; published events are being handled
 * `drained`   the generator is paused; all published events are handled
 */
export type FlowState = 'running' | 'paused' | 'draining' | 'drained' | 'closed';

/** The tasks of a pipeline. */
export interface TasksStatus {
  readonly running: number;
  /** Tasks that wait for a slot, a retry, or a task that they replace. */
  readonly waiting: number;
  /** Requests that wait for their replies. Absent if none does. */
  readonly requests?: number;
  /** Why tasks wait, or why requests cannot get their replies. Otherwise null. */
  readonly reason: string | null;
  /** True after a `pause` with `only: 'tasks'`. Otherwise absent. */
  readonly isPaused?: boolean;
  /** The task whose attempt has failed last, until that task ends. `isUnavailable`: it has thrown an `UnavailableError`. */
  readonly lastRetry?: { readonly detail: string; readonly isUnavailable: boolean };
  /** Outcomes that wait for `onTask`. */
  readonly ended: number;
  /** Since the handler was loaded: attempts that were retried, and tasks that have failed for good. */
  readonly retried: number;
  readonly failed: number;
  /** Finished attempts, their total duration, and the mean duration of recent ones. Absent before the first. */
  readonly calls?: number;
  readonly callsMs?: number;
  readonly callMs?: number;
}

/** A pipeline's current workload. */
export interface SinkStatus {
  /** In `statusOf` and a runtime's `status`, this covers all processes that share the pipeline. The other counts are of one. */
  readonly work: WorkStatus;
  /** Events in flight, excluding parked and delayed ones. */
  readonly inFlight: number;
  /**
   * How many events can run concurrently (`slots`), and how many are `running`. With `handleBatch` or only operators,
   * these count batches.
   */
  readonly slots: number;
  readonly running: number;
  /** Events waiting for a retry. */
  readonly retrying: number;
  /** Events that are not due yet. */
  readonly delayed: number;
  /** `parked` counts poison events and the events blocked behind them. `parkedKeys` counts only the poison events. */
  readonly parked: number;
  readonly parkedKeys: number;
  readonly stoppedPartitions: readonly number[];
  /** Events in the index of waiting events. */
  readonly stored: number;
  /** `keys` counts the keys that have state or timers. `timers` counts those that have timers. */
  readonly keys: number;
  readonly timers: number;
  /** Absent if the handler declares no tasks, and none are stored. */
  readonly tasks?: TasksStatus;
  /** The ten tenants with the most waiting work, in that order. Absent without `limits.perTenant`. */
  readonly tenants?: readonly TenantStatus[];
  /** Why the pipeline cannot read ahead, so that tenants and priorities wait in the order of the topic. Absent if it can. */
  readonly readAheadProblem?: string;
  /** Why it starts fewer calls than its concurrency allows, for lack of memory. Absent if it does not. */
  readonly memoryProblem?: string;
  /** Present while this process loads its keys before it takes partitions, has none, waits for their previous owner, or pauses because keys move. */
  readonly partitionProblem?: string;
  /** The named limiters that its handler or its tasks have used. Absent until one is used. */
  readonly limiters?: readonly LimiterStatus[];
  /** Keys that were found with two states, or that changed their partition while processes share the pipeline. Absent if none. */
  readonly splitKeys?: number;
  /** Keys with the label `problem`, which need attention. Absent instead of 0. */
  readonly problemKeys?: number;
  /** Keys whose label `status` is `failed`, such as the failed runs of a workflow. Absent instead of 0. */
  readonly failedKeys?: number;
  /** Those of `problemKeys` whose label `status` is `held`: runs that wait for a retry or a cancel. Absent if there are none. */
  readonly heldKeys?: number;
  /** The `problem` of one of them. */
  readonly heldCause?: string;
  /** Timers that are more than a second late, and why. Null if all are on time. */
  readonly lateTimers: LateTimers | null;
  /** The estimated memory used by waiting events, and by state and timers unless they are on disk. `stateMiB` limits it. */
  readonly storeBytes: number;
  /** How long the oldest due event has been in this process, or null if no event is due. */
  readonly oldestMs: number | null;
  /** The mean duration of recent handler calls. Null before the first call. */
  readonly handlerMs: number | null;
  /** Why the pipeline is stalled. Null if it is making progress, paused or idle. */
  readonly stall: Stall | null;
  /** @internal */
  readonly signs?: HealthSigns;
}

/** @internal What the findings need to know beyond the counts. */
export interface HealthSigns {
  /** Absent unless the handler is a job or a workflow. */
  readonly runNoun?: 'job' | 'run';
  readonly streaks?: readonly FailureStreak[];
  /** Those within `RECENT_FAILURES` that are still failed, and the last one's error. */
  readonly failedRuns?: { readonly count: number; readonly error: string };
  /** The error of the last dead letter. */
  readonly letterError?: string;
  /** How many of the open dead letters are values that a step has set aside. */
  readonly setAside?: number;
  /** Dead letters have no topic. `keys` counts the parked keys that wait for it, and leaves out batches of operators. */
  readonly waitingLetters?: { readonly keys: number; readonly cause: string };
  /** Why its merge, its time or its `idleMs` has waited for long. */
  readonly inputWait?: string;
  /** Which operator discards many events, and why. Without `discardAdvice`, it also says what to do. */
  readonly discarding?: string;
  readonly discardAdvice?: string;
  /** State that cannot leave memory, and nears its limit. */
  readonly largeState?: LargeState;
  /** In the process that runs its `merge`: the part of `work` that waits in the inputs, and the rest. `group` is its stored name. */
  readonly merge?: (Unmerged & { readonly group: string; readonly otherWork: WorkStatus }) | undefined;
  /** @internal Beside `merge`, for a stream: by input, the events that its steps have taken from there, and not settled. */
  readonly withSteps?: readonly { readonly topic: string; readonly count: number }[] | undefined;
  /** `isTimed`: one of its operators acts on event time. */
  readonly retentionLoss?: RetentionLoss & { readonly isTimed: boolean };
  /** @internal Why its operators wait for a deploy or a reprocess. */
  readonly heldBecause?: string;
  /** The tables whose backfill was interrupted in its switch. */
  readonly unfinishedBackfill?: readonly string[];
  readonly lacksPast?: readonly LackedPast[];
  /** Which open state a growth of its topic has split lately. */
  readonly splitState?: string;
  readonly heldSchedules?: readonly HeldSchedule[];
  /** In a pause: how long ago a schedule was first due. */
  readonly missedTimeAgoMs?: number;
  /** Of its events and of its tasks, where no call has ended for minutes. */
  readonly calls?: readonly CallProgress[];
  readonly isBacklogGrowing?: boolean;
  readonly failures?: RecentFailures;
  /** While something fails: how much has succeeded in its last busy hour. */
  readonly successes?: number;
  /** Whether it is a workflow, whose failed runs are final. */
  readonly isVersioned?: boolean;
  /** With `quietMs`, which is the limit: for how long its generator has given no event. */
  readonly source?: { readonly quietMs: number; readonly limitMs: number };
}

/** @internal */
export interface LargeState {
  /** `operators`: their topic is in memory. `pinned`: JSON would change a value. `no-copy`: their copy on disk fails. `keys`: of a handler. */
  readonly of: 'operators' | 'pinned' | 'no-copy' | 'keys';
  readonly bytes: number;
  /** Such as `stateMiB (64)`. */
  readonly limit: string;
}

/** @internal A schedule that has come due twice while its job was running or retrying. */
export interface HeldSchedule {
  readonly key: string;
  readonly cron: string;
  readonly forMs: number;
  /** Absent in the job's first attempt. */
  readonly error?: string;
}

export const RECENT_FAILURES = { ms: RECENT_MS, countMax: 1000 };

/** The main thread's memory budget. */
export interface MemoryStatus {
  /** From the heap's limit, or the container's. */
  readonly limitBytes: number;
  readonly budgetBytes: number;
  /** Estimates: what is cached, and what is read ahead, running or being committed. */
  readonly cachedBytes: number;
  readonly workBytes: number;
  /** Since the start, also on the threads of handlers. */
  readonly evictions: number;
}

/** A named limiter, as one pipeline sees it. */
export interface LimiterStatus {
  readonly name: string;
  /** This pipeline's running calls. */
  readonly running: number;
  /** How often an `UnavailableError` of any pipeline has paused it. */
  readonly pauses: number;
  /** What keeps this pipeline's calls from starting, or null. `missing`: stored tasks name a limiter that was removed. */
  readonly heldBy: 'concurrent' | 'perSecond' | 'paused' | 'missing' | null;
  /** The same as a sentence. */
  readonly detail: string | null;
}

export type SinkCounts = Pick<
  PipelineStatus,
  | 'handled'
  | 'retried'
  | 'skipped'
  | 'expired'
  | 'cancelled'
  | 'duplicates'
  | 'fenced'
  | 'threadRestarts'
  | 'calls'
  | 'callsMs'
>;

/** The status and the counts of one pipeline. */
export interface PipelineStatus extends SinkStatus {
  readonly name: string;
  readonly topic: string;
  readonly state: FlowState;
  readonly generator: GeneratorState;
  /** Why the generator is degraded, failing or failed, or null if it is not. */
  readonly generatorProblem: string | null;
  readonly generated: number;
  /** Generated events dropped by the overflow policy. */
  readonly dropped: number;
  /** Generated events waiting for space in the topic, up to `overflowMax`. */
  readonly waiting: number;
  /** Events and timers whose results are committed. */
  readonly handled: number;
  readonly retried: number;
  readonly deadLetters: number;
  /**
   * Events that operators could not use, by cause: `late`, `too-early`, `no-key`, or a cause of your own operator. They do not count as
   * handled. Absent without operators.
   */
  readonly discarded?: Readonly<Record<string, number>>;
  /** Events for which `lookup` found no row. They also count as handled. Absent instead of 0. */
  readonly withoutRow?: number;
  /** The partitions of this process in which `window` or `join` keep a result back, because earlier events may still come. Absent if there are none. */
  readonly held?: readonly HeldTime[];
  /** Its operators, or the steps of its stream, each after those that feed it. Absent without operators. */
  readonly steps?: readonly StepStatus[];
  /** For each partition that this process has loaded. Absent without `window`, `join`, or a stream with state. */
  readonly eventTime?: readonly PartitionTime[];
  /** The worker threads that run its steps in this process. Absent unless it is a stream with `threads`. */
  readonly threads?: readonly ThreadStatus[];
  /** Poison events dropped without a dead letter. */
  readonly skipped: number;
  /** Events that expired before they started. */
  readonly expired: number;
  /** Events that `cancel` has dropped. */
  readonly cancelled: number;
  /** Requests with `onDuplicate: 'reply'` that reached the topic again, and were not handled. */
  readonly duplicates: number;
  /** Events whose effects were discarded because their partition moved to another member while they were handled. */
  readonly fenced: number;
  /** The number of finished handler calls, and their total duration. */
  readonly calls: number;
  readonly callsMs: number;
  /** Threads of its handler or its steps that exited and were replaced. */
  readonly threadRestarts: number;
  /** @internal Where processes share a topic: the partitions that `work` covers, and all. It has a `loadedShare` until it may take some. */
  readonly partitions?: { readonly own: number; readonly all: number; readonly loadedShare?: number };
}

export interface TopicStatus {
  readonly name: string;
  readonly guarantee: 'at-most-once' | 'at-least-once';
  /** Whether events that a handler emits to this topic are part of the handler's transaction. */
  readonly transactional: boolean;
  readonly published: number;
  /** Events that `dedupeMs` dropped as duplicates. */
  readonly dropped: number;
  /** Why the topic's events are waiting for the schema registry. Absent if they are not. */
  readonly registryProblem?: string;
  /** Why writes to it wait, such as a broker's refusal. Absent: they do not. */
  readonly writeProblem?: string;
}

/** The status of all pipelines and topics, as plain data. */
export interface PipelinesStatus {
  readonly pipelines: readonly PipelineStatus[];
  readonly topics: readonly TopicStatus[];
  /** The main thread's budget. Absent unless it has evicted something in the last minute. */
  readonly memory?: MemoryStatus;
  /** The notices of this process, if it has any. A runtime's `status` omits them here, and lists them beside its findings. */
  readonly notices?: readonly Notice[];
}

/** A poison event that blocks others, with its pipeline and topic. */
export interface ParkedEvent extends ParkedKey {
  readonly pipeline: string;
  readonly topic: string;
}

/** The stall of a pipeline whose generator has failed. */
export function generatorStall(problem: string | null): Stall {
  return { cause: 'source-failed', detail: `its generator has failed: ${problem}` };
}

/** What holds the event time of a partition. */
export interface HeldTime {
  readonly partition: number;
  /** How far its watermark has come, in milliseconds since 1970. Null if it has not begun to move. */
  readonly watermarkMs: number | null;
  /** The pipeline that may still bring earlier events. */
  readonly pipeline: string;
  /** The same as a sentence, such as `pipeline convert is paused, and has events left`. */
  readonly cause: string;
}

/** @internal Added tables whose backfill cannot run by itself. */
export interface LackedPast {
  readonly tables: readonly string[];
  readonly cause: string;
  /** No backfill can read those events. */
  readonly isGone?: boolean;
}
