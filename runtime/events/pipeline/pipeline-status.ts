/** What pipelines report for `threadkeeper status`, metrics and programs. Plain data; counters start with the process. */

import type { ParkedKey } from '../../../core/events/scheduling/parked-lines.ts';
import type { GeneratorState } from '../../ensemble/admin/metrics/runtime-report.ts';

/**
 * `paused`    takes no new events; running handlers finish
 * `draining`  the generator is paused; published events are being handled
 * `drained`   the generator is paused; all published events are handled
 */
export type FlowState = 'running' | 'paused' | 'draining' | 'drained' | 'closed';

export interface PipelineStatus {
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
  /** Deliveries in progress, without parked and delayed ones. */
  readonly inFlight: number;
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
  /** Events that are not due yet. */
  readonly delayed: number;
  /** Events that wait behind poison events, those included; and the number of poison events. */
  readonly parked: number;
  readonly parkedKeys: number;
  readonly stoppedPartitions: readonly number[];
  /** Handler threads that ended and were replaced. */
  readonly threadRestarts: number;
}

export interface TopicStatus {
  readonly name: string;
  readonly guarantee: 'at-most-once' | 'at-least-once';
  /** Whether events that handlers emit to it join their transactions. */
  readonly transactional: boolean;
  readonly published: number;
  /** Events that slow observers missed. */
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
