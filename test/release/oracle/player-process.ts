/** A process that plays halves on one build. It lasts from seed to seed, unless a plan kills it. */

import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Observation } from './observations.ts';
import type { Half, Plan } from './plan.ts';
import type { Order } from './player.ts';

/** For a seed that hangs. A half usually takes a second or two. */
const HALF_MAX_MS = 120_000;
const LOG_CHARS = 2000;
/** Little code gets hot here, so the optimizer and the collector's threads cost more than they save. */
const PLAYER_FLAGS = ['--no-opt', '--single-threaded-gc'];

export class PlayerProcess {
  readonly #root: string;
  #running: { readonly child: ChildProcess; readonly ended: Promise<unknown> } | undefined;
  #log = '';

  constructor(root: string) {
    this.#root = root;
  }

  /** @throws if the app fails or hangs */
  async play({ seed, isKilled }: Plan, half: Half, folder: string): Promise<readonly Observation[]> {
    this.#running ??= this.#start();
    const { child, ended } = this.#running;
    const will = isKilled && half === 0 ? `${folder}.json` : null;
    this.#log = '';
    child.send({ seed, half, folder, will } satisfies Order);
    const answered = once(child, 'message', { signal: AbortSignal.timeout(HALF_MAX_MS) });
    const [answer] = await Promise.race([answered.catch(() => ['hangs']), ended.then(() => ['fails'])]);
    if (typeof answer !== 'string') return answer;
    await this.close();
    if (will !== null && existsSync(will)) return JSON.parse(readFileSync(will, 'utf8'));
    throw new Error(`half ${half + 1} ${answer} on ${this.#root}. Its log ends with:\n${this.#log}`);
  }

  async close(): Promise<void> {
    this.#running?.child.kill('SIGKILL');
    await this.#running?.ended;
    this.#running = undefined;
  }

  #start() {
    const child = fork(join(import.meta.dirname, 'player.js'), [this.#root], {
      execArgv: PLAYER_FLAGS,
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    });
    child.stderr?.on('data', (text) => (this.#log = (this.#log + text).slice(-LOG_CHARS)));
    return { child, ended: once(child, 'close') };
  }
}
