/** Watches an executor's calls for the finding `stalled`. It reads no clock, and keeps nothing for a call that ends in time. */

import { CallEnds, type CallProgress, type RunningCall } from '../../../../core/events/progress/call-ends.ts';
import type { Outcome } from './outcome.ts';

interface NamedEvent {
  readonly id: string;
  readonly key: string | null;
}

export class EventProgress {
  readonly #ends = new CallEnds();
  /** The calls that have timed out and still take their slots, with the times of their timeouts. The oldest first. */
  readonly #overdue = new Map<NamedEvent, number>();
  /** When a call last began or ended. The runner reports no single durations, so the time since then stands for them. */
  movedMs = 0;

  onOutcome(outcome: Outcome, nowMs: number): void {
    const [first] = outcome.events;
    if (first === undefined || outcome.status === 'returned') return;
    if (outcome.status === 'failed' && outcome.lingering !== undefined) {
      const event = { id: first.delivery.event.id, key: first.delivery.key };
      this.#overdue.set(event, nowMs);
      void outcome.lingering.then(() => this.#overdue.delete(event));
      return;
    }
    const isCutOff = outcome.status === 'failed' && outcome.failure.isTimeout === true;
    this.#ends.onEnded(isCutOff ? null : nowMs - this.movedMs, nowMs);
    this.movedMs = nowMs;
  }

  /** @param oldestRunning  is only asked if no call has ended for a while */
  read(
    nowMs: number,
    timeout: RunningCall['timeout'],
    oldestRunning: () => (NamedEvent & { readonly forMs: number }) | undefined,
  ): CallProgress | undefined {
    if (!this.#ends.mayBeStalled(nowMs)) return undefined;
    const oldest = this.#oldestOverdue(nowMs, timeout?.ms ?? 0) ?? oldestRunning();
    return oldest && this.#ends.progressOf({ name: nameOfEvent(oldest), forMs: oldest.forMs, timeout }, nowMs);
  }

  /** For an erase. */
  forgetKeys(): void {
    this.#overdue.clear();
  }

  #oldestOverdue(nowMs: number, timeoutMs: number) {
    for (const [event, timedOutMs] of this.#overdue) return { ...event, forMs: timeoutMs + nowMs - timedOutMs };
    return undefined;
  }
}

export function nameOfEvent({ id, key }: NamedEvent): string {
  const name = `event ${JSON.stringify(id)}`;
  return key === null ? name : `${name} of key ${JSON.stringify(key)}`;
}
