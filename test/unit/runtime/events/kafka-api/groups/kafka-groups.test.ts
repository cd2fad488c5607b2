/** Kafka clients in groups, asked through the bytes of their versions: membership, offsets, tools. */

import { apis } from '../../../../../../core/events/kafka/apis.ts';
import { KafkaErrorCode } from '../../../../../../core/events/kafka/error-code.ts';
import {
  encodeAssignment,
  encodeSubscription,
  readAssignment,
} from '../../../../../../core/events/kafka/groups/consumer-protocol.ts';
import { propertiesOf } from '../../../../../../core/kit/properties.ts';
import { eventually } from '../../../../../support/eventually.ts';
import { GroupsWorld, idOf } from '../../../../../support/groups-world.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/events/kafka-api/groups');
const DAY_MS = 24 * 3600_000;
let world = new GroupsWorld();

t.before.each(() => {
  world = new GroupsWorld();
});
t.after.each(() => world.close());

const metadata = encodeSubscription({ topics: ['t'], owned: new Set() });

function joinRequest(groupId: string, memberId: string) {
  const protocols = [{ name: 'range', metadata }];
  return {
    groupId,
    sessionTimeoutMs: 10_000,
    rebalanceTimeoutMs: 60_000,
    memberId,
    protocolType: 'consumer',
    protocols,
  };
}

/** The only member of a group, which has all of `t`. */
async function joinAlone(groupId = 'g'): Promise<{ readonly memberId: string; readonly generation: number }> {
  const { memberId, errorCode } = await world.ask(apis.joinGroup, 9, joinRequest(groupId, ''));
  assert.is(errorCode, KafkaErrorCode.memberIdRequired);
  const joining = world.ask(apis.joinGroup, 9, joinRequest(groupId, memberId));
  await eventually(async () => {
    await world.clock.advance(1000);
    return world.coordinator.members(groupId)?.state === 'CompletingRebalance';
  });
  const { generationId, leader } = await joining;
  assert.is(leader, memberId);
  const assignments = [{ memberId, assignment: encodeAssignment(['t/0', 't/1', 't/2', 't/3']) }];
  const { assignment } = await world.ask(apis.syncGroup, 5, { groupId, generationId, memberId, assignments });
  assert.is(readAssignment(assignment).size, 4);
  return { memberId, generation: generationId };
}

interface Commit {
  readonly topic?: string;
  readonly partition?: number;
  readonly offset?: number;
  readonly metadata?: string;
  readonly memberId?: string;
  readonly generation?: number;
}

/** @returns the code for the offset */
async function commit(
  groupId: string,
  { topic = 't', partition = 0, offset = 5, ...more }: Commit = {},
): Promise<number | undefined> {
  const { memberId = '', generation = -1, metadata: committedMetadata = 'note' } = more;
  const place = { partitionIndex: partition, committedOffset: offset, committedLeaderEpoch: 3, committedMetadata };
  const answer = await world.ask(apis.offsetCommit, 8, {
    groupId,
    generationIdOrMemberEpoch: generation,
    memberId,
    topics: [{ name: topic, partitions: [place] }],
  });
  return answer.topics[0]?.partitions[0]?.errorCode;
}

async function fetched(groupId: string, requireStable = false) {
  const { groups } = await world.ask(apis.offsetFetch, 9, { requireStable, groups: [{ groupId, topics: null }] });
  return groups[0]?.topics.flatMap(({ name, partitions }) =>
    partitions.map(({ partitionIndex, committedOffset, errorCode }) => [
      name,
      partitionIndex,
      committedOffset,
      errorCode,
    ]),
  );
}

t('the coordinator is the same whichever broker is asked', async () => {
  const place = { nodeId: 1, host: 'here', port: 9092 };
  const { coordinators } = await world.ask(apis.findCoordinator, 4, { keyType: 0, coordinatorKeys: ['g'] });
  assert.equal(coordinators, [{ key: 'g', ...place, errorCode: 0, errorMessage: null }]);
  const older = await world.ask(apis.findCoordinator, 0, { key: 'g' });
  assert.equal([older.nodeId, older.host, older.port], [1, 'here', 9092]);
});

t('a client joins, commits, leaves; its offsets stay', async () => {
  const { memberId, generation } = await joinAlone();
  const beat = () => world.ask(apis.heartbeat, 4, { groupId: 'g', memberId, generationId: generation });
  assert.is((await beat()).errorCode, KafkaErrorCode.none);
  assert.is(await commit('g', { memberId, generation }), KafkaErrorCode.none);
  assert.is(await commit('g', { memberId, generation: generation + 1 }), KafkaErrorCode.illegalGeneration);
  assert.is(await commit('g'), KafkaErrorCode.unknownMemberId);
  const left = await world.ask(apis.leaveGroup, 5, { groupId: 'g', members: [{ memberId }] });
  assert.is(left.members[0]?.errorCode, KafkaErrorCode.none);
  assert.is((await beat()).errorCode, KafkaErrorCode.unknownMemberId);
  assert.is(await commit('g', { memberId, generation, offset: 9 }), KafkaErrorCode.unknownMemberId);
  assert.equal(await fetched('g'), [['t', 0, 5, 0]]);
});

t('generations go on counting when a group has lost its members, until it is deleted', async () => {
  const leave = async (memberId: string) => world.ask(apis.leaveGroup, 5, { groupId: 'g', members: [{ memberId }] });
  const first = await joinAlone();
  await commit('g', first);
  await leave(first.memberId);
  const second = await joinAlone();
  assert.equal([first.generation, second.generation], [1, 3], 'the empty group had one too');
  await leave(second.memberId);
  await world.ask(apis.deleteGroups, 2, { groupsNames: ['g'] });
  assert.is((await joinAlone()).generation, 1);
});

t("an offset is the event log's, with what the client says of it, and is given back as it came", async () => {
  assert.is(await commit('g'), KafkaErrorCode.none);
  const client = { leaderEpoch: 3, metadata: 'note', timeMs: world.clock.now() };
  assert.equal(world.znodes.json('/threadkeeper/groups/g/t/0'), { offset: 5, generation: 0, member: '', client });
  const topics = [{ name: 't', partitionIndexes: [0, 1] }];
  const { topics: answers } = await world.ask(apis.offsetFetch, 5, { groupId: 'g', topics });
  assert.equal(answers[0]?.partitions, [
    { partitionIndex: 0, committedOffset: 5, committedLeaderEpoch: 3, metadata: 'note', errorCode: 0 },
    { partitionIndex: 1, committedOffset: -1, committedLeaderEpoch: -1, metadata: '', errorCode: 0 },
  ]);
  assert.equal(await fetched('unknown'), []);
});

t('what cannot be committed is refused by itself', async () => {
  assert.is(await commit('g', { topic: 'unknown' }), KafkaErrorCode.unknownTopicOrPartition);
  assert.is(await commit('g', { partition: 4 }), KafkaErrorCode.unknownTopicOrPartition);
  assert.is(await commit('g', { metadata: 'x'.repeat(4097) }), KafkaErrorCode.offsetMetadataTooLarge);
  assert.equal(await fetched('g'), []);
});

t('requests that wait share one transaction', async () => {
  await Promise.all([0, 1, 2, 3].map((partition) => commit('g', { partition })));
  const before = world.znodes.commits;
  let isFirst = true;
  world.znodes.beforeCommit = async () => {
    if (!isFirst) return;
    isFirst = false;
    for (let turn = 0; turn < 20; turn += 1) await null;
  };
  const codes = await Promise.all(
    [0, 1, 2, 3, 0, 1].map((partition, at) => commit('g', { partition, offset: 10 + at })),
  );
  assert.equal(codes, [0, 0, 0, 0, 0, 0]);
  assert.ok(world.znodes.commits - before <= 2, `${world.znodes.commits - before} transactions`);
  assert.equal(await fetched('g'), [
    ['t', 0, 14, 0],
    ['t', 1, 15, 0],
    ['t', 2, 12, 0],
    ['t', 3, 13, 0],
  ]);
});

t('what somebody else has written, or settled ahead, is kept', async () => {
  await commit('g');
  const path = '/threadkeeper/groups/g/t/0';
  world.znodes.put(
    path,
    JSON.stringify({
      offset: 7,
      generation: 2,
      member: 'a',
      ahead: [
        [9, 12],
        [14, 15],
      ],
    }),
  );
  assert.is(await commit('g', { offset: 6 }), KafkaErrorCode.none);
  assert.equal((world.znodes.json(path) as { readonly ahead?: unknown }).ahead, undefined, 'an administrator decides');
  const { memberId, generation } = await joinAlone();
  world.znodes.put(
    path,
    JSON.stringify({
      offset: 7,
      generation: 2,
      member: 'a',
      ahead: [
        [9, 12],
        [14, 15],
      ],
    }),
  );
  assert.is(await commit('g', { offset: 10, memberId, generation }), KafkaErrorCode.none);
  assert.equal((world.znodes.json(path) as { readonly ahead?: unknown }).ahead, [
    [10, 12],
    [14, 15],
  ]);
});

t('offsets of an open transaction are unstable, and are set by the transaction that decides', async () => {
  await commit('g');
  world.pending.set('g', [{ topic: 't', partition: 0 }]);
  assert.equal(await fetched('g', true), [['t', 0, -1, KafkaErrorCode.unstableOffsetCommit]]);
  assert.equal(await fetched('g'), [['t', 0, 5, 0]]);
  const place = { groupId: 'g', leaderEpoch: -1, metadata: '' };
  const offsets = [
    { ...place, topic: 't', partition: 0, offset: 8 },
    { ...place, topic: 'u', partition: 1, offset: 9 },
  ];
  const late = await world.groups.planOffsets(offsets);
  await commit('g', { offset: 6 });
  assert.is(await world.znodes.commit(late.ops), 'conflict');
  const plan = await world.groups.planOffsets(offsets);
  assert.is(await world.znodes.commit(plan.ops), 'committed');
  plan.applied();
  assert.equal(await fetched('g'), [
    ['t', 0, 8, 0],
    ['u', 1, 9, 0],
  ]);
  assert.is(await commit('g', { offset: 11 }), KafkaErrorCode.none);
});

t('a client of the new protocol is assigned partitions by the ids of their topics', async () => {
  const join = { groupId: 'g', memberId: 'm', memberEpoch: 0, rebalanceTimeoutMs: 60_000, topicPartitions: [] };
  const first = await world.ask(apis.consumerGroupHeartbeat, 1, { ...join, subscribedTopicRegex: '[tu]' });
  assert.equal([first.errorCode, first.memberId, first.heartbeatIntervalMs], [0, 'm', 5000]);
  const partitions = first.assignment?.topicPartitions;
  assert.equal(partitions, [
    { topicId: idOf('t'), partitions: [0, 1, 2, 3] },
    { topicId: idOf('u'), partitions: [0, 1] },
  ]);
  const beat = { groupId: 'g', memberId: 'm', memberEpoch: first.memberEpoch };
  assert.is((await world.ask(apis.consumerGroupHeartbeat, 1, beat)).assignment, null);
  world.topics.set('u', 3);
  await world.clock.advance(5000);
  const grown = await world.ask(apis.consumerGroupHeartbeat, 1, beat);
  assert.equal(grown.assignment?.topicPartitions[1]?.partitions, [0, 1, 2]);
  const described = await world.ask(apis.consumerGroupDescribe, 1, {
    groupIds: ['g', 'x'],
    includeAuthorizedOperations: false,
  });
  assert.equal(
    described.groups.map(({ groupState, errorCode }) => [groupState, errorCode]),
    [
      ['Stable', 0],
      ['', 69],
    ],
  );
  assert.is(await commit('g', { memberId: 'm', generation: first.memberEpoch }), KafkaErrorCode.staleMemberEpoch);
  assert.is(await commit('g', { memberId: 'm', generation: grown.memberEpoch }), KafkaErrorCode.none);
  const bad = await world.ask(apis.consumerGroupHeartbeat, 1, { ...join, subscribedTopicRegex: '(' });
  assert.is(bad.errorCode, KafkaErrorCode.invalidRegularExpression);
  await world.clock.advance(45_000);
  const late = await world.ask(apis.consumerGroupHeartbeat, 1, { ...beat, memberEpoch: grown.memberEpoch });
  assert.is(late.errorCode, KafkaErrorCode.unknownMemberId);
});

t('tools see groups with members and without, and delete those without', async () => {
  await joinAlone('live');
  await commit('idle');
  await commit('a/b c');
  assert.equal((await world.ask(apis.listGroups, 3, {})).groups, [], 'only the coordinator lists them');
  world.broker = 1;
  const { groups } = await world.ask(apis.listGroups, 5, { statesFilter: [], typesFilter: [] });
  const listed = groups.map(({ groupId, groupState }) => `${groupId}: ${groupState}`).sort();
  assert.equal(listed, ['a/b c: Empty', 'idle: Empty', 'live: Stable']);
  const empty = await world.ask(apis.listGroups, 4, { statesFilter: ['stable'] });
  assert.equal(
    empty.groups.map(({ groupId }) => groupId),
    ['live'],
  );
  const described = await world.ask(apis.describeGroups, 5, { groups: ['live', 'idle', 'none'] });
  assert.equal(
    described.groups.map(({ groupState }) => groupState),
    ['Stable', 'Empty', 'Dead'],
  );
  assert.is(readAssignment(described.groups[0]?.members[0]?.memberAssignment ?? Buffer.alloc(0)).size, 4);
  const newer = await world.ask(apis.describeGroups, 6, { groups: ['live', 'none'] });
  assert.equal(
    newer.groups.map(({ errorCode }) => errorCode),
    [0, 69],
  );
  const deleted = await world.ask(apis.deleteGroups, 2, { groupsNames: ['live', 'idle', 'none'] });
  assert.equal(
    deleted.results.map(({ errorCode }) => errorCode),
    [68, 0, 69],
  );
  assert.equal(await fetched('idle'), []);
  assert.is(await commit('idle'), KafkaErrorCode.none);
});

t('offsets are deleted for topics that the group does not read', async () => {
  await commit('g');
  await commit('g', { topic: 'u' });
  await joinAlone();
  const topics = ['t', 'u', 'x'].map((name) => ({ name, partitions: [{ partitionIndex: 0 }] }));
  const { topics: answers } = await world.ask(apis.offsetDelete, 0, { groupId: 'g', topics });
  assert.equal(
    answers.map(({ partitions }) => partitions[0]?.errorCode),
    [86, 0, 3],
  );
  assert.equal(await fetched('g'), [['t', 0, 5, 0]]);
});

t('a client that has only been given its id does not keep offsets from being deleted', async () => {
  await commit('g');
  assert.is((await world.ask(apis.joinGroup, 9, joinRequest('g', ''))).errorCode, KafkaErrorCode.memberIdRequired);
  const topics = [{ name: 't', partitions: [{ partitionIndex: 0 }] }];
  assert.is((await world.ask(apis.offsetDelete, 0, { groupId: 'g', topics })).errorCode, KafkaErrorCode.none);
  assert.equal(await fetched('g'), []);
});

t('offsets of clients expire a week after the last member; those of this process never', async () => {
  await commit('clients');
  await commit('mixed');
  world.znodes.put('/threadkeeper/groups/mixed/t/1', JSON.stringify({ offset: 1, generation: 1, member: 'a' }));
  await commit('late');
  world.coordinator.actModern('late', (group) => group.joinProcess({ name: 'p', topic: 't', partitions: 4 }));
  await world.clock.advance(2 * DAY_MS);
  world.coordinator.actModern('late', (group) => {
    group.leaveProcess('p');
    group.applyProcessShare('t', group.processShare('t'));
  });
  await world.clock.advance(4 * DAY_MS);
  assert.equal(await fetched('clients'), [['t', 0, 5, 0]]);
  await world.clock.advance(DAY_MS + 3600_000);
  await eventually(async () => (await fetched('clients'))?.length === 0);
  assert.equal(await fetched('late'), [['t', 0, 5, 0]]);
  await world.clock.advance(2 * DAY_MS);
  await eventually(async () => (await fetched('late'))?.length === 0);
  assert.equal(await fetched('mixed'), [['t', 1, 1, 0]]);
  assert.equal(world.lines, []);
});

for (const isAtOnce of [false, true]) {
  t(
    `a client that disconnects ${isAtOnce ? 'right behind its request' : 'while it waits'} is forgotten after its session`,
    async () => {
      const { memberId } = await world.ask(apis.joinGroup, 9, joinRequest('g', ''));
      const connection = new AbortController();
      void world.ask(apis.joinGroup, 9, joinRequest('g', memberId), connection.signal);
      if (isAtOnce) connection.abort();
      await eventually(() => world.coordinator.members('g')?.state === 'PreparingRebalance');
      connection.abort();
      await world.clock.advance(10_000);
      assert.is(world.coordinator.members('g'), null);
    },
  );
}

t('a negative offset is given back to clients, and does not move members of this process', async () => {
  await commit('g', { offset: 7 });
  assert.is(await commit('g', { offset: -2 }), KafkaErrorCode.none);
  await restart();
  assert.equal(await fetched('g'), [['t', 0, -2, 0]]);
  assert.is(propertiesOf(world.znodes.json('/threadkeeper/groups/g/t/0')).offset, 7);
  await commit('g', { offset: 9 });
  assert.equal(await fetched('g'), [['t', 0, 9, 0]]);
});

async function restart(): Promise<void> {
  world.close();
  world = new GroupsWorld({ znodes: world.znodes });
  await world.groups.restore('keep');
}

t('a classic member keeps its generation and assignment across a restart, until its session ends', async () => {
  const { memberId, generation } = await joinAlone('a/b');
  await restart();
  const member = { groupId: 'a/b', memberId, generationId: generation };
  assert.is((await world.ask(apis.heartbeat, 4, member)).errorCode, KafkaErrorCode.none);
  assert.is(await commit('a/b', { memberId, generation }), KafkaErrorCode.none);
  const { assignment } = await world.ask(apis.syncGroup, 5, { ...member, assignments: [] });
  assert.is(readAssignment(assignment).size, 4);
  await world.clock.advance(10_000);
  assert.is((await world.ask(apis.heartbeat, 4, member)).errorCode, KafkaErrorCode.unknownMemberId);
});

t('a rebalance that a restart interrupts begins again', async () => {
  const { memberId, generation } = await joinAlone();
  void world.ask(apis.joinGroup, 3, joinRequest('g', ''));
  await eventually(() => propertiesOf(world.znodes.json('/threadkeeper/group-members/g')).isStable === false);
  await restart();
  const { errorCode } = await world.ask(apis.heartbeat, 4, { groupId: 'g', memberId, generationId: generation });
  assert.is(errorCode, KafkaErrorCode.rebalanceInProgress);
  assert.is((await world.ask(apis.joinGroup, 9, joinRequest('g', memberId))).generationId, generation + 1);
});

const FIRST_BEAT = { groupId: 'g', memberId: 'm', memberEpoch: 0, rebalanceTimeoutMs: 60_000, topicPartitions: [] };

t('a member of the new protocol keeps its epoch, partitions and pattern across a restart', async () => {
  const { memberEpoch } = await world.ask(apis.consumerGroupHeartbeat, 1, {
    ...FIRST_BEAT,
    subscribedTopicRegex: '[tu]',
  });
  await restart();
  const beat = await world.ask(apis.consumerGroupHeartbeat, 1, { groupId: 'g', memberId: 'm', memberEpoch });
  assert.equal([beat.errorCode, beat.memberEpoch, beat.assignment], [0, memberEpoch, null]);
  const other = await world.ask(apis.consumerGroupHeartbeat, 1, {
    ...FIRST_BEAT,
    memberId: 'n',
    subscribedTopicNames: ['t'],
  });
  assert.equal(other.assignment?.topicPartitions, [], 'the first member has not revoked anything yet');
});

t('a first heartbeat that is incomplete makes the client join again; an invalid one is logged', async () => {
  const partial = await world.ask(apis.consumerGroupHeartbeat, 1, { groupId: 'g', memberId: 'm', memberEpoch: 0 });
  assert.is(partial.errorCode, KafkaErrorCode.unknownMemberId);
  const invalid = await world.ask(apis.consumerGroupHeartbeat, 1, { ...FIRST_BEAT, memberId: '' });
  assert.is(invalid.errorCode, KafkaErrorCode.invalidRequest);
  assert.match(world.lines.join(), /group "g" is refused: the member needs an id/);
});

t('a group without members or offsets exists with its type, also after a restart, until it is deleted', async () => {
  await world.ask(apis.consumerGroupHeartbeat, 1, { ...FIRST_BEAT, subscribedTopicNames: ['t'] });
  await world.ask(apis.consumerGroupHeartbeat, 1, { groupId: 'g', memberId: 'm', memberEpoch: -1 });
  await restart();
  world.broker = 1;
  const listed = async () => (await world.ask(apis.listGroups, 5, { statesFilter: [], typesFilter: [] })).groups;
  assert.equal(await listed(), [
    { groupId: 'g', protocolType: 'consumer', groupState: 'Empty', groupType: 'consumer' },
  ]);
  const { groups } = await world.ask(apis.consumerGroupDescribe, 1, {
    groupIds: ['g'],
    includeAuthorizedOperations: false,
  });
  assert.equal([groups[0]?.errorCode, groups[0]?.groupState], [0, 'Empty']);
  assert.is((await world.ask(apis.deleteGroups, 2, { groupsNames: ['g'] })).results[0]?.errorCode, 0);
  await restart();
  world.broker = 1;
  assert.equal(await listed(), []);
});

t('saved members that do not parse cost only a warning', async () => {
  await joinAlone();
  world.znodes.put('/threadkeeper/group-members/g', '{"type":"classic","members":[7]}');
  await restart();
  assert.match(world.lines.join(), /members of group g must join again/);
  await joinAlone();
});

t(
  'large subscriptions and assignments share a budget: beyond it they are refused, and ordinary members join',
  async () => {
    world.coordinator.initialDelayMs = 0;
    const large = Buffer.alloc(10 << 20);
    const protocols = [{ name: 'range', metadata: large }];
    const join = (groupId: string) => world.ask(apis.joinGroup, 3, { ...joinRequest(groupId, ''), protocols });
    const { memberId, generationId } = await join('a');
    const assign = async (assignment: Buffer) => {
      const request = { groupId: 'a', generationId, memberId, assignments: [{ memberId, assignment }] };
      return (await world.ask(apis.syncGroup, 3, request)).errorCode;
    };
    assert.is(await assign(Buffer.alloc(30 << 20)), KafkaErrorCode.groupMaxSizeReached);
    assert.equal([await assign(large), (await join('b')).errorCode], [0, 0]);
    assert.is((await join('c')).errorCode, KafkaErrorCode.groupMaxSizeReached);
    assert.is((await world.ask(apis.joinGroup, 3, joinRequest('ordinary', ''))).errorCode, 0);
    await world.ask(apis.leaveGroup, 1, { groupId: 'a', memberId });
    assert.is((await join('c')).errorCode, 0);
  },
);

t('all groups together have a limited number of members, and room again once sessions expire', async () => {
  const join = async (groupId: string) => (await world.ask(apis.joinGroup, 9, joinRequest(groupId, ''))).errorCode;
  for (let member = 0; member < 16_384; member++)
    assert.is(await join(`g${member % 256}`), KafkaErrorCode.memberIdRequired);
  assert.is(await join('late'), KafkaErrorCode.groupMaxSizeReached);
  await world.clock.advance(11_000);
  assert.equal(world.coordinator.held, { members: 0, excessBytes: 0 });
});

t(
  'long metadata of offsets has a budget, which deleting a group frees, and short metadata is always stored',
  async () => {
    const metadata = 'x'.repeat(4096);
    const fill = (group: number) =>
      Promise.all([0, 1, 2, 3].map((partition) => commit(`g${group}`, { partition, metadata })));
    for (let group = 0; group < 512; group++) assert.equal(await fill(group), [0, 0, 0, 0]);
    assert.is(await commit('late', { metadata }), KafkaErrorCode.offsetMetadataTooLarge);
    assert.equal([await commit('late'), await commit('g1', { metadata })], [0, 0]);
    await world.ask(apis.deleteGroups, 2, { groupsNames: ['g0'] });
    assert.is(await commit('late', { metadata }), 0);
  },
);

t.run();
