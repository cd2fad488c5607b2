/** Notices when synchronous code has blocked the pipelines' thread. Commits wait meanwhile, which would look like a slow disk. */

import { performance } from 'node:perf_hooks';
import { STALL_MS } from '../../../core/events/scheduling/stall.ts';
import type { PluginLog } from '../../../core/hooks/steps.ts';
import { preciseMs } from '../../kit/clock.ts';
import { periodicChecks } from '../../kit/periodic-checks.ts';
import { phases } from '../../kit/plugin-phases.ts';
import { taskActivities } from '../base/handler/task-activity.ts';

const LOOK_MS = 200;
/** A shorter delay is ordinary load. */
const LATE_MS = 300;
/** Blocks are reported once those that ended within `STALL_MS` add up to this. */
const REPORTED_MS = 3000;
const LOG_AGAIN_MS = 60_000;
/** A block of `ms` can end a session with the ensemble or a broker. The process learns of that within `noticedWithinMs`. */
const LONG = { ms: 4000, noticedWithinMs: 60_000 };
const EFFECT = 'so events, timers and commits had to wait';
const FILE = '`file: import.meta.url`';

export class BlockWatch {
  readonly #log: PluginLog;
  #activeMs = activeMs();
  #lookedMs = preciseMs();
  #blocks: { readonly ms: number; readonly endMs: number }[] = [];
  #lastLong = { ms: 0, endMs: -Infinity };
  #loggedMs = -Infinity;

  constructor(log: PluginLog, signal: AbortSignal) {
    this.#log = log;
    periodicChecks.add(LOOK_MS, () => this.look(), signal);
  }

  /** @returns a sentence if the thread has just been blocked, or else null */
  look(): string | null {
    const [before, sinceMs, endMs] = [this.#activeMs, this.#lookedMs, preciseMs()];
    [this.#activeMs, this.#lookedMs] = [activeMs(), endMs];
    const ms = this.#activeMs - before;
    if (ms > LOOK_MS + LATE_MS) this.#blocks.push({ ms, endMs });
    if (ms >= LONG.ms) this.#lastLong = { ms, endMs };
    this.#blocks = this.#blocks.filter((block) => endMs - block.endMs < STALL_MS);
    const warning = endMs - this.#loggedMs < LOG_AGAIN_MS ? null : warningFor(ms, sinceMs);
    if (warning !== null) {
      this.#loggedMs = endMs;
      this.#log.warn(warning);
    }
    const blockedMs = this.#blocks.reduce((sum, block) => sum + block.ms, 0);
    return blockedMs < REPORTED_MS ? null : blockedFor(blockedMs);
  }

  /** The length of a recent block that may have cost the process its partitions; null if none has ended within this time. */
  longBlockMs(withinMs: number): number | null {
    this.look();
    const { ms, endMs } = this.#lastLong;
    return preciseMs() - endMs <= Math.min(withinMs, LONG.noticedWithinMs) ? ms : null;
  }
}

/**
 * Many short blocks are logged only if they were a task's. A task that blocks after an `await` is not timed, so it is only a suspect.
 * @param ms  how long the thread has been active since the last look, at `sinceMs`
 */
function warningFor(ms: number, sinceMs: number): string | null {
  const activities = [...taskActivities];
  const cause = activities.find(({ blockedMs }) => blockedMs >= REPORTED_MS);
  if (cause !== undefined)
    return `${blockedFor(cause.blockedMs)} by ${cause.name}, ${EFFECT}. To run ${cause.name} on worker threads, add ${FILE} to its definition`;
  if (ms < REPORTED_MS) return null;
  const suspects = activities.filter((one) => one.hasRunSince(sinceMs)).map(({ name }) => name);
  const running = suspects.length === 0 ? '' : ` Running meanwhile: ${suspects.join(', ')}.`;
  const causes =
    'Look for synchronous work in your program or in a job or handler on that thread, for a lack of CPU, or for a suspended machine';
  return `${blockedFor(ms)}, ${EFFECT}.${running} ${causes}. With ${FILE} in its definition, a job or handler runs on worker threads`;
}

function blockedFor(ms: number): string {
  const thread = phases.isOwnThread === true ? "the app's thread" : 'the main thread';
  return `${thread} was blocked for ${Math.round(ms / 1000)} s`;
}

/** Time in which the event loop has not waited. So a machine that sleeps does not count. */
function activeMs(): number {
  return performance.eventLoopUtilization().active;
}
