/**
 * Lets a move wait for Kafka's coordinators. A new cluster creates their topics when it is first asked, and a broker that has just
 * started has to read them. Either takes longer than the client's few retries.
 */

import { setTimeout as pause } from 'node:timers/promises';
import { monotonicMs } from '../../kit/clock.ts';

export const COORDINATOR_MS_MAX = 120_000;
/** Shorter waits are ordinary between two transactions. */
const REPORT_MS = 1000;
const PAUSE_MS = { min: 20, max: 1000 };

/** By Kafka's error code. The broker has not acted on such a request, so it is safe to repeat. */
const CAUSES: Readonly<Record<string, string>> = {
  COORDINATOR_LOAD_IN_PROGRESS: 'its coordinator is still loading',
  COORDINATOR_NOT_AVAILABLE:
    'it has no coordinator yet. With fewer than 3 brokers, set their transaction.state.log.replication.factor, transaction.state.log.min.isr and offsets.topic.replication.factor to 1',
  CONCURRENT_TRANSACTIONS: 'its coordinator is still ending the previous transaction',
};

export interface WaitContext {
  readonly signal: AbortSignal;
  readonly warn: (text: string) => void;
}

export class CoordinatorWait {
  readonly elapsedMs = monotonicMs;
  readonly #name: string;
  readonly #context: WaitContext;
  readonly #reported = new Set<string>();
  #hasTimedOut = false;

  constructor(name: string, context: WaitContext) {
    this.#name = name;
    this.#context = context;
  }

  /** It stays over, or each retry of a caller would wait again. */
  get isOver(): boolean {
    return this.#hasTimedOut || this.#context.signal.aborted;
  }

  /** Pauses if the request is worth repeating. Never rejects. */
  async shouldRepeat(code: string, waitedMs: number): Promise<boolean> {
    const cause = CAUSES[code];
    if (cause === undefined) return false;
    if (waitedMs >= COORDINATOR_MS_MAX) this.#hasTimedOut = true;
    if (this.isOver) return false;
    if (waitedMs >= REPORT_MS && !this.#reported.has(code)) {
      this.#reported.add(code);
      this.#context.warn(`the move waits up to ${COORDINATOR_MS_MAX / 1000} s for ${this.#name} (${code}): ${cause}`);
    }
    await pause(Math.min(PAUSE_MS.min + waitedMs / 2, PAUSE_MS.max));
    return true;
  }
}
