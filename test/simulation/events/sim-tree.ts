/**
 * A transactional tree on virtual time, seen through the session of one life of a process: requests are carried out in order,
 * answers come later, and now and then a request or an answer is lost. A session that has died gets no more answers; what it
 * had sent may be carried out still.
 */

import type { ZnodeOp } from '../../../core/events/results/znode-op.ts';
import { MapZnodes } from '../../../runtime/app/testing.ts';
import type { ZnodesWithChildren } from '../../../runtime/events/shared/event-znodes.ts';
import type { ZnodeValue } from '../../../runtime/events/shared/znodes.ts';
import type { Prng } from '../prng.ts';
import type { Scheduler } from '../scheduler.ts';

const DELAY_MAX_US = 8000;

class LostConnection extends Error {
  readonly retryable = true;
  readonly applied = 'unknown';
}

export interface SimTreeFaults {
  /** Chance that a request or its answer is lost. */
  loss: number;
}

export class SimTree {
  readonly #store = new MapZnodes();
  readonly #scheduler: Scheduler;
  readonly #prng: Prng;
  readonly faults: SimTreeFaults = { loss: 0 };

  constructor(scheduler: Scheduler, prng: Prng) {
    this.#scheduler = scheduler;
    this.#prng = prng;
  }

  session(): SimSession {
    return new SimSession(this.#store, this.#scheduler, this.#prng, this.faults);
  }
}

export class SimSession implements ZnodesWithChildren {
  readonly #store: MapZnodes;
  readonly #scheduler: Scheduler;
  readonly #prng: Prng;
  readonly #faults: SimTreeFaults;
  #lastAtUs = 0;
  #isDead = false;

  constructor(store: MapZnodes, scheduler: Scheduler, prng: Prng, faults: SimTreeFaults) {
    this.#store = store;
    this.#scheduler = scheduler;
    this.#prng = prng;
    this.#faults = faults;
  }

  /** No answers from now on. */
  die(): void {
    this.#isDead = true;
  }

  read(path: string): Promise<ZnodeValue | null> {
    return this.#ask(() => this.#store.read(path));
  }

  readMany(paths: readonly string[]): Promise<readonly (ZnodeValue | null)[]> {
    return this.#ask(() => Promise.all(paths.map((path) => this.#store.read(path))));
  }

  children(path: string): Promise<readonly string[]> {
    return this.#ask(async () => {
      const below = this.#store.paths.filter((known) => known.startsWith(`${path}/`));
      return [...new Set(below.map((known) => known.slice(path.length + 1).split('/')[0] ?? ''))];
    });
  }

  commit(ops: readonly ZnodeOp[]): Promise<'committed' | 'conflict'> {
    return this.#ask(() => this.#store.commit(ops));
  }

  #ask<Result>(carryOut: () => Promise<Result>): Promise<Result> {
    return new Promise((resolve, reject) => {
      if (this.#isDead) return;
      const fate = this.#prng.unit() / Math.max(this.#faults.loss, 1e-9);
      this.#lastAtUs = Math.max(this.#lastAtUs, this.#scheduler.nowUs + this.#prng.skewed(50, DELAY_MAX_US));
      const answerUs = this.#prng.skewed(50, DELAY_MAX_US);
      this.#scheduler.at(this.#lastAtUs, () => {
        const outcome = fate < 0.5 ? Promise.reject(new LostConnection('request lost')) : carryOut();
        outcome.catch(() => undefined);
        this.#scheduler.after(answerUs, () => {
          if (this.#isDead) return;
          if (fate >= 0.5 && fate < 1) reject(new LostConnection('answer lost'));
          else outcome.then(resolve, reject);
        });
      });
    });
  }
}
