/**
 * Worker threads that start before their replicas are known: they load the replica's code while the main thread still
 * reads the configuration. A waiting thread does not keep the process alive.
 */

import { existsSync } from 'node:fs';
import type { Worker } from 'node:worker_threads';
import { guardOutput } from '../../kit/logger.ts';
import { moduleUrl } from '../../kit/own-files.ts';
import { startThread } from '../../kit/thread-entry.ts';
import type { StandbyThreadData } from './thread-messages.ts';

interface StandbyOptions {
  /** How many threads to start now. */
  readonly count: number;
  /** The storage that their replicas will probably use. */
  readonly storage: StandbyThreadData['storage'];
  /** Idle threads that have run replicas before. They are handed out first. */
  readonly parked?: readonly Worker[];
  /** Receives returned threads. By default, an ensemble terminates its threads when it closes. */
  readonly onReturned?: (thread: Worker) => void;
  /** For tests. */
  readonly start?: (data: StandbyThreadData) => Worker;
}

export class StandbyThreads {
  readonly #start: () => Worker;
  readonly #onReturned: ((thread: Worker) => void) | undefined;
  readonly #waiting = new Map<Worker, () => void>();

  constructor({ count, storage, parked = [], onReturned, start = startReplicaThread }: StandbyOptions) {
    this.#start = () => start({ storage });
    this.#onReturned = onReturned;
    for (const thread of parked) this.#add(thread);
    for (let index = 0; index < count; index++) this.#add(this.#start());
  }

  /** The number of threads waiting for a replica. */
  get count(): number {
    return this.#waiting.size;
  }

  /** Hands out a thread that waits for `begin`, or starts a new one if none is left. */
  take(): Worker {
    for (const [thread, release] of this.#waiting) {
      release();
      thread.ref();
      return thread;
    }
    return this.#start();
  }

  /** Whether parked threads are taken back. */
  get takesBack(): boolean {
    return this.#onReturned !== undefined;
  }

  /** Takes back a parked thread, or terminates it. */
  giveBack(thread: Worker): void {
    if (this.#onReturned === undefined) void thread.terminate();
    else this.#onReturned(thread);
  }

  /** Terminates the unused threads. Resolves once they have exited. */
  async close(): Promise<void> {
    const spare = [...this.#waiting.keys()];
    this.#waiting.clear();
    await Promise.all(spare.map((thread) => thread.terminate()));
  }

  // A thread that dies while it waits is dropped without a message: the thread started in its place will fail the same
  // way, and report it.
  #add(thread: Worker): void {
    const ignore = (): void => undefined;
    const release = (): void => {
      this.#waiting.delete(thread);
      thread.off('exit', release);
      // From now on its new owner listens for errors.
      thread.off('error', ignore);
    };
    thread.unref();
    thread.on('error', ignore);
    thread.once('exit', release);
    this.#waiting.set(thread, release);
  }
}

const MODULE = moduleUrl('./replica-thread.ts', import.meta.url);
const BUNDLED = new URL('./replica-thread.bundled.cjs', import.meta.url);
/** The default is 48. With 12, writes are as fast and replicas take far less memory under load; with 6, writes are slower. */
const YOUNG_MIB = 12;
let chosen: URL | null = null;

/** The thread's code in one file, which only the pack's folder has. */
function threadFile(): URL {
  chosen ??= existsSync(BUNDLED) ? BUNDLED : MODULE;
  return chosen;
}

export function startReplicaThread(workerData: StandbyThreadData): Worker {
  // The threads' logs are piped to the process's stderr.
  guardOutput('stderr');
  return startThread(threadFile(), {
    name: 'replica',
    workerData,
    youngMiB: YOUNG_MIB,
    // Saves a tenth of the loading time: the module paths are real paths already. But it replaces the flags
    // that a thread inherits from the process, so it is not used where there are any.
    flags: process.execArgv.length === 0 ? ['--preserve-symlinks'] : undefined,
  });
}
