/**
 * The round of each pipeline that was reprocessed, and the reprocesses that are not complete, in one znode. operations/reprocess
 * writes it. Without a reprocess, only an upgrade creates it (fenced-rounds.ts).
 */

import type { InputPosition } from '../../../core/events/groups/merge-position.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import type { Seams } from '../../events/shared/seams.ts';
import { jsonIn, updateJson, type Znodes } from '../../events/shared/znodes.ts';
import { untilAborted } from '../../kit/race-abort.ts';
import { retry } from '../../kit/retry.ts';
import { unfenced, withFences } from './fenced-rounds.ts';

export const ROUNDS_PATH = '/threadkeeper/reprocessed';

export interface PendingReprocess {
  /** The id of the process that completes it, for as long as that runs. */
  readonly by: string;
  /** Where the topics are read from. If the pipeline's own topic is not among them, what that holds is skipped. */
  readonly from: readonly InputPosition[];
  /** Topics that the same reprocess writes again. They are read from where they end once all its pipelines have stopped. */
  readonly skips?: readonly string[];
}

export interface StoredRound {
  readonly round: string;
  readonly pending?: PendingReprocess;
  /** Where its state topic ended once the reprocess had emptied it. */
  readonly emptied?: InputPosition;
  /** Where the topics ended whose earlier results it has skipped. A backfill begins there too (E771). */
  readonly skipped?: readonly InputPosition[];
  /** The growths of its topic that it has yet to pass, oldest first. */
  readonly growths?: readonly InputPosition[];
  /** Present until it has counted all that was stored. `after` has the stored names of the pipelines that must finish first. */
  readonly countsLate?: { readonly after: readonly string[] };
}

/** By stored name. */
export type StoredRounds = ReadonlyMap<string, StoredRound>;

export function roundsIn(json: unknown): StoredRounds {
  const all = Object.entries(propertiesOf(json)).map(([name, entry]) => [name, unfenced(entry)]);
  return new Map(all.filter(([, entry]) => entry !== undefined) as [string, StoredRound][]);
}

interface RoundsOptions {
  readonly znodes: Znodes;
  readonly time: Seams;
  readonly signal: AbortSignal;
}

export class Rounds {
  /** As of the last `load`. New stages take their round from here. */
  stored: StoredRounds = new Map();
  /** The znode as it was then. */
  json: unknown;
  version = -1;
  readonly #options: RoundsOptions;

  constructor(options: RoundsOptions) {
    this.#options = options;
  }

  /** Undefined until the pipeline's first reprocess. */
  of(storedName: string): string | undefined {
    return this.stored.get(storedName)?.round;
  }

  pendingOf(storedName: string): PendingReprocess | undefined {
    return this.stored.get(storedName)?.pending;
  }

  countsLate(storedName: string): boolean {
    return this.stored.get(storedName)?.countsLate !== undefined;
  }

  /** Up to where the pipeline may read its topic for now. */
  stopsOf(storedName: string): readonly number[] | null {
    return this.stored.get(storedName)?.growths?.[0]?.offsets ?? null;
  }

  /** Changes a pipeline's entry, unless another round has begun. Only `load` takes new rounds, because they stop their pipelines. */
  async endStep(storedName: string, round: string, change: (stored: StoredRound) => StoredRound): Promise<void> {
    const changed = (all: StoredRounds): StoredRounds => {
      const stored = all.get(storedName);
      return stored?.round === round ? new Map(all).set(storedName, change(stored)) : all;
    };
    await updateJson({ ...this.#options, path: ROUNDS_PATH }, (json) => withFences(changed(roundsIn(json)), json));
    this.stored = changed(this.stored);
  }

  isBehind(seen: StoredRounds): boolean {
    return [...seen].some(([name, { round }]) => round > (this.of(name) ?? ''));
  }

  async load(): Promise<void> {
    Object.assign(this, await this.read());
  }

  /** Waits while the ensemble is unavailable. */
  async read(): Promise<Pick<Rounds, 'stored' | 'json' | 'version'>> {
    const found = await retry(() => this.#options.znodes.read(ROUNDS_PATH), this.#options);
    const json = jsonIn(found?.data ?? null);
    return { stored: roundsIn(json), json, version: found?.version ?? -1 };
  }

  /**
   * A process that was frozen may get partitions before it learns of a reprocess, and must not handle them in its old round.
   * @returns a function that resolves at once if the present round still counts, and otherwise when its signal aborts
   */
  guardOf(storedName: string): (signal: AbortSignal) => Promise<void> {
    const round = this.of(storedName);
    return async (signal) => {
      if ((await this.read()).stored.get(storedName)?.round !== round) await untilAborted(signal);
    };
  }
}
