/**
 * Stands in for Piscina, which needs real threads. The product gives each thread one task, and aborts that task to end the thread.
 * So here each task gets a new simulated thread.
 */

import { EventEmitter } from 'node:events';
import type { WorldThread } from './computer.ts';

type Tasks = Readonly<Record<string, (task: unknown) => unknown>>;

interface RunOptions {
  readonly name?: string;
  readonly signal?: AbortSignal;
}

export function piscinaOf(parent: WorldThread): object {
  class Piscina extends EventEmitter {
    readonly threads = [];
    readonly #filename: string;
    readonly #workers: { terminate(): Promise<unknown> }[] = [];

    constructor({ filename }: { readonly filename: string }) {
      super();
      this.#filename = filename;
    }

    run(task: unknown, { name = 'default', signal }: RunOptions = {}): Promise<unknown> {
      return new Promise((resolve, reject) => {
        const runTask = async (thread: WorldThread) =>
          thread.load<Tasks>(this.#filename)[name]?.(thread.asWorker?.data);
        const worker = parent.startWorker((thread) => runTask(thread).then(resolve, reject), task, { isPooled: true });
        this.#workers.push(worker);
        worker.once('exit', (code) => reject(new Error(`worker exited with code: ${code}`)));
        signal?.addEventListener('abort', () => void worker.terminate(), { once: true });
      });
    }

    async destroy(): Promise<void> {
      await Promise.all(this.#workers.map((worker) => worker.terminate()));
    }
  }
  return { Piscina };
}
