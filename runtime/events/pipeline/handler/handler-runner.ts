/**
 * The interface through which a pipeline runs its handler, and the runner for handlers on the main thread.
 *
 * A runner never rejects: whatever a handler does (throws, hangs, dies) comes back as outcomes. Callers start at most `lanes`
 * batches at a time.
 */

import type { Delivery } from '../../../../core/events/contracts.ts';
import type { Handler } from '../../../../core/hooks/steps.ts';
import { type StartTimer, systemTimer } from '../../shared/seams.ts';
import type { HandlerConfig } from '../config/pipeline-config.ts';
import { type DoneOutcome, failAll, handleBatch, type Outcome } from './handle-batch.ts';

export interface HandlerRunner {
  /** How many batches may run at once. */
  readonly lanes: number;
  /**
   * `partition`: each batch builds on the one before, so the events of a partition run one after another whatever their keys,
   * and a lane stays busy until its batch is settled. Default: only events of the same key run one after another.
   */
  readonly order?: 'partition';
  /** How many threads ended and were replaced. */
  readonly restarts: number;
  run(deliveries: readonly Delivery[]): Promise<readonly Outcome[]>;
  /** Resolves once the handler is loaded wherever it runs; rejects if it cannot be. Absent: it is loaded already. */
  ready?(): Promise<void>;
  /** Does what is due because time has passed; null: nothing was. Called regularly while a lane is free. */
  tick?(): Promise<DoneOutcome | null>;
  /** Ends running batches. Idempotent. */
  close(): Promise<void>;
}

/**
 * Runs the handler on the main thread: no hop, and no protection. A handler that blocks stops the main thread until it
 * returns. Only one that waits can time out, and its work then continues unobserved.
 */
export class InlineRunner implements HandlerRunner {
  readonly lanes = 1;
  readonly restarts = 0;
  readonly #handler: Handler;
  readonly #timeoutMs: number;
  readonly #concurrency: number;
  readonly #startTimer: StartTimer;

  constructor(
    handler: Handler,
    { timeoutMs, concurrency }: Pick<HandlerConfig, 'timeoutMs' | 'concurrency'>,
    startTimer: StartTimer = systemTimer,
  ) {
    this.#handler = handler;
    this.#timeoutMs = timeoutMs;
    this.#concurrency = concurrency;
    this.#startTimer = startTimer;
  }

  async run(deliveries: readonly Delivery[]): Promise<readonly Outcome[]> {
    return await new Promise((resolve, reject) => {
      const message = `took longer than ${this.#timeoutMs} ms; it runs inline and cannot be stopped`;
      const onLate = (): void => resolve(failAll(deliveries, message));
      const started = () => this.#startTimer(this.#timeoutMs, onLate);
      void handleBatch(this.#handler, deliveries, this.#concurrency, started).then(resolve, reject);
    });
  }

  async close(): Promise<void> {
    await this.#handler.close?.();
  }
}
