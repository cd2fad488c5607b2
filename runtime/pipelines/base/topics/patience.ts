/**
 * For how long a pipeline repeats a failed `publish`: as its `retry` says, which may be hours. A stop, a reload, a move or an erase
 * has to wait for the result, so each of them ends the repeats early. The event then becomes a dead letter, unless a stop can leave its
 * input for the next start.
 */

import type { KeyMatcher } from '../../../../core/events/envelope/key-selection.ts';
import type { Clock } from '../../../../core/hooks/steps.ts';
import type { RetryPolicy } from '../../../../core/kit/retry.ts';
import { onAnyAbort, sharedAbort, withAnySignal } from '../../../kit/shared-abort.ts';

export interface PatienceLimit {
  /** The repeats end when this is aborted. */
  readonly late: AbortSignal;
  /** Default: all. */
  readonly keys?: KeyMatcher;
  /** Whether a result that is not committed can be discarded, because its event would wait for the next start. */
  readonly mayLeave?: () => boolean;
}

/** The patience with one result. */
export interface ResultPatience {
  readonly retry: RetryPolicy;
  /** The names of the topics that have cost an event since the patience ended. Null while it lasts. */
  readonly givenUp: () => Set<string> | null;
  /** See `PatienceLimit`. False while the patience lasts. */
  readonly mayLeave: () => boolean;
  /** Ends early if the patience does. @throws the signal's reason */
  readonly pause: (ms: number, signal: AbortSignal) => Promise<void>;
}

export class Patience {
  readonly #retry: RetryPolicy;
  readonly #clock: Clock;
  readonly #limits = new Map<PatienceLimit, Set<string>>();
  #changed = sharedAbort();

  constructor(retry: RetryPolicy, clock: Clock) {
    this.#retry = retry;
    this.#clock = clock;
  }

  /** @returns a function that lifts the limit */
  limit(limit: PatienceLimit): () => void {
    const stop = onAnyAbort([limit.late], () => {
      const changed = this.#changed;
      this.#limits.set(limit, new Set());
      this.#changed = sharedAbort();
      changed.abort();
    });
    return () => {
      stop();
      this.#limits.delete(limit);
    };
  }

  /** @param keys  those that wait for the result. Anything but a string stands for all */
  with(keys: () => readonly unknown[]): ResultPatience {
    const givenUp = (): Set<string> | null => {
      for (const [{ keys: selected }, topics] of this.#limits)
        if (selected === undefined || keys().some((key) => typeof key !== 'string' || selected.has(key))) return topics;
      return null;
    };
    const pause = async (ms: number, signal: AbortSignal): Promise<void> => {
      const endMs = this.#clock.elapsedMs() + ms;
      for (let isOver = false; !isOver && givenUp() === null; signal.throwIfAborted()) {
        const leftMs = Math.max(0, endMs - this.#clock.elapsedMs());
        const waiting = withAnySignal([signal, this.#changed.signal], (until) => this.#clock.wait(leftMs, until));
        isOver = await waiting.then(
          () => true,
          () => false,
        );
      }
    };
    const mayLeave = (): boolean => this.#limits.keys().some((limit) => limit.mayLeave?.());
    return { retry: this.#retry, givenUp, mayLeave, pause };
  }
}
