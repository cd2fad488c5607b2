/**
 * Decides which work gets only a few quick attempts by default. All other work is retried for minutes, to outlast an outage.
 *
 * | work | why it is quick |
 * |---|---|
 * | a request | its caller waits, and gets the error |
 * | a batch of operators, or an event of a job or a workflow | they call no service |
 * | a result whose commit is refused | each attempt repeats work that is done |
 * | a call that reports an outage | it uses no attempt, and should notice the outage's end soon |
 * | a call whose retry holds up other keys, while the calls for other values succeed | the service is up, so the value is the cause |
 *
 * What the user has set in `retry` applies to both kinds.
 */

export const QUICK_RETRY = Object.freeze({ attempts: 5, delayMs: 100, maxDelayMs: 10_000 });

/** If this many new values fail in a row, the service has probably gone away since its last success. */
const OUTAGE_VALUES = 3;

interface Failing {
  readonly firstStartMs: number;
  readonly successesBefore: number;
  failsAlone: boolean;
}

/**
 * Tells a bad value from an outage. A value fails alone if a call that began no earlier has succeeded between two of its attempts.
 * An older call proves nothing: a server that shuts down still finishes those. In doubt, it is an outage.
 */
export class OtherCalls {
  readonly #failing = new WeakMap<object, Failing>();
  /** When the newest call that has succeeded began. */
  #newestStartMs = -Infinity;
  #successes = 0;
  #newFailures = 0;

  onStarted(work: object): void {
    const failing = this.#failing.get(work);
    if (failing === undefined) return;
    failing.failsAlone = this.#successes > failing.successesBefore && this.#newestStartMs >= failing.firstStartMs;
  }

  onSucceeded(startMs: number): void {
    if (startMs < this.#newestStartMs) return;
    this.#newestStartMs = startMs;
    this.#successes += 1;
    this.#newFailures = 0;
  }

  /** @returns whether the value fails alone */
  onFailed(work: object, startMs: number): boolean {
    const failing = this.#failing.get(work);
    if (failing !== undefined) return failing.failsAlone && this.#newFailures < OUTAGE_VALUES;
    this.#failing.set(work, { firstStartMs: startMs, successesBefore: this.#successes, failsAlone: false });
    this.#newFailures += 1;
    return false;
  }
}
