/** What a pipeline's processes agree on about the partitions of its operators' state. It is one znode. */

import type { Growth } from '../../../core/events/operators/growth-plan.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import type { Seams } from '../../events/shared/seams.ts';
import { jsonIn, updateJson, type Znodes } from '../../events/shared/znodes.ts';
import { retry } from '../../kit/retry.ts';

/** A growth whose state has not moved yet. */
export interface OpenGrowth extends Growth {
  readonly id: string;
  /** The owners of this many partitions have to stop first. The others have never run. */
  readonly stops: number;
  /** The process that is about to add the partitions. Null if none is. */
  readonly by: string | null;
  /** Set if a reprocess passes an earlier growth again. */
  readonly round?: string;
}

/** The last growth that has moved its state. */
interface LastMove extends Pick<OpenGrowth, 'id' | 'from' | 'to' | 'round'> {
  readonly atMs: number;
  /** The pipeline's round at that time. */
  readonly during: string | null;
}

export interface Placement {
  /** How many partitions the topic had when its state was last placed. */
  readonly partitions?: number | undefined;
  readonly growth?: OpenGrowth | undefined;
  readonly moved?: LastMove;
  /** The numbers of partitions before the growths that have moved no state. */
  readonly leftBehindBy?: readonly number[];
  /** The last of those that has split open state. */
  readonly split?: { readonly text: string; readonly atMs: number };
}

export function placementPath(storedName: string): string {
  return `/threadkeeper/pipelines/${storedName}/placement`;
}

export class PlacementZnode {
  readonly path: string;
  /** Has a field for each partition, with the id of the last growth for which its owner has stopped. */
  readonly stopsPath: string;
  readonly #place: { readonly znodes: Znodes; readonly time: Seams; readonly signal: AbortSignal };

  constructor(storedName: string, znodes: Znodes, time: Seams, signal: AbortSignal) {
    this.path = placementPath(storedName);
    this.stopsPath = `${this.path}/stops`;
    this.#place = { znodes, time, signal };
  }

  /** Like all methods, it waits while the ensemble is unavailable. */
  read(): Promise<Placement> {
    return this.#read(this.path);
  }

  /** @param change  returns the members that change */
  update(change: (before: Placement) => Placement): Promise<void> {
    return updateJson({ ...this.#place, path: this.path }, (json) => {
      const before: Placement = propertiesOf(json);
      return { ...before, ...change(before) };
    });
  }

  /** Like `update`, if that growth is still open. */
  updateOpen({ id }: OpenGrowth, change: (before: Placement) => Placement): Promise<void> {
    return this.update((before) => (before.growth?.id === id ? change(before) : {}));
  }

  /** The partitions whose owners have not stopped for the growth yet. */
  async running({ id, stops }: OpenGrowth): Promise<readonly number[]> {
    const stopped = await this.#read(this.stopsPath);
    return Array.from({ length: stops }, (_, partition) => partition).filter((one) => stopped[one] !== id);
  }

  async #read(path: string) {
    const found = await retry(() => this.#place.znodes.read(path), this.#place);
    return propertiesOf(jsonIn(found?.data ?? null));
  }
}
