/**
 * Leaves new starts unread for a moment, if handling them now would let no task begin sooner (E378). That has two cases:
 *
 *     callers add in bulk, and no slot is free     the callers get the thread: see bulk-add.ts
 *     held starts have waited for the thread       more of them would outlast their hold, and lose the single commit
 *
 * Unread starts are durable, and count as waiting.
 */

import type { CloudEvent } from '../../../core/events/envelope/envelope.ts';
import { BulkAdd } from '../../../core/events/scheduling/bulk-add.ts';
import { phases } from '../../kit/plugin-phases.ts';
import type { SinkContext } from '../base/handler/sink-context.ts';
import type { EagerStarts } from './eager-starts.ts';
import type { TaskIntake } from './task-records.ts';
import type { UrgentFirst } from './urgent-first.ts';

/** Once the oldest held start has waited this long, the slots have enough work ahead. */
const ENOUGH_AHEAD_MS = 500;

interface UnreadStartsOptions extends SinkContext {
  readonly intake: TaskIntake;
  readonly eager: Pick<EagerStarts, 'waitingSinceMs'>;
  readonly order: Pick<UrgentFirst, 'needsUnread'>;
}

export class UnreadStarts {
  /** Whether the intake should pull nothing now. */
  isOn = false;
  /** The elapsed time at which to call `step` again. */
  nextMs = Infinity;
  readonly #options: UnreadStartsOptions;
  readonly #bulk = new BulkAdd(phases.isOwnThread === true ? 'another thread' : 'this thread');

  constructor(options: UnreadStartsOptions) {
    const { listeners } = options.intake.topic;
    this.#options = options;
    listeners.add(this.#onPublished);
    options.signal.addEventListener('abort', () => listeners.delete(this.#onPublished), { once: true });
  }

  /** Call it after the tasks that can begin have begun. */
  step(elapsedMs: number, { canBegin }: { readonly canBegin: boolean }): void {
    const { waitingSinceMs } = this.#options.eager;
    const untilMs = canBegin || waitingSinceMs !== null ? null : this.#bulk.yieldUntil(elapsedMs);
    const hasEnough = waitingSinceMs !== null && elapsedMs - waitingSinceMs >= ENOUGH_AHEAD_MS;
    this.isOn = (untilMs !== null || hasEnough) && !this.#bulk.isNeeded(elapsedMs) && !this.#mustRead;
    this.nextMs = untilMs ?? Infinity;
  }

  /** Somebody waits for events to be handled. */
  onNeeded(): void {
    const { seams, onChange } = this.#options;
    this.#bulk.onNeeded(seams.clock.elapsedMs());
    if (this.isOn) queueMicrotask(onChange);
  }

  isNeededSince(elapsedMs: number): boolean {
    return this.#bulk.isNeededSince(elapsedMs) || this.#mustRead;
  }

  get #mustRead(): boolean {
    const { intake, seams, order } = this.#options;
    // We don't see what other processes publish. On a virtual clock, the wait would never end by itself.
    if (intake.store.isShared || seams.clock.isVirtual) return true;
    // Due timers and outcomes wait for the events before them. Another tenant's start, or an urgent one, should get the next slot.
    if (intake.scheduler.counts.overdue > 0 || intake.settings.fairness?.perTenant) return true;
    return order.needsUnread;
  }

  readonly #onPublished = (events: readonly CloudEvent[]): void => {
    const { intake, seams } = this.#options;
    if (!intake.isStarted) return;
    const { startOn } = intake.settings;
    const isPlainStart = ({ type, replytopic, priority }: CloudEvent): boolean =>
      type === startOn && replytopic === undefined && priority === undefined;
    if (events.every(isPlainStart)) this.#bulk.onStarts(events.length, seams.clock.elapsedMs());
    else this.onNeeded();
  };
}
