/**
 * Stops all pipelines after their generators have been signalled to stop. Everything that a handler has finished is
 * committed.
 *
 * A pipeline that keeps its backlog starts events only while callers wait for its replies, or for a batch that was waiting to fill.
 * The others handle their backlog, and then what handlers have sent to them meanwhile. Each of these steps takes at most
 * the pipeline's bound.
 */

import { setTimeout as pause } from 'node:timers/promises';
import type { Clock } from '../../../core/hooks/steps.ts';
import { instantOf } from '../../events/shared/seams.ts';
import { monotonicMs } from '../../kit/clock.ts';
import { idleTimer, LATE, until, within } from '../../kit/race-abort.ts';
import { sharedSignal } from '../../kit/shared-abort.ts';
import type { PipelineStatus } from '../base/pipeline-status.ts';
import type { Pipeline } from './pipeline.ts';

const POLL_MS = 10;
/** If events are parked or delayed, and no call starts for this long, the stop assumes that the open requests are among them. */
const QUIET_MS = 1000;
/** A publish that takes longer waits for room in a topic, and no handler makes room any more. */
const PUBLISH_MS = 2000;
/** If tasks hold a stop up for this long, other processes get the partitions meanwhile. */
const GIVE_WAY_MS = 250;

interface Ending {
  readonly pipeline: Pipeline;
  readonly boundMs: number;
}

interface EndOptions {
  /** What happens to the backlog of durable topics. */
  readonly backlog: 'handle' | 'keep';
  /** How many accepted requests wait for a pipeline. */
  readonly requestsTo: (pipeline: string) => number;
  /** Whether events of the program are on their way to a topic. */
  readonly isPublishing: () => boolean;
  /** Whether other processes may handle the requests. */
  readonly isShared: boolean;
  readonly clock: Clock;
  readonly closing: AbortSignal;
}

/** @returns whether everything finished in time */
export async function endPipelines(all: readonly Ending[], options: EndOptions): Promise<boolean> {
  const keeping = all.filter(({ pipeline }) => options.backlog === 'keep' && pipeline.keepsBacklog);
  const draining = all.filter((one) => !keeping.includes(one));
  const stopped = stopAll(keeping, draining, options);
  const drained = await drainAll(draining, stopped, options);
  return (await stopped) && drained;
}

async function stopAll(keeping: readonly Ending[], draining: readonly Ending[], options: EndOptions): Promise<boolean> {
  const finished = keeping.map(({ pipeline, boundMs }) => pipeline.stopStarting(abortAfter(boundMs, options), boundMs));
  let open = keeping.map((one) => new LastRequests(one, options));
  while (open.length > 0) {
    const areBusy = await Promise.all(open.map((one) => one.serve()));
    // A running handler may still send a request to any pipeline.
    const isBusy = areBusy.includes(true) || draining.some(({ pipeline }) => isWorking(pipeline.status()));
    const over = open.filter((one) => !isBusy || one.leftMs <= 0 || options.closing.aborted);
    finished.push(...over.map((one) => one.finish()));
    open = open.filter((one) => !over.includes(one));
    if (open.length > 0) await pause(POLL_MS);
  }
  return !(await Promise.all(finished)).includes(false);
}

async function drainAll(all: readonly Ending[], stopped: Promise<unknown>, options: EndOptions): Promise<boolean> {
  const ends = all.map((one) => ({ ...one, handledBefore: one.pipeline.handled, isInTime: true }));
  const countPublished = (): number => all.reduce((sum, { pipeline }) => sum + pipeline.topic.published, 0);
  const drain = async (spentMs: number): Promise<void> => {
    await Promise.all(
      ends.map(async (end) => {
        end.isInTime &&= await end.pipeline.drainForGood(abortAfter(end.boundMs - spentMs, options), end.boundMs);
      }),
    );
  };
  let published = countPublished();
  await drain(0);
  await stopped;
  const startedMs = monotonicMs();
  await until(() => !options.isPublishing(), { everyMs: POLL_MS, endMs: startedMs + PUBLISH_MS });
  // A handler may have sent events to a pipeline that was already idle.
  // And a window may have waited for a pipeline that has become idle since, without sending anything.
  const isHeld = (): boolean => all.some(({ pipeline }) => pipeline.stages.sink?.loop?.clocks?.heldTimes().length);
  let wasQuiet = false;
  for (const againMs = monotonicMs(); ends.some(({ isInTime }) => isInTime);) {
    const isQuiet = published === countPublished();
    if (isQuiet && (wasQuiet || !isHeld())) break;
    [wasQuiet, published] = [isQuiet, countPublished()];
    const spentMs = monotonicMs() - againMs;
    await drain(spentMs);
    if (ends.every(({ boundMs }) => spentMs >= boundMs)) break;
  }
  const finished = await Promise.all(
    ends.map(async ({ pipeline, boundMs, handledBefore, isInTime }) => {
      // Running events get their own time, unless one of them is what took so long.
      const hasTime = isInTime || pipeline.handled > handledBefore;
      return (await pipeline.finishRunning(abortAfter(hasTime ? boundMs : 0, options), boundMs)) && isInTime;
    }),
  );
  return !finished.includes(false);
}

/** Lets a stopping pipeline start events while that can still bring a caller its reply, or finish a batch that has waited. */
class LastRequests {
  readonly #pipeline: Pipeline;
  readonly #boundMs: number;
  readonly #options: EndOptions;
  readonly #beganMs = monotonicMs();
  /** When a call last started. */
  #startedMs = this.#beganMs;
  #started: number;
  #isServing = false;
  /** Counts polls and not time, so that a process that was suspended does not give up. */
  #quietPolls = 0;

  constructor({ pipeline, boundMs }: Ending, options: EndOptions) {
    this.#pipeline = pipeline;
    this.#boundMs = boundMs;
    this.#options = options;
    const { calls, running } = pipeline.status();
    this.#started = calls + running;
    pipeline.stages.sink?.sink.parts.batchWait?.suspend();
  }

  get leftMs(): number {
    return this.#beganMs + this.#boundMs - monotonicMs();
  }

  /** Pauses or resumes the pipeline's handler. @returns whether it has something to wait for */
  async serve(): Promise<boolean> {
    const requests = this.#options.requestsTo(this.#pipeline.name);
    const backlog = requests === 0 ? 0 : Math.max(0, (await this.#lag()) - requests);
    const status = this.#pipeline.status();
    const { state, calls, running, slots, handlerMs } = status;
    if (this.#options.isShared && status.tasks?.running && monotonicMs() - this.#beganMs >= GIVE_WAY_MS)
      this.#pipeline.intake?.subscription.handovers?.giveWay?.();
    const hasStarted = calls + running > this.#started;
    this.#started = calls + running;
    if (hasStarted && this.#isServing) this.#startedMs = monotonicMs();
    // Behind a long backlog, the stop would use up its time and still not reach the requests.
    const neededMs = (handlerMs ?? 0) * (1 + backlog / Math.max(1, slots));
    const isAwaited = requests > 0 || this.#pipeline.stages.sink?.sink.parts.batchWait?.isUnfinished === true;
    this.#setServing(isAwaited && state !== 'paused' && neededMs < this.leftMs);
    this.#quietPolls = this.#isServing && !hasStarted && this.#mayBeStuck(status) ? this.#quietPolls + 1 : 0;
    return hasCalls(status) || (this.#isServing && this.#quietPolls * POLL_MS < QUIET_MS);
  }

  /** Each running event has the whole bound, also one that started during the stop. */
  async finish(): Promise<boolean> {
    const late = abortAfter(this.#startedMs + this.#boundMs - monotonicMs(), this.#options);
    return await this.#pipeline.finishRunning(late, this.#boundMs);
  }

  /** A broker that is away must not hold up the stop. */
  async #lag(): Promise<number> {
    const lag = await within(QUIET_MS, this.#pipeline.lag(), idleTimer);
    return lag === LATE ? 0 : (lag ?? 0);
  }

  #setServing(isServing: boolean): void {
    if (isServing === this.#isServing) return;
    this.#isServing = isServing;
    const sink = this.#pipeline.stages.sink?.sink;
    if (isServing) sink?.resume();
    else sink?.pause();
  }

  #mayBeStuck(status: PipelineStatus): boolean {
    const { retrying, parked, delayed, stored } = status;
    if (hasCalls(status)) return false;
    const [retry] =
      retrying === 0 ? [] : (this.#pipeline.stages.sink?.sink.report.list({ kind: 'retrying', limit: 1 }) ?? []);
    const { wallMs } = instantOf(this.#options.clock);
    if (retry !== undefined && retry.atMs - wallMs < this.leftMs) return false;
    return this.#options.isShared || retrying + parked + delayed + stored > 0;
  }
}

function isWorking(status: PipelineStatus): boolean {
  return hasCalls(status) || (status.inFlight > 0 && status.state !== 'paused');
}

/** Whether a handler or a task is running. */
export function hasCalls({ running, tasks }: PipelineStatus): boolean {
  return running + (tasks?.running ?? 0) > 0;
}

function abortAfter(ms: number, { closing }: EndOptions): AbortSignal {
  return sharedSignal(AbortSignal.timeout(Math.max(0, Math.ceil(ms))), closing);
}
