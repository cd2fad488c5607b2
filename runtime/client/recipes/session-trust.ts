/**
 * Decides whether a session is certainly alive: for two thirds of its timeout after the last answered request was sent
 * (`Client.confirmedMs`). The ensemble keeps the session for the whole timeout. So a holder that stops after two thirds
 * stops before the next holder can start. The last third allows for differences of clocks, ticks and pauses.
 *
 * A lost connection alone is no reason for doubt, because the client may find another server in time. There is one timer
 * for each client with listeners. If the process is blocked, they are called late, but `isTrusted` checks the clock.
 */

import type { Client } from '../client.ts';
import { TRUSTED_SHARE } from '../session/session-proof.ts';

export type DistrustReason = 'SESSION_IN_DOUBT' | 'SESSION_ENDED';

type DoubtListener = (code: DistrustReason) => void;

const trusts = new WeakMap<Client, SessionTrust>();

export function trustOf(client: Client): SessionTrust {
  const known = trusts.get(client);
  if (known !== undefined) return known;
  const made = new SessionTrust(client);
  trusts.set(client, made);
  return made;
}

class SessionTrust {
  readonly #client: Client;
  readonly #listeners = new Set<DoubtListener>();
  #cancelTimer: () => void = () => undefined;
  #stopListening: () => void = () => undefined;
  /** A holder that has seen the doubt has stopped its work. It must lose its hold, even if a late reply confirms the session. */
  #wasDoubted = false;

  /** Use `trustOf`. */
  constructor(client: Client) {
    this.#client = client;
  }

  /** Checks the current time, even if the listeners have not been called yet. */
  get isTrusted(): boolean {
    const isTrusted = !this.#wasDoubted && !this.#hasEnded && this.#client.clock.nowMs() < this.#untilMs;
    this.#wasDoubted = !isTrusted && this.#listeners.size > 0;
    return isTrusted;
  }

  /** Calls the listener once, when the session is in doubt or has ended. @returns a function that removes the listener */
  onDoubt(listener: DoubtListener): () => void {
    this.#listeners.add(listener);
    if (this.#listeners.size === 1) this.#start();
    return () => {
      if (this.#listeners.delete(listener) && this.#listeners.size === 0) this.#stop();
    };
  }

  get #hasEnded(): boolean {
    return this.#client.state === 'lost' || this.#client.state === 'closed';
  }

  get #untilMs(): number {
    return this.#client.confirmedMs + this.#client.sessionTimeoutMs * TRUSTED_SHARE;
  }

  #start(): void {
    this.#stopListening = this.#client.onState(() => {
      if (this.#hasEnded) this.#tell('SESSION_ENDED');
    });
    this.#watchClock();
  }

  #stop(): void {
    this.#wasDoubted = false;
    this.#cancelTimer();
    this.#stopListening();
  }

  readonly #watchClock = (): void => {
    const leftMs = this.#untilMs - this.#client.clock.nowMs();
    if (this.#hasEnded) this.#tell('SESSION_ENDED');
    else if (leftMs <= 0 || this.#wasDoubted) this.#tell('SESSION_IN_DOUBT');
    else this.#cancelTimer = this.#client.clock.startTimer(Math.ceil(leftMs), this.#watchClock);
  };

  #tell(code: DistrustReason): void {
    const told = [...this.#listeners];
    this.#listeners.clear();
    this.#stop();
    for (const listener of told) listener(code);
  }
}
