/**
 * The interface through which a pipeline runs its handler.
 *
 * A runner takes as much work as it has room for, and reports outcomes as they come. Whatever a handler does (throws, hangs,
 * dies) comes back as an outcome, and every event comes back once.
 */

import type { Failure } from '../../../../core/events/results/failure.ts';
import type { FailureStreaks } from '../../../../core/events/scheduling/failure-streaks.ts';
import type { HandlingLimits } from '../../../../core/events/scheduling/handling-limits.ts';
import type { PendingEvent } from '../../../../core/events/scheduling/pending-event.ts';
import type { EndedTask } from '../../../../core/events/tasks/task-record.ts';
import type { AttemptOutcome } from '../../../events/shared/attempt-reports.ts';
import type { WatchedCall } from './call-watch.ts';
import type { EventProgress } from './event-progress.ts';
import type { MainServices } from './main-calls.ts';
import type { Outcome } from './outcome.ts';
import type { SentTasks } from './sent-tasks.ts';

/** What a sink needs of whatever runs its events: a handler, or the steps of a stream. */
export interface Runner {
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
  /** Serves the handler's calls to the main thread. */
  readonly main?: MainServices;
  /** Only if the handler declares tasks. */
  readonly tasks?: SentTasks | undefined;
  /** Resolves once the handler is loaded on all its threads. Rejects if loading fails. */
  ready(): Promise<void>;
  /** Running calls continue. Nothing starts while they exceed the new limits. */
  setLimits(limits: RunnerLimits): void;
  /** Returns the events that it has taken and not started. */
  recall(): void;
  /** Aborts the signals of the running events that match. What their calls return then is discarded. */
  abort(matches: (event: PendingEvent) => boolean, reason: string): void;
  /** Ends running events. Idempotent. */
  close(): Promise<void>;
}

export interface HandlerRunner extends Runner {
  /** Sets the one listener. It is also called without outcomes when a slot has become free, and never from within `feed`. */
  listen(onOutcomes: (outcomes: readonly Outcome[]) => void): void;
  /** Sets who hears of the handler's calls. */
  watch(watcher: CallWatcher): void;
  /** Takes as many events as it has room for. */
  feed(source: RunSource): void;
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
