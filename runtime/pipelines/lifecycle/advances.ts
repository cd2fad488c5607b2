/**
 * The calls of `advanceTime` that are not complete, in one znode. A start completes them: otherwise a crash could leave some partitions
 * behind, and a later pipeline would discard their results as late. An app that has never advanced has no such znode.
 */

import { propertiesOf } from '../../../core/kit/properties.ts';
import type { Seams } from '../../events/shared/seams.ts';
import { jsonIn, updateJson, type Znodes } from '../../events/shared/znodes.ts';
import { retry } from '../../kit/retry.ts';

const path = '/threadkeeper/advancing';

export interface Advance {
  readonly toMs: number;
  /** It ends with this round. */
  readonly round: string;
}

interface AdvancesOptions {
  readonly znodes: Znodes;
  readonly time: Seams;
  readonly signal: AbortSignal;
}

export class Advances {
  /** By stored name: those that the start has found. */
  readonly unfinished = new Map<string, Advance>();
  readonly #options: AdvancesOptions;

  constructor(options: AdvancesOptions) {
    this.#options = options;
  }

  /** Waits while the ensemble is unavailable. */
  async load(): Promise<void> {
    const found = await retry(() => this.#options.znodes.read(path), this.#options);
    for (const [name, advance] of advancesIn(jsonIn(found?.data ?? null))) this.unfinished.set(name, advance);
  }

  async begin(storedName: string, advance: Advance): Promise<void> {
    await this.#update((all) => (isBeyond(all.get(storedName), advance) ? all : all.set(storedName, advance)));
  }

  async end(storedName: string, advance: Advance): Promise<void> {
    await this.#update((all) => isBeyond(all.get(storedName), advance) || all.delete(storedName));
  }

  #update(change: (all: Map<string, Advance>) => unknown): Promise<void> {
    return updateJson({ ...this.#options, path }, (json) => {
      const all = advancesIn(json);
      change(all);
      return Object.fromEntries(all);
    });
  }
}

function advancesIn(json: unknown): Map<string, Advance> {
  return new Map(Object.entries(propertiesOf(json)) as [string, Advance][]);
}

function isBeyond(stored: Advance | undefined, { round, toMs }: Advance): boolean {
  return stored !== undefined && (stored.round === round ? stored.toMs > toMs : stored.round > round);
}
