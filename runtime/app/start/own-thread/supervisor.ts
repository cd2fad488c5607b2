/**
 * On the main thread: keeps one thread running the app, from `start` until `stop`.
 *
 *     the first thread cannot start     ──▶ the start fails
 *     a thread dies                     ──▶ another one starts after a backoff, and finds the data as after a crash
 *     that one cannot start             ──▶ the same, after a longer backoff
 *     a thread dies with data in memory ──▶ the app stops, because an empty app would hide the loss
 */

import { setTimeout as pause } from 'node:timers/promises';
import { isError, messageOf } from '../../../../core/kit/errors.ts';
import { backoffMs } from '../../../../core/kit/retry.ts';
import { inSpan } from '../../../kit/active-span.ts';
import { machineMs, monotonicMs } from '../../../kit/clock.ts';
import { forwardLog, isHostLog, type Log, writeLog } from '../../../kit/logger.ts';
import { startOwnTimer } from '../../../kit/own-handles.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { wholeProcess } from '../../../kit/whole-process.ts';
import type { AppOptions, Place } from '../define-app/definition.ts';
import type { Succession } from '../join/succession.ts';
import { appModuleOf } from './app-module.ts';
import type { AppCallbacks, HostNeeds, Notice, ThreadPlan } from './messages.ts';
import { describeDeath, ThreadHandle } from './thread-handle.ts';

const BACKOFF = { delayMs: 250, maxDelayMs: 10_000 };
/** After a thread has lived this long, the backoff begins anew. */
const STABLE_MS = 60_000;
/** With a short `stopTimeoutMs`, a stop's own work could otherwise count as a blocked thread. */
const BLOCKED_MS_MIN = 5000;
const WIND_DOWN_POLL_MS = 10;
const CAUSE_CHARS_MAX = 300;

export interface SupervisedApp {
  readonly succession: Succession;
  readonly place: Place;
  /** Returns the options of the evaluation that should run. */
  options(): AppOptions;
  /** Stops the whole app, and logs a failure. */
  stop(): void;
}

export class Supervisor {
  /** During a shutdown: whether a handler or a plugin waits for a call. */
  hasCallers = false;
  readonly #app: SupervisedApp;
  #thread: ThreadHandle | null = null;
  #state: 'starting' | 'running' | 'failing' | 'lost' | 'stopped' = 'stopped';
  #stopping = new AbortController();
  #supervising: Promise<unknown> = Promise.resolve();
  #hasTopicInMemory = false;
  #wantsStandby = false;
  #lastDeath: ThreadPlan['lastDeath'] = null;
  #needs: (() => HostNeeds) | null = null;

  constructor(app: SupervisedApp) {
    this.#app = app;
  }

  /** Whether a thread runs the app, or is about to. */
  get isUp(): boolean {
    return this.#state === 'starting' || this.#state === 'running';
  }

  get hasDataInMemory(): boolean {
    return this.#app.succession.start.loaded.config.ensemble.inMemory || this.#hasTopicInMemory;
  }

  /** @throws the errors of a start */
  async start(): Promise<void> {
    const signal = this.#begin();
    const starting = this.#startThread(signal);
    this.#supervising = starting.then((thread) => this.#supervise(thread, signal)).catch(() => {}); // see `#supervise`
    await starting;
  }

  /** Like `start`, where no caller would get the error. A failure is logged, and another thread tries. */
  resume(): void {
    this.#supervising = this.#supervise(null, this.#begin()).catch(() => {}); // see `#supervise`
  }

  /** @returns false if work did not finish in time, or was cut off with its thread */
  async stop(): Promise<boolean> {
    const isOrderly = this.#state === 'running' || this.#state === 'stopped';
    this.#stopping.abort();
    await this.#supervising;
    this.#state = 'stopped';
    try {
      return (await this.#endThread()) && isOrderly;
    } catch (error) {
      this.#app.succession.log('error', `the stop has failed: ${messageOf(error)}`);
      return false;
    }
  }

  standBy(): void {
    this.#wantsStandby = true;
    this.#thread?.calls.call('standBy').catch(() => {}); // the start has the error
  }

  async untilLoaded(): Promise<void> {
    await this.#thread?.calls.call('untilLoaded').catch(() => {}); // it has ended
  }

  /** The work of a thread that has just died continues on the next one. Never rejects. */
  async hasWork(): Promise<boolean> {
    if (this.#state !== 'running') return this.isUp;
    return (await this.#thread?.calls.call('hasWork').catch(() => null)) ?? true;
  }

  /** Tells each thread what the host waits for, until the app has left. Never rejects. */
  async windDown(needs: () => HostNeeds): Promise<void> {
    this.#needs = needs;
    while (!this.#app.succession.leaving.aborted || this.isUp) {
      const response = await this.#thread?.calls.call('windDown', needs()).catch(() => null); // it has ended
      this.hasCallers = response?.hasCallers === true;
      await pause(WIND_DOWN_POLL_MS, null, { ref: false });
    }
  }

  #begin(): AbortSignal {
    this.#state = 'starting';
    this.#stopping = new AbortController();
    return this.#stopping.signal;
  }

  /** Rejects when the signal aborts. */
  async #supervise(first: ThreadHandle | null, signal: AbortSignal): Promise<void> {
    for (let [thread, failures] = [first, 1]; ; [thread, failures] = [null, failures + 1]) {
      const startedMs = monotonicMs();
      const { text, cause, hasRun } = await this.#untilFailed(thread, signal);
      const stack = isError(cause) ? cause.stack : undefined;
      if (hasRun && this.hasDataInMemory) {
        const loss = `${text}; what it had in memory is lost, so the app stops`;
        this.#log('error', loss, stack);
        return this.#giveUp(loss);
      }
      if (monotonicMs() - startedMs >= STABLE_MS) failures = 1;
      const retryMs = backoffMs(BACKOFF, failures);
      this.#log('error', `${text}; calls wait, and another thread starts in ${retryMs / 1000} s`, stack);
      await waitFor(retryMs, signal);
    }
  }

  async #untilFailed(running: ThreadHandle | null, signal: AbortSignal) {
    try {
      const thread = running ?? (await this.#startThread(signal));
      if (running === null) this.#log('info', 'a new thread runs the app');
      const cause = await raceAbort(thread.ended, signal);
      [this.#thread, this.#state] = [null, 'starting'];
      this.#lastDeath = { cause: String(messageOf(cause)).slice(0, CAUSE_CHARS_MAX), atMs: machineMs() };
      return { text: describeDeath(cause), cause, hasRun: true };
    } catch (cause) {
      signal.throwIfAborted();
      return { text: `the app's thread cannot start: ${messageOf(cause)}`, cause, hasRun: false };
    }
  }

  async #startThread(signal: AbortSignal): Promise<ThreadHandle> {
    const { succession, place, options } = this.#app;
    // The start rejects with what your callback has thrown, and not with the thread's copy of it.
    const thrown: unknown[] = [];
    try {
      const plan = {
        module: appModuleOf(options().ownThread),
        place,
        joinedAt: succession.dataDir,
        relaysLog: isHostLog(succession.log),
        needs: this.#needs?.() ?? null,
        lastDeath: this.#lastDeath,
      };
      const thread = new ThreadHandle(plan, this.#callbacks(thrown), (notice) => this.#onNotice(notice));
      this.#thread = thread;
      succession.link.ownersPort = thread.ownersPort;
      if (this.#wantsStandby) this.standBy();
      await raceAbort(thread.join(), signal);
      this.#state = 'running';
      return thread;
    } catch (error) {
      this.#state = 'failing';
      await this.#endThread().catch(() => {}); // the first error says more
      throw thrown[0] ?? error;
    }
  }

  async #endThread(): Promise<boolean> {
    const timeouts = this.#app.succession.start.loaded.config.pipelines.map(({ handling }) => handling.stopTimeoutMs);
    try {
      return (await this.#thread?.stop(Math.max(BLOCKED_MS_MIN, ...timeouts))) ?? true;
    } finally {
      this.#thread = null;
    }
  }

  #callbacks(thrown: unknown[]): AppCallbacks {
    const { succession, options } = this.#app;
    const call = async (callback: () => unknown): Promise<void> => {
      try {
        await callback();
      } catch (error) {
        thrown[0] = error;
        throw error;
      }
    };
    return {
      onReady: (ready) => call(() => options().onReady?.(ready)),
      // A configuration has functions, so it cannot cross threads. This thread has loaded the same one.
      onRunning: (ports) => call(() => options().onRunning?.(succession.start.loaded.config, ports)),
    };
  }

  /** Your module may post its own messages to its parent, so unknown ones are ignored. */
  #onNotice(notice: Notice | null): void {
    const { log, link } = this.#app.succession;
    if (notice?.type === 'log') this.#log(...notice.entry);
    else if (notice?.type === 'line') inSpan(notice.span, () => forwardLog(log, notice.line));
    else if (notice?.type === 'deleted') this.#giveUp(notice.cause);
    else if (notice?.type === 'exit process') wholeProcess().exitAtOnce(notice.cause, log);
    else if (notice?.type === 'stop') this.#app.stop();
    else if (notice?.type === 'owner') {
      this.#hasTopicInMemory = notice.hasTopicInMemory;
      link.retryNow();
    }
  }

  /** Calls would otherwise wait for the next owner, and fail without the cause. */
  #giveUp(cause: string): void {
    this.#state = 'lost';
    this.#app.succession.link.close(cause);
    this.#app.stop();
  }

  /** A log that throws must end neither the process nor the supervision. */
  #log(...entry: Parameters<Log>): void {
    try {
      this.#app.succession.log(...entry);
    } catch {
      const [level, text, stack] = entry;
      writeLog({ level, source: 'runtime', text, stack });
    }
  }
}

/** After Ctrl-C, this wait does not count as the host's work. */
async function waitFor(ms: number, signal: AbortSignal): Promise<void> {
  let cancel = (): void => {};
  const waiting = new Promise<void>((resolve) => (cancel = startOwnTimer(ms, resolve)));
  await raceAbort(waiting, signal).finally(cancel);
}
