/**
 * Runs a handler on pool threads, with Piscina.
 *
 * Each thread gets one task that never ends, with a port for runs and reports. A task for each batch would cost 120 µs, and could
 * not report an event before its neighbors. To end a thread, its task is aborted, and Piscina starts another.
 * A thread is ended when it is blocked for too long (pulse-watch.ts), or when an event's call is overdue. `memoryMiB` bounds the
 * heap, which V8 enforces at any moment, and separately the memory outside it (ArrayBuffers): a thread over that limit finishes
 * its events and is replaced.
 * With `atomics: 'disabled'` a thread sleeps in its event loop, so a handler's timers and sockets keep working.
 *
 * Under `idleMs`, handlers share a thread only to be created once at the start. Each gets its own for work, so a hang or a leak
 * affects no other. The first event after a pause waits for that thread and for `create`.
 */

import { createRequire } from 'node:module';
import { availableParallelism } from 'node:os';
import { fileURLToPath } from 'node:url';
import { MessageChannel, type MessagePort, receiveMessageOnPort } from 'node:worker_threads';
import type { Piscina } from 'piscina';
import { packRecords, unpackRecords } from '../../../../core/events/envelope/carried-record.ts';
import type { Failure } from '../../../../core/events/results/failure.ts';
import type { PluginLog } from '../../../../core/hooks/steps.ts';
import { isError } from '../../../../core/kit/errors.ts';
import { SerialQueue } from '../../../../core/kit/serial-queue.ts';
import { keepOutputFlowing } from '../../../kit/logger.ts';
import { moduleUrl } from '../../../kit/own-files.ts';
import { ownHandle } from '../../../kit/own-handles.ts';
import { periodicChecks } from '../../../kit/periodic-checks.ts';
import { threadBudget } from '../../../kit/thread-memory.ts';
import { faultIn } from '../plugins/handler-file.ts';
import { flatten, splitTexts } from './flat-deliveries.ts';
import type { HandlerOrigin, HandlerTask, ThreadMessage } from './handler-thread.ts';
import { PulseWatch } from './pulse-watch.ts';
import { RELEASE } from './release.ts';
import type { ThreadEnd } from './sent-runs.ts';
import { emittedIn, type SharedTable, type SlotMessage } from './shared-table.ts';
import type { HandlerHost, HandlerThread, ThreadEvents } from './slot-runner.ts';
import { writeLine } from './thread-lines.ts';
import { type ServedZnodes, serveWatches } from './watches.ts';

/** A thread that takes longer to load its handler is ended. */
const LOAD_TIMEOUT_MS = 20_000;
/** One event can wake hundreds of idle handlers. More threads than this share a core, and get more time. */
const LOADS_PER_CORE = 4;
const THREAD_MODULE = moduleUrl('./handler-thread.ts', import.meta.url).href;

/** The part of a handler's configuration that its pool needs. */
interface PoolSettings {
  readonly threads: number;
  readonly memoryMiB: number;
  readonly idleMs: number | null;
}

interface PoolParts {
  readonly pool: ThreadPool;
  readonly origin: HandlerOrigin;
  readonly log: PluginLog;
  readonly znodes: ServedZnodes;
  /** The modules at which threads have entered an import cycle (handler-file.ts). A new thread takes the last one. */
  readonly importers: string[];
  isClosed: boolean;
}

type ThreadPool = Piscina<HandlerTask, never>;

/** Pools that were started ahead of their handlers, by the handler's object in the configuration. */
const early = new WeakMap<PoolSettings, { readonly pool: ThreadPool; readonly env: string }>();

/**
 * Starts the handlers' threads, which need a fifth of a second to load our code. They can do that while a start opens the topics, or
 * while a guest waits. Of the handlers with `idleMs`, only the first gets threads: a shared one would cost it as much.
 * @returns a function that ends those that were not taken
 */
export function startPoolsEarly(handlers: readonly PoolSettings[]): () => Promise<unknown> {
  const env = JSON.stringify(process.env);
  const pooled = handlers.filter(({ threads }) => threads > 0);
  const first = pooled.find(({ idleMs }) => idleMs !== null);
  for (const config of pooled.filter((one) => one.idleMs === null || one === first)) {
    const started = early.get(config);
    // A thread has a copy of the variables, and a plugin's `init` may have set others since.
    if (started?.env === env) continue;
    if (started !== undefined) void started.pool.destroy();
    early.set(config, { pool: startPool(config), env });
  }
  return () => Promise.all(handlers.map((config) => early.has(config) && takePool(config).destroy()));
}

/** The threads that were started early, or else new ones. */
function takePool(config: PoolSettings): ThreadPool {
  const pool = early.get(config)?.pool ?? startPool(config);
  early.delete(config);
  return pool;
}

/** The threads load our code at once, and the handler with their task. */
function startPool({ threads, memoryMiB }: Omit<PoolSettings, 'idleMs'>): ThreadPool {
  // `import` would first scan its files for their exports, which more than doubles the time.
  const { Piscina }: typeof import('piscina') = createRequire(import.meta.url)('piscina');
  const pool: ThreadPool = new Piscina({
    filename: THREAD_MODULE,
    minThreads: threads,
    maxThreads: threads,
    atomics: 'disabled',
    maxQueue: threads,
    // By default, the young generation of a busy thread would grow to 192 MiB.
    resourceLimits: { maxOldGenerationSizeMb: memoryMiB, maxYoungGenerationSizeMb: 48 },
    recordTiming: false,
  });
  pool.on('workerCreate', (worker: object) => {
    pool.threads.forEach(keepOutputFlowing);
    ownPortOf(worker);
  });
  // If a thread ends before its task, the task starts another, and reports its failure.
  return pool.on('error', () => undefined);
}

/** Piscina keeps the process alive through a port for each busy thread, which it shows only under a symbol. */
function ownPortOf(worker: object): void {
  for (const symbol of Object.getOwnPropertySymbols(worker)) {
    const port: MessagePort | undefined = Reflect.get(worker, symbol)?.port;
    if (port !== undefined) ownHandle(port);
  }
}

type HandlerServices = Pick<PoolParts, 'log' | 'znodes'>;

/** Runs a handler on a pool of its own, which lasts until the host closes. */
export function poolHost(config: PoolSettings, origin: HandlerOrigin, services: HandlerServices): HandlerHost {
  const importers: string[] = [];
  const open = (): PoolParts => {
    const opened: PoolParts = { pool: takePool(config), origin, importers, ...services, isClosed: false };
    opened.pool.on('error', (error: unknown) => {
      // A thread that cannot load our own code ends before it takes its task, and Piscina leaves that task in its queue.
      const waiting = opened.pool.queueSize > 0 ? [...loading].findLast((thread) => thread.isOf(opened)) : undefined;
      if (waiting !== undefined) waiting.onStartFailure(error);
      else if (!opened.isClosed) services.log.warn(`an idle handler thread ended: ${describe(error, origin)}`);
    });
    return opened;
  };
  let parts = config.idleMs === null || early.has(config) ? open() : null;
  let wasClosed = false;
  return {
    start(table, events) {
      parts ??= open();
      return new PoolThread(parts, table, events);
    },
    tryLoad: async () => (parts === null ? await trials.run(origin, services, () => wasClosed) : null),
    async close() {
      const closing = parts;
      [parts, wasClosed] = [null, true];
      if (closing === null) return;
      closing.isClosed = true;
      await closing.pool.destroy();
    },
  };
}

/**
 * One thread on which handlers are created and closed again, one after another, so that a start finds their errors. It handles no
 * event, and ends after the last of them. A failure here may be an earlier handler's fault, so the handler's own thread decides.
 */
class TrialThread {
  readonly #queue = new SerialQueue();
  #pool: Piscina | null = null;
  #waiting = 0;

  /** Resolves with null if the handler did not load. */
  run(origin: HandlerOrigin, services: HandlerServices, isObsolete: () => boolean): Promise<'event' | 'batch' | null> {
    this.#waiting += 1;
    return this.#queue.run(async () => {
      const unit = isObsolete() ? null : await this.#load(origin, services).catch(() => null);
      this.#waiting -= 1;
      if (unit === null || this.#waiting === 0) {
        await this.#pool?.destroy();
        this.#pool = null;
      }
      return unit;
    });
  }

  async #load(origin: HandlerOrigin, { log, znodes }: HandlerServices): Promise<'event' | 'batch'> {
    this.#pool ??= startPool({ threads: 1, memoryMiB: origin.memoryMiB });
    const { port1, port2: port } = new MessageChannel();
    port1.on('message', (message: ThreadMessage) => {
      if (message.type === 'watches') serveWatches(message.port, znodes);
      if (message.type === 'line') writeLine(message, log);
    });
    const signal = AbortSignal.timeout(LOAD_TIMEOUT_MS);
    return await this.#pool.run(
      { origin, port, release: RELEASE },
      { name: 'tryLoad', transferList: moving(port), signal },
    );
  }
}

const trials = new TrialThread();

/** The threads that have not loaded their handlers yet. */
const loading = new Set<PoolThread>();

class PoolThread implements HandlerThread {
  readonly #parts: PoolParts;
  readonly #table: SharedTable;
  readonly #events: ThreadEvents;
  readonly #port: MessagePort;
  readonly #task = new AbortController();
  readonly #loadTimer: NodeJS.Timeout;
  /** The modules that this thread and those before it have begun with. */
  readonly #tried: readonly string[];
  #pulseWatch: PulseWatch | null = null;
  #isLoaded = false;
  #why: ThreadEnd | null = null;
  #onClosed: ((failure: Failure | null) => void) | null = null;

  constructor(parts: PoolParts, table: SharedTable, events: ThreadEvents) {
    this.#parts = parts;
    this.#table = table;
    this.#events = events;
    const { port1, port2: port } = new MessageChannel();
    this.#port = ownHandle(port1);
    port1.on('message', (message: ThreadMessage) => this.#onMessage(message));
    port1.on('messageerror', ({ message }: Error) =>
      this.end({ message: `its result cannot be read: ${message}`, blames: 'all' }),
    );
    const late = {
      message: `took longer than ${LOAD_TIMEOUT_MS} ms to load; its thread was ended`,
      blames: 'nobody',
    } as const;
    let used = 0;
    loading.add(this);
    this.#loadTimer = setInterval(() => {
      used += Math.min(1, (LOADS_PER_CORE * availableParallelism()) / loading.size);
      if (used >= 1) this.end(late);
    }, LOAD_TIMEOUT_MS);
    const { source } = parts.origin;
    this.#tried = [source.url, ...parts.importers];
    const origin = { ...parts.origin, source: { ...source, importer: parts.importers.at(-1) } };
    parts.pool
      .run(
        { origin, port, release: RELEASE, memory: table.memory },
        { transferList: moving(port), signal: this.#task.signal },
      )
      .catch((error: unknown) => this.#onEnd(error));
  }

  post(message: SlotMessage): void {
    if (message.type !== 'ping') periodicChecks.noteWork();
    if (message.type === 'start task' || message.type === 'tasks') this.#pulseWatch?.onTask();
    if (message.type !== 'runs') return this.#port.postMessage(message);
    const { deliveries, texts } = splitTexts(message.deliveries);
    const flat = flatten(deliveries);
    this.#port.postMessage({
      ...message,
      deliveries: flat === null ? deliveries : [],
      flat,
      texts,
      carried: packRecords(deliveries),
    });
  }

  async close(): Promise<void> {
    if (!this.#isLoaded) return;
    const failure = await new Promise<Failure | null>((resolve) => {
      this.#onClosed = resolve;
      this.#port.postMessage({ type: 'close' });
    });
    if (failure !== null) throw Object.assign(new Error(failure.message), { stack: failure.stack });
  }

  end(why: ThreadEnd): void {
    this.#why ??= why;
    this.#task.abort();
  }

  isOf(parts: PoolParts): boolean {
    return this.#parts === parts;
  }

  onStartFailure(error: unknown): void {
    this.end(this.#crashOf(error));
  }

  #onMessage(message: ThreadMessage): void {
    const { origin, log } = this.#parts;
    switch (message.type) {
      case 'report':
        if (message.carried !== null) unpackRecords(emittedIn(message.report), message.carried);
        return this.#events.onReport(message.report);
      case 'line':
        return writeLine(message, log);
      case 'watches':
        return serveWatches(message.port, this.#parts.znodes);
      case 'loaded':
        this.#isLoaded = true;
        loading.delete(this);
        clearInterval(this.#loadTimer);
        this.#watchPulse();
        return this.#events.onLoaded(message.unit);
      case 'not loaded':
        return this.#onNotLoaded(withAddonHint(message.error), message.importer);
      case 'closed':
        return this.#onClosed?.(message.failure);
      case 'evicted':
        threadBudget.evictions += message.count; // for `status`
        return;
      case 'overdue':
        return this.end({
          message: `a call ignored its signal for ${origin.timeoutMs} ms after its timeout`,
          blames: 'nobody',
        });
      case 'overMemoryLimit':
        return this.#events.onOverMemoryLimit({
          message: `it used more than ${origin.memoryMiB} MiB outside its heap`,
          blames: 'nobody',
        });
    }
  }

  #onNotLoaded(message: string, importer: string | undefined): void {
    if (importer === undefined || this.#tried.includes(importer)) return this.end({ message, blames: 'nobody' });
    const path = fileURLToPath(importer);
    const fault = faultIn(path);
    if (fault !== null) {
      const fix = 'call defineApp in a module of its own, and import that';
      return this.end({ message: `${message}. Its file imports ${path}, which ${fault}: ${fix}`, blames: 'nobody' });
    }
    const { importers } = this.#parts;
    if (!importers.includes(importer)) importers.push(importer);
    this.end({ message, blames: 'nobody', isImportRetry: true });
  }

  #watchPulse(): void {
    this.#pulseWatch = new PulseWatch({
      table: this.#table,
      work: this.#events.work,
      timeoutMs: this.#parts.origin.timeoutMs,
      ping: () => this.post({ type: 'ping' }),
      onBlocked: (limitMs) =>
        this.end({
          message: `took longer than ${limitMs} ms; its thread was ended`,
          blames: 'running',
          isBlocked: true,
        }),
    });
  }

  #onEnd(error: unknown): void {
    const parts = this.#parts;
    // What it sent before it ended still counts.
    for (let last = this.#receive(); last !== null; last = this.#receive()) this.#onMessage(last);
    clearInterval(this.#loadTimer);
    this.#pulseWatch?.close();
    loading.delete(this);
    this.#port.close();
    if (this.#onClosed !== null) return this.#onClosed(null);
    if (parts.isClosed) return;
    const why = this.#why ?? this.#crashOf(error);
    if (!this.#isLoaded) return this.#events.onEnd({ ...why, isUnloaded: true });
    parts.log.warn(`a handler thread ended and is replaced: ${why.message}`);
    this.#events.onEnd(why);
  }

  #crashOf(error: unknown): ThreadEnd {
    const message = describe(error, this.#parts.origin);
    if (this.#isLoaded) return { message, blames: 'running' };
    const hint = /Cannot find/.test(message)
      ? '. If you have installed another release of Threadkeeper, restart the process'
      : '';
    return { message: `a thread ended before it loaded its handler: ${message}${hint}`, blames: 'nobody' };
  }

  #receive(): ThreadMessage | null {
    try {
      return receiveMessageOnPort(this.#port)?.message ?? null;
    } catch {
      return null;
    }
  }
}

/** The main thread imports every plugin first, so even the first pool thread is too late for such an addon. */
function withAddonHint(message: string): string {
  if (!/did not self-register|non[- ]context-aware/.test(message)) return message;
  return `${message} This native addon loads only once in a process: set \`threads: 0\` for the handler, which runs it on the main thread`;
}

function describe(error: unknown, { memoryMiB }: HandlerOrigin): string {
  if (!isError(error)) return String(error);
  if ('code' in error && error.code === 'ERR_WORKER_OUT_OF_MEMORY')
    return `used more than ${memoryMiB} MiB; its thread was ended`;
  const [, exitCode] = /^worker exited with code: (-?\d+)$/.exec(error.message) ?? [];
  return exitCode === undefined ? error.message : `ended its own thread with exit code ${exitCode}`;
}

/** Piscina infers this type from the wrong overload of `postMessage`. It takes a list. */
function moving(port: MessagePort): object {
  return [port];
}
