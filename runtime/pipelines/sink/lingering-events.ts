/**
 * Keeps a key's handler from running in two processes when a call outlasts the handover of its partition (E351). The old owner announces
 * the call with a note. The new owner holds that key while the note is there, and runs the others.
 */

import type { Instant } from '../../../core/events/envelope/event-times.ts';
import type { PendingEvent } from '../../../core/events/scheduling/pending-event.ts';
import type { LeavingEvents } from '../event-path/intake/handover.ts';
import type { SharedNotesOptions } from '../tasks/shared-notes.ts';
import { LINGER_LOOK_MS, type LingeringCall, LingeringCalls } from './lingering-calls.ts';

export class LingeringEvents implements LeavingEvents {
  readonly #options: SharedNotesOptions;
  readonly #calls: LingeringCalls;
  /** Events that have failed by their timeout, while their calls still run. */
  readonly #timedOut = new Map<PendingEvent, LingeringCall>();
  /** The calls that keys wait for, each with the function that ends the hold. */
  readonly #held = new Map<LingeringCall, () => void>();
  /** `intake.loads` when the store last had no notes. They come only with a partition, so most events need no read. */
  #clearAtLoads = -1;
  /** The elapsed time at which it reads the notes again. */
  #lookMs = 0;

  constructor(options: SharedNotesOptions) {
    this.#options = options;
    this.#calls = new LingeringCalls(options);
  }

  // The old owner

  onTimedOut(events: readonly PendingEvent[], returned: Promise<void>): void {
    for (const event of events) {
      this.#timedOut.set(event, this.#callOf(event));
      void returned.then(() => this.#timedOut.delete(event));
    }
  }

  leaveBehind(partition: number): void {
    const { scheduler, store } = this.#options.intake;
    if (!store.isShared) return;
    const late = [...this.#timedOut.keys()].filter((event) => event.partition === partition);
    const byRef = new Map<string, PendingEvent[]>();
    for (const event of [
      ...scheduler.unfinished.eventsIn(partition, 'running'),
      ...scheduler.unfinished.eventsIn(partition, 'stale'),
      ...late,
    ]) {
      const { ref } = this.#timedOut.get(event) ?? this.#callOf(event);
      byRef.getOrInsert(ref, []).push(event);
    }
    const isRunning = (event: PendingEvent): boolean => event.isInProgress || this.#timedOut.has(event);
    for (const [ref, events] of byRef)
      void this.#calls.announce({ ref, home: partition }, () => events.some(isRunning));
  }

  isCommitting(): boolean {
    return this.#calls.unannounced > 0;
  }

  // The new owner

  get problem(): string | null {
    const { size } = this.#held;
    if (size === 0) return null;
    return `events wait for ${size} aborted ${size === 1 ? 'call' : 'calls'} to return in the process that had their partition`;
  }

  /** It reads the store. @returns whether the event's key has to wait */
  holdIfRunning(event: PendingEvent): boolean {
    const { intake, seams } = this.#options;
    if (this.#clearAtLoads === intake.loads || !intake.store.isShared) return false;
    const call = this.#callOf(event);
    if (!this.#calls.has(call)) return false;
    this.#held.set(call, intake.scheduler.hold(event));
    if (this.#held.size === 1) seams.log.warn(`${this.problem}. A handler should end when its signal is aborted`);
    return true;
  }

  step({ elapsedMs }: Instant): void {
    const { store, loads } = this.#options.intake;
    if (this.#clearAtLoads === loads || elapsedMs < this.#lookMs) return;
    this.#lookMs = elapsedMs + LINGER_LOOK_MS;
    store.mirror.attempt(() => {
      for (const [call, release] of this.#held) {
        if (this.#calls.has(call)) continue;
        this.#held.delete(call);
        release();
      }
      if (this.#held.size === 0 && this.#calls.isEmpty) this.#clearAtLoads = loads;
    });
  }

  waitMs({ elapsedMs }: Instant): number | null {
    return this.#held.size === 0 ? null : Math.max(0, this.#lookMs - elapsedMs);
  }

  /** Names the event's queue: its key, itself if it has none, or its partition where operators run. */
  #callOf({ partition, delivery }: PendingEvent): LingeringCall {
    const queue = this.#options.intake.settings.by === 'key' ? (delivery.key ?? [delivery.event.id]) : partition;
    return { ref: `event ${JSON.stringify(queue)}`, home: partition };
  }
}
