/**
 * The content of a transaction's znode: the last transaction of its producer that was committed.
 *
 * The ZooKeeper transaction that commits it also sets the znodes and offsets that belong to it. Markers in the partitions follow. The
 * producer begins no other transaction before all markers are written, so after a crash they are completed from here. A transaction of
 * another epoch was not committed, and never will be.
 */

import { propertiesOf } from '../../kit/properties.ts';
import { EventZnodeError, jsonBytes, parseJsonZnode, wholeNumber } from './json-znode.ts';

export interface TopicPartition {
  readonly topic: string;
  readonly partition: number;
}

export interface TransactionOutcome {
  /** The epoch in which the producer wrote the transaction: it has a new one for each. -1: none was committed. */
  readonly epoch: number;
  /** Where its events are. */
  readonly partitions: readonly TopicPartition[];
}

export const UNDECIDED: TransactionOutcome = Object.freeze({ epoch: -1, partitions: [] });

export function encodeOutcome({ epoch, partitions }: TransactionOutcome): Uint8Array {
  const byTopic = new Map<string, number[]>();
  for (const { topic, partition } of partitions) byTopic.getOrInsert(topic, []).push(partition);
  return jsonBytes({ epoch, partitions: Object.fromEntries(byTopic) });
}

/** @throws EventZnodeError */
export function parseOutcome(path: string, data: Uint8Array): TransactionOutcome {
  const fields = parseJsonZnode(path, data);
  const epoch = fields.epoch === -1 ? -1 : wholeNumber(path, fields, 'epoch');
  const partitions = Object.entries(propertiesOf(fields.partitions)).flatMap(([topic, numbers]) => {
    if (!Array.isArray(numbers)) throw new EventZnodeError(path, `partitions.${topic} is not a list`);
    return numbers.map((_, index) => ({ topic, partition: wholeNumber(path, propertiesOf(numbers), String(index)) }));
  });
  return { epoch, partitions };
}
