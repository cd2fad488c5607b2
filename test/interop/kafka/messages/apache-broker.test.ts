/** A conversation with an Apache Kafka broker in our messages, in the newest versions that both know and in the oldest. */
import type { Api } from '../../../../core/events/kafka/api.ts';
import { apis } from '../../../../core/events/kafka/apis.ts';
import { KafkaErrorCode } from '../../../../core/events/kafka/error-code.ts';
import { sharedApacheKafka } from '../../../support/apache-kafka.ts';
import { KafkaClient } from '../../../support/kafka-client.ts';
import { assert, suite } from '../../../support/suite.ts';
import { untilServed } from '../readiness.ts';

/** One record, `k` and `value`, as Kafka's MemoryRecords writes it. */
const BATCH = Buffer.from(
  '00000000000000000000003effffffff02482a6e810000000000000000018bcfe568000000018bcfe56800ffffffffffffffffffffffffffff0000000118000000026b0a76616c756500',
  'hex',
);
/** Base offset, length and leader epoch are the broker's. */
const STAMP_SIZE = 16;

const t = suite('interop/kafka/messages/apache-broker');
let address = '';
let client: KafkaClient;

t.before(async () => {
  address = (await sharedApacheKafka()).address;
  client = await KafkaClient.connect(address);
});

t.after(async () => {
  await client?.close();
});

t('the broker names the versions that our tables have', async () => {
  const { errorCode, apiKeys } = await client.ask(apis.apiVersions, 5, {
    clientSoftwareName: 'x',
    clientSoftwareVersion: '1',
  });
  assert.is(errorCode, KafkaErrorCode.none);
  for (const { key, name, request } of Object.values<Api>(apis)) {
    const offered = apiKeys.find(({ apiKey }) => apiKey === key);
    assert.ok(offered !== undefined, name);
    assert.ok(offered.maxVersion <= request.versions[1] && offered.maxVersion >= request.versions[0], name);
  }
});

t('what it has taken in one version it returns in every other', async () => {
  const topics = [{ name: 'versions', numPartitions: 1, replicationFactor: 1 }];
  const created = await client.ask(apis.createTopics, 7, { topics });
  assert.is(created.topics[0]?.errorCode, KafkaErrorCode.none);
  const topicId = created.topics[0]?.topicId;
  await untilServed(address, 'versions', 1);
  const { topics: found } = await client.ask(apis.metadata, 12, { topics: [{ name: 'versions' }] });
  assert.equal([found[0]?.topicId, found[0]?.partitions[0]?.leaderId], [topicId, 1]);

  const [oldest, newest] = apis.produce.request.versions;
  for (let version = oldest; version <= newest; version++) {
    const partitionData = [{ index: 0, records: [BATCH.subarray(0, 30), BATCH.subarray(30)] }];
    const topicData = [{ name: 'versions', topicId, partitionData }];
    const { responses } = await client.ask(apis.produce, version, { acks: -1, timeoutMs: 60_000, topicData });
    const partition = responses[0]?.partitionResponses[0];
    assert.equal([partition?.errorCode, partition?.baseOffset], [KafkaErrorCode.none, version - oldest], `v${version}`);
  }

  for (let [version, last] = apis.fetch.request.versions; version <= last; version++) {
    const partitions = [{ partition: 0, fetchOffset: 1, partitionMaxBytes: 1 << 20 }];
    const wanted = { maxWaitMs: 10_000, minBytes: 1, topics: [{ topic: 'versions', topicId, partitions }] };
    const { responses } = await client.ask(apis.fetch, version, wanted);
    const [partition] = responses[0]?.partitions ?? [];
    assert.is(partition?.highWatermark, newest - oldest + 1, `v${version}`);
    const records = partition?.records ?? Buffer.alloc(0);
    assert.is(records.length, BATCH.length * (newest - oldest), `v${version}`);
    assert.ok(records.subarray(STAMP_SIZE, BATCH.length).equals(BATCH.subarray(STAMP_SIZE)), `v${version}`);
  }
});

t('it answers in order what is sent ahead, and closes after a request that it does not know', async () => {
  const group = { groupId: 'nobody', generationId: 1, memberId: 'm' };
  const [first, second] = await Promise.all([
    client.ask(apis.findCoordinator, 6, { keyType: 0, coordinatorKeys: ['nobody'] }),
    client.ask(apis.heartbeat, 0, group),
  ]);
  assert.is(first.coordinators[0]?.key, 'nobody');
  assert.ok(second.errorCode !== KafkaErrorCode.none);

  const other = await KafkaClient.connect(address);
  const unanswered = other.ask({ ...apis.heartbeat, key: 999 }, 0, group);
  const reason = await unanswered.catch((error: unknown) => String(error));
  assert.is(reason, 'Error: the server closed the connection');
  await other.close();
});

t.run();
