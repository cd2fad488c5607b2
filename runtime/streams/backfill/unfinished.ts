/** Repeats a backfill whose switch a crash has interrupted, with the options that it had. Until then, its finding stays. */

import { hasOwnKeys } from '../../../core/events/backfill/added-tables.ts';
import type { BackfillOptions } from '../../../core/events/backfill/report.ts';
import type { Noted } from '../../../core/events/backfill/step-notes.ts';
import { erasedMsIn, erasedPath } from '../../../core/events/erase/last-erase.ts';
import { messageOf } from '../../../core/kit/errors.ts';
import { tableNameOf } from '../../../core/kit/table-names.ts';
import { jsonIn } from '../../events/shared/znodes.ts';
import type { RunningPipelines } from '../../pipelines/lifecycle/running-pipelines.ts';

/** In one process. An erase or a reload may end a try, and a later one still succeed. */
const TRIES_MAX = 3;

interface UnfinishedParts {
  /** Null unless a loaded partition has a note, and no backfill of the pipeline runs. */
  readonly notedIn: (pipeline: string) => Noted | null;
  readonly backfill: (table: string, options: BackfillOptions) => Promise<unknown>;
}

export class Unfinished {
  readonly #running: RunningPipelines;
  readonly #parts: UnfinishedParts;
  readonly #tries = new Map<string, number>();
  readonly #busy = new Set<string>();

  constructor(running: RunningPipelines, parts: UnfinishedParts) {
    this.#running = running;
    this.#parts = parts;
  }

  /** Call it at the start, and then now and again. It waits for nothing. */
  look(pipeline: string): void {
    if (this.#busy.has(pipeline) || (this.#tries.get(pipeline) ?? 0) >= TRIES_MAX) return;
    this.#busy.add(pipeline);
    void this.#finish(pipeline).finally(() => this.#busy.delete(pipeline));
  }

  /** An erase removes no events for a key that a step has made. */
  async #mayUndoErase(pipeline: string, sinceMs: number): Promise<boolean> {
    const { znodes } = this.#running.services;
    const noted = await znodes.read(erasedPath(this.#running.configOf(pipeline).storedName));
    if ((erasedMsIn(jsonIn(noted?.data ?? null)) ?? -Infinity) < sinceMs) return false;
    const running = this.#parts.notedIn(pipeline)?.graph.steps ?? [];
    return hasOwnKeys({ running });
  }

  /** Never rejects. */
  async #finish(pipeline: string): Promise<void> {
    const { byName, services } = this.#running;
    try {
      const stage = byName.get(pipeline)?.stages.sink;
      // Its first tick loads its state.
      if (stage?.states?.ready().size === 0) await stage.loop?.untilTicked();
      const partitions = services.draining.aborted ? [] : this.#parts.notedIn(pipeline)?.partitions;
      // A note without options cannot be repeated, because `from` may have protected values.
      const wanted = partitions?.find(({ switching }) => switching?.length)?.switchOptions;
      if (wanted === undefined) return;
      const { table, atMs = 0, ...options } = wanted;
      this.#tries.set(pipeline, (this.#tries.get(pipeline) ?? 0) + 1);
      if (await this.#mayUndoErase(pipeline, atMs))
        throw new Error('it could bring back a key that you have erased since. Repeat it, and erase that key again');
      await this.#parts.backfill(tableNameOf(pipeline, table), options);
    } catch (error) {
      if (!services.draining.aborted)
        services.seams.log.warn(`${pipeline}: its interrupted backfill is not finished yet: ${messageOf(error)}`);
    }
  }
}
