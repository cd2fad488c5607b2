/**
 * The wait for a generator's own code, which may never end. Nothing can interrupt that code, so we abandon it: we stop waiting, and
 * store nothing that it yields later. A generator that waits for its topic is not at fault, and is never abandoned.
 */

import type { PluginLog } from '../../../../core/hooks/steps.ts';

export class GeneratorWait {
  readonly #log: PluginLog;
  /** Set until the generator's code has ended. */
  #giveUp: (() => void) | null = null;
  #isAbandoned = false;
  #isStoring = false;
  /** Set if the time has run out while a batch was being stored. */
  #limitAgain: (() => void) | null = null;
  #timer: NodeJS.Timeout | undefined;

  constructor(log: PluginLog) {
    this.#log = log;
  }

  get isAbandoned(): boolean {
    return this.#isAbandoned;
  }

  get isLeftRunning(): boolean {
    return this.#isAbandoned && this.#giveUp !== null;
  }

  /** Settles like the generator's code, or resolves with null once that is abandoned. */
  until<Result>(code: Promise<Result>): Promise<Result | null> {
    return new Promise((resolve, reject) => {
      this.#giveUp = () => resolve(null);
      const onEnd = (): void => {
        this.#giveUp = null;
      };
      code.finally(onEnd).then(resolve, reject);
    });
  }

  async whileStoring(storing: Promise<void>): Promise<void> {
    this.#isStoring = true;
    try {
      await storing;
    } finally {
      this.#isStoring = false;
      this.#limitAgain?.();
    }
  }

  abandon(warning: string): void {
    if (this.#giveUp === null || this.#isAbandoned) return;
    this.#isAbandoned = true;
    this.#log.warn(warning);
    this.#giveUp();
  }

  /** Abandons the generator after this much real time. */
  limit(ms: number): void {
    const onTime = (): void => {
      if (this.#isStoring) this.#limitAgain = () => this.limit(ms);
      else this.abandon(`its generator has not ended within ${ms} ms (stopTimeoutMs), and is abandoned: ${LEFT}`);
    };
    this.endLimit();
    this.#timer = setTimeout(onTime, ms);
  }

  endLimit(): void {
    this.#limitAgain = null;
    clearTimeout(this.#timer);
  }
}

const LEFT =
  'nothing more of it is stored, but its connections and ports may stay open. Let it return once its signal aborts, also from its finally blocks';
