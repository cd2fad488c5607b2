/**
 * Reads on while a client is busy with its last answer: its next request nearly always continues there. Clients ask for a partition
 * again only after they have handled what they got, so reading and handling would take turns otherwise.
 */

import type { Isolation, ReadResult } from '../storage/partition/partition-log.ts';
import { ReadMemory } from '../storage/segments/read-memory.ts';
import type { PartitionHome } from './partition-home.ts';

export interface PartitionRead {
  readonly home: PartitionHome;
  readonly offset: number;
  readonly bytesMax: number;
  readonly isolation: Isolation;
}

interface ReadyBatches extends PartitionRead {
  readonly result: ReadResult;
  readonly memory: ReadMemory;
  /** Whether `dropUnused` has seen it before. */
  isOld: boolean;
}

/** Partitions whose next batches are in memory, of one owner. Further ones are read when a client asks. */
const READY_MAX = 4;

export class ReadAhead {
  readonly #ready = new Map<PartitionHome, ReadyBatches>();

  /** Returns what was read ahead for this request, or null. The caller now owns the memory. */
  take(place: PartitionRead): Pick<ReadyBatches, 'result' | 'memory'> | null {
    const ready = this.#ready.get(place.home);
    const isThere =
      ready?.offset === place.offset && ready.bytesMax === place.bytesMax && ready.isolation === place.isolation;
    if (!isThere) return null;
    this.#ready.delete(place.home);
    return ready;
  }

  /**
   * Only batches from files are kept. Those at the end of the log are in memory anyway, and more may be appended before
   * the next read.
   */
  begin(place: PartitionRead): void {
    const { home, offset, ...limits } = place;
    if (this.#ready.size >= READY_MAX || this.#ready.has(home) || home.isClosed) return;
    const memory = new ReadMemory();
    try {
      const result = home.log.read(offset, { ...limits, memory });
      if (memory.isBorrowed && result.problem === null) {
        this.#ready.set(home, { ...place, result, memory, isOld: false });
        return;
      }
    } catch {
      // The client's own request meets the same error, and answers it.
    }
    memory.free();
  }

  /** To be called after records were removed from the middle of a log. */
  forget(home: PartitionHome): void {
    this.#ready.get(home)?.memory.free();
    this.#ready.delete(home);
  }

  /** Drops whatever was not requested since the last call. */
  dropUnused(): void {
    for (const ready of this.#ready.values()) {
      if (ready.isOld) this.forget(ready.home);
      else ready.isOld = true;
    }
  }
}
