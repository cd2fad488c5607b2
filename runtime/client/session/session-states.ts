/**
 * The states of a session, reported so that none is missed: a listener gets each transition that follows its registration,
 * exactly once and in order, even if a listener causes the next one (for example by closing the client) before the others
 * have been called for the last. `current` is the newest state, which may not have been reported yet.
 *
 * Listeners are called immediately, so only the transitions that they cause themselves are queued.
 */

import { isOutcome } from '../../../core/kit/errors.ts';

export type SessionState = 'connecting' | 'connected' | 'suspended' | 'reconnected' | 'lost' | 'closed';

export type StateListener = (state: SessionState) => void;

interface Registration {
  readonly listener: StateListener;
}

interface Transition {
  readonly state: SessionState;
  /** The listeners that were registered when it happened. */
  readonly registrations: readonly Registration[];
}

export class SessionStates {
  readonly #registrations = new Set<Registration>();
  readonly #unreported: Transition[] = [];
  #current: SessionState = 'connecting';
  #isReporting = false;

  get current(): SessionState {
    return this.#current;
  }

  /** Nothing follows `lost` and `closed`. */
  get isFinal(): boolean {
    return this.#current === 'lost' || this.#current === 'closed';
  }

  /** @returns a function that removes the listener, which is then not called again, even for states not reported yet */
  onChange(listener: StateListener): () => void {
    const registration = { listener };
    this.#registrations.add(registration);
    return () => void this.#registrations.delete(registration);
  }

  set(state: SessionState): void {
    this.#current = state;
    this.#unreported.push({ state, registrations: [...this.#registrations] });
    if (this.#isReporting) return;
    this.#isReporting = true;
    for (let next = this.#unreported.shift(); next !== undefined; next = this.#unreported.shift()) {
      for (const registration of next.registrations) {
        if (this.#registrations.has(registration)) callListener(() => registration.listener(next.state));
      }
    }
    this.#isReporting = false;
  }
}

/** Whether a call failed because the user closes the client, which is not a failure. The client's state may not say so yet. */
export function isClosing({ state }: { readonly state: SessionState }, error: unknown): boolean {
  return isOutcome(error, 'SESSION_EXPIRED') && state !== 'lost';
}

/** Calls a user's listener. If it throws, the error becomes an uncaught exception, and the session continues. */
export function callListener(call: () => void): void {
  try {
    call();
  } catch (error) {
    queueMicrotask(() => {
      throw error;
    });
  }
}
