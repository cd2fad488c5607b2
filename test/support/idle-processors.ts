/** Lets the runner start more files only while the machine has time for them. */

import { cpus } from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';

const LOOK_MS = 1000;
const IDLE_SHARE = 0.05;

export interface Machine {
  /** For each processor, since the machine's start. */
  idleMs(): readonly number[];
  wait(ms: number): Promise<void>;
}

const THIS_MACHINE: Machine = { idleMs: () => cpus().map(({ times }) => times.idle), wait: delay };

export class IdleProcessors {
  readonly #machine: Machine;
  #last: Promise<void> = Promise.resolve();

  constructor(machine = THIS_MACHINE) {
    this.#machine = machine;
  }

  /** Resolves after a second with idle time, or once there is no work. Callers take turns, so each sees the load of the one before. */
  until(hasWork: () => boolean): Promise<void> {
    this.#last = this.#last.then(async () => {
      while (hasWork() && !(await this.#look()));
    });
    return this.#last;
  }

  async #look(): Promise<boolean> {
    const before = this.#machine.idleMs();
    await this.#machine.wait(LOOK_MS);
    const idleMs = this.#machine.idleMs().reduce((sum, ms, at) => sum + ms - (before[at] ?? ms), 0);
    return idleMs >= IDLE_SHARE * LOOK_MS * before.length;
  }
}
