/** When to start a new thread for a replica whose thread has ended. */

import { nextDelayMs, type RetryPolicy } from '../../../core/kit/retry.ts';

/** A thread that ran for this long was healthy: the next one starts at once again. */
const SETTLED_MS = 10_000;
const AGAIN: RetryPolicy = Object.freeze({ attempts: Infinity, delayMs: 100, maxDelayMs: 5000, jitter: 0 });

/** The delays of one replica: none at first, then longer and longer while its threads keep dying young. */
export class RestartPolicy {
  #youngDeaths = 0;

  /** @param livedMs  how long the thread ran @returns how long to wait before the next one, in milliseconds */
  delayAfter(livedMs: number): number {
    this.#youngDeaths = livedMs < SETTLED_MS ? this.#youngDeaths + 1 : 1;
    if (this.#youngDeaths === 1) return 0;
    return nextDelayMs(AGAIN, this.#youngDeaths - 1, 0) ?? 0;
  }
}

/**
 * Starting a thread takes a whole core for a while, which the other replicas need to elect a leader. While they can do
 * that without the new one, it waits for the election, but for no longer than this.
 */
const ELECTION_FIRST_MS = 200;

interface PendingRestart {
  readonly restart: () => void;
  readonly waitsForLeader: boolean;
  cancel: () => void;
}

/** Calls back after that time. @returns how to cancel it */
export type StartTimer = (ms: number, callback: () => void) => () => void;

export class Restarts {
  readonly #startTimer: StartTimer;
  readonly #pending = new Set<PendingRestart>();

  constructor(startTimer: StartTimer = startNodeTimer) {
    this.#startTimer = startTimer;
  }

  /** @param delayMs  the least time to wait @param electsFirst  whether the others are about to elect a leader */
  schedule(
    restart: () => void,
    { delayMs, electsFirst }: { readonly delayMs: number; readonly electsFirst: boolean },
  ): void {
    const waitsForLeader = electsFirst && delayMs < ELECTION_FIRST_MS;
    const pending: PendingRestart = { restart, waitsForLeader, cancel: () => undefined };
    this.#pending.add(pending);
    pending.cancel = this.#startTimer(waitsForLeader ? ELECTION_FIRST_MS : delayMs, () => this.#run(pending));
  }

  /** There is a leader again. */
  onLeader(): void {
    for (const pending of [...this.#pending]) if (pending.waitsForLeader) this.#run(pending);
  }

  close(): void {
    for (const { cancel } of this.#pending) cancel();
    this.#pending.clear();
  }

  #run(pending: PendingRestart): void {
    pending.cancel();
    this.#pending.delete(pending);
    pending.restart();
  }
}

function startNodeTimer(ms: number, callback: () => void): () => void {
  const timer = setTimeout(callback, ms);
  return () => clearTimeout(timer);
}
