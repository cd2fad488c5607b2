/**
 * The calls that wait for the backup under `acknowledge` (E146). A call is answered only by a moment that began after the call did. A
 * moment that was already under way may lack the call's change.
 */

import { sharedAbort } from '../../../kit/shared-abort.ts';

interface WaitingCall {
  /** The number of the first moment that surely has its change. */
  readonly moment: number;
  end(failure: string | null): void;
}

export class WaitingCalls {
  /** The calls that wait, the oldest first. */
  readonly #calls = new Set<WaitingCall>();
  readonly #problemOf: () => string | null;
  #begun = 0;
  #wanted = sharedAbort();
  #isClosed = false;

  /** @param problemOf  why the backup fails, if it does */
  constructor(problemOf: () => string | null) {
    this.#problemOf = problemOf;
  }

  get count(): number {
    return this.#calls.size;
  }

  /** Aborted once a call waits. */
  get wanted(): AbortSignal {
    if (this.#calls.size === 0 && this.#wanted.signal.aborted) this.#wanted = sharedAbort();
    return this.#wanted.signal;
  }

  /** Resolves once the backup has everything that is stored now. Rejects with the code `NOT_BACKED_UP`. */
  wait(timeoutMs: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const end = (failure: string | null): void => {
        clearTimeout(timer);
        this.#calls.delete(call);
        if (failure === null) resolve();
        else reject(this.#unknownOutcome(failure));
      };
      const call = { moment: this.#begun + 1, end };
      const timer = setTimeout(end, timeoutMs, 'it has not reached the backup in time');
      this.#calls.add(call);
      this.#wanted.abort();
      if (this.#isClosed) this.close();
    });
  }

  /** Call it before you take a moment. @returns a function to call if that moment gets safe */
  beginMoment(): () => void {
    const begun = ++this.#begun;
    return () => {
      for (const call of this.#calls) if (call.moment <= begun) call.end(null);
    };
  }

  /** Ends all waits, because no more moments will be backed up. */
  close(): void {
    this.#isClosed = true;
    for (const call of this.#calls) call.end('the process has stopped before it reached the backup');
  }

  #unknownOutcome(failure: string): Error {
    const cause = this.#problemOf();
    const message = `the call's outcome is unknown: ${failure}${cause === null ? '' : ` (${cause})`}. It has taken effect here, but would be lost with this machine`;
    return Object.assign(new Error(message), { code: 'NOT_BACKED_UP', applied: 'unknown' });
  }
}
