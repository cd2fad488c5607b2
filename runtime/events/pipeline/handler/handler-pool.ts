/**
 * Runs handlers on pool threads, with Piscina.
 *
 * A task is one batch, because each task costs 120 µs whatever it holds. A thread runs one task at a time, so that a thread
 * which dies points to one batch. (Piscina allows no more anyway for tasks that can be aborted.)
 * An event that exceeds its timeout ends its thread; a thread that exhausts its heap or exits fails its batch. Either way
 * Piscina starts another thread, and the failure says what happened.
 * With `atomics: 'disabled'` an idle thread sleeps in its event loop, so a handler's timers and sockets keep working between
 * batches; with Piscina's default they stop.
 * `memoryMiB` bounds the heap and, separately, the memory outside it (ArrayBuffers). V8 enforces the heap limit, even in the
 * middle of a batch. A thread that exceeds the other limit exits before its next batch, which goes to another thread.
 */

import type { Piscina } from 'piscina';
import type { Delivery } from '../../../../core/events/contracts.ts';
import type { PluginLog } from '../../../../core/hooks/steps.ts';
import { sharedNs } from '../../../kit/clock.ts';
import type { HandlerConfig } from '../config/pipeline-config.ts';
import { failAll, type Outcome } from './handle-batch.ts';
import type { HandlerRunner } from './handler-runner.ts';
import {
  EXIT_OUT_OF_DESCRIPTORS,
  EXIT_OUT_OF_MEMORY,
  type HandlerOrigin,
  type HandlerTask,
  isOutOfDescriptors,
  type OldestStart,
  type TaskReply,
} from './handler-thread.ts';

/** A thread that takes longer to load its handler is ended. */
const LOAD_TIMEOUT_MS = 20_000;
const THREAD_MODULE = new URL('./handler-thread.js', import.meta.url).href;

type PoolOptions = Pick<HandlerConfig, 'threads' | 'timeoutMs' | 'memoryMiB'>;

/** Opens a pool for one handler. Its threads start at once, and load the handler with their first task. */
export async function openHandlerPool(
  origin: HandlerOrigin,
  options: PoolOptions,
  log: PluginLog,
): Promise<HandlerRunner> {
  const { Piscina } = await import('piscina');
  const pool: Piscina<HandlerTask, TaskReply> = new Piscina({
    filename: THREAD_MODULE,
    workerData: origin,
    minThreads: options.threads,
    maxThreads: options.threads,
    atomics: 'disabled',
    maxQueue: options.threads,
    resourceLimits: { maxOldGenerationSizeMb: options.memoryMiB },
    recordTiming: false,
  });
  return new PoolRunner(pool, options, log);
}

/** The result of loading the handler on new threads. */
interface LoadResult {
  /** The error that ended a thread before it answered; null: no thread ended. */
  readonly crash: unknown;
  /** Why a thread could not load the handler; null: all threads loaded it. */
  readonly loadError: string | null;
}

class PoolRunner implements HandlerRunner {
  readonly lanes: number;
  readonly #pool: Piscina<HandlerTask, TaskReply>;
  readonly #options: PoolOptions;
  readonly #log: PluginLog;
  /** Threads that may not have loaded the handler yet. Each gets an empty task first, which `timeoutMs` does not bound. */
  #unloadedThreads: number;
  #loading: Promise<LoadResult> | null = null;
  #closed = false;
  #restarts = 0;
  /** Threads that failed for lack of file descriptors. */
  #descriptorShortages = 0;

  constructor(pool: Piscina<HandlerTask, TaskReply>, options: PoolOptions, log: PluginLog) {
    this.#pool = pool;
    this.#options = options;
    this.#log = log;
    this.lanes = options.threads;
    this.#unloadedThreads = options.threads;
    // The thread ended between two tasks: no event is lost, but the log should say so.
    pool.on('error', (error: unknown) => {
      this.#onThreadReplaced();
      if (this.#closed) return;
      log.warn(`a handler thread ended between two batches: ${this.#describe(error)}`);
    });
  }

  async run(deliveries: readonly Delivery[]): Promise<readonly Outcome[]> {
    while (this.#unloadedThreads > 0 || this.#loading !== null) {
      this.#loading ??= this.#loadHandlers();
      const { crash } = await this.#loading;
      if (crash !== null) return this.#failed(deliveries, crash);
    }
    const { reply, failure } = await this.#post(deliveries, this.#options.timeoutMs);
    return reply === null ? this.#failed(deliveries, failure) : reply.outcomes;
  }

  /** Loads the handler on all threads before the first event arrives. */
  async ready(): Promise<void> {
    this.#loading ??= this.#loadHandlers();
    const { crash, loadError } = await this.#loading;
    if (crash !== null) throw new Error(`a thread ended before it loaded its handler: ${this.#describe(crash)}`);
    if (loadError !== null) throw new Error(loadError);
  }

  get restarts(): number {
    return this.#restarts;
  }

  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    await this.#pool.destroy();
  }

  /** A thread has ended; Piscina has started another. */
  #onThreadReplaced(): void {
    this.#unloadedThreads += 1;
    if (!this.#closed) this.#restarts += 1;
  }

  async #loadHandlers(): Promise<LoadResult> {
    const tasks = Array.from({ length: this.#unloadedThreads }, () => this.#post([], LOAD_TIMEOUT_MS));
    this.#unloadedThreads = 0;
    const posted = await Promise.all(tasks);
    this.#loading = null;
    const crash = posted.find(({ failure }) => failure !== null)?.failure ?? null;
    return { crash, loadError: posted.find(({ reply }) => reply?.loadError)?.reply?.loadError ?? null };
  }

  async #post(
    deliveries: readonly Delivery[],
    timeoutMs: number,
  ): Promise<{ readonly reply: TaskReply | null; readonly failure: unknown }> {
    const abort = new AbortController();
    const oldestStart = beginNow();
    const endWatch = watchStarts(oldestStart, timeoutMs, () => abort.abort());
    try {
      const reply = await this.#pool.run({ deliveries, oldestStart }, { signal: abort.signal });
      for (const { level, text, stack } of reply.lines) this.#log[level](text, stack);
      return { reply, failure: null };
    } catch (error) {
      if (!isUnsendable(error)) this.#onThreadReplaced();
      const late = `took longer than ${timeoutMs} ms; its thread was ended`;
      return { reply: null, failure: abort.signal.aborted ? new Error(late) : error };
    } finally {
      endWatch();
    }
  }

  #failed(deliveries: readonly Delivery[], failure: unknown): readonly Outcome[] {
    const skipped: Outcome = { status: 'skipped', indexes: [...deliveries.keys()] };
    // Neither a closing pool nor a thread over its memory limit is the batch's fault: it runs again, as the same attempt.
    if (failure instanceof Error && failure.message === 'Terminating worker thread') return [skipped];
    if (exitCodeOf(failure) === EXIT_OUT_OF_MEMORY) {
      const { memoryMiB } = this.#options;
      this.#log.warn(
        `a handler thread used more than ${memoryMiB} MiB outside its heap; another thread takes its events`,
      );
      return [skipped];
    }
    const message = this.#describe(failure);
    if (isOutOfDescriptors(message)) {
      this.#descriptorShortages += 1;
      // Logged at 1, 2, 4, 8 …, because starting a thread is retried until it succeeds.
      if (Number.isInteger(Math.log2(this.#descriptorShortages)))
        this.#log.warn(`a handler thread could not start: ${message}`);
      return [skipped];
    }
    return failAll(deliveries, message);
  }

  #describe(error: unknown): string {
    if (!(error instanceof Error)) return String(error);
    if ('code' in error && error.code === 'ERR_WORKER_OUT_OF_MEMORY') {
      return `used more than ${this.#options.memoryMiB} MiB; its thread was ended`;
    }
    if (isUnsendable(error))
      return `its events cannot be sent to a handler thread: their data is nested too deeply or too large`;
    const exitCode = exitCodeOf(error);
    if (exitCode === EXIT_OUT_OF_DESCRIPTORS) return 'no file descriptor was left to load the handler (EMFILE)';
    return exitCode === null ? error.message : `ended its own thread with exit code ${exitCode}`;
  }
}

/** Structured clone throws this for a value that is nested too deeply to be sent. The thread is unaffected. */
function isUnsendable(error: unknown): boolean {
  return error instanceof RangeError;
}

/** The exit code of a thread that ended itself; null for any other error. */
function exitCodeOf(error: unknown): number | null {
  const exit = error instanceof Error ? /^worker exited with code: (-?\d+)$/.exec(error.message) : null;
  return exit === null ? null : Number(exit[1]);
}

/** Starts now, so that what the thread does before its first event counts too. */
function beginNow(): OldestStart {
  const oldest = new BigInt64Array(new SharedArrayBuffer(BigInt64Array.BYTES_PER_ELEMENT));
  Atomics.store(oldest, 0, sharedNs());
  return oldest;
}

/**
 * Calls back once, if an event takes longer than `timeoutMs`. Each event has the whole time, however many its batch has.
 * @returns a function that ends the watch
 */
function watchStarts(oldest: OldestStart, timeoutMs: number, onLate: () => void): () => void {
  const look = (): void => {
    const elapsedMs = Number(sharedNs() - Atomics.load(oldest, 0)) / 1e6;
    if (elapsedMs >= timeoutMs) onLate();
    else timer = setTimeout(look, Math.ceil(timeoutMs - elapsedMs));
  };
  let timer = setTimeout(look, timeoutMs);
  return () => clearTimeout(timer);
}
