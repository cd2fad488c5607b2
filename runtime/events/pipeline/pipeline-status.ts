/** What pipelines report for `threadkeeper status`, metrics and programs. Plain data; counters start with the process. */

import type { ParkedKey } from '../../../core/events/scheduling/parked-lines.ts';
import type { Stall } from '../../../core/events/scheduling/stall.ts';
import type { GeneratorState } from '../../ensemble/admin/metrics/runtime-report.ts';

/**
 * `paused`    takes no new events; running handlers finish
 * `draining`  the generator is paused; published events are being handled
 * `drained`   the generator is paused; all published events are handled
 */
export type FlowState = 'running' | 'paused' | 'draining' | 'drained' | 'closed';

/** What a pipeline holds at the moment. */
export interface SinkStatus {
  /** Events in progress, without parked and delayed ones. */
  readonly inFlight: number;
  /** How many events (with `handleBatch` or operators alone: batches) can run at once, and how many do. */
  readonly slots: number;
  readonly running: number;
  /** Events that pause after a failure. */
  readonly retrying: number;
  /** Events that are not due yet. */
  readonly delayed: number;
  /** Events that wait behind poison events, those included; and the number of poison events. */
  readonly parked: number;
  readonly parkedKeys: number;
  readonly stoppedPartitions: readonly number[];
  /** Events in the index of waiting events. */
  readonly stored: number;
  /** Keys that have state or timers, and keys that have timers. */
  readonly keys: number;
  readonly timers: number;
  /** An estimate of the memory that all these take; `stateMiB` bounds it. */
  readonly storeBytes: number;
  /** How long the oldest event that is due has been in this process; null if there is none. */
  readonly oldestMs: number | null;
  /** The recent mean duration of a handler's call; null before the first. */
  readonly handlerMs: number | null;
  /** Why the pipeline is not moving; null if it is, or is paused, or has nothing to do. */
  readonly stall: Stall | null;
}

export type SinkCounts = Pick<
  PipelineStatus,
  'handled' | 'retried' | 'skipped' | 'expired' | 'fenced' | 'threadRestarts' | 'calls' | 'callsMs'
>;

export interface PipelineStatus extends SinkStatus {
  readonly name: string;
  readonly topic: string;
  readonly state: FlowState;
  readonly generator: GeneratorState;
  /** Why the generator is degraded, failing or failed; otherwise null. */
  readonly generatorProblem: string | null;
  readonly generated: number;
  /** Generated events dropped by the overflow policy. */
  readonly dropped: number;
  /** Generated events that wait for room in the topic; at most `overflowMax`. */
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
  /** Poison events given up without a dead letter. */
  readonly skipped: number;
  /** Events that expired before they started. */
  readonly expired: number;
  /** Events whose partition had moved to another member by the time they were handled: their effects were discarded. */
  readonly fenced: number;
  /** Calls of the handler that have ended, and their total duration. */
  readonly calls: number;
  readonly callsMs: number;
  /** Handler threads that ended and were replaced. */
  readonly threadRestarts: number;
}

export interface TopicStatus {
  readonly name: string;
  readonly guarantee: 'at-most-once' | 'at-least-once';
  /** Whether events that handlers emit to it join their transactions. */
  readonly transactional: boolean;
  readonly published: number;
  /** Always 0, for programs that read it: slow observers no longer miss events. */
  readonly dropped: number;
  /** Why its events wait for the schema registry. Absent: they do not. */
  readonly registryProblem?: string;
}

export interface PipelinesStatus {
  readonly pipelines: readonly PipelineStatus[];
  readonly topics: readonly TopicStatus[];
}

/** A poison event that blocks others, with its pipeline and topic. */
export interface ParkedEvent extends ParkedKey {
  readonly pipeline: string;
  readonly topic: string;
}
