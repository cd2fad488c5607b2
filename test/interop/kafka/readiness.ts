/**
 * Apache Kafka confirms a topic before its broker knows it, and names a leader before it serves. It starts its coordinators on first
 * use. Clients retry only a few times, so on a slow machine the tests must wait for these themselves.
 */
import { apis } from '../../../core/events/kafka/apis.ts';
import { KafkaErrorCode } from '../../../core/events/kafka/error-code.ts';
import { eventually } from '../../support/eventually.ts';
import { KafkaClient } from '../../support/kafka-client.ts';

/** Of ListOffsets, instead of a time. */
const LATEST = -1;

/** Resolves once the topic has this many partitions, and their leaders serve them. */
export async function untilServed(address: string, name: string, count: number): Promise<void> {
  const isServed = async (): Promise<boolean> => {
    const wanted = { topics: [{ name }], allowAutoTopicCreation: false };
    const { brokers, topics } = await connected(address, (client) => client.ask(apis.metadata, 9, wanted));
    const partitions = topics[0]?.partitions ?? [];
    for (const { partitionIndex, leaderId } of partitions) {
      const leader = brokers.find(({ nodeId }) => nodeId === leaderId);
      if (leader === undefined) return false;
      const request = { replicaId: -1, topics: [{ name, partitions: [{ partitionIndex, timestamp: LATEST }] }] };
      const ends = await connected(`${leader.host}:${leader.port}`, (client) =>
        client.ask(apis.listOffsets, 5, request),
      );
      if (ends.topics[0]?.partitions[0]?.errorCode !== KafkaErrorCode.none) return false;
    }
    return partitions.length === count;
  };
  await eventually(isServed, { everyMs: 50 });
}

/** Resolves once a single broker coordinates groups and transactions. */
export async function untilCoordinating(address: string): Promise<void> {
  const key = 'first-use';
  const isCoordinating = async (client: KafkaClient): Promise<boolean> => {
    for (const keyType of [0, 1]) await client.ask(apis.findCoordinator, 3, { key, keyType });
    const group = await client.ask(apis.offsetFetch, 5, { groupId: key, topics: null });
    const producer = await client.ask(apis.initProducerId, 4, { transactionalId: key, transactionTimeoutMs: 60_000 });
    return group.errorCode === KafkaErrorCode.none && producer.errorCode === KafkaErrorCode.none;
  };
  await eventually(() => connected(address, isCoordinating), { everyMs: 50 });
}

async function connected<Result>(address: string, work: (client: KafkaClient) => Promise<Result>): Promise<Result> {
  const client = await KafkaClient.connect(address);
  try {
    return await work(client);
  } finally {
    await client.close();
  }
}
