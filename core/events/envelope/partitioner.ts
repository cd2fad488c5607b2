/**
 * Decides which of a topic's partitions an event goes to.
 *
 * The same key always goes to the same partition, which preserves its order; events without a key are spread evenly. The rule
 * is Kafka's default, so keys keep their partitions when a topic moves there.
 */

import { murmur2, murmur2OfText } from '../../kit/murmur2.ts';
import { carriedBy, isBuilt, placeOf, unpack } from './carried-record.ts';
import type { CloudEvent } from './envelope.ts';
import { isForwarded } from './forwarded-record.ts';
import { keyText } from './kafka-binding.ts';

/** Returns the key's partition, from 0 to `partitions - 1`, as Kafka's default partitioner does. */
export function partitionOfKey(key: string, partitions: number): number {
  // Like Kafka, removes the sign bit instead of taking the absolute value: they differ for negative hashes.
  return (murmur2OfText(key) & 0x7fffffff) % partitions;
}

/** The partition that a plain record requests, or null. */
export function partitionWantedBy(event: CloudEvent): number | null {
  const carried = carriedBy(event);
  const partition = carried !== undefined && isBuilt(carried) ? placeOf(carried).partition : -1;
  return partition < 0 ? null : partition;
}

/** Assigns events to partitions by key, or round-robin if they have no key. */
export class Partitioner {
  readonly partitions: number;
  #nextPartition = 0;

  /** @throws RangeError unless `partitions` is from 1 to 65,536 */
  constructor(partitions: number) {
    if (!Number.isInteger(partitions) || partitions < 1 || partitions > 65_536) {
      throw new RangeError(`${partitions} partitions are outside 1 … 65536`);
    }
    this.partitions = partitions;
  }

  /**
   * Like `partitionOf`, but hashes the raw bytes of a record's key, which need not be text.
   * @throws RangeError if the event asks for a partition that does not exist
   */
  partitionOfEvent(event: CloudEvent): number {
    const carried = carriedBy(event);
    if (carried === undefined) return this.partitionOf(event.partitionkey ?? null);
    const fault = this.faultOf(event);
    if (fault !== null) throw new RangeError(fault);
    const wanted = partitionWantedBy(event);
    if (wanted !== null || this.partitions === 1) return wanted ?? 0;
    const { partitionkey = null } = event;
    // A key that is not text is in base 64, whose length is a multiple of four.
    const key = partitionkey !== null && partitionkey.length % 4 === 0 ? unpack(carried).key : null;
    // A stream may also write that key's changed values, which have it as text. Both need the same partition.
    const isKept = key !== null && keyText(key) === partitionkey && !isForwarded(event);
    return isKept ? (murmur2(key) & 0x7fffffff) % this.partitions : this.partitionOf(partitionkey);
  }

  /** Returns why the event cannot be assigned a partition, or null if it can. */
  faultOf(event: CloudEvent): string | null {
    const wanted = partitionWantedBy(event) ?? 0;
    if (wanted < this.partitions) return null;
    return `the record asks for partition ${wanted}, but the topic has only 0 to ${this.partitions - 1}`;
  }

  partitionOf(key: string | null): number {
    if (key !== null) return this.partitions === 1 ? 0 : partitionOfKey(key, this.partitions);
    const partition = this.#nextPartition;
    this.#nextPartition = (this.#nextPartition + 1) % this.partitions;
    return partition;
  }
}
