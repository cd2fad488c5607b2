/** Notices when synchronous code has blocked the pipelines' thread. Commits wait meanwhile, which would look like a slow disk. */

import { performance } from 'node:perf_hooks';
import { clearInterval, setInterval } from 'node:timers';
import { STALL_MS } from '../../../../../core/events/scheduling/stall.ts';
import type { PluginLog } from '../../../../../core/hooks/steps.ts';
import { preciseMs } from '../../../../kit/clock.ts';

const LOOK_MS = 250;
/** A shorter delay is ordinary load. */
const LATE_MS = 250;
/** Blocks are reported once those that ended within `STALL_MS` add up to this. */
const REPORTED_MS = 3000;
const LOG_AGAIN_MS = 60_000;

export class BlockWatch {
  readonly #log: PluginLog;
  #activeMs = activeMs();
  #blocks: { readonly ms: number; readonly endMs: number }[] = [];
  #loggedMs = -Infinity;

  constructor(log: PluginLog, signal: AbortSignal) {
    this.#log = log;
    const timer = setInterval(() => this.look(), LOOK_MS).unref();
    signal.addEventListener('abort', () => clearInterval(timer), { once: true });
  }

  /** @returns a sentence if the thread has just been blocked, or else null */
  look(): string | null {
    const [before, endMs] = [this.#activeMs, preciseMs()];
    this.#activeMs = activeMs();
    if (this.#activeMs - before > LOOK_MS + LATE_MS) this.#blocks.push({ ms: this.#activeMs - before, endMs });
    this.#blocks = this.#blocks.filter((block) => endMs - block.endMs < STALL_MS);
    const blockedMs = this.#blocks.reduce((sum, { ms }) => sum + ms, 0);
    if (blockedMs < REPORTED_MS) return null;
    const problem = `the main thread was blocked for ${Math.round(blockedMs / 1000)} s`;
    // Shorter blocks are named only if they stall a pipeline.
    if (this.#activeMs - before >= REPORTED_MS && endMs - this.#loggedMs >= LOG_AGAIN_MS) {
      this.#loggedMs = endMs;
      const fix =
        'Look for synchronous work in your program or in a handler with threads: 0, for a lack of CPU, or for a suspended machine';
      this.#log.warn(`${problem}, so events, timers and commits had to wait. ${fix}`);
    }
    return problem;
  }
}

/** Time in which the event loop has not waited. So a machine that sleeps does not count. */
function activeMs(): number {
  return performance.eventLoopUtilization().active;
}
