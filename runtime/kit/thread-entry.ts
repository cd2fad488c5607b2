/** Starts our worker threads. Only the pool of handlers has others, which Piscina starts. */

import { type Transferable, Worker } from 'node:worker_threads';
import { keepOutputFlowing } from './logger.ts';

interface ThreadOptions {
  /** For debuggers and profiles. */
  readonly name: string;
  readonly workerData: unknown;
  readonly transferList?: readonly Transferable[];
  /** The size of V8's young generation. */
  readonly youngMiB?: number;
  /**
   * Flags in place of those of the process, which may be invalid for a thread, or load the application's modules into it. Leave it out
   * for a thread that runs a user's code, because that may need a loader.
   */
  readonly flags?: readonly string[] | undefined;
}

export function startThread(file: URL, options: ThreadOptions): Worker {
  const { name, workerData, transferList = [], youngMiB, flags } = options;
  const thread = new Worker(entryOf(file, flags ?? process.execArgv), {
    name,
    workerData,
    transferList: [...transferList],
    ...(youngMiB !== undefined && { resourceLimits: { maxYoungGenerationSizeMb: youngMiB } }),
    ...(flags !== undefined && { execArgv: [...flags] }),
  });
  return keepOutputFlowing(thread);
}

/** With `--input-type`, Node.js refuses the file of an ES module as an entry. */
function entryOf(file: URL, flags: readonly string[]): URL {
  if (file.pathname.endsWith('.cjs') || !flags.some((flag) => flag.startsWith('--input-type'))) return file;
  return new URL(`data:text/javascript,${encodeURIComponent(`import ${JSON.stringify(file)};`)}`);
}
