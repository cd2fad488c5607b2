/** What the controller answers about brokers, topics and configs, through whole frames. */

import type { Api } from '../../../../../../core/events/kafka/api.ts';
import { apis } from '../../../../../../core/events/kafka/apis.ts';
import { KafkaErrorCode } from '../../../../../../core/events/kafka/error-code.ts';
import type { Fields, ReadOf, WrittenOf } from '../../../../../../core/events/kafka/field.ts';
import { decodeRequestHeader, decodeResponse, encodeRequest } from '../../../../../../core/events/kafka/frames.ts';
import { TOPIC_DEFAULTS } from '../../../../../../core/events/topics/topic-settings.ts';
import { configHandlers } from '../../../../../../runtime/events/kafka-api/controller/configs.ts';
import { metadataHandlers } from '../../../../../../runtime/events/kafka-api/controller/metadata.ts';
import { topicHandlers } from '../../../../../../runtime/events/kafka-api/controller/topics.ts';
import { serversOf, wholeAnswer } from '../../../../../../runtime/events/shared/api-handlers.ts';
import { NEVER } from '../../../../../../runtime/kit/shared-abort.ts';
import { MemoryTopics } from '../../../../../support/memory-topics.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('kafka/controller');

const BROKERS = [1, 2, 3].map((id) => ({ id, host: '127.0.0.1', port: 9091 + id }));
const CLUSTER = 'threadkeeper-cluster-1';
const NO_ID = 'AAAAAAAAAAAAAAAAAAAAAA';
const NOT_ASKED = -2147483648;

let topics = new MemoryTopics();
let createsTopics = true;

t.before.each(() => {
  topics = new MemoryTopics();
  createsTopics = true;
});

async function ask<Request extends Fields, Response extends Fields>(
  api: Api<Request, Response>,
  version: number,
  body: WrittenOf<Request>,
): Promise<ReadOf<Response>> {
  const servers = serversOf({
    ...metadataHandlers({
      cluster: { id: CLUSTER, brokers: () => BROKERS, announcedBrokers: () => BROKERS },
      topics,
      createsTopics,
    }),
    ...topicHandlers(topics),
    ...configHandlers({ topics, createsTopics }),
  });
  const bytes = encodeRequest(api, { version, correlationId: 1, clientId: 'test' }, body);
  const request = { header: decodeRequestHeader(bytes, 0, bytes.length), bytes, start: 0, end: bytes.length };
  const origin = { clientHost: '127.0.0.1', brokerHost: '127.0.0.1', broker: 2, principal: null };
  const answer = await servers.get(api.key)?.(request, { ...origin, clientId: 'test', signal: NEVER });
  assert.ok(answer);
  return decodeResponse(api, version, wholeAnswer(answer), 0).body;
}

t('metadata names the brokers and the leaders; without a leader it keeps the epoch', async () => {
  await topics.createTopic('a', { ...TOPIC_DEFAULTS, partitions: 2 });
  topics.orphan('a', 1);
  const { brokers, clusterId, controllerId, topics: found } = await ask(apis.metadata, 12, { topics: null });
  assert.equal(
    brokers.map(({ nodeId, port }) => [nodeId, port]),
    [
      [1, 9092],
      [2, 9093],
      [3, 9094],
    ],
  );
  assert.equal([clusterId, controllerId], [CLUSTER, 1]);
  const [topic] = found;
  assert.equal([found.length, topic?.name, topic?.topicAuthorizedOperations], [1, 'a', NOT_ASKED]);
  assert.equal(
    topic?.partitions.map(({ leaderId, leaderEpoch, errorCode, isrNodes }) => [
      leaderId,
      leaderEpoch,
      errorCode,
      isrNodes,
    ]),
    [
      [1, 5, KafkaErrorCode.none, [1]],
      [-1, 5, KafkaErrorCode.leaderNotAvailable, []],
    ],
  );
  const byId = await ask(apis.metadata, 12, {
    topics: [
      { topicId: topic?.topicId ?? '', name: null },
      { topicId: Buffer.alloc(16, 9).toString('base64url'), name: null },
    ],
  });
  assert.equal(
    byId.topics.map(({ name, errorCode }) => [name, errorCode]),
    [
      ['a', KafkaErrorCode.none],
      [null, KafkaErrorCode.unknownTopicId],
    ],
  );
});

t('an empty list means all topics in version 0, and none later', async () => {
  await topics.createTopic('a', TOPIC_DEFAULTS);
  assert.is((await ask(apis.metadata, 0, { topics: [] })).topics.length, 1);
  assert.is((await ask(apis.metadata, 1, { topics: [] })).topics.length, 0);
});

t('a question creates the topic only where the request and the configuration allow it', async () => {
  const codeOf = async (name: string, allowAutoTopicCreation = true): Promise<number | undefined> =>
    (await ask(apis.metadata, 9, { topics: [{ name }], allowAutoTopicCreation })).topics[0]?.errorCode;
  assert.is(await codeOf('new', false), KafkaErrorCode.unknownTopicOrPartition);
  assert.is(await codeOf('new'), KafkaErrorCode.none);
  assert.ok(await topics.topicView('new'));
  assert.is(await codeOf('no/name'), KafkaErrorCode.invalidTopic);
  createsTopics = false;
  assert.is(await codeOf('other'), KafkaErrorCode.unknownTopicOrPartition);
});

t('DescribeCluster has the same brokers, and no controllers of its own', async () => {
  const asked = { includeClusterAuthorizedOperations: true };
  const cluster = await ask(apis.describeCluster, 1, asked);
  assert.equal(
    [cluster.clusterId, cluster.brokers.map(({ brokerId }) => brokerId), cluster.clusterAuthorizedOperations],
    [CLUSTER, [1, 2, 3], 8096],
  );
  const controllers = await ask(apis.describeCluster, 1, { ...asked, endpointType: 2 });
  assert.is(controllers.errorCode, KafkaErrorCode.unsupportedEndpointType);
});

t('DescribeTopicPartitions goes on where the last answer ended', async () => {
  await topics.createTopic('b', { ...TOPIC_DEFAULTS, partitions: 3 });
  await topics.createTopic('a', { ...TOPIC_DEFAULTS, partitions: 2 });
  const seen: string[] = [];
  for (let cursor: Cursor | null = { topicName: '', partitionIndex: 0 }; cursor !== null;) {
    const page = await pageFrom(cursor);
    for (const { name, errorCode, partitions } of page.topics) {
      seen.push(`${name}${errorCode}`, ...partitions.map(({ partitionIndex }) => String(partitionIndex)));
    }
    cursor = page.nextCursor;
  }
  assert.is(seen.join(' '), 'a0 0 1 b0 0 1 b0 2 c3');
});

interface Cursor {
  readonly topicName: string;
  readonly partitionIndex: number;
}

function pageFrom(cursor: Cursor) {
  const asked = { topics: [{ name: 'b' }, { name: 'a' }, { name: 'c' }], responsePartitionLimit: 2, cursor };
  return ask(apis.describeTopicPartitions, 0, asked);
}

const newTopic = { name: 't', numPartitions: 2, replicationFactor: 3, assignments: [], configs: [] };

t('CreateTopics says what was made, with all configs; the usual replication factor passes', async () => {
  const configs = [{ name: 'retention.ms', value: '1000' }];
  const answer = await ask(apis.createTopics, 7, {
    topics: [
      { ...newTopic, configs },
      { ...newTopic, name: 'u' },
    ],
  });
  const [made] = answer.topics;
  assert.equal([made?.errorCode, made?.numPartitions, made?.replicationFactor], [0, 2, 1]);
  assert.is(made?.topicId, (await topics.topicView('t'))?.id);
  assert.equal(made?.configs?.length, 29);
  assert.equal(
    made?.configs?.find(({ name }) => name === 'retention.ms'),
    { name: 'retention.ms', value: '1000', readOnly: false, configSource: 1, isSensitive: false },
  );
  assert.is((await topics.topicView('t'))?.settings.retentionMs, 1000);
  assert.ok(await topics.topicView('u'));
});

t('a topic that cannot be made leaves the others, and has its reason', async () => {
  await topics.createTopic('old', TOPIC_DEFAULTS);
  const wrong = [
    [{ name: 'old' }, KafkaErrorCode.topicAlreadyExists],
    [{ name: 'a/b' }, KafkaErrorCode.invalidTopic],
    [{ name: 'many', numPartitions: 5000 }, KafkaErrorCode.invalidPartitions],
    [{ name: 'none', numPartitions: 0 }, KafkaErrorCode.invalidPartitions],
    [{ name: 'factor', replicationFactor: 0 }, KafkaErrorCode.invalidReplicationFactor],
    [{ name: 'config', configs: [{ name: 'retention.ms', value: 'x' }] }, KafkaErrorCode.invalidConfig],
    [{ name: 'places', assignments: [{ partitionIndex: 1, brokerIds: [1] }] }, KafkaErrorCode.invalidReplicaAssignment],
    [{ name: 'twice' }, KafkaErrorCode.invalidRequest],
    [{ name: 'twice' }, KafkaErrorCode.invalidRequest],
  ] as const;
  const wanted = [...wrong.map(([topic]) => ({ ...newTopic, ...topic })), newTopic];
  const answer = await ask(apis.createTopics, 5, { topics: wanted });
  assert.equal(
    answer.topics.map(({ errorCode }) => errorCode),
    [...wrong.map(([, errorCode]) => errorCode), KafkaErrorCode.none],
  );
  assert.equal(
    (await topics.topicViews()).map(({ name }) => name),
    ['old', 't'],
  );
});

t(
  '-1 stands for the defaults, an assignment for its number of partitions, and validateOnly makes nothing',
  async () => {
    const assignments = [1, 0].map((partitionIndex) => ({ partitionIndex, brokerIds: [1, 2] }));
    const unsaid = { ...newTopic, numPartitions: -1, replicationFactor: -1 };
    const answer = await ask(apis.createTopics, 5, {
      topics: [unsaid, { ...unsaid, name: 'u', assignments }],
      validateOnly: true,
    });
    assert.equal(
      answer.topics.map(({ errorCode, numPartitions }) => [errorCode, numPartitions]),
      [
        [0, 1],
        [0, 2],
      ],
    );
    assert.equal(await topics.topicViews(), []);
  },
);

t('topics are deleted by name and by id, unless a pipeline uses them', async () => {
  for (const name of ['a', 'b', 'c']) await topics.createTopic(name, TOPIC_DEFAULTS);
  topics.used.add('c');
  const id = (await topics.topicView('b'))?.id ?? '';
  const wanted = [
    { name: 'a', topicId: NO_ID },
    { name: null, topicId: id },
    { name: 'c', topicId: NO_ID },
    { name: 'd', topicId: NO_ID },
  ];
  const { responses } = await ask(apis.deleteTopics, 6, { topics: wanted, timeoutMs: 1000 });
  assert.equal(
    responses.map(({ name, errorCode }) => [name, errorCode]),
    [
      ['a', KafkaErrorCode.none],
      ['b', KafkaErrorCode.none],
      ['c', KafkaErrorCode.policyViolation],
      ['d', KafkaErrorCode.unknownTopicOrPartition],
    ],
  );
  assert.match(responses[2]?.errorMessage ?? '', /in use by a pipeline/);
  const older = await ask(apis.deleteTopics, 1, { topicNames: ['c'], timeoutMs: 1000 });
  assert.is(older.responses[0]?.errorCode, KafkaErrorCode.policyViolation);
});

t('partitions are only added', async () => {
  await topics.createTopic('a', { ...TOPIC_DEFAULTS, partitions: 2 });
  const grow = async (count: number, validateOnly = false): Promise<number | undefined> => {
    const asked = { topics: [{ name: 'a', count, assignments: null }], timeoutMs: 1000, validateOnly };
    return (await ask(apis.createPartitions, 1, asked)).results[0]?.errorCode;
  };
  assert.equal(
    [await grow(2), await grow(4, true), await grow(4), await grow(3), await grow(1025)],
    [37, 0, 0, 37, 37],
  );
  assert.is((await topics.topicView('a'))?.partitions.length, 4);
});

const TOPIC = { resourceType: 2, resourceName: 'a' };

async function configOf(name: string): Promise<string | null | undefined> {
  const resources = [{ ...TOPIC, configurationKeys: [name] }];
  const { results } = await ask(apis.describeConfigs, 4, { resources });
  assert.is(results[0]?.configs.length, 1, 'only what was asked for');
  return results[0]?.configs[0]?.value;
}

t('configs are described, replaced as a whole, and changed one by one', async () => {
  await topics.createTopic('a', TOPIC_DEFAULTS);
  const changes = [
    { name: 'cleanup.policy', configOperation: 2, value: 'compact' },
    { name: 'retention.ms', configOperation: 0, value: '5000' },
    { name: 'min.insync.replicas', configOperation: 0, value: '2' },
  ];
  const changed = await ask(apis.incrementalAlterConfigs, 1, {
    resources: [{ ...TOPIC, configs: changes }],
    validateOnly: false,
  });
  assert.is(changed.responses[0]?.errorCode, KafkaErrorCode.none);
  assert.equal([await configOf('cleanup.policy'), await configOf('retention.ms')], ['delete,compact', '5000']);
  assert.is((await topics.topicView('a'))?.settings.cleanup, 'both');
  const less = [
    { name: 'cleanup.policy', configOperation: 3, value: 'delete' },
    { name: 'retention.ms', configOperation: 1, value: null },
  ];
  await ask(apis.incrementalAlterConfigs, 0, { resources: [{ ...TOPIC, configs: less }], validateOnly: false });
  assert.equal([await configOf('cleanup.policy'), await configOf('retention.ms')], ['compact', '-1']);
  await ask(apis.alterConfigs, 1, {
    resources: [{ ...TOPIC, configs: [{ name: 'segment.bytes', value: '1048576' }] }],
    validateOnly: false,
  });
  assert.equal(
    [await configOf('cleanup.policy'), await configOf('min.insync.replicas'), await configOf('segment.bytes')],
    ['delete', '1', '1048576'],
  );
});

t('a wrong config changes nothing; brokers have configs that clients cannot change', async () => {
  await topics.createTopic('a', TOPIC_DEFAULTS);
  const alter = async (
    resource: typeof TOPIC,
    name: string,
    value: string,
    operation = 0,
  ): Promise<number | undefined> => {
    const configs = [
      { name: 'retention.ms', configOperation: 0, value: '1' },
      { name, configOperation: operation, value },
    ];
    const answer = await ask(apis.incrementalAlterConfigs, 1, {
      resources: [{ ...resource, configs }],
      validateOnly: false,
    });
    return answer.responses[0]?.errorCode;
  };
  assert.is(await alter(TOPIC, 'retention', '1'), KafkaErrorCode.invalidConfig);
  assert.is(await alter(TOPIC, 'retention.bytes', '1', 2), KafkaErrorCode.invalidConfig);
  assert.is(await alter({ ...TOPIC, resourceName: 'b' }, 'retention.ms', '1'), KafkaErrorCode.unknownTopicOrPartition);
  assert.is(await alter({ resourceType: 4, resourceName: '1' }, 'retention.ms', '1'), KafkaErrorCode.invalidRequest);
  assert.is(await configOf('retention.ms'), '-1');
  const { results } = await ask(apis.describeConfigs, 1, {
    resources: [{ resourceType: 4, resourceName: '2', configurationKeys: null }],
    includeSynonyms: true,
  });
  const auto = results[0]?.configs.find(({ name }) => name === 'auto.create.topics.enable');
  assert.equal([auto?.value, auto?.readOnly, auto?.synonyms.length], ['true', true, 1]);
});

t('without ACLs, clients learn that there are none', async () => {
  const filter = {
    resourceTypeFilter: 1,
    resourceNameFilter: null,
    principalFilter: null,
    hostFilter: null,
    operation: 1,
    permissionType: 1,
  };
  assert.is((await ask(apis.describeAcls, 2, filter)).errorCode, KafkaErrorCode.securityDisabled);
  assert.equal((await ask(apis.describeUserScramCredentials, 0, { users: null })).results, []);
});

t.run();
