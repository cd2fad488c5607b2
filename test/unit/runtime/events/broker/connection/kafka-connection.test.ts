/** One Kafka connection over a carrier that records what is sent. */

import type { Api, RequestOf } from '../../../../../../core/events/kafka/api.ts';
import { apis } from '../../../../../../core/events/kafka/apis.ts';
import { KafkaErrorCode } from '../../../../../../core/events/kafka/error-code.ts';
import { decodeResponse, encodeRequest } from '../../../../../../core/events/kafka/frames.ts';
import type { ClientCarrier } from '../../../../../../runtime/ensemble/net/client-carrier.ts';
import {
  type ConnectionOptions,
  KafkaConnection,
} from '../../../../../../runtime/events/broker/connection/kafka-connection.ts';
import { PortMemory } from '../../../../../../runtime/events/broker/connection/port-memory.ts';
import { SaslUsers } from '../../../../../../runtime/events/broker/connection/sasl-users.ts';
import {
  type ApiHandlers,
  RefusedRequestError,
  type RequestContext,
  serversOf,
} from '../../../../../../runtime/events/shared/api-handlers.ts';
import { seededChance } from '../../../../../../runtime/testing/seeded-chance.ts';
import { eventually } from '../../../../../support/eventually.ts';
import { seedsToPlay } from '../../../../../support/seeds.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('kafka/connection');

class RecordingCarrier implements ClientCarrier {
  readonly isRemote = true;
  readonly isSecure = false;
  readonly peer = '10.0.0.7:4711';
  readonly localAddress = '10.0.0.1';
  readonly certificate = null;
  queuedBytes = 0;
  writes: Buffer[] = [];
  isPaused = false;
  isEnded = false;

  send(...parts: readonly Buffer[]): void {
    this.writes.push(Buffer.concat(parts));
  }

  end(): void {
    this.isEnded = true;
  }

  destroy(): void {
    this.isEnded = true;
  }

  pause(): void {
    this.isPaused = true;
  }

  resume(): void {
    this.isPaused = false;
  }

  /** The frames sent so far, without their lengths. */
  get frames(): readonly Buffer[] {
    const bytes = Buffer.concat(this.writes);
    const frames: Buffer[] = [];
    for (let at = 0; at < bytes.length;) {
      const end = at + 4 + bytes.readInt32BE(at);
      frames.push(bytes.subarray(at + 4, end));
      at = end;
    }
    return frames;
  }

  get correlationIds(): readonly number[] {
    return this.frames.map((frame) => frame.readInt32BE());
  }
}

interface Scene {
  readonly carrier: RecordingCarrier;
  readonly connection: KafkaConnection;
  readonly lines: string[];
  nowMs: number;
}

function connect(handlers: ApiHandlers, options: Partial<ConnectionOptions> = {}): Scene {
  const servers = serversOf(handlers);
  const carrier = new RecordingCarrier();
  const lines: string[] = [];
  const scene = { carrier, lines, nowMs: 0 };
  const connection = new KafkaConnection(carrier, '10.0.0.7', {
    serve: (request, context) => servers.get(request.header.key)?.(request, context) ?? null,
    served: new Map(
      Object.values<Api>(apis)
        .filter(({ key }) => servers.has(key))
        .map((api) => [api.key, api]),
    ),
    clusterId: 'cluster',
    broker: 2,
    sasl: null,
    log: (_level, line) => lines.push(line),
    nowMs: () => scene.nowMs,
    scheduleFlush: (dirty) => setImmediate(() => dirty.flush()),
    onClose: () => undefined,
    memory: new PortMemory(),
    ...options,
  });
  return Object.assign(scene, { connection });
}

type Written<A> = A extends { readonly request: { write(output: never, version: never, message: infer Message): void } }
  ? Message
  : never;

function frame<A extends Api>(api: A, version: number, body: Written<A>, correlationId = 1): Buffer {
  const request = encodeRequest(api, { version, correlationId, clientId: 'test' }, body as never);
  const length = Buffer.alloc(4);
  length.writeInt32BE(request.length);
  return Buffer.concat([length, request]);
}

function lastAnswer<A extends Api>(api: A, version: number, { carrier }: Scene): unknown {
  const last = carrier.frames.at(-1) ?? Buffer.alloc(0);
  return decodeResponse(api, version, last, 0, last.length).body;
}

const groups = { listGroups: () => ({ groups: [] }) } satisfies ApiHandlers;
const produceOf = (acks: number) => ({ acks, timeoutMs: 0, topicData: [] });

t('answers of a turn leave in one write, whatever the chunks were', async () => {
  const scene = connect(groups);
  const requests = Buffer.concat([1, 2, 3].map((id) => frame(apis.listGroups, 1, {}, id)));
  for (let at = 0; at < requests.length; at += 5) scene.connection.onChunk(requests.subarray(at, at + 5));
  await eventually(() => scene.carrier.writes.length > 0);
  assert.equal(scene.carrier.correlationIds, [1, 2, 3]);
  assert.is(scene.carrier.writes.length, 1);
});

t('Produce requests overlap, others wait, and the answers keep the order of the requests', async () => {
  const started: string[] = [];
  const finish: (() => void)[] = [];
  const scene = connect({
    produce: async ({ timeoutMs }) => {
      started.push(`produce ${timeoutMs}`);
      await new Promise<void>((resolve) => finish.push(resolve));
      return { responses: [] };
    },
    listGroups: () => {
      started.push('groups');
      return { groups: [] };
    },
  });
  const produce = (id: number, acks = -1): Buffer => frame(apis.produce, 9, { ...produceOf(acks), timeoutMs: id }, id);
  scene.connection.onChunk(Buffer.concat([produce(1), produce(2, 0), produce(3), frame(apis.listGroups, 1, {}, 4)]));
  assert.equal(started, ['produce 1', 'produce 2', 'produce 3']);
  assert.ok(scene.carrier.isPaused, 'nothing is read while a request waits');
  for (const last of [2, 1, 0]) finish[last]?.();
  await eventually(() => scene.carrier.frames.length === 3);
  assert.equal(scene.carrier.correlationIds, [1, 3, 4], 'the second wants no answer');
  await eventually(() => !scene.carrier.isPaused);
});

t('whatever is sent ahead, in whatever pieces, gets its answers in order', async () => {
  for (const seed of seedsToPlay(20)) {
    const chance = seededChance(seed);
    const below = (count: number): number => Math.floor(chance() * count);
    const later = async <Value>(value: Value): Promise<Value> => {
      for (let turns = below(4); turns > 0; turns -= 1) await new Promise((resolve) => setImmediate(resolve));
      return value;
    };
    const scene = connect({
      produce: () => (below(2) === 0 ? { responses: [] } : later({ responses: [] })),
      listGroups: () => (below(2) === 0 ? { groups: [] } : later({ groups: [] })),
    });
    const answered: number[] = [];
    const requests = Array.from({ length: 60 }, (_, id) => {
      const acks = below(4) === 0 ? 0 : -1;
      const isProduce = below(3) > 0;
      if (!isProduce || acks !== 0) answered.push(id);
      return isProduce ? frame(apis.produce, 9, produceOf(acks), id) : frame(apis.listGroups, 1, {}, id);
    });
    const bytes = Buffer.concat(requests);
    for (let at = 0; at < bytes.length;) {
      const size = 1 + below(200);
      scene.connection.onChunk(bytes.subarray(at, at + size));
      at += size;
      if (below(3) === 0) await new Promise((resolve) => setImmediate(resolve));
    }
    await eventually(() => scene.carrier.frames.length === answered.length, { everyMs: 1 });
    assert.equal(scene.carrier.correlationIds, answered, `seed ${seed}`);
  }
});

t('memory that an answer has borrowed is given back once the client has read everything', async () => {
  let isGivenBack = false;
  const records = Buffer.alloc(100_000, 7);
  const responses = [{ topic: 't', partitions: [{ partitionIndex: 0, highWatermark: 1, records }] }];
  const answer = { responses, onSent: () => (isGivenBack = true) };
  const scene = connect({ fetch: () => answer });
  scene.carrier.queuedBytes = 1;
  scene.connection.onChunk(frame(apis.fetch, 12, { maxWaitMs: 0, minBytes: 0, topics: [] }));
  await eventually(() => scene.carrier.writes.length > 0);
  const body = lastAnswer(apis.fetch, 12, scene) as { responses: { partitions: { records: Buffer }[] }[] };
  assert.ok(body.responses[0]?.partitions[0]?.records.equals(records));
  assert.is(isGivenBack, false);
  scene.carrier.queuedBytes = 0;
  scene.connection.onDrain();
  assert.is(isGivenBack, true);
});

t(
  'a short answer is copied, and gives its memory back at once: a client that reads nothing does not keep it',
  async () => {
    let isGivenBack = false;
    const responses = [
      { topic: 't', partitions: [{ partitionIndex: 0, highWatermark: 1, records: Buffer.alloc(100) }] },
    ];
    const scene = connect({ fetch: () => ({ responses, onSent: () => (isGivenBack = true) }) });
    scene.carrier.queuedBytes = 1;
    scene.connection.onChunk(frame(apis.fetch, 12, { maxWaitMs: 0, minBytes: 0, topics: [] }));
    assert.is(isGivenBack, true);
  },
);

t('a failed Produce with acks 0 ends the connection, so that the client looks for the leader', async () => {
  const partitionResponses = [{ index: 0, errorCode: KafkaErrorCode.notLeaderOrFollower, baseOffset: -1 }];
  const scene = connect({ produce: () => ({ responses: [{ name: 't', partitionResponses }] }) });
  scene.connection.onChunk(frame(apis.produce, 9, produceOf(0)));
  await eventually(() => scene.carrier.isEnded);
  assert.is(scene.carrier.writes.length, 0);
});

t('ApiVersions: the served ranges, a version of the future, and clients that look for another cluster', async () => {
  const scene = connect({ ...groups, produce: () => ({ responses: [] }) });
  const software = { clientSoftwareName: 'test', clientSoftwareVersion: '1.0' };
  const ask = async (version: number, body: object): Promise<unknown> => {
    const { length } = scene.carrier.frames;
    scene.connection.onChunk(frame(apis.apiVersions, version, body));
    await eventually(() => scene.carrier.frames.length > length);
    return lastAnswer(apis.apiVersions, version, scene);
  };
  const served = (await ask(3, software)) as { apiKeys: readonly object[] };
  assert.equal(served.apiKeys, [
    { apiKey: 16, minVersion: 0, maxVersion: 5 },
    { apiKey: 0, minVersion: 0, maxVersion: apis.produce.highest },
  ]);
  const { length } = scene.carrier.frames;
  const newer = frame(apis.apiVersions, 5, software);
  newer.writeInt16BE(77, 6);
  scene.connection.onChunk(newer);
  await eventually(() => scene.carrier.frames.length > length);
  assert.equal(lastAnswer(apis.apiVersions, 0, scene), {
    ...(lastAnswer(apis.apiVersions, 0, scene) as object),
    errorCode: KafkaErrorCode.unsupportedVersion,
    apiKeys: [{ apiKey: 18, minVersion: 0, maxVersion: apis.apiVersions.highest }],
  });
  for (const [body, errorCode] of [
    [{ ...software, clientSoftwareName: '-' }, KafkaErrorCode.invalidRequest],
    [{ ...software, clusterId: 'other' }, KafkaErrorCode.rebootstrapRequired],
    [{ ...software, nodeId: 3 }, KafkaErrorCode.rebootstrapRequired],
    [{ ...software, clusterId: 'cluster', nodeId: 2 }, KafkaErrorCode.none],
  ] as const) {
    assert.is(((await ask(5, body)) as { errorCode: number }).errorCode, errorCode);
  }
});

t('what Kafka refuses without an answer ends the connection, and the log says why', async () => {
  const unknown = frame(apis.listGroups, 1, {});
  unknown.writeInt16BE(999, 4);
  const cases: readonly (readonly [bytes: Buffer, reason: RegExp])[] = [
    [unknown, /version 1 of API key 999, which is not served/],
    [frame(apis.heartbeat, 1, { groupId: 'g', generationId: 1, memberId: 'm' }), /version 1 of API key 12/],
    [Buffer.from([0, 0, 0, 0]), /bytes wanted/],
    [Buffer.from([0xff, 0xff, 0xff, 0xff]), /claims -1 bytes/],
    [Buffer.from('GET / HTTP/1.1\r\n\r\n'), /it speaks HTTP/],
    [Buffer.from('16030100f8010000f40303', 'hex'), /it speaks TLS/],
  ];
  for (const [bytes, reason] of cases) {
    const scene = connect(groups);
    scene.connection.onChunk(
      Buffer.concat([frame(apis.listGroups, 1, {}, 7), bytes, frame(apis.listGroups, 1, {}, 8)]),
    );
    await eventually(() => scene.carrier.isEnded);
    assert.equal(scene.carrier.correlationIds, [7], 'earlier requests are answered, later ones are not');
    assert.match(scene.lines.join('\n'), reason);
  }
});

t('a handler that fails ends its connection alone', async () => {
  for (const failure of [new RefusedRequestError('not here'), new TypeError('a bug')]) {
    const scene = connect({ listGroups: () => Promise.reject(failure) });
    scene.connection.onChunk(frame(apis.listGroups, 1, {}));
    await eventually(() => scene.carrier.isEnded);
    assert.match(scene.lines.join(), failure.message);
  }
});

t('a client that does not read gets no new work; one that is silent is disconnected', async () => {
  let served = 0;
  const scene = connect({
    listGroups: () => {
      served += 1;
      return { groups: [] };
    },
  });
  scene.carrier.queuedBytes = 2 << 20;
  scene.connection.onChunk(frame(apis.listGroups, 1, {}));
  assert.equal([served, scene.carrier.isPaused], [0, true]);
  scene.carrier.queuedBytes = 0;
  scene.connection.onDrain();
  assert.equal([served, scene.carrier.isPaused], [1, false]);
  scene.nowMs = 500;
  scene.connection.onDrain();
  scene.connection.endIfSilent(400);
  assert.not.ok(scene.carrier.isEnded);
  scene.connection.endIfSilent(501);
  assert.ok(scene.carrier.isEnded);
});

t('handlers learn who asks, and that the client has gone', async () => {
  const contexts: RequestContext[] = [];
  const scene = connect({
    listGroups: (_request, { context }) => {
      contexts.push(context);
      return { groups: [] };
    },
  });
  scene.connection.onChunk(Buffer.concat([frame(apis.listGroups, 1, {}), frame(apis.listGroups, 1, {})]));
  const [context, again] = contexts;
  assert.ok(context);
  assert.is(context, again);
  const { clientId, principal, clientHost, broker, brokerHost } = context;
  assert.equal([clientId, principal, clientHost, broker, brokerHost], ['test', null, '10.0.0.7', 2, '10.0.0.1']);
  const { signal } = context;
  assert.not.ok(signal.aborted);
  scene.connection.onClose();
  assert.ok(signal.aborted);
});

const sasl = { mechanisms: ['PLAIN', 'SCRAM-SHA-256'], users: new SaslUsers(new Map([['ann', 'secret']])) } as const;
const plain = (password: string): Buffer => Buffer.from(`\0ann\0${password}`);

t('before authentication only ApiVersions and SASL are served, and then everything', async () => {
  const early = connect(groups, { sasl });
  early.connection.onChunk(frame(apis.listGroups, 1, {}));
  await eventually(() => early.carrier.isEnded);
  assert.equal([early.carrier.writes.length, /before it has authenticated/.test(early.lines.join())], [0, true]);

  let principal: string | null = null;
  const scene = connect(
    {
      listGroups: (_request, { context }) => {
        ({ principal } = context);
        return { groups: [] };
      },
    },
    { sasl },
  );
  scene.connection.onChunk(
    Buffer.concat([
      frame(apis.apiVersions, 2, {}, 1),
      frame(apis.saslHandshake, 1, { mechanism: 'PLAIN' }, 2),
      frame(apis.saslAuthenticate, 2, { authBytes: plain('secret') }, 3),
      frame(apis.listGroups, 1, {}, 4),
      frame(apis.saslAuthenticate, 2, { authBytes: plain('secret') }, 5),
    ]),
  );
  await eventually(() => scene.carrier.frames.length === 5);
  assert.equal([principal, scene.carrier.correlationIds], ['ann', [1, 2, 3, 4, 5]]);
  const late = lastAnswer(apis.saslAuthenticate, 2, scene) as RequestOf<typeof apis.saslAuthenticate> & {
    errorCode: number;
  };
  assert.is(late.errorCode, KafkaErrorCode.illegalSaslState);
});

t('a wrong password and an unknown mechanism get their answers, and then the end', async () => {
  for (const [requests, errorCode] of [
    [[frame(apis.saslHandshake, 1, { mechanism: 'GSSAPI' })], KafkaErrorCode.unsupportedSaslMechanism],
    [
      [
        frame(apis.saslHandshake, 1, { mechanism: 'PLAIN' }),
        frame(apis.saslAuthenticate, 0, { authBytes: plain('x') }),
      ],
      KafkaErrorCode.saslAuthenticationFailed,
    ],
  ] as const) {
    const scene = connect(groups, { sasl });
    scene.connection.onChunk(Buffer.concat(requests));
    await eventually(() => scene.carrier.isEnded);
    assert.is(scene.carrier.frames.at(-1)?.readInt16BE(4), errorCode);
  }
});

t('clients of the first SASL protocol send their tokens without headers', async () => {
  const bare = (token: Buffer): Buffer => Buffer.concat([Buffer.from([0, 0, 0, token.length]), token]);
  const scene = connect(groups, { sasl });
  scene.connection.onChunk(
    Buffer.concat([
      frame(apis.saslHandshake, 0, { mechanism: 'PLAIN' }, 1),
      bare(plain('secret')),
      frame(apis.listGroups, 1, {}, 2),
    ]),
  );
  await eventually(() => scene.carrier.frames.length === 3);
  assert.is(scene.carrier.frames[1]?.length, 0);
  const refused = connect(groups, { sasl });
  refused.connection.onChunk(Buffer.concat([frame(apis.saslHandshake, 0, { mechanism: 'PLAIN' }), bare(plain('x'))]));
  await eventually(() => refused.carrier.isEnded);
  assert.is(refused.carrier.frames.length, 1);
});

/** The start of a request that never ends. */
function unfinished(bytes: number): Buffer {
  const begun = Buffer.alloc(bytes);
  begun.writeInt32BE(bytes);
  return begun;
}

const ended = (scenes: readonly Scene[]): readonly boolean[] => scenes.map(({ carrier }) => carrier.isEnded);

for (const [when, options, limits, reason] of [
  ['before authentication', { sasl }, { loginBytesMax: 25_000 }, /before authentication take more than 25000/],
  ['of known clients', {}, { requestBytesMax: 25_000 }, /unfinished requests take more than 25000/],
] as const) {
  t(`unfinished requests ${when} share a budget, which closes the oldest and spares a quiet neighbour`, async () => {
    const memory = new PortMemory(limits);
    const [neighbour, ...stalled] = [0, 1, 2, 3, 4].map(() => connect(groups, { ...options, memory }));
    const request = frame(apis.apiVersions, 2, {});
    neighbour?.connection.onChunk(request.subarray(0, 6));
    for (const { connection } of stalled) connection.onChunk(unfinished(10_000));
    assert.equal(ended(stalled), [true, true, false, false]);
    assert.match(stalled[0]?.lines.join() ?? '', reason);
    neighbour?.connection.onChunk(request.subarray(6));
    await eventually(() => neighbour?.carrier.frames.length === 1);
  });
}

t('only connections that have not authenticated count against the limit of logins', async () => {
  const memory = new PortMemory({ loginsMax: 2 });
  const known = connect(groups, { sasl, memory });
  known.connection.onChunk(frame(apis.saslHandshake, 1, { mechanism: 'PLAIN' }));
  known.connection.onChunk(frame(apis.saslAuthenticate, 2, { authBytes: plain('secret') }));
  await eventually(() => known.carrier.frames.length === 2);
  const silent = [1, 2, 3].map(() => connect(groups, { sasl, memory }));
  assert.equal(ended([known, ...silent]), [false, true, false, false]);
});

t('producers wait while the requests of others wait for the disk, and none is disconnected', async () => {
  const memory = new PortMemory({ producingBytesMax: 1 });
  const finish: (() => void)[] = [];
  const produce = async () => {
    await new Promise<void>((resolve) => finish.push(resolve));
    return { responses: [] };
  };
  const scenes = [1, 2, 3].map(() => connect({ produce }, { memory }));
  for (const { connection } of scenes) connection.onChunk(frame(apis.produce, 9, produceOf(1)));
  assert.equal([finish.length, ...scenes.map(({ carrier }) => carrier.isPaused)], [1, false, true, true]);
  for (const [index, { carrier }] of scenes.entries()) {
    assert.is(finish.length, index + 1);
    finish[index]?.();
    await eventually(() => carrier.frames.length === 1);
  }
  assert.equal(ended(scenes), [false, false, false]);
});

t('unread responses make Fetch responses smaller, and beyond their budget close the oldest connection', async () => {
  const memory = new PortMemory({ responseBytesMax: 1 << 20 });
  const allowed: number[] = [];
  const fetch: ApiHandlers['fetch'] = ({ maxBytes }) => {
    allowed.push(maxBytes);
    return {};
  };
  const scenes = [1, 2, 3].map(() => connect({ fetch }, { memory }));
  for (const { connection, carrier } of scenes) {
    connection.onChunk(frame(apis.fetch, 12, { maxWaitMs: 0, minBytes: 1, maxBytes: 50 << 20, topics: [] }));
    carrier.queuedBytes = 512 << 10;
    await eventually(() => carrier.frames.length === 1);
  }
  assert.equal(allowed, [512 << 10, 256 << 10, 64 << 10]);
  assert.equal(ended(scenes), [true, false, false]);
  assert.match(scenes[0]?.lines.join() ?? '', /unread responses take more than/);
});

t('what a request names many times is described once', () => {
  const seen: unknown[] = [];
  const record = (value: unknown): never => {
    seen.push(value);
    throw new RefusedRequestError('seen');
  };
  const handlers: ApiHandlers = {
    metadata: ({ topics }) => record(topics?.map(({ name }) => name)),
    describeGroups: ({ groups: names }) => record(names),
    describeTransactions: ({ transactionalIds }) => record(transactionalIds),
    offsetFetch: ({ topics }) => record(topics?.map(({ partitionIndexes }) => partitionIndexes)),
  };
  const names = ['a', 'b', 'a', 'a'];
  const twice = [
    [0, 0, 1],
    [1, 2],
  ].map((partitionIndexes) => ({ name: 'a', partitionIndexes }));
  for (const request of [
    frame(apis.metadata, 9, { topics: names.map((name) => ({ name })) }),
    frame(apis.describeGroups, 5, { groups: names }),
    frame(apis.describeTransactions, 0, { transactionalIds: names }),
    frame(apis.offsetFetch, 7, { groupId: 'g', topics: twice }),
  ]) {
    connect(handlers).connection.onChunk(request);
  }
  assert.equal(seen, [
    ['a', 'b'],
    ['a', 'b'],
    ['a', 'b'],
    [[0, 1], [2]],
  ]);
});

t('a request with too many topics or partitions is refused before it is served', () => {
  const served = () => Promise.reject(new Error('it was served'));
  const handlers: ApiHandlers = { metadata: served, offsetFetch: served };
  const topics = [{ name: 'a', partitionIndexes: new Array<number>(100_000).fill(0) }];
  for (const [request, reason] of [
    [frame(apis.metadata, 9, { topics: new Array(10_001).fill({ name: '' }) }), /10001 topics; the limit is 10000/],
    [frame(apis.offsetFetch, 7, { groupId: 'g', topics }), /claims 100000 elements/],
  ] as const) {
    const { connection, lines } = connect(handlers);
    connection.onChunk(request);
    assert.match(lines.join(), reason);
  }
});

t('beyond the limit of connections, the one that was silent longest is closed', () => {
  const memory = new PortMemory({ connectionsMax: 2 });
  const [active, silent] = [connect(groups, { memory }), connect(groups, { memory })];
  active.connection.onChunk(frame(apis.apiVersions, 2, {}));
  assert.equal(ended([active, silent, connect(groups, { memory })]), [false, true, false]);
  assert.match(silent.lines.join(), /more than 2 connections are open/);
});

t.run();
