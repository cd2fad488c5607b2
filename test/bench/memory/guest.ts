/** A process of the `memory` benchmark, seen from outside. */

import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { cpuSeconds, rssMib } from '../process-cost.ts';
import type { SideRequest } from './side.ts';

export class Guest {
  /** With that of its Redis. */
  pids: readonly number[] = [];
  readonly #child: ChildProcess;
  readonly #exited: Promise<unknown>;

  constructor(request: SideRequest, env = process.env) {
    const program = new URL('./side.js', import.meta.url);
    this.#child = fork(program, [JSON.stringify(request)], { env, cwd: request.directory });
    this.#exited = once(this.#child, 'exit');
  }

  get rssMib(): number {
    return rssMib(this.pids);
  }

  get cpuMs(): number {
    return 1000 * cpuSeconds(this.pids);
  }

  async runUpTo(jobs: number): Promise<void> {
    const died = this.#exited.then(() => Promise.reject(new Error(`a side ended before its job number ${jobs}`)));
    this.#child.send(jobs);
    [this.pids] = await Promise.race([once(this.#child, 'message'), died]);
  }

  async close(): Promise<void> {
    if (this.#child.connected) this.#child.disconnect();
    await this.#exited;
  }
}
