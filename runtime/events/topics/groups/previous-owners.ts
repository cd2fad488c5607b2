/**
 * Decides whether a member of an external broker's group still has to wait for a partition's previous owner (E350). The offset's znode
 * names that member and its process, until the member releases it.
 *
 * An owner that is finishing its work keeps rewriting the znode. One that is cut off from the broker never learns that it has lost the
 * partition, so silence ends the wait too. Either way, the takeover fences it.
 */

import type { Clock } from '../../../../core/hooks/steps.ts';
import type { EventZnodes } from '../../shared/event-znodes.ts';
import type { KnownOffset } from './group-offsets.ts';

/** In place of a member's name. An empty one means that the offset was moved. */
export const RELEASED = 'released';
export const SIGN_OF_LIFE_MS = 2000;
const SILENT_MS = 10_000;

/** The processes that share the ensemble. */
export interface GroupProcesses {
  readonly ownId: string;
  readIds(znodes: EventZnodes): Promise<readonly string[]>;
}

export function memberName(name: string, processes: GroupProcesses | undefined): string {
  return processes === undefined ? name : `${name}@${processes.ownId}`;
}

export class PreviousOwners {
  /** By partition: the process that it waits for, and when that last changed the znode. */
  readonly awaited = new Map<
    number,
    { readonly process: string; readonly version: number; readonly sinceMs: number }
  >();
  readonly #processes: GroupProcesses | undefined;
  readonly #znodes: EventZnodes;
  readonly #clock: Clock;

  constructor(processes: GroupProcesses | undefined, znodes: EventZnodes, clock: Clock) {
    this.#znodes = znodes;
    this.#processes = processes;
    this.#clock = clock;
  }

  /** Call it with offsets that were just read. @returns the partitions that may be taken now */
  async freeOf(
    partitions: readonly number[],
    offsetOf: (partition: number) => KnownOffset | null,
  ): Promise<readonly number[]> {
    const nowMs = this.#clock.elapsedMs();
    let alive: readonly string[] | undefined;
    for (const partition of partitions) {
      const { committed, version = -1 } = offsetOf(partition) ?? {};
      const process = /@(.*)/s.exec(committed?.member ?? '')?.[1] ?? '';
      const before = this.awaited.get(partition);
      const sinceMs = before?.version === version ? before.sinceMs : nowMs;
      const mayRun = process !== '' && process !== this.#processes?.ownId && nowMs - sinceMs < SILENT_MS;
      if (mayRun) alive ??= await this.#processes?.readIds(this.#znodes);
      if (mayRun && alive?.includes(process)) this.awaited.set(partition, { process, version, sinceMs });
      else this.awaited.delete(partition);
    }
    return partitions.filter((partition) => !this.awaited.has(partition));
  }
}
