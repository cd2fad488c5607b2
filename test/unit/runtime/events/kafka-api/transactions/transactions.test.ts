import { KafkaError, KafkaErrorCode } from '../../../../../../core/events/kafka/error-code.ts';
import type { PendingOffset } from '../../../../../../core/events/kafka/transactions/transactional-producer.ts';
import type { ZnodeOp } from '../../../../../../core/events/results/znode-op.ts';
import { MapZnodes, VirtualClock } from '../../../../../../runtime/app/testing.ts';
import {
  type GroupsOfTransactions,
  transactionApis,
} from '../../../../../../runtime/events/kafka-api/transactions/transaction-apis.ts';
import type { ApiCall, ApiHandlers } from '../../../../../../runtime/events/shared/api-handlers.ts';
import { EventZnodes } from '../../../../../../runtime/events/shared/event-znodes.ts';
import {
  TransactionCoordinator,
  type TransactionEnd,
} from '../../../../../../runtime/events/topics/transactions/transaction-coordinator.ts';
import { Prng } from '../../../../../simulation/prng.ts';
import { withChildren } from '../../../../../support/map-tree.ts';
import { seedsToPlay } from '../../../../../support/seeds.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('events/kafka/transactions');

/** A coordinator over a tree in memory, with the markers that it has had written. It can crash, and begin again over the same tree. */
class World {
  readonly tree = new MapZnodes();
  readonly clock = new VirtualClock();
  readonly markers: string[] = [];
  readonly random: () => number;
  /** Runs before markers are written; they are lost if it throws. */
  beforeMarkers: (end: TransactionEnd) => void | Promise<void> = () => {};
  /** Throws for a client that may not commit offsets. */
  checkMember = (): void => {};
  #crash = new AbortController();
  coordinator: TransactionCoordinator;
  #apis: ApiHandlers;

  constructor(seed = 1) {
    const prng = new Prng(seed);
    this.random = () => prng.unit();
    [this.coordinator, this.#apis] = this.#begin();
  }

  restart(): void {
    this.#crash.abort(new Error('crashed'));
    this.#crash = new AbortController();
    [this.coordinator, this.#apis] = this.#begin();
  }

  close(): void {
    this.#crash.abort(new Error('closed'));
  }

  #begin(): [TransactionCoordinator, ApiHandlers] {
    const { clock, random } = this;
    const seams = { clock, random, log: { info: () => {}, warn: () => {} } };
    const { signal } = this.#crash;
    const newProducerId = async () => this.#drawId();
    const coordinator = new TransactionCoordinator({
      znodes: new EventZnodes(withChildren(this.tree), seams, signal),
      newProducerId,
      writeMarkers: async (end) => {
        await this.beforeMarkers(end);
        if (signal.aborted) throw signal.reason;
        const places = end.partitions.map(({ topic, partition }) => `${topic}/${partition}`);
        this.markers.push(`${end.isCommit ? 'commit' : 'abort'} ${end.producerEpoch} in ${places.join(' ')}`);
      },
      seams,
      signal,
    });
    const partitionCount = async (topic: string) => (topic === 't' ? 3 : 0);
    const groups: GroupsOfTransactions = {
      checkMember: () => this.checkMember(),
      planOffsets: async (offsets) => ({ ops: await this.#opsOf(offsets), applied: () => {} }),
    };
    return [coordinator, transactionApis({ coordinator, newProducerId, clock, partitionCount, groups })];
  }

  #drawn = 0;
  #drawId(): number {
    this.#drawn += 1;
    return this.#drawn;
  }

  /** The committed offset of a partition is the text of its znode. */
  async #opsOf(offsets: readonly PendingOffset[]): Promise<readonly ZnodeOp[]> {
    return await Promise.all(
      offsets.map(async ({ partition, offset }): Promise<ZnodeOp> => {
        const path = `/offset-${partition}`;
        const known = await this.tree.read(path);
        const data = Buffer.from(String(offset));
        return known === null ? { type: 'create', path, data } : { type: 'set', path, data, version: known.version };
      }),
    );
  }

  /** What a client does, with its error codes for results. */
  client(transactionalId = 'id'): Client {
    return new Client(() => this.#apis, transactionalId);
  }
}

const CALL: ApiCall = {
  version: 4,
  context: {
    clientId: 'test',
    principal: null,
    clientHost: '127.0.0.1',
    broker: 1,
    brokerHost: '127.0.0.1',
    signal: new AbortController().signal,
  },
};

class Client {
  readonly #apis: () => ApiHandlers;
  readonly #transactionalId: string;
  producerId = -1;
  producerEpoch = -1;

  constructor(apis: () => ApiHandlers, transactionalId: string) {
    this.#apis = apis;
    this.#transactionalId = transactionalId;
  }

  async init({ goesOn = false, timeoutMs = 60_000, version = 4 } = {}): Promise<number> {
    const transactionalId = this.#transactionalId;
    const { producerId, producerEpoch } = goesOn ? this : { producerId: -1, producerEpoch: -1 };
    const response = await this.#apis().initProducerId?.(
      {
        transactionalId,
        transactionTimeoutMs: timeoutMs,
        producerId,
        producerEpoch,
        enable2Pc: false,
        keepPreparedTxn: false,
      },
      { ...CALL, version },
    );
    if (response?.errorCode !== undefined && response.errorCode !== 0) return response.errorCode;
    this.producerId = response?.producerId ?? -1;
    this.producerEpoch = response?.producerEpoch ?? -1;
    return 0;
  }

  async add(...partitions: readonly number[]): Promise<readonly number[]> {
    const response = await this.#apis().addPartitionsToTxn?.(
      {
        transactions: [],
        v3AndBelowTransactionalId: this.#transactionalId,
        v3AndBelowProducerId: this.producerId,
        v3AndBelowProducerEpoch: this.producerEpoch,
        v3AndBelowTopics: [{ name: 't', partitions }],
      },
      { ...CALL, version: 3 },
    );
    return (response?.resultsByTopicV3AndBelow ?? []).flatMap(({ resultsByPartition }) =>
      resultsByPartition.map(({ partitionErrorCode }) => partitionErrorCode),
    );
  }

  async addGroup(): Promise<number> {
    const { producerId, producerEpoch } = this;
    const request = { transactionalId: this.#transactionalId, producerId, producerEpoch, groupId: 'g' };
    return (await this.#apis().addOffsetsToTxn?.(request, CALL))?.errorCode ?? 0;
  }

  async commitOffset(partition: number, offset: number): Promise<number> {
    const { producerId, producerEpoch } = this;
    const response = await this.#apis().txnOffsetCommit?.(
      {
        transactionalId: this.#transactionalId,
        groupId: 'g',
        producerId,
        producerEpoch,
        generationIdOrMemberEpoch: -1,
        memberId: '',
        groupInstanceId: null,
        topics: [
          {
            name: 't',
            topicId: '',
            partitions: [
              { partitionIndex: partition, committedOffset: offset, committedLeaderEpoch: -1, committedMetadata: null },
            ],
          },
        ],
      },
      CALL,
    );
    return response?.topics[0]?.partitions[0]?.errorCode ?? 0;
  }

  async end(committed: boolean): Promise<number> {
    const { producerId, producerEpoch } = this;
    const request = { transactionalId: this.#transactionalId, producerId, producerEpoch, committed };
    return (await this.#apis().endTxn?.(request, CALL))?.errorCode ?? 0;
  }

  async state(): Promise<string> {
    const response = await this.#apis().describeTransactions?.({ transactionalIds: [this.#transactionalId] }, CALL);
    const [found] = response?.transactionStates ?? [];
    return found?.errorCode ? String(found.errorCode) : (found?.transactionState ?? '');
  }
}

let world: World;
t.before.each(() => {
  world = new World();
});
t.after.each(() => world.close());

t('offsets take effect with the decision, and markers follow', async () => {
  const client = world.client();
  assert.is(await client.init(), 0);
  assert.equal(await client.add(0, 2), [0, 0]);
  assert.is(await client.addGroup(), 0);
  assert.is(await client.commitOffset(1, 17), 0);
  assert.equal(
    (await world.coordinator.pendingOffsets('g')).map(({ partition }) => partition),
    [1],
  );
  world.beforeMarkers = async () => {
    assert.is(world.tree.text('/offset-1'), '17');
    assert.is(await client.state(), 'PrepareCommit');
    assert.is(await client.end(true), KafkaErrorCode.concurrentTransactions);
    assert.equal(await client.add(1), [KafkaErrorCode.concurrentTransactions]);
  };
  assert.is(await client.end(true), 0);
  assert.equal(world.markers, ['commit 0 in t/0 t/2']);
  assert.is(await client.state(), 'CompleteCommit');
  assert.equal(await world.coordinator.pendingOffsets('g'), []);
});

t('offsets of a partition that moves while they are saved are refused', async () => {
  const client = world.client();
  await client.init();
  await client.addGroup();
  world.checkMember = () => {
    world.checkMember = () => {
      throw new KafkaError(KafkaErrorCode.illegalGeneration);
    };
  };
  assert.is(await client.commitOffset(1, 17), KafkaErrorCode.illegalGeneration);
  assert.is(await client.end(false), 0);
  assert.is(await world.tree.read('/offset-1'), null);
});

t('an aborted transaction leaves no offsets', async () => {
  const client = world.client();
  await client.init();
  await client.addGroup();
  assert.is(await client.commitOffset(1, 17), 0);
  assert.is(await client.end(false), 0);
  assert.is(await world.tree.read('/offset-1'), null);
  assert.equal(world.markers, []);
});

t('a new instance aborts the open transaction, and gets its answer after that', async () => {
  const [before, after] = [world.client(), world.client()];
  await before.init();
  await before.add(0);
  assert.is(await after.init(), 0);
  assert.equal(world.markers, ['abort 1 in t/0']);
  assert.is(after.producerEpoch, 2);
  assert.equal(await before.add(1), [KafkaErrorCode.producerFenced]);
  assert.is(await before.end(true), KafkaErrorCode.producerFenced);
  assert.is(await before.init({ goesOn: true }), KafkaErrorCode.producerFenced);
  assert.is(await before.init({ goesOn: true, version: 3 }), KafkaErrorCode.invalidProducerEpoch);
});

t('a transaction without an end is aborted after its timeout, also one from before a restart', async () => {
  const client = world.client();
  await client.init({ timeoutMs: 5000 });
  await client.add(0);
  await world.clock.advance(4000);
  world.restart();
  assert.is(await client.state(), 'Ongoing');
  await world.clock.advance(4000);
  assert.equal(await client.add(1), [0]);
  await world.clock.advance(3000);
  assert.equal(world.markers, ['abort 1 in t/0 t/1']);
  assert.is(await client.end(true), KafkaErrorCode.producerFenced);
});

t('what was decided is completed after a restart, and owners get the same answer', async () => {
  const client = world.client();
  await client.init();
  await client.add(0);
  const open = { producerId: client.producerId, producerEpoch: 0, topic: 't', partition: 0 };
  assert.is(await world.coordinator.outcomeOf(open), 'ongoing');
  world.beforeMarkers = () => world.restart();
  assert.is(await client.end(true), KafkaErrorCode.concurrentTransactions);
  assert.equal(world.markers, []);
  world.beforeMarkers = async () => assert.is(await world.coordinator.outcomeOf(open), 'committed');
  assert.is(await client.state(), 'PrepareCommit');
  await world.clock.advance(0);
  assert.equal(world.markers, ['commit 0 in t/0']);
  assert.is(await world.coordinator.outcomeOf({ ...open, producerId: 999 }), 'aborted');
});

t('markers that cannot be written hold up their own transaction only, and are tried again', async () => {
  const [stuck, free] = [world.client('stuck'), world.client('free')];
  for (const client of [stuck, free]) {
    await client.init();
    await client.add(0);
  }
  let isBroken = true;
  world.beforeMarkers = ({ producerId }) => {
    if (isBroken && producerId === stuck.producerId) throw new Error('no owner');
  };
  assert.is(await stuck.end(true), KafkaErrorCode.concurrentTransactions);
  assert.is(await free.end(true), 0);
  isBroken = false;
  await world.clock.advance(1000);
  assert.is(await stuck.end(true), 0);
});

t('mistakes get the errors that Kafka answers', async () => {
  const client = world.client();
  assert.is(await client.end(true), KafkaErrorCode.invalidProducerIdMapping);
  assert.is(await client.init({ timeoutMs: 900_001 }), KafkaErrorCode.invalidTransactionTimeout);
  assert.is(await world.client('').init(), KafkaErrorCode.invalidRequest);
  assert.is(await client.state(), String(KafkaErrorCode.transactionalIdNotFound));
  await client.init();
  assert.is(await client.end(true), KafkaErrorCode.invalidTxnState);
  assert.is(await client.commitOffset(0, 1), KafkaErrorCode.invalidTxnState);
  assert.equal(await client.add(0, 3), [55, KafkaErrorCode.unknownTopicOrPartition]);
  assert.is(await client.commitOffset(3, 1), KafkaErrorCode.unknownTopicOrPartition);
});

t('an id that was idle for a week is forgotten, and its znode removed', async () => {
  const client = world.client();
  await client.init();
  assert.is(world.tree.paths.filter((path) => path.endsWith('/id')).length, 1);
  // A clock that is set ahead: a week of looks once a second would take long.
  world.clock.set(world.clock.now() + 8 * 24 * 3_600_000);
  await world.clock.advance(1000);
  assert.is(world.tree.paths.filter((path) => path.endsWith('/id')).length, 0);
  assert.equal(await client.add(0), [KafkaErrorCode.invalidProducerIdMapping]);
  assert.is(await client.init(), 0);
});

t('an invalid znode is reported to those who use its id, and to nobody else', async () => {
  await world.tree.commit([
    { type: 'create', path: '/threadkeeper', data: Buffer.alloc(0) },
    { type: 'create', path: '/threadkeeper/transactional-ids', data: Buffer.alloc(0) },
    { type: 'create', path: '/threadkeeper/transactional-ids/bad', data: Buffer.from('{}') },
  ]);
  assert.is(await world.client('good').init(), 0);
  await assert.rejects(world.client('bad').init(), /transactional-ids\/bad is invalid/);
});

t('lost answers, restarts and a second instance never commit offsets twice or by halves', async () => {
  const seeds = seedsToPlay(12);
  let commits = 0;
  for (const seed of seeds) commits += await playSeed(seed);
  if (seeds.length > 1) assert.ok(commits >= seeds.length, `only ${commits} transactions were committed`);
});

/** Each commit moves both offsets from n to n + 1, by clients that read them first. @returns the number of commits */
async function playSeed(seed: number): Promise<number> {
  const chaos = new World(seed);
  const prng = new Prng(seed);
  chaos.tree.faultOf = () => (prng.chance(0.2) ? prng.pick(['request lost', 'reply lost'] as const) : 'none');
  const clients = [chaos.client(), chaos.client()];
  let committed = 0;
  try {
    for (let round = 0; round < 12; round += 1) {
      const client = prng.pick(clients);
      const isCommit = prng.chance(0.7);
      const work = transact(chaos, client, { value: committed + 1, isCommit });
      const ending = settled(chaos, work);
      if (prng.chance(0.15)) chaos.restart();
      const isConfirmed = await ending;
      // What was decided shows in the tree, whatever the client has heard.
      const [a, b] = [0, 1].map((partition) => textOf(chaos, partition));
      assert.is(a, b, `seed ${seed}: the offsets differ`);
      assert.ok(a === committed || a === committed + 1, `seed ${seed}: ${a} after ${committed}`);
      if (isConfirmed) assert.is(a, committed + Number(isCommit), `seed ${seed}: the confirmed end of round ${round}`);
      committed = a ?? 0;
    }
    return committed;
  } finally {
    chaos.close();
  }
}

/** @returns whether the coordinator has confirmed the commit or the abort */
async function transact(
  chaos: World,
  client: Client,
  { value, isCommit }: { value: number; isCommit: boolean },
): Promise<boolean> {
  if (client.producerId < 0 || chaos.random() < 0.3) await client.init();
  if ((await client.add(0)).some((code) => code !== 0)) {
    await client.init();
    return false;
  }
  if ((await client.addGroup()) !== 0) return false;
  for (const partition of [0, 1]) if ((await client.commitOffset(partition, value)) !== 0) return false;
  return (await client.end(isCommit)) === 0;
}

/** Lets time pass until the work is over: lost answers are asked for again after a pause. */
async function settled(chaos: World, work: Promise<boolean>): Promise<boolean> {
  let isOver = false;
  const watched = work.catch(() => false).finally(() => (isOver = true)); // a crash ends it
  while (!isOver) await chaos.clock.advance(100);
  return await watched;
}

function textOf(chaos: World, partition: number): number {
  return Number(chaos.tree.paths.includes(`/offset-${partition}`) ? chaos.tree.text(`/offset-${partition}`) : 0);
}

t.run();
