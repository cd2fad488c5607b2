/**
 * Keeps the events whose dead letters have no topic that can be written, and lets them continue once they have one.
 *
 * Such an event is parked, so it holds up only its key. If its commit waited instead, so would a stop, a reload, an erase and a
 * rebalance. Like any parked event, it runs again in the next sink.
 */

import type { DeadLetter } from '../../../../core/events/contracts.ts';
import type { PendingEvent } from '../../../../core/events/scheduling/pending-event.ts';
import type { Scheduler } from '../../../../core/events/scheduling/scheduler.ts';
import type { SinkContext } from '../../base/handler/sink-context.ts';
import type { HealthSigns } from '../../base/pipeline-status.ts';
import { CREATE_AGAIN_MS, type DeadLetters } from './dead-letters.ts';

interface WaitingLettersOptions extends SinkContext {
  readonly letters: DeadLetters;
  readonly scheduler: Scheduler;
  readonly isPaused: () => boolean;
  readonly onError: (error: unknown) => void;
}

export class WaitingLetters {
  readonly #options: WaitingLettersOptions;
  readonly #parked = new Map<DeadLetter, { readonly event: PendingEvent; readonly giveUp: () => void }>();
  /** Each lets a batch of operators run again. */
  readonly #batches: (() => void)[] = [];
  #isWatching = false;

  constructor(options: WaitingLettersOptions) {
    this.#options = options;
  }

  get hasBatches(): boolean {
    return this.#batches.length > 0;
  }

  /** Undefined if nothing waits. */
  get sign(): HealthSigns['waitingLetters'] {
    if (!this.#hasWaiting()) return undefined;
    return { keys: this.#parked.size, cause: this.#options.letters.fault ?? 'their topic was missing or forbidden' };
  }

  /** @param giveUp  commits the dead letter again */
  park(event: PendingEvent, letter: DeadLetter, giveUp: () => void): void {
    this.#options.scheduler.park(event, { scope: 'key', letter });
    this.#parked.set(letter, { event, giveUp });
    this.#watch();
  }

  /** A batch is not parked, because most of its events have not failed, and a release could skip one of those. */
  addBatch(release: () => void): void {
    this.#batches.push(release);
    this.#watch();
  }

  /** Also forgets the events that were released, cancelled, erased or moved to another process. */
  #hasWaiting(): boolean {
    for (const [letter, { event }] of this.#parked) if (event.status !== 'parked') this.#parked.delete(letter);
    return this.#parked.size > 0 || this.hasBatches;
  }

  #watch(): void {
    if (this.#isWatching) return;
    this.#isWatching = true;
    this.#keepTrying().catch(this.#options.onError);
  }

  async #keepTrying(): Promise<void> {
    const { letters, seams, signal, isPaused } = this.#options;
    do {
      await seams.clock.wait(CREATE_AGAIN_MS, signal);
      await letters.tryAgain(signal);
      signal.throwIfAborted();
      if (letters.fault === null && !isPaused()) this.#continue();
    } while (this.#hasWaiting());
    this.#isWatching = false;
  }

  #continue(): void {
    const { scheduler, onChange } = this.#options;
    for (const { letter } of scheduler.takeParked({}, (one) => this.#parked.has(one)))
      this.#parked.get(letter)?.giveUp();
    for (const release of this.#batches.splice(0)) release();
    onChange();
  }
}
