/** Members of this process and Kafka clients in one group: each partition has one reader, and nothing is lost or read twice between them. */
import { setImmediate as turn } from 'node:timers/promises';
import type { Delivery } from '../../../../../../core/events/contracts.ts';
import type { CloudEvent } from '../../../../../../core/events/envelope/envelope.ts';
import { apis } from '../../../../../../core/events/kafka/apis.ts';
import { KafkaErrorCode } from '../../../../../../core/events/kafka/error-code.ts';
import { encodeSubscription, readAssignment } from '../../../../../../core/events/kafka/groups/consumer-protocol.ts';
import { FencedError } from '../../../../../../core/events/results/failure.ts';
import { TOPIC_DEFAULTS } from '../../../../../../core/events/topics/topic-settings.ts';
import { memoryFileSystem } from '../../../../../../runtime/events/storage/segments/memory-file-system.ts';
import type { LogMember } from '../../../../../../runtime/events/topics/groups/member.ts';
import { EventLogWorld } from '../../../../../support/event-log-world.ts';
import { eventually } from '../../../../../support/eventually.ts';
import { GroupsWorld, idOf } from '../../../../../support/groups-world.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/events/topics/groups/shared');
const signal = new AbortController().signal;
let world: EventLogWorld | null = null;

t.after.each(async () => {
  await world?.log.close();
  world = null;
});

/** A topic with 100 events in 4 partitions, and Kafka clients beside its log. */
async function begin() {
  const begun = new EventLogWorld({ files: memoryFileSystem(), directory: '/events' });
  world = begun;
  const topic = await begun.log.openTopic('t', { ...TOPIC_DEFAULTS, partitions: 4 });
  const events = Array.from({ length: 100 }, (_, index): CloudEvent => {
    return { specversion: '1.0', source: '/t', type: 't', id: String(index), partitionkey: `k${index}` };
  });
  await topic.publish(events, signal);
  return { log: begun.log, znodes: begun.znodes, kafka: new GroupsWorld(begun) };
}

async function pullAll(member: LogMember, count: number): Promise<readonly Delivery[]> {
  const pulled: Delivery[] = [];
  while (pulled.length < count) pulled.push(...((await member.pull(1000)) ?? []));
  return pulled;
}

/** A client of the new protocol. */
class Client {
  readonly #kafka: GroupsWorld;
  #epoch = 0;
  owned: readonly number[] = [];

  constructor(kafka: GroupsWorld) {
    this.#kafka = kafka;
  }

  async beat(): Promise<void> {
    const joining = { rebalanceTimeoutMs: 60_000, subscribedTopicNames: ['t'] };
    const answer = await this.#kafka.ask(apis.consumerGroupHeartbeat, 1, {
      groupId: 'g',
      memberId: 'client',
      memberEpoch: this.#epoch,
      ...(this.#epoch === 0 ? joining : {}),
      topicPartitions: this.owned.length === 0 ? [] : [{ topicId: idOf('t'), partitions: this.owned }],
    });
    assert.is(answer.errorCode, KafkaErrorCode.none, answer.errorMessage ?? '');
    this.#epoch = answer.memberEpoch;
    if (answer.assignment !== null) this.owned = answer.assignment.topicPartitions[0]?.partitions ?? [];
  }

  async leave(): Promise<void> {
    this.#epoch = -1;
    this.owned = [];
    await this.beat();
  }

  async commit(partitionIndex: number, committedOffset: number): Promise<number | undefined> {
    const partitions = [{ partitionIndex, committedOffset, committedMetadata: null }];
    const who = { groupId: 'g', memberId: 'client', generationIdOrMemberEpoch: this.#epoch };
    const { topics } = await this.#kafka.ask(apis.offsetCommit, 9, { ...who, topics: [{ name: 't', partitions }] });
    return topics[0]?.partitions[0]?.errorCode;
  }
}

t('a client gets its share of what members of this process have, and gives it back', async () => {
  const { log, znodes, kafka } = await begin();
  const member = await log.join('t', 'g');
  const pulled = await pullAll(member, 100);
  const client = new Client(kafka);
  const part = await member.progress(pulled);
  await client.beat();
  assert.equal(client.owned, [], 'a transaction is under way');
  assert.is(await znodes.commit(part.ops), 'committed');
  part.committed();
  await eventually(async () => {
    await client.beat();
    return client.owned.length === 2;
  });
  assert.equal([...member.partitions, ...client.owned].sort(), [0, 1, 2, 3]);
  const [mine = -1] = client.owned;
  const [theirs = -1] = member.partitions;
  const wanted = [{ name: 't', partitionIndexes: client.owned }];
  const { groups } = await kafka.ask(apis.offsetFetch, 9, { groups: [{ groupId: 'g', topics: wanted }] });
  const offsets = new Map(groups[0]?.topics[0]?.partitions.map((one) => [one.partitionIndex, one.committedOffset]));
  const read = pulled.filter(({ partition }) => partition === mine);
  assert.is(offsets.get(mine), (read.at(-1)?.offset ?? 0) + 1, 'it goes on where the process was');
  await assert.rejects(Promise.resolve(member.progress(read)), FencedError);
  assert.is(await client.commit(mine, 3), KafkaErrorCode.none);
  const path = `/threadkeeper/groups/g/t/${theirs}`;
  const before = znodes.text(path);
  assert.is(await client.commit(theirs, 1), KafkaErrorCode.none, 'as if its reader had committed right after it');
  assert.is(znodes.text(path), before);
  await client.leave();
  await eventually(() => member.partitions.length === 4);
  const again = await pullAll(member, read.length - 3);
  assert.equal(
    again.map(({ partition, offset }) => `${partition}/${offset}`),
    read.slice(3).map(({ partition, offset }) => `${partition}/${offset}`),
  );
});

t('what a client committed before it left counts, even if its turn comes later', async () => {
  const { log, kafka } = await begin();
  const client = new Client(kafka);
  await client.beat();
  assert.equal(client.owned, [0, 1, 2, 3]);
  await client.commit(0, 1);
  const endTurn = await log.groupServices.offsets.of('g', 't').acquire([0]);
  const first = client.commit(0, 5);
  await client.beat();
  const second = client.commit(1, 6); // waits for the first one, which waits for its turn
  const member = await log.join('t', 'g');
  await client.leave();
  const { coordinator } = log.groupServices;
  assert.equal([...(coordinator.modern('g')?.processShare('t').keys() ?? [])].sort(), [0, 1, 2, 3]);
  await turn(); // by now this process waits for the partitions
  endTurn();
  const pulled = await pullAll(member, 89);
  assert.equal(await Promise.all([first, second]), [KafkaErrorCode.none, KafkaErrorCode.none]);
  const firstIn = (partition: number) => pulled.find((delivery) => delivery.partition === partition)?.offset;
  assert.equal([0, 1, 2, 3].map(firstIn), [5, 6, 0, 0]);
  await member.settle(pulled);
  assert.is(member.lag(), 0, 'nobody has set an offset back');
});

t('a client that joins while the last member of this process leaves goes on where that one was', async () => {
  const { log, kafka } = await begin();
  const member = await log.join('t', 'g');
  const pulled = await pullAll(member, 100);
  const client = new Client(kafka);
  const joining = client.beat();
  const settling = member.settle(pulled);
  await Promise.all([member.close(), joining, settling]);
  await eventually(async () => {
    await client.beat();
    return client.owned.length === 4;
  });
  const wanted = [{ name: 't', partitionIndexes: client.owned }];
  const { groups } = await kafka.ask(apis.offsetFetch, 9, { groups: [{ groupId: 'g', topics: wanted }] });
  const offsets = groups[0]?.topics[0]?.partitions.map(({ committedOffset }) => committedOffset) ?? [];
  assert.is(
    offsets.reduce((sum, offset) => sum + offset, 0),
    100,
    'nothing comes again',
  );
});

t('what an open transaction has read is read again by nobody: its outcome says where to go on', async () => {
  const { log, kafka } = await begin();
  const { clientTransactions: transactions } = log;
  const identity = await transactions.init('tx', { expected: null, timeoutMs: 60_000 });
  await transactions.addPartitions('tx', identity, new Map());
  const offset = { groupId: 'g', topic: 't', partition: 0, offset: 7, leaderEpoch: -1, metadata: '' };
  await transactions.addOffsets('tx', identity, [offset]);
  const member = await log.join('t', 'g');
  await eventually(() => member.partitions.length === 3);
  assert.equal(member.partitions, [1, 2, 3]);
  const late = { groupId: 'g', generationIdOrMemberEpoch: -1, memberId: '', groupInstanceId: null };
  assert.throws(() => kafka.groups.checkMember(late, [offset]), /illegalGeneration/);
  await transactions.end('tx', identity, (offsets) => kafka.groups.planOffsets(offsets));
  await eventually(() => member.partitions.length === 4);
  const pulled: Delivery[] = [];
  while (!pulled.some(({ partition }) => partition === 0)) pulled.push(...((await member.pull(1000)) ?? []));
  assert.is(pulled.find(({ partition }) => partition === 0)?.offset, 7);
});

t('clients of the classic protocol assign by themselves until a member of this process joins', async () => {
  const { log, kafka } = await begin();
  const protocols = [{ name: 'range', metadata: encodeSubscription({ topics: ['t'], owned: new Set() }) }];
  const terms = { sessionTimeoutMs: 10_000, rebalanceTimeoutMs: 60_000, protocolType: 'consumer', protocols };
  const join = (memberId: string) => kafka.ask(apis.joinGroup, 3, { groupId: 'g', memberId, ...terms });
  const joining = join('');
  await eventually(() => log.groupServices.coordinator.members('g')?.state === 'PreparingRebalance');
  const member = await log.join('t', 'g');
  const asked = await joining;
  assert.is(asked.errorCode, KafkaErrorCode.rebalanceInProgress);
  const { memberId, generationId, leader } = await join(asked.memberId);
  assert.is(leader, '', 'somebody else assigns');
  const who = { groupId: 'g', memberId, generationId };
  const shared = await kafka.ask(apis.syncGroup, 3, { ...who, assignments: [] });
  await eventually(async () => {
    const { errorCode } = await kafka.ask(apis.heartbeat, 3, who);
    return errorCode === KafkaErrorCode.rebalanceInProgress || readAssignment(shared.assignment).size === 2;
  });
  const again = await join(memberId);
  const { assignment } = await kafka.ask(apis.syncGroup, 3, {
    ...who,
    generationId: again.generationId,
    assignments: [],
  });
  const theirs = [...readAssignment(assignment)].map((name) => Number(name.slice(2)));
  await eventually(() => member.partitions.length === 2);
  assert.equal([...theirs, ...member.partitions].sort(), [0, 1, 2, 3]);
  await assert.rejects(log.seek('t', 'g', 'start'), /group g has Kafka clients: stop them first/);
  await member.close();
  assert.is((await kafka.ask(apis.heartbeat, 3, { ...who, generationId: again.generationId })).errorCode, 27);
});

t.run();
