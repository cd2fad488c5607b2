/**
 * Runs this process's share of the generators, for the time of one session.
 *
 *     list of processes ─▶ place of each generator ─┬─ here: stand in its election ──leads──▶ lend ──lost──▶ withdraw
 *                                                   └─ elsewhere: withdraw, then leave the election
 *
 * The list of processes decides which one should run a generator, so that they are spread. The election ensures that only one does. A
 * process that gives up a generator first stops it and writes its checkpoint, where the next process continues.
 */

import { type GeneratorHost, placeGenerators } from '../../../../core/events/groups/generator-places.ts';
import { DATA_FORMAT } from '../../../../core/events/topics/data-format.ts';
import type { Client } from '../../../client/client.ts';
import type { Hold } from '../../../client/recipes/hold.ts';
import { LeaderLatch } from '../../../client/recipes/leader-latch.ts';
import type { GeneratorLease } from '../../../pipelines/base/config/sharing.ts';
import type { Lifecycle } from '../../../pipelines/lifecycle/lifecycle.ts';

/** Each data format has its own, because an upgrade blocks the earlier ones for good (upgrade/fence.ts). */
export const ELECTIONS_PATH = `/threadkeeper/elections-${DATA_FORMAT}`;

interface ElectionsOptions {
  readonly client: Client;
  /** This process's name in the list. */
  readonly name: string;
  readonly pipelines: Pick<Lifecycle, 'lend' | 'withdraw'>;
  /** When this process became ready to run a generator, in milliseconds since 1970. */
  readonly standbySince: (generator: string) => number;
  /** Called if a generator cannot be made here. */
  readonly onFailure: (generator: string, error: unknown) => void;
}

export class GeneratorElections {
  readonly #options: ElectionsOptions;
  readonly #latches = new Map<string, LeaderLatch>();
  readonly #leaving = new Map<string, Promise<void>>();
  #hosts: readonly GeneratorHost[] = [];
  #isClosed = false;

  constructor(options: ElectionsOptions) {
    this.#options = options;
  }

  /** Joins the elections of the generators that belong here, and leaves the others. */
  consider(hosts: readonly GeneratorHost[]): void {
    this.#hosts = hosts;
    if (this.#isClosed) return;
    const places = placeGenerators(hosts);
    const { name } = this.#options;
    for (const generator of this.#latches.keys()) if (places.get(generator) !== name) this.#leave(generator);
    for (const [generator, place] of places)
      if (place === name && !this.#latches.has(generator)) this.#stand(generator);
  }

  /** Stops the generators and leaves all elections. */
  async close(): Promise<void> {
    this.#isClosed = true;
    for (const generator of this.#latches.keys()) this.#leave(generator);
    await Promise.all(this.#leaving.values());
  }

  #stand(generator: string): void {
    const { client, name } = this.#options;
    const latch = new LeaderLatch(client, `${ELECTIONS_PATH}/${generator}`, { id: name });
    this.#latches.set(generator, latch);
    latch.leadership$.subscribe({
      next: (hold) => void this.#onLeadership(generator, hold),
      // The session has ended, which its owner handles.
      error: () => void this.#onLeadership(generator, null),
    });
    latch.start();
  }

  async #onLeadership(generator: string, hold: Hold | null): Promise<void> {
    const { pipelines, standbySince, onFailure } = this.#options;
    const pipeline = pipelineOf(generator);
    try {
      if (hold === null) await pipelines.withdraw(pipeline);
      else await pipelines.lend(pipeline, leaseOf(hold, standbySince(generator)));
    } catch (error) {
      if (hold?.isHeld === true) onFailure(generator, error);
    }
  }

  #leave(generator: string): void {
    const latch = this.#latches.get(generator);
    if (latch === undefined || this.#leaving.has(generator)) return;
    const leave = async (): Promise<void> => {
      await this.#options.pipelines.withdraw(pipelineOf(generator));
      await latch.close();
      this.#latches.delete(generator);
      this.#leaving.delete(generator);
      // The generator may belong here again meanwhile.
      this.consider(this.#hosts);
    };
    this.#leaving.set(generator, leave());
  }
}

/** The name of a generator that any process can run, or any process on one machine. */
export function generatorName(pipeline: string, machine: string | null): string {
  return machine === null ? pipeline : `${pipeline}@${machine}`;
}

function pipelineOf(generator: string): string {
  return generator.replace(/@.*$/, '');
}

function leaseOf(hold: Hold, standbySince: number): GeneratorLease {
  return {
    signal: hold.signal,
    get isValid() {
      return hold.isHeld;
    },
    standbySince,
    check: { type: 'check', path: hold.token.path, version: -1 },
  };
}
