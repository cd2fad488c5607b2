/**
 * Decides whether a member of an external broker's group still has to wait for a partition's previous owner (E350). The offset's znode
 * names that member and its process, until the member releases it. A member in the same process is asked directly.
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

interface PreviousOwnersOptions {
  /** Undefined if this process has the ensemble to itself. */
  readonly processes: GroupProcesses | undefined;
  /** Whether that member is in this process, and still has the partition. */
  readonly isHeldHere: (member: string, partition: number) => boolean;
  readonly znodes: EventZnodes;
  readonly seams: { readonly clock: Clock };
}

export class PreviousOwners {
  /** By partition: the process that it waits for, and when that last changed the znode. */
  readonly awaited = new Map<
    number,
    { readonly process: string; readonly version: number; readonly sinceMs: number }
  >();
  readonly #options: PreviousOwnersOptions;

  constructor(options: PreviousOwnersOptions) {
    this.#options = options;
  }

  /** Call it with offsets that were just read. @returns the partitions that may be taken now */
  async freeOf(
    partitions: readonly number[],
    offsetOf: (partition: number) => KnownOffset | null,
  ): Promise<readonly number[]> {
    const { processes, isHeldHere, znodes, seams } = this.#options;
    const nowMs = seams.clock.elapsedMs();
    let alive: readonly string[] | undefined;
    for (const partition of partitions) {
      const { committed, version = -1 } = offsetOf(partition) ?? {};
      const member = committed?.member ?? '';
      const process = /@(.*)/s.exec(member)?.[1];
      const before = this.awaited.get(partition);
      const sinceMs = before?.version === version ? before.sinceMs : nowMs;
      const isSilent = nowMs - sinceMs >= SILENT_MS;
      const isElsewhere = process !== undefined && process !== processes?.ownId;
      if (isElsewhere && !isSilent) alive ??= await processes?.readIds(znodes);
      const mayRun = isElsewhere ? alive?.includes(process) : isHeldHere(member, partition);
      if (isSilent || !mayRun) this.awaited.delete(partition);
      else this.awaited.set(partition, { process: process ?? 'this process', version, sinceMs });
    }
    return partitions.filter((partition) => !this.awaited.has(partition));
  }
}
