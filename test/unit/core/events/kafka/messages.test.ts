/** Kafka's messages in bytes, without Java. Apache Kafka's own classes check every field of every version in test/interop/kafka/messages. */
import type { Api } from '../../../../../core/events/kafka/api.ts';
import { apiNameOf, apis } from '../../../../../core/events/kafka/apis.ts';
import { KafkaError, KafkaErrorCode } from '../../../../../core/events/kafka/error-code.ts';
import type { Fields, WrittenOf } from '../../../../../core/events/kafka/field.ts';
import { INT64_MAX, KafkaFormatError } from '../../../../../core/events/kafka/frame-reader.ts';
import {
  decodeRequest,
  decodeRequestHeader,
  decodeResponse,
  encodeRequest,
  encodeResponse,
} from '../../../../../core/events/kafka/frames.ts';
import { assert, suite } from '../../../../support/suite.ts';

const NO_TOPIC = 'AAAAAAAAAAAAAAAAAAAAAA';
const HEADER = { correlationId: 7, clientId: 'me' };

const t = suite('events/kafka/messages');

t('requests have the bytes of a Java client', () => {
  const greeting = '0012000400000001000a70726f64756365722d3100126170616368652d6b61666b612d6a61766106332e392e3100';
  const client = { clientSoftwareName: 'apache-kafka-java', clientSoftwareVersion: '3.9.1' };
  assertRequest(apis.apiVersions, greeting, { ...client, clusterId: null, nodeId: -1 });

  const batch = '0000000900000004000a70726f64756365722d310000ffff0000753002076f7264657273020000000204010203000000';
  const records = Buffer.from([1, 2, 3]);
  const topicData = [{ name: 'orders', topicId: NO_TOPIC, partitionData: [{ index: 2, records }] }];
  assertRequest(apis.produce, batch, { transactionalId: null, acks: -1, timeoutMs: 30_000, topicData });
});

t('a response has the bytes of an Apache broker, with tagged fields at two levels', () => {
  const errorCode = KafkaErrorCode.notLeaderOrFollower;
  const partition = { partitionIndex: 1, errorCode, abortedTransactions: [] };
  const topic = {
    topicId: 'AAAAAAAAAAEAAAAAAAAAAg',
    partitions: [{ ...partition, currentLeader: { leaderId: 2, leaderEpoch: 8 } }],
  };
  const nodeEndpoints = [{ nodeId: 2, host: '127.0.0.1', port: 9093 }];
  const answer = { sessionId: 5, responses: [topic], nodeEndpoints };
  const frame = encodeResponse(apis.fetch, { version: 16, correlationId: 9 }, answer);
  assert.is(
    frame.toString('hex'),
    '000000090000000000000000000005020000000000000001000000000000000202000000010006ffffffffffffffffffffffffffffffffffffffffffffffff01ffffffff010101090000000200000008000001001502000000020a3132372e302e302e31000023850000',
  );
  const { body } = decodeResponse(apis.fetch, 16, frame, 0, frame.length);
  assert.equal(body.nodeEndpoints, [{ nodeId: 2, host: '127.0.0.1', port: 9093, rack: null }]);
  assert.equal(body.responses[0]?.partitions[0]?.currentLeader, { leaderId: 2, leaderEpoch: 8 });
  assert.equal(body.responses[0]?.partitions[0]?.divergingEpoch, { epoch: -1, endOffset: -1 });
});

t('what a writer leaves out, and what a version lacks, has its default', () => {
  const partition = { partition: 3, fetchOffset: 9, partitionMaxBytes: 1 };
  const body = {
    maxWaitMs: 5,
    minBytes: 1,
    topics: [{ topic: 'a', partitions: [partition] }],
    rackId: 'r',
    sessionId: 4,
  };
  const read = readAgain(apis.fetch, 4, body);
  assert.equal(read, {
    clusterId: null,
    replicaId: -1,
    replicaState: { replicaId: -1, replicaEpoch: -1 },
    maxWaitMs: 5,
    minBytes: 1,
    maxBytes: 0x7fffffff,
    isolationLevel: 0,
    sessionId: 0,
    sessionEpoch: -1,
    topics: [
      {
        topic: 'a',
        topicId: NO_TOPIC,
        partitions: [
          {
            ...partition,
            currentLeaderEpoch: -1,
            lastFetchedEpoch: -1,
            logStartOffset: -1,
            replicaDirectoryId: NO_TOPIC,
            highWatermark: INT64_MAX,
          },
        ],
      },
    ],
    forgottenTopicsData: [],
    rackId: '',
  });
});

t('record batches are written from several buffers, and read as a view of the frame', () => {
  const batches = [Buffer.alloc(3000, 1), Buffer.alloc(0), Buffer.alloc(5000, 2)];
  const partitions = [
    { partitionIndex: 0, records: batches },
    { partitionIndex: 1, records: [Buffer.from('x')] },
  ];
  for (const version of [11, 17]) {
    const responses = [{ topic: 'a', partitions }];
    const frame = encodeResponse(apis.fetch, { version, correlationId: 1 }, { responses });
    const { body } = decodeResponse(apis.fetch, version, frame, 0, frame.length);
    const [first, second] = body.responses[0]?.partitions ?? [];
    assert.ok(first?.records?.equals(Buffer.concat(batches)));
    assert.is(second?.records?.toString(), 'x');
    assert.is(first?.records?.buffer, frame.buffer);
  }
});

t('bytes of members are copies, which outlive the frame', () => {
  const protocols = [{ name: 'range', metadata: Buffer.from('topics') }];
  const join = { groupId: 'g', sessionTimeoutMs: 1, memberId: '', protocolType: 'consumer', protocols };
  const frame = encodeRequest(apis.joinGroup, { ...HEADER, version: 9 }, join);
  const { bodyAt } = decodeRequestHeader(frame, 0, frame.length);
  const read = decodeRequest(apis.joinGroup, 9, frame, bodyAt, frame.length);
  frame.fill(0);
  assert.is(read.protocols[0]?.metadata.toString(), 'topics');
});

t('unknown tagged fields are skipped, in the header as in the message', () => {
  const heartbeat = { groupId: 'g', generationId: 1, memberId: 'm', groupInstanceId: null };
  const frame = encodeRequest(apis.heartbeat, { ...HEADER, version: 4 }, heartbeat);
  const { bodyAt } = decodeRequestHeader(frame, 0, frame.length);
  const tags = Buffer.from([2, 0, 1, 0xff, 0x90, 0x4e, 2, 0xff, 0xff]);
  const later = Buffer.concat([frame.subarray(0, bodyAt - 1), tags, frame.subarray(bodyAt, -1), tags]);
  const header = decodeRequestHeader(later, 0, later.length);
  assert.is(header.bodyAt, bodyAt - 1 + tags.length);
  assert.equal(decodeRequest(apis.heartbeat, 4, later, header.bodyAt, later.length), heartbeat);
});

t('answers to ApiVersions can be read by clients of any age', () => {
  const apiKeys = [{ apiKey: 18, minVersion: 0, maxVersion: 5 }];
  const answer = encodeResponse(apis.apiVersions, { version: 3, correlationId: 1 }, { apiKeys });
  assert.is(answer.toString('hex'), '00000001' + '0000' + '02' + '001200000005' + '00' + '00000000' + '00');
  // A server that does not know version 5 answers in version 0.
  const errorCode = KafkaErrorCode.unsupportedVersion;
  const refusal = encodeResponse(apis.apiVersions, { version: 0, correlationId: 2 }, { errorCode, apiKeys });
  const { body } = decodeResponse(apis.apiVersions, 5, refusal, 0, refusal.length);
  assert.equal([body.errorCode, body.apiKeys], [errorCode, apiKeys]);
});

t('the header of any request can be read, whatever its API, version and client id', () => {
  const unknown = Buffer.from('03e7000100000005ffff', 'hex');
  const header = { key: 999, version: 1, correlationId: 5, clientId: '', bodyAt: 10 };
  assert.equal(decodeRequestHeader(unknown, 0, unknown.length), header);
  assert.is(apiNameOf(999), null);
});

t('a cut frame, a wrong count or a null is refused with its place, before memory is taken for it', () => {
  for (const api of Object.values<Api>(apis)) {
    const version = api.request.versions[1];
    const frame = encodeRequest(api, { ...HEADER, version }, {});
    const { bodyAt } = decodeRequestHeader(frame, 0, frame.length);
    for (let end = bodyAt; end < frame.length; end++) {
      assert.throws(() => decodeRequest(api, version, frame, bodyAt, end), isFormatError, `${api.name} to ${end}`);
    }
  }
  const refusals = {
    '7fffffff': 'MetadataRequest v1: topics: an array claims 2147483647 elements, 0 are possible',
    '000000010005': 'MetadataRequest v1: topics: name: 5 bytes wanted at byte 6, 0 left',
    '00000001ffff': 'MetadataRequest v1: topics: name: null before byte 6, where a value belongs',
  };
  for (const [hex, message] of Object.entries(refusals)) {
    const body = Buffer.from(hex, 'hex');
    assert.is(
      messageOf(() => decodeRequest(apis.metadata, 1, body, 0, body.length)),
      `KafkaFormatError: ${message}`,
    );
  }
  const wide = Buffer.alloc(2_000_000, 1);
  wide.writeInt32BE(1_500_000);
  const refusal = 'DescribeGroupsRequest v0: groups: an array claims 1500000 elements, 100000 are possible';
  assert.is(
    messageOf(() => decodeRequest(apis.describeGroups, 0, wide, 0, wide.length)),
    `KafkaFormatError: ${refusal}`,
  );
});

t('there is no version but those of the tables', () => {
  const header = { ...HEADER, version: 2 };
  const nothing = { acks: 1, timeoutMs: 1, topicData: [] };
  const refusal = 'KafkaFormatError: ProduceRequest has no version 2';
  assert.is(
    messageOf(() => encodeRequest(apis.produce, header, nothing)),
    refusal,
  );
  assert.is(
    messageOf(() => decodeRequest(apis.produce, 2, Buffer.alloc(99), 0, 99)),
    refusal,
  );
});

t('int64 holds what numbers hold, and the greatest as "no limit"', () => {
  for (const offset of [0, -1, 2 ** 32, -(2 ** 32) - 1, Number.MAX_SAFE_INTEGER, Number.MIN_SAFE_INTEGER, INT64_MAX]) {
    const partitions = [{ partitionIndex: 0, offset }];
    const read = readAgain(apis.deleteRecords, 2, { topics: [{ name: 'a', partitions }], timeoutMs: 1 });
    assert.is(read.topics[0]?.partitions[0]?.offset, offset);
  }
  const tooLarge = Buffer.from(`${'00000001'}0000${'00000001'}00000000${'0020000000000000'}00000000`, 'hex');
  assert.is(
    messageOf(() => decodeRequest(apis.deleteRecords, 0, tooLarge, 0, tooLarge.length)),
    'KafkaFormatError: DeleteRecordsRequest v0: topics: partitions: offset: the int64 at byte 14 exceeds 2^53',
  );
});

t('a value that does not fit is a mistake of the writer, and its place is named', () => {
  const commit = (committedOffset: number, committedMetadata = '') =>
    encodeRequest(
      apis.offsetCommit,
      { ...HEADER, version: 8 },
      { groupId: 'g', topics: [{ partitions: [{ partitionIndex: 0, committedOffset, committedMetadata }] }] },
    );
  const place = 'RangeError: OffsetCommitRequest v8: topics: partitions:';
  assert.is(
    messageOf(() => commit(Number.NaN)),
    `${place} committedOffset: NaN is no int64`,
  );
  assert.is(
    messageOf(() => commit(1, 'é'.repeat(20_000))),
    `${place} committedMetadata: 40000 bytes are too long for a string`,
  );
  const topics = [{ name: null, partitions: [] }];
  const answer = () => encodeResponse(apis.metadata, { version: 9, correlationId: 1 }, { brokers: [], topics });
  assert.is(messageOf(answer), 'RangeError: MetadataResponse v9: topics: name: null where a value belongs');
  // The next message has nothing of the one that failed.
  assert.is(encodeResponse(apis.heartbeat, { version: 0, correlationId: 1 }, {}).toString('hex'), '000000010000');
});

t('an error is named by its code', () => {
  assert.is(new KafkaError(KafkaErrorCode.invalidTopic).message, 'invalidTopic');
  assert.is(new KafkaError(KafkaErrorCode.invalidConfig, 'no such setting').message, 'no such setting');
});

t.run();

function assertRequest(api: Api, hex: string, body: object): void {
  const frame = Buffer.from(hex, 'hex');
  const header = decodeRequestHeader(frame, 0, frame.length);
  const read = decodeRequest(api, header.version, frame, header.bodyAt, frame.length);
  assert.equal(read, body);
  assert.is(encodeRequest(api, header, read).toString('hex'), hex);
}

function readAgain<Request extends Fields>(api: Api<Request>, version: number, body: WrittenOf<Request>) {
  const frame = encodeRequest(api, { ...HEADER, version }, body);
  return decodeRequest(api, version, frame, decodeRequestHeader(frame, 0, frame.length).bodyAt, frame.length);
}

function isFormatError(error: unknown): boolean {
  return error instanceof KafkaFormatError;
}

function messageOf(run: () => unknown): string {
  try {
    run();
  } catch (error) {
    return String(error);
  }
  return 'nothing thrown';
}
