/** A simulated machine, as the rest of the world sees it. */

import type { Prng } from '../../simulation/prng.ts';

/** The one module of the app that threads can import. Its file is empty: see `Thread.defineAppModule`. */
export const APP_MODULE = '/world/app/handlers.mjs';

/** The world's time. It moves only when nothing is left to run, and never jumps. */
export interface Clock {
  /** Since the world began. It has fractions. */
  readonly nowMs: number;
  /** For delays only. */
  readonly chance: Prng;
  /** Tasks of the same moment run in order. @returns a function that cancels it */
  later(ms: number, task: () => void): () => void;
  sleep(ms: number): Promise<void>;
}

export interface Disk {
  /** Writes beyond it fail with ENOSPC. */
  capacityBytes: number;
  /** What other programs have stored. */
  othersBytes: number;
  readonly usedBytes: number;
  readonly freeBytes: number;
  /** How many bytes were written so far, to files whose path matches. */
  writtenBytes(paths: RegExp): number;
  /** The paths of the files that have this text. */
  find(text: string): string[];
  /** Copies a folder to another disk, where it is durable at once. */
  copyTo(other: Disk, from: string, to: string): void;
  remove(path: string): void;
}

export interface Computer {
  readonly name: string;
  /** It has the paths under `/world`. A process starts in `/world/app`. */
  readonly disk: Disk;
  /** How far its wall clock is ahead. */
  aheadMs: number;
  /** Its timers of 100 ms and more take at least 950 ms. The ticks and empty fetches of an idle server then cost little. */
  isDrowsy: boolean;
  /** Called before each change and sync of its disk, and each write to a backend. It may end the process or cut the power. */
  beforeStep: (() => void) | null;
  /** @returns the main thread of a new process */
  spawn(options?: { readonly env?: Record<string, string>; readonly print?: (text: string) => void }): Thread;
  /** Ends all its processes. The disk keeps what was synced, and some of the rest. */
  cutPower(): void;
}

export interface Thread {
  readonly computer: Computer;
  readonly pid: number;
  readonly isAlive: boolean;
  /** Whether it belongs to a handler's pool. */
  readonly isPooled: boolean;
  /** Says what `APP_MODULE` exports on each thread of this process. */
  defineAppModule(exportsOn: (thread: Thread) => object): void;
  /** This thread's instance of a module, by its path in `dist` or its name: `runtime/app/index.js`, `node:fs`. */
  load<Module>(name: string): Module;
  /** Like `Clock.later`, but the task never runs once the thread has ended. */
  later(ms: number, task: () => void): () => void;
  /** Never settles once the thread has ended. @throws the signal's reason */
  sleep(ms: number, signal?: AbortSignal): Promise<void>;
  /** The machine's wall time. */
  now(): number;
  /** After a power cut, nothing tells the peers of its sockets. @returns a function that removes the listener */
  onEnd(listener: (how: 'exit' | 'power') => void): () => void;
  /** Ends it at once. A main thread takes its workers with it. */
  kill(): void;
  /** The threads that it has started, and that still run. */
  readonly workers: readonly Thread[];
  /** Suspends it and its workers. Their timers and messages come late. */
  freeze(ms: number): void;
  /** Suspends only this thread, as synchronous work does. Resolves when it runs again. */
  block(ms: number): Promise<void>;
}
