/**
 * Lets the outcome of a stored task skip its partition's backlog, so that a job that has returned is done at once.
 *
 * An outcome follows the events of its key that were stored before it (E191). So it waits until its partition is read up to there. If
 * that is far, we scan the unread events instead. An outcome whose key has none among them joins its queue now.
 */

import type { PendingTimer } from '../../../core/events/scheduling/timers.ts';
import { dueMsOf } from '../../../core/events/state/key-record.ts';
import { instantOf } from '../../events/shared/seams.ts';
import type { SinkContext } from '../base/handler/sink-context.ts';
import type { UnhandledEvents } from '../keys/unhandled/unhandled-events.ts';
import type { TaskIntake } from './task-records.ts';

/** A pipeline with free credits reads so many events sooner than a scan would. */
const NEAR_EVENTS = 256;

interface OutcomeShortcutOptions extends SinkContext {
  readonly intake: TaskIntake;
  readonly unhandled: UnhandledEvents;
}

export class OutcomeShortcut {
  readonly #options: OutcomeShortcutOptions;
  /** The outcomes that may still need a scan, the earliest first. */
  readonly #outcomes = new Set<PendingTimer>();
  /** The partitions that are being scanned. */
  readonly #scanning = new Set<number>();

  constructor(options: OutcomeShortcutOptions) {
    this.#options = options;
  }

  add(outcome: PendingTimer): void {
    this.#outcomes.add(outcome);
  }

  /** Call it after the executor has started what it can. */
  step(): void {
    if (this.#outcomes.size === 0) return;
    const { scheduler, hasRoom } = this.#options.intake;
    for (const outcome of this.#outcomes) {
      const unread = scheduler.timers.unreadBefore(outcome);
      if (unread === null) continue;
      if (unread === 0) this.#outcomes.delete(outcome);
      else if (unread > NEAR_EVENTS || !hasRoom) this.#scan(outcome.partition);
    }
  }

  #scan(partition: number): void {
    const { intake, unhandled, signal, onChange } = this.#options;
    if (this.#scanning.has(partition) || intake.scheduler.isCrowded) return;
    // The scan covers only the tasks that have ended by now.
    const outcomes = [...this.#outcomes].filter((one) => one.partition === partition);
    for (const outcome of outcomes) this.#outcomes.delete(outcome);
    this.#scanning.add(partition);
    const advanceAll = (mayBeUnread: (key: string) => boolean): void => {
      if (signal.aborted) return;
      for (const outcome of outcomes) if (!mayBeUnread(outcome.key)) this.#advance(outcome);
    };
    void unhandled
      .scanKeys(partition)
      .then(advanceAll)
      // If the scan fails, the outcomes wait for the backlog. `status` shows that.
      .catch((error: unknown) => intake.haltIfBug(error))
      .then(() => {
        this.#scanning.delete(partition);
        onChange();
      });
  }

  #advance(outcome: PendingTimer): void {
    const { intake, seams } = this.#options;
    const { mirror, keys } = intake.store;
    mirror.attempt(() => {
      // An earlier timer of the key goes first, and that waits for the backlog.
      const timerMs = dueMsOf(keys.latest(outcome.key)) ?? Infinity;
      if (timerMs > outcome.dueMs) intake.scheduler.advanceOutcome(outcome, instantOf(seams.clock));
    });
  }
}
