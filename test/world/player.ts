/** Plays stories in another thread, and watches it. An endless loop in the product or the world then fails only its own story. */

import { Worker } from 'node:worker_threads';
import type { Story } from './contracts.ts';
import type { Result } from './play.ts';

/** Node.js keeps a few megabytes of each world, until its thread ends. */
const PLAYS_PER_THREAD = 30;
const LOOK_MS = 1000;
const LAST_LINES = 5;

export type Report =
  | { readonly type: 'pulse' }
  | { readonly type: 'line'; readonly line: string }
  | { readonly type: 'result'; readonly result: Result };

export class Player {
  readonly #file: URL;
  readonly #silentLooksMax: number;
  #thread: Worker | null = null;
  #plays = 0;

  /** The watchdog counts its looks, and not the time, so a process that was suspended does not fail. */
  constructor({ file = new URL('./player-thread.js', import.meta.url), silentLooksMax = 60 } = {}) {
    this.#file = file;
    this.#silentLooksMax = silentLooksMax;
  }

  async play(story: Story, trace?: (line: string) => void): Promise<Result> {
    this.#thread ??= new Worker(this.#file);
    const lines: string[] = [];
    try {
      return await this.#watch(this.#thread, story, (line) => {
        if (lines.push(line) > LAST_LINES) lines.shift();
        trace?.(line);
      });
    } catch (error) {
      await this.close();
      const rule = 'the world gets stuck';
      const failure = { rule, message: `${rule}: ${error}. Its last lines:\n${lines.join('\n')}` };
      return { failure, digest: '', pairs: new Set(), kinds: new Set(), worldMs: 0, tasks: 0 };
    } finally {
      if (++this.#plays % PLAYS_PER_THREAD === 0) await this.close();
    }
  }

  async close(): Promise<void> {
    const thread = this.#thread;
    this.#thread = null;
    await thread?.terminate();
  }

  /** Rejects if the thread blocks, fails or ends. */
  #watch(thread: Worker, story: Story, onLine: (line: string) => void): Promise<Result> {
    return new Promise((resolve, reject) => {
      // The watch begins with the first report, since a new thread has to load its modules.
      let silentLooks = Number.NEGATIVE_INFINITY;
      const watchdog = setInterval(() => {
        if (++silentLooks >= this.#silentLooksMax) end(new Error(`one task has run for ${silentLooks} s`));
      }, LOOK_MS);
      const onReport = (report: Report): void => {
        silentLooks = 0;
        if (report.type === 'line') onLine(report.line);
        if (report.type === 'result') end(report.result);
      };
      const onExit = (): void => end(new Error('its thread has ended'));
      const end = (outcome: Result | Error): void => {
        clearInterval(watchdog);
        thread.off('message', onReport).off('error', end).off('exit', onExit);
        if ('digest' in outcome) resolve(outcome);
        else reject(outcome);
      };
      thread.on('message', onReport).on('error', end).on('exit', onExit).postMessage(story);
    });
  }
}
