/**
 * What belongs to the whole process. On a worker thread, Node.js gives `process` a meaning for that thread alone: `exit` ends only
 * the thread, the process's exit calls none of its listeners, and `stdin` is empty. So code that may run on an app's own thread
 * asks here, and that thread passes it on to the main thread (app/start/own-thread/thread-process.ts).
 */

import type { Readable } from 'node:stream';
import type { Log } from './logger.ts';

/** @param code  the process's exit code, or null if only this thread exits */
export type ExitListener = (code: number | null) => void;

export interface WholeProcess {
  readonly stdin: Readable;
  /** Logs the cause, and ends the process with code 1, without a stop. */
  exitAtOnce(cause: string, log: Log): never;
  /** Calls the listener when the process or this thread exits. @returns a function that removes it */
  onExit(listener: ExitListener): () => void;
}

/** Global, because the `stdin` generator reads it too, and a plugin imports nothing from the runtime. */
const WHOLE_PROCESS = Symbol.for('threadkeeper.wholeProcess');
const scope: typeof globalThis & { [WHOLE_PROCESS]?: WholeProcess } = globalThis;

const FROM_MAIN_THREAD: WholeProcess = {
  get stdin() {
    return process.stdin;
  },
  exitAtOnce(cause, log) {
    try {
      log('error', `${cause}; exiting immediately`);
    } catch {
      // A log that throws must not keep the process running.
    }
    return process.exit(1);
  },
  onExit(listener) {
    process.on('exit', listener);
    return () => void process.off('exit', listener);
  },
};

export function wholeProcess(): WholeProcess {
  return scope[WHOLE_PROCESS] ?? FROM_MAIN_THREAD;
}

export function setWholeProcess(whole: WholeProcess): void {
  scope[WHOLE_PROCESS] = whole;
}
