/**
 * The content of a partition's znode: its owner, and the owner's epoch.
 *
 * This znode is the truth: only the owner of the current epoch assigns offsets. Every change names the znode's version,
 * so that only one of two concurrent changes succeeds. The log itself shows which events it has, except in version 1,
 * the format before record batches: there, committed events ended at `highWater`.
 */

import { jsonBytes, parseJsonZnode, wholeNumber } from './json-znode.ts';

export interface PartitionOwner {
  /** Increments with each change of owner. It is 0 before the first owner. */
  readonly epoch: number;
  /** Number of the replica whose thread serves the partition; 0 before the first. */
  readonly owner: number;
  /** The high-water mark of a version 1 log that is not converted yet, or null. */
  readonly highWater: number | null;
}

export const UNOWNED: PartitionOwner = Object.freeze({ epoch: 0, owner: 0, highWater: null });

export function encodeOwner({ epoch, owner, highWater }: PartitionOwner): Uint8Array {
  return jsonBytes(highWater === null ? { epoch, owner } : { epoch, owner, highWater });
}

/** @throws EventZnodeError */
export function parseOwner(path: string, data: Uint8Array): PartitionOwner {
  const fields = parseJsonZnode(path, data);
  return {
    epoch: wholeNumber(path, fields, 'epoch'),
    owner: wholeNumber(path, fields, 'owner'),
    highWater: fields.highWater === undefined ? null : wholeNumber(path, fields, 'highWater'),
  };
}
