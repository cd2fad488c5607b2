/**
 * The interface through which a pipeline runs its handler or its operators.
 *
 * A runner takes as much work as it has room for, and reports outcomes as they come. Whatever a handler does (throws, hangs,
 * dies) comes back as an outcome, and every event comes back once.
 */

import type { KeySelection } from '../../../../core/events/envelope/key-selection.ts';
import type { StateSize } from '../../../../core/events/operators/stream-status.ts';
import type { Failure } from '../../../../core/events/results/failure.ts';
import type { FailureStreaks } from '../../../../core/events/scheduling/failure-streaks.ts';
import type { HandlingLimits } from '../../../../core/events/scheduling/handling-limits.ts';
import type { PendingEvent } from '../../../../core/events/scheduling/pending-event.ts';
import type { RestoreStatus } from '../../../../core/events/scheduling/stall.ts';
import type { EndedTask } from '../../../../core/events/tasks/task-record.ts';
import type { Outlooks, StoredTimes } from '../../../../core/events/time/held-partition.ts';
import type { InspectedItem } from '../../../../core/hooks/operator.ts';
import type { Ticker } from '../../../../core/hooks/steps.ts';
import type { AttemptOutcome } from '../../../events/shared/attempt-reports.ts';
import type { HeldTime, LargeState, PipelineStatus } from '../pipeline-status.ts';
import type { WatchedCall } from './call-watch.ts';
import type { EventProgress } from './event-progress.ts';
import type { MainServices } from './main-calls.ts';
import type { DoneOutcome, Outcome } from './outcome.ts';
import type { SentTasks } from './sent-tasks.ts';

export interface HandlerRunner {
  /** With `batch`, one result covers several events. Known once the runner is ready. */
  readonly unit: 'event' | 'batch';
  /** With `partition`, each batch builds on the previous one, so a partition is one queue regardless of keys. */
  readonly order: 'key' | 'partition';
  /** Whether it takes events that are given up, for the handler's `onFailure`. */
  readonly hasOnFailure?: boolean;
  /** An event of this type goes to `onFailure` even if its topic's schema refuses it. */
  readonly startOn?: string | undefined;
  /** The limits that its scheduler has to apply. */
  readonly limits: HandlingLimits;
  readonly load: RunnerLoad;
  /** Why results of operators wait for an unavailable target; null if none does. */
  readonly resultsOutage?: string | null;
  /** How many results a commit should wait for. It is above 1 only while the next one comes within moments, without any commit. */
  readonly batchesPerCommit?: number;
  /** How many events that wait for their commit need no credit. Default 0. */
  readonly freeEvents?: number;
  /** Serves the handler's calls to the main thread. Operators have none. */
  readonly main?: MainServices;
  /** Only operators have it. */
  readonly states?: RunnerStates;
  /** Whether all that is left of the batch of a handler after operators has asked to wait. Nothing else runs meanwhile. */
  readonly isPostponed?: boolean;
  /** Only a definition with `mapAsync` has them. */
  readonly calls?: RunnerCalls | null;
  /** Only if the handler declares tasks. */
  readonly tasks?: SentTasks | undefined;
  /** Resolves once the handler is loaded on all its threads. Rejects if loading fails. */
  ready(): Promise<void>;
  /** Sets the one listener. It is also called without outcomes when a slot has become free, and never from within `feed`. */
  listen(onOutcomes: (outcomes: readonly Outcome[]) => void): void;
  /** Sets who hears of the handler's calls. Operators make no attempts, and lack it. */
  watch?(watcher: CallWatcher): void;
  /** A definition reports its failures itself, once it hears what has become of their events. */
  readonly reports?: EndListener | null;
  /** Takes as many events as it has room for. */
  feed(source: RunSource): void;
  /** Running calls continue. Nothing starts while they exceed the new limits. */
  setLimits(limits: RunnerLimits): void;
  /** Returns the events that it has taken and not started. */
  recall(): void;
  /** Aborts the signals of the running events that match. What their calls return then is discarded. */
  abort(matches: (event: PendingEvent) => boolean, reason: string): void;
  /** Runs time-based work, and returns null if nothing was due. Called regularly, while nothing else is uncommitted. */
  tick?: ((kind?: TickKind) => Promise<DoneOutcome | null>) | undefined;
  /** Says which of those calls a test may skip. */
  readonly ticker?: Ticker;
  /** Only a pipeline with `window` or `join` has them. */
  readonly clocks?: HoldView | null;
  /** Like `tick`, but deletes some of the keys' entries. Null if it has no more. Only operators have it. */
  erase?(keys: KeySelection): Promise<DoneOutcome | null>;
  readonly entryKeyFinders?: EntryKeyFinders;
  /** What it holds for a key in its own tables. Only operators have those. */
  held?(request: InspectRequest): Promise<InspectedState>;
  /** Its steps and its event time. Only operators have those. */
  report?(facts: StreamFacts): StreamReport;
  /** See `InnerSteps`. */
  readonly takesLateValues?: boolean;
  /** Ends running events. Idempotent. */
  close(): Promise<void>;
}

/** What a sink needs of the state of its operators. `OperatorStates` explains each member. */
export interface RunnerStates {
  readonly restoring: RestoreStatus | null;
  waitFor(partition: number): Promise<void> | null;
  /** Why all events wait for a deploy or a reprocess; otherwise null. */
  readonly heldBecause: string | null;
  readonly largeState: LargeState | null;
  purge(): Promise<void>;
  close(options: { readonly saves: boolean }): Promise<void>;
}

/** The calls of `mapAsync`, which run before their events start. See `CallsAhead`. */
export interface RunnerCalls {
  /** The executor sets it: whether an event needs no check before its first step. */
  isOrdinary: (event: PendingEvent) => boolean;
  /** Whether a call is running, or the sink has yet to hear of its end. */
  readonly isBusy: boolean;
  /** Why a call waits for its service; null if none does. */
  readonly outage: string | null;
  /** The step whose call a partition waits for; null if none waits. */
  readonly awaitedStep: string | null;
  /** The partitions whose first unfinished event waits for a call with `usesAttempt: false`. */
  readonly postponedPartitions: readonly number[];
  /** Call it after each change. @param mayBegin  if not, events that have begun continue, but without retries */
  step(mayBegin: boolean, retriesAnyway?: boolean): void;
  /** Begins the calls of its queue's next event. @returns whether the queue has to wait for them, and is held until then */
  holds(next: PendingEvent): boolean;
  /** How many events in a row may start, from this one. */
  countPrepared(first: PendingEvent, max: number): number;
}

export type StreamReport = Pick<PipelineStatus, 'steps' | 'eventTime' | 'threads'>;

/** What a runner's report needs to know of the rest of its pipeline. */
export interface StreamFacts {
  readonly isPaused: boolean;
  /** Operators keep the order of a partition, so any parked event blocks it. */
  readonly parkedPartitions: readonly number[];
  /** Why its merge waits, and why its silence does not count. Null if that is not so. */
  readonly mergeWait: string | null;
  readonly idleWait: string | null;
  /** The values of a definition's `keep`, which are in the store of keys. */
  keptBy(step: string): StateSize;
}

/** A tick is for `all` operators, or only for what the hold has `released`. */
export type TickKind = 'all' | 'released';

/** See `HeldClocks`. */
export interface HoldView {
  readonly firstPosition: number;
  readonly keepsTime: boolean;
  readonly hasBackdated: boolean;
  readonly isTicking: boolean;
  readonly isOverdue: boolean;
  readonly count: number;
  readonly outlooks: ReadonlyMap<number, Outlooks>;
  onDue: () => void;
  storedTimesIn(partition: number): StoredTimes;
  heldTimes(): readonly HeldTime[];
  untilReleased(leavesOut?: 'postponed'): Promise<void>;
}

export interface CallWatcher {
  readonly isOn: boolean;
  /** Comes before the event's outcome. */
  onCalled(event: PendingEvent, call: WatchedCall): void;
}

export interface RunnerLimits {
  /** For each thread. */
  readonly concurrency: number;
  readonly limits: HandlingLimits;
}

/** The `keyOfEntry` of each operator with state, by its name in the change log. Null if it has none. */
export type EntryKeyFinders = ReadonlyMap<string, ((name: string) => string | null) | null>;

export interface InspectRequest {
  readonly key: string;
  /** The maximum number of rows, and the length of their JSON. */
  readonly limit: number;
  readonly charsMax: number;
  /** How many entries of users' operators to search. Null: all. */
  readonly searchMax: number | null;
}

export interface InspectedRow extends InspectedItem {
  /** Its name in the change log, such as `window#2`. */
  readonly operator: string;
  readonly partition: number;
}

export interface InspectedState {
  readonly rows: readonly InspectedRow[];
  /** Why the rows may be incomplete. */
  readonly notes: readonly string[];
}

export interface RunnerLoad {
  /** How many events, or batches, can run at once, and how many do. */
  readonly slots: number;
  readonly running: number;
  /** The mean duration of recent calls. Null before the first call. */
  readonly meanMs: number | null;
  /** Since the start: finished calls, their duration, and the part of it that they spent waiting. */
  readonly calls: number;
  readonly totalMs: number;
  readonly waitedMs: number;
  /** Threads that exited and were replaced. */
  readonly restarts: number;
  /** Says that no thread can load the handler, and why. */
  readonly threadProblem?: string | null;
  /**
   * For a runner that retries internally: failed attempts since the start, events waiting for a retry, and why their
   * target is unavailable.
   */
  readonly inner?: {
    readonly retried: number;
    readonly retrying: number;
    readonly outage: string | null;
    readonly streaks: FailureStreaks;
    readonly progress: EventProgress;
  };
}

/** The next events of one key. They run one after another, in one slot. */
export interface Run {
  readonly events: readonly PendingEvent[];
  /** The key's state and timers, for a handler that has them. */
  readonly record: string | null;
  /** The task that has ended, if the run's only event is a task's outcome. */
  readonly ended?: EndedTask | null | undefined;
}

export interface RunSource {
  /** The first event of the next run; null if nothing may start. */
  peek(): PendingEvent | null;
  /** Call it after `peek` has found an event. */
  take(max: number): Run;
  /** Runs of several keys, for a runner without state and timers. Empty if nothing may start. */
  takeBatch(max: number): readonly PendingEvent[];
  /** Runs have been taken, and are about to start. */
  announce?(): void;
}

/** Hears what has become of each event that has started. */
export interface EndListener {
  end(event: PendingEvent, outcome: AttemptOutcome, failure?: Failure): void;
}
