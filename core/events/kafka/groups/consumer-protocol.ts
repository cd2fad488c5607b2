/**
 * What consumers tell each other through the metadata and assignments of the classic protocol. Kafka's coordinator keeps these bytes as
 * they are; we read them where we assign ourselves.
 *
 * Source: ConsumerProtocolSubscription.json and ConsumerProtocolAssignment.json of Apache Kafka.
 */

import { Message } from '../api.ts';
import { array, bytes, type Fields, int32, type ReadOf, string, type WrittenOf } from '../field.ts';
import { FrameReader, KafkaFormatError, REQUEST_ELEMENTS_MAX } from '../frame-reader.ts';
import { FrameWriter } from '../frame-writer.ts';
import { partitionsByTopic, type TopicPartition, topicPartition } from './topic-partition.ts';

/** The protocol type of consumers; Connect's workers have another. */
export const CONSUMER_PROTOCOL = 'consumer';
const HIGHEST = 3;
const VERSION_BYTES = 2;

const partitions = array({ topic: string, partitions: array(int32) });
const common = { versions: [0, HIGHEST], flexibleSince: Infinity } as const;

const subscription = new Message({
  ...common,
  name: 'ConsumerProtocolSubscription',
  fields: {
    topics: array(string),
    userData: bytes.nullable(),
    ownedPartitions: partitions.since(1),
    generationId: int32.or(-1).since(2),
    rackId: string.orNull().since(3),
  },
});

const assignment = new Message({
  ...common,
  name: 'ConsumerProtocolAssignment',
  fields: { assignedPartitions: partitions, userData: bytes.nullable() },
});

interface ConsumerSubscription {
  readonly topics: readonly string[];
  /** What it has and would like to keep. Empty for members that revoke everything before they join. */
  readonly owned: ReadonlySet<TopicPartition>;
}

/** Null for invalid bytes. */
export function readSubscription(metadata: Uint8Array): ConsumerSubscription | null {
  const read = readVersioned(subscription, metadata);
  return read === null ? null : { topics: read.topics, owned: setOf(read.ownedPartitions) };
}

export function encodeSubscription({ topics, owned }: ConsumerSubscription): Buffer {
  return encodeVersioned(subscription, 1, { topics, userData: null, ownedPartitions: listOf(owned) });
}

export function subscribedTopics(metadata: Uint8Array): readonly string[] | null {
  return readSubscription(metadata)?.topics ?? null;
}

/** Empty for invalid bytes, and for a member without an assignment. */
export function readAssignment(data: Uint8Array): ReadonlySet<TopicPartition> {
  return setOf(readVersioned(assignment, data)?.assignedPartitions ?? []);
}

export function encodeAssignment(assigned: Iterable<TopicPartition>): Buffer {
  return encodeVersioned(assignment, 0, { assignedPartitions: listOf(assigned), userData: null });
}

function readVersioned<Shape extends Fields>(message: Message<Shape>, data: Uint8Array): ReadOf<Shape> | null {
  const bytes = Buffer.from(data.buffer, data.byteOffset, data.length);
  const version = bytes.length < VERSION_BYTES ? 0 : bytes.readInt16BE();
  // Newer versions add fields at the end; some clients name one and leave its fields out (@platformatic/kafka 1.35).
  return readAs(message, Math.min(version, HIGHEST), bytes) ?? readAs(message, 0, bytes);
}

function readAs<Shape extends Fields>(message: Message<Shape>, version: number, bytes: Buffer): ReadOf<Shape> | null {
  try {
    return message.read(new FrameReader(bytes, VERSION_BYTES, bytes.length, REQUEST_ELEMENTS_MAX), version);
  } catch (error) {
    if (error instanceof KafkaFormatError) return null;
    throw error;
  }
}

function encodeVersioned<Shape extends Fields>(
  message: Message<Shape>,
  version: number,
  value: WrittenOf<Shape>,
): Buffer {
  const output = new FrameWriter();
  output.int16(version);
  message.write(output, version, value);
  return output.finish();
}

function setOf(topics: readonly { readonly topic: string; readonly partitions: readonly number[] }[]) {
  return new Set(
    topics.flatMap(({ topic, partitions: all }) => all.map((partition) => topicPartition(topic, partition))),
  );
}

function listOf(names: Iterable<TopicPartition>) {
  return Array.from(partitionsByTopic(names), ([topic, all]) => ({ topic, partitions: all }));
}
