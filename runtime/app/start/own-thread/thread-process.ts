/**
 * The whole process, as the app's thread reaches it: both sides of kit/whole-process.ts.
 *
 * When the process exits, Node.js interrupts each thread wherever it is. Inside the HTTP parser, that aborts the process.
 * So the main thread first halts the app's thread between two callbacks:
 *
 *     1. The main thread's listener of `exit` posts a message, and blocks.
 *     2. The app's thread runs our listeners, sets the shared flag, and blocks too.
 *     3. The main thread continues its exit, which ends the blocked thread.
 */

import { Readable } from 'node:stream';
import type { ControlLink } from '../../../kit/bus/control.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import type { ExitListener, WholeProcess } from '../../../kit/whole-process.ts';
import type { HaltLine, MainCalls, Notice } from './messages.ts';

/** A handler that blocks the thread delays an exit by this long. */
const HALT_WITHIN_MS = 1000;
/** A program may emit `exit` and live on. The thread then continues after this time. */
const HALTED_MS_MAX = 5000;

export class ThreadProcess implements WholeProcess {
  readonly stdin: Readable;
  readonly #isHalted: Int32Array;
  readonly #notify: (notice: Notice) => void;
  readonly #exitListeners = new Set<ExitListener>();

  constructor({ port, isHalted }: HaltLine, main: ControlLink<MainCalls>, notify: (notice: Notice) => void) {
    this.stdin = stdinFrom(main);
    this.#isHalted = isHalted;
    this.#notify = notify;
    port.on('message', (code: number | null) => this.#halt(code));
    process.on('exit', () => this.#runExitListeners(null));
  }

  /** This thread ends first, with its replicas, because the main thread may be busy. The main thread logs the cause. */
  exitAtOnce(cause: string): never {
    this.#notify({ type: 'exit process', cause });
    process.on('exit', () => this.#reportHalted());
    return process.exit(1);
  }

  onExit(listener: ExitListener): () => void {
    this.#exitListeners.add(listener);
    return () => void this.#exitListeners.delete(listener);
  }

  #halt(code: number | null): void {
    this.#runExitListeners(code);
    this.#reportHalted();
    Atomics.wait(this.#isHalted, 0, 1, HALTED_MS_MAX);
    Atomics.store(this.#isHalted, 0, 0);
  }

  #runExitListeners(code: number | null): void {
    for (const listener of this.#exitListeners) listener(code);
  }

  #reportHalted(): void {
    Atomics.store(this.#isHalted, 0, 1);
    Atomics.notify(this.#isHalted, 0);
  }
}

/** The main thread leaves its input alone until something reads this stream. */
function stdinFrom(main: ControlLink<MainCalls>): Readable {
  return new Readable({
    read() {
      main.call('readStdin').then(
        (chunk) => this.push(chunk),
        (error: Error) => this.destroy(error),
      );
    },
  });
}

/** On the main thread, while it exits. */
export function haltThread({ port, isHalted }: HaltLine, code: number | null): void {
  port.postMessage(code);
  Atomics.wait(isHalted, 0, 0, HALT_WITHIN_MS);
}

let chunks: AsyncIterator<Uint8Array | string> | null = null;
/** A read outlasts the thread that has asked for it, so that the next thread gets its chunk. */
let reading: Promise<IteratorResult<Uint8Array | string>> | null = null;

/** On the main thread. @returns null at the end of the input */
export async function readStdin(threadEnded: AbortSignal): Promise<Uint8Array | string | null> {
  // Only the thread keeps the process alive. A redirected file has no such method.
  if (chunks === null) process.stdin.unref?.();
  chunks ??= process.stdin[Symbol.asyncIterator]();
  reading ??= chunks.next();
  const { done, value } = await raceAbort(reading, threadEnded);
  reading = null;
  return done === true ? null : value;
}
