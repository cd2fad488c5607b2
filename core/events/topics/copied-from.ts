/**
 * The znode of a topic that is copied from another log: its source, and how far the copy has come. It changes in the transactions that make
 * the copied events visible, so an interrupted copy continues at the right event.
 */

import { propertiesOf } from '../../kit/properties.ts';
import { EventZnodeError, jsonBytes, parseJsonZnode, wholeNumber } from './json-znode.ts';

export interface CopiedPartition {
  /** The offset there from which on nothing is copied. */
  readonly next: number;
  /** High water here after the last copied event. If it differs, another program has published. */
  readonly end: number;
}

export interface CopiedFrom {
  /** Id of the source topic; another one after it was deleted and created again. */
  readonly source: string;
  readonly partitions: readonly CopiedPartition[];
}

export function encodeCopied({ source, partitions }: CopiedFrom): Uint8Array {
  return jsonBytes({ source, partitions });
}

/** @throws EventZnodeError */
export function parseCopied(path: string, data: Uint8Array): CopiedFrom {
  const { source, partitions } = parseJsonZnode(path, data);
  if (typeof source !== 'string' || !Array.isArray(partitions)) {
    throw new EventZnodeError(path, 'it does not say what was copied');
  }
  return {
    source,
    partitions: partitions.map(propertiesOf).map((one) => ({
      next: wholeNumber(path, one, 'next'),
      end: wholeNumber(path, one, 'end'),
    })),
  };
}
