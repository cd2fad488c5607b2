/**
 * The one throttle for log lines that repeat. The first line of each cause passes. Further ones are counted, and a summary follows
 * after a minute. So a lasting fault costs one line per minute, and cannot hide another fault.
 */

import { inEmptyContext } from './empty-context.ts';

const QUIET_MS = 60_000;
/** Beyond this many causes at once, new ones count by their kind. Beyond twice as many, they all count as one. */
const CAUSES_MAX = 100;

export interface LogThrottleOptions {
  readonly elapsedMs: () => number;
  /** Its abort writes the open summaries. Without it we start no timer, and a summary waits for the next line. */
  readonly signal?: AbortSignal | undefined;
  readonly startTimer?: ((ms: number, onTime: () => void) => () => void) | undefined;
}

/** @param summary  what to append to the line; empty for the first line of its cause */
type Write = (summary: string) => void;

interface Quiet {
  readonly untilMs: number;
  leftOut: number;
  /** Writes the last line that was left out. */
  write: Write | null;
}

export class LogThrottle {
  readonly #options: LogThrottleOptions;
  /** By cause, in the order of their ends. */
  readonly #quiet = new Map<string, Quiet>();
  #stopTimer: (() => void) | null = null;

  constructor(options: LogThrottleOptions) {
    this.#options = options;
  }

  /** @param kind  what has happened  @param cause  why */
  offer(kind: string, cause: string, write: Write): void {
    const nowMs = this.#options.elapsedMs();
    this.#summarize(nowMs);
    const name = this.#nameOf(kind, cause);
    const quiet = this.#quiet.get(name);
    if (quiet === undefined) {
      this.#quiet.set(name, { untilMs: nowMs + QUIET_MS, leftOut: 0, write: null });
      return write('');
    }
    quiet.leftOut += 1;
    quiet.write = write;
    this.#watch(nowMs);
  }

  #nameOf(kind: string, cause: string): string {
    const own = `${kind}\n${cause}`;
    if (this.#quiet.has(own) || this.#quiet.size < CAUSES_MAX) return own;
    return this.#quiet.has(kind) || this.#quiet.size < 2 * CAUSES_MAX ? kind : '';
  }

  /** Ends the minutes that are over. A summary begins another one, because its cause probably lasts. */
  #summarize(nowMs: number): void {
    for (const [name, quiet] of this.#quiet) {
      if (quiet.untilMs > nowMs) return;
      this.#quiet.delete(name);
      const isLasting = quiet.leftOut > 0 && nowMs < quiet.untilMs + QUIET_MS;
      if (isLasting) this.#quiet.set(name, { untilMs: nowMs + QUIET_MS, leftOut: 0, write: null });
      writeSummary(quiet);
    }
  }

  /** A timer runs only while a summary is owed. */
  #watch(nowMs: number): void {
    const { signal, startTimer = backgroundTimer } = this.#options;
    if (this.#stopTimer !== null || signal === undefined || signal.aborted) return;
    const all = [...this.#quiet.values()];
    if (all[0] === undefined || all.every(({ leftOut }) => leftOut === 0)) return;
    this.#stopTimer = startTimer(Math.ceil(all[0].untilMs - nowMs), this.#onTime);
    signal.addEventListener('abort', this.#onAbort, { once: true });
  }

  readonly #onTime = (): void => {
    const nowMs = this.#options.elapsedMs();
    this.#options.signal?.removeEventListener('abort', this.#onAbort);
    this.#stopTimer = null;
    this.#summarize(nowMs);
    this.#watch(nowMs);
  };

  readonly #onAbort = (): void => {
    this.#stopTimer?.();
    this.#quiet.forEach(writeSummary);
    this.#quiet.clear();
  };
}

/** Throttles plain warnings. Each text is its own cause, unless the caller names one. */
export function throttled(
  warn: (text: string) => void,
  options: LogThrottleOptions,
): (text: string, cause?: string) => void {
  const throttle = new LogThrottle(options);
  return (text, cause = text) => throttle.offer('', cause, (summary) => warn(text + summary));
}

function writeSummary({ leftOut, write }: Quiet): void {
  if (write === null) return;
  // The active trace is that of another line.
  inEmptyContext(() => write(` (${leftOut} ${leftOut === 1 ? 'line' : 'lines'} like this left out)`));
}

export function backgroundTimer(ms: number, onTime: () => void): () => void {
  const timer = setTimeout(onTime, ms).unref();
  return () => clearTimeout(timer);
}
