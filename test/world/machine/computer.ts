/** A simulated computer with its processes and their threads. */

import { EventEmitter } from 'node:events';
import { PassThrough } from 'node:stream';
import { Prng } from '../../simulation/prng.ts';
import { surroundingsOf } from './builtins.ts';
import type { WorldClock } from './clock.ts';
import { APP_MODULE, type Computer, type Thread } from './contracts.ts';
import { File, WorldDisk } from './disk.ts';
import { WORKING_DIRECTORY } from './files.ts';
import { loaderOf } from './modules.ts';
import type { Network } from './network.ts';
import { copyOf, Port, type PortOwner } from './ports.ts';
import type { Handles } from './timers.ts';

/** The wall time when the world begins. */
const EPOCH_MS = Date.UTC(2024, 0, 1, 12);

export interface ComputerParts {
  readonly clock: WorldClock;
  readonly network: Network;
  /** How long a sync takes. */
  readonly syncMs: number;
  /** Gets the errors that nothing in a thread has caught, and the invariants that the product reports as broken. */
  readonly fail: (what: 'uncaught error' | 'invariant', error: unknown) => void;
}

/** What the threads of a process share. */
export interface Process {
  readonly pid: number;
  readonly env: Record<string, string>;
  readonly print: (text: string) => void;
  appModuleOn?: (thread: Thread) => object;
}

export class WorldComputer implements Computer {
  readonly name: string;
  readonly parts: ComputerParts;
  readonly disk = new WorldDisk();
  /** The main threads, by process id. */
  readonly processes = new Map<number, WorldThread>();
  aheadMs = 0;
  isDrowsy = false;
  beforeStep: (() => void) | null = null;
  #boots = 1;
  #lastPid = 100;

  constructor(name: string, parts: ComputerParts) {
    this.name = name;
    this.parts = parts;
    for (const path of [WORKING_DIRECTORY, '/world/tmp']) this.disk.makeFolders(path);
    this.disk.create(File, APP_MODULE, 0o600);
    this.disk.sync();
  }

  spawn({ env = {}, print = () => undefined }: Parameters<Computer['spawn']>[0] = {}): Thread {
    const pid = ++this.#lastPid;
    const thread = new WorldThread(this, { pid, env: { NODE_ENV: 'production', ...env }, print }, null);
    this.processes.set(pid, thread);
    thread.onEnd(() => this.processes.delete(pid));
    return thread;
  }

  cutPower(): void {
    for (const thread of [...this.processes.values()]) thread.end('power');
    this.disk.cutPower(this.parts.clock.chance);
    this.#boots += 1;
  }

  /** What the lock of a data directory reads, to tell whether its holder lives. */
  procFile(path: string): string | undefined {
    if (!path.startsWith('/proc/')) return undefined;
    if (path === '/proc/sys/kernel/random/boot_id') return `${this.name}-${this.#boots}`;
    if (path.startsWith('/proc/self/ns/')) return `${path.slice(-3)}:[1]`;
    const pid = Number(/^\/proc\/(\d+)\/stat$/.exec(path)?.[1]);
    return this.processes.has(pid) ? `${pid} (node) S${` ${pid}`.repeat(20)}` : undefined;
  }
}

interface WorkerParts {
  readonly id: number;
  readonly data: unknown;
  readonly isPooled: boolean;
}

export class WorldThread implements Thread, PortOwner {
  readonly computer: WorldComputer;
  readonly process: Process;
  /** Null for a main thread. */
  readonly asWorker: WorkerParts | null;
  readonly chance: Prng;
  /** What listens to its `process`. */
  readonly events = new EventEmitter();
  readonly handles: Handles = new Set();
  readonly ports = new Set<Port>();
  workers: readonly WorldThread[] = [];
  parentPort: Port | null = null;
  isAlive = true;
  exitCode = 1;
  readonly #clock: WorldClock;
  readonly #load: (name: string) => unknown;
  readonly #endListeners = new Set<(how: 'exit' | 'power') => void>();
  /** The tasks that came due while it was frozen. Null: it runs. */
  #late: (() => void)[] | null = null;
  #workerIds = 0;

  constructor(computer: WorldComputer, process: Process, asWorker: WorkerParts | null) {
    this.computer = computer;
    this.process = process;
    this.asWorker = asWorker;
    this.#clock = computer.parts.clock;
    this.chance = new Prng(this.#clock.chance.next());
    this.#load = loaderOf(surroundingsOf(this));
  }

  get pid(): number {
    return this.process.pid;
  }

  get isPooled(): boolean {
    return this.asWorker?.isPooled ?? false;
  }

  defineAppModule(exportsOn: (thread: Thread) => object): void {
    this.process.appModuleOn = exportsOn;
  }

  load<Module>(name: string): Module {
    return this.#load(name) as Module;
  }

  now(): number {
    return Math.floor(EPOCH_MS + this.#clock.nowMs + this.computer.aheadMs);
  }

  run(task: () => void): void {
    if (!this.isAlive) return;
    if (this.#late !== null) return void this.#late.push(task);
    this.#clock.onThrown = this.#onThrown;
    task();
  }

  later(ms: number, task: () => void): () => void {
    let isCanceled = false;
    const cancel = this.#clock.later(ms, () => this.run(() => isCanceled || task()));
    return () => {
      isCanceled = true;
      cancel();
    };
  }

  sleep(ms: number, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      const onAbort = (): void => {
        cancel();
        reject(signal?.reason);
      };
      const cancel = this.later(ms, () => {
        signal?.removeEventListener('abort', onAbort);
        resolve();
      });
      signal?.addEventListener('abort', onAbort, { once: true });
    });
  }

  freeze(ms: number): void {
    if (this.#late !== null) return;
    for (const worker of this.workers) worker.freeze(ms);
    this.#suspend(ms);
  }

  async block(ms: number): Promise<void> {
    // The tasks that an earlier block has delayed come first.
    while (this.#late !== null) await this.#clock.sleep(1);
    this.#suspend(ms);
    await this.sleep(ms);
  }

  #suspend(ms: number): void {
    const late: (() => void)[] = [];
    this.#late = late;
    const runNext = (): void => {
      const task = late.shift();
      this.#late = null;
      if (task === undefined) return;
      this.#clock.later(0, runNext);
      this.run(task);
      this.#late = late;
    };
    this.#clock.later(ms, runNext);
  }

  onEnd(listener: (how: 'exit' | 'power') => void): () => void {
    this.#endListeners.add(listener);
    return () => this.#endListeners.delete(listener);
  }

  kill(): void {
    this.end('exit');
  }

  end(how: 'exit' | 'power'): void {
    if (!this.isAlive) return;
    this.isAlive = false;
    for (const worker of this.workers) worker.end(how);
    for (const port of [...this.ports]) port.close();
    for (const listener of [...this.#endListeners]) listener(how);
  }

  /** @returns what `new Worker` would */
  startWorker(begin: (thread: WorldThread) => unknown, workerData: unknown, { isPooled = false } = {}) {
    const moved: Port[] = [];
    const id = ++this.#workerIds;
    const thread = new WorldThread(this.computer, this.process, { id, isPooled, data: copyOf(workerData, moved) });
    const { port1, port2 } = Port.pair(this.#clock, this, thread);
    for (const port of moved) port.moveTo(thread);
    thread.parentPort = port2;
    this.workers = [...this.workers, thread];
    const worker = new EventEmitter();
    const exited = new Promise((resolve) => worker.once('exit', resolve));
    port1.on('message', (message) => worker.emit('message', message));
    thread.onEnd(() => {
      this.workers = this.workers.filter((one) => one !== thread);
      // After its last messages.
      this.later(2, () => worker.emit('exit', thread.exitCode));
    });
    port2.once('close', () => thread.#endWhenIdle());
    if (this.isAlive) thread.later(this.#clock.chance.between(1, 30), () => begin(thread));
    else thread.kill();
    const terminate = (): Promise<unknown> => {
      thread.kill();
      return exited;
    };
    const [stdout, stderr, same] = [new PassThrough(), new PassThrough(), () => worker];
    const postMessage = (message: unknown): void => port1.postMessage(message);
    return Object.assign(worker, { threadId: id, stdout, stderr, ref: same, unref: same, terminate, postMessage });
  }

  #endWhenIdle(): void {
    const isListening = [...this.ports].some((port) => port.listenerCount('message') > 0);
    if (isListening || this.handles.size > 0) return void this.later(5, () => this.#endWhenIdle());
    this.exitCode = 0;
    this.kill();
  }

  readonly #onThrown = (error: unknown, promise?: Promise<unknown>): void => {
    if (!this.isAlive) return;
    const process = this.load<EventEmitter>('node:process');
    if (promise === undefined || !process.emit('unhandledRejection', error, promise))
      this.computer.parts.fail('uncaught error', error);
  };
}
