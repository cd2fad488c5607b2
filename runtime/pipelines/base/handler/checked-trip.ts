/** Turns the results of a job's trip into its key's records, with the checks of any other result. */

import type { RunTrip, Watch } from '../../../../core/events/entries/run-kind.ts';
import { parseLabels } from '../../../../core/events/labels/labels.ts';
import type { CheckedResult } from '../../../../core/events/results/handler-result.ts';
import { taskChangesOf } from '../../../../core/events/results/task-changes.ts';
import { type KeyChange, keyRecordText, withChange } from '../../../../core/events/state/key-record.ts';
import { checkKeyLength } from '../../../../core/events/state/state-pages.ts';
import type { Lineage } from '../../../../core/events/tasks/lineage.ts';
import { type StoredTask, valueIn } from '../../../../core/events/tasks/task-record.ts';
import type { Trip } from '../../../../core/events/tasks/trip.ts';
import type { RunHost } from '../../../../core/hooks/run-host.ts';
import type { Clock, Handling } from '../../../../core/hooks/steps.ts';
import { deriveId } from './causes.ts';
import { nextOrder } from './task-results.ts';

const NONE = [] as const;

interface TripStart {
  readonly trip: RunTrip;
  readonly tasks: unknown;
  readonly cause: string;
  readonly lineage: Lineage | undefined;
}

/** Checks a result that has a trip. @throws as `withTasks` */
export function checkTrip(
  { trip, tasks, cause, lineage = {} }: TripStart,
  call: Handling & RunHost,
  { pipeline, clock }: { readonly pipeline?: string; readonly clock: Clock },
): CheckedResult {
  checkKeyLength(call.key ?? '');
  const changes = taskChangesOf(tasks, 'handler', (name) => ({
    id: deriveId(pipeline, cause, 'task', name),
    lineage,
    order: nextOrder(clock),
  }));
  return { result: { tasks: changes, trip: new CheckedTrip(trip, lineage, call.watch) } };
}

class CheckedTrip implements Trip {
  readonly #trip: RunTrip;
  readonly #lineage: Lineage | undefined;
  /** The watch of the start's call. Its notes are reported when the start is committed. */
  readonly #watch: Watch | undefined;
  #queued: string | null = null;

  constructor(trip: RunTrip, lineage: Lineage | undefined, watch: Watch | undefined) {
    this.#trip = trip;
    this.#lineage = lineage;
    this.#watch = watch;
  }

  queuedRecord(): string | null {
    this.#queued ??= this.#recordOf(this.#trip.queued());
    return this.#queued;
  }

  run(context: object): unknown {
    return this.#trip.run(context);
  }

  finish(task: StoredTask, result: string): string | null {
    try {
      const done = this.#trip.done(task, valueIn(result));
      const record = done && this.#recordOf(done, () => deriveId(task.id));
      if (record !== null) this.#watch?.endedRun('done');
      return record;
    } catch {
      // `onTask` meets the same error, and has retries and a log for it.
      return null;
    }
  }

  /** The key was free, and a job gives each timer its time. So we need neither an earlier record nor a clock. */
  #recordOf(change: KeyChange, cause?: () => string): string | null {
    const labelled = { state: undefined, timers: NONE, dead: NONE, labels: parseLabels(change.labels) };
    return keyRecordText(withChange(labelled, change, Number.NaN, cause, this.#lineage));
  }
}
