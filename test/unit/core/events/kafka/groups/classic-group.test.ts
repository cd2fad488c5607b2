/** What clients of the classic protocol are answered, case by case, as Apache Kafka answers it. */
import { KafkaError, KafkaErrorCode } from '../../../../../../core/events/kafka/error-code.ts';
import { ClassicGroup } from '../../../../../../core/events/kafka/groups/classic-group.ts';
import type { GroupAnswer, JoinRequest } from '../../../../../../core/events/kafka/groups/group-members.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('core/events/kafka/groups/classic-group');
const SESSION_MS = 10_000;
const REBALANCE_MS = 60_000;

type Joining = Partial<JoinRequest> & { readonly version?: number; readonly likes?: readonly string[] };

/** A group in virtual time, whose requests are numbered in their order. */
class Talk {
  readonly group: ClassicGroup;
  nowMs = 0;
  #calls = 0;
  readonly #answers = new Map<number, GroupAnswer['response']>();

  constructor(initialDelayMs = 0) {
    this.group = new ClassicGroup({ initialDelayMs, generation: 0 });
  }

  join(memberId: string, { version = 9, likes = ['range'], ...more }: Joining = {}): number {
    const protocols = likes.map((name) => ({ name, metadata: Buffer.from(`${name} of ${memberId}`) }));
    const request = {
      groupId: 'g',
      sessionTimeoutMs: SESSION_MS,
      rebalanceTimeoutMs: REBALANCE_MS,
      memberId,
      groupInstanceId: null,
      protocolType: 'consumer',
      protocols,
      reason: null,
      ...more,
    };
    return this.#ask((call) => {
      const caller = { version, clientId: 'c', clientHost: 'here', unique: String(call) };
      this.group.join(call, request, caller, this.nowMs);
    });
  }

  /** As version 3 does: the client learns its id with the first answer. */
  joinAtOnce(likes?: readonly string[]): number {
    return this.join('', { version: 3, ...(likes === undefined ? {} : { likes }) });
  }

  sync(memberId: string, generationId: number, assigned: Readonly<Record<string, string>> = {}): number {
    const assignments = Object.entries(assigned).map(([id, text]) => ({ memberId: id, assignment: Buffer.from(text) }));
    const common = { groupId: 'g', groupInstanceId: null, protocolType: null, protocolName: null };
    return this.#ask((call) => this.group.sync(call, { ...common, memberId, generationId, assignments }, this.nowMs));
  }

  heartbeat(memberId: string, generationId: number, groupInstanceId: string | null = null): number {
    return codeOf(() => this.group.heartbeat({ groupId: 'g', memberId, generationId, groupInstanceId }, this.nowMs));
  }

  wait(ms: number): void {
    const untilMs = this.nowMs + ms;
    while (this.group.deadlineMs <= untilMs) {
      this.nowMs = Math.max(this.nowMs, this.group.deadlineMs);
      this.group.expire(this.nowMs);
    }
    this.nowMs = untilMs;
  }

  /** Undefined while it waits. */
  answer(call: number): Partial<GroupAnswer['response']> | undefined {
    for (const { call: answered, response } of this.group.takeAnswers()) {
      assert.ok(!this.#answers.has(answered), `request ${answered} has two answers`);
      this.#answers.set(answered, response);
    }
    return this.#answers.get(call);
  }

  /** Two members, the first of which leads, in a stable group. @returns their ids */
  pair(): readonly [string, string] {
    const first = this.joinAtOnce();
    const second = this.joinAtOnce();
    this.wait(0);
    const one = `c-${first}`;
    const other = `c-${second}`;
    this.join(one);
    const generation = this.group.generation;
    this.sync(one, generation, { [one]: 'left', [other]: 'right' });
    this.sync(other, generation);
    assert.is(this.group.state, 'Stable');
    return [one, other];
  }

  #ask(act: (call: number) => void): number {
    this.#calls += 1;
    const call = this.#calls;
    const errorCode = codeOf(() => act(call));
    if (errorCode !== KafkaErrorCode.none) this.#answers.set(call, { errorCode });
    return call;
  }
}

function codeOf(act: () => unknown): number {
  try {
    act();
    return KafkaErrorCode.none;
  } catch (error) {
    if (error instanceof KafkaError) return error.errorCode;
    throw error;
  }
}

function textOf(answer: Partial<GroupAnswer['response']> | undefined): string | null {
  return answer !== undefined && 'assignment' in answer ? Buffer.from(answer.assignment ?? []).toString() : null;
}

t('a client without an id is given one, and joins with it', () => {
  const talk = new Talk();
  const first = talk.answer(talk.join(''));
  assert.equal(first, { errorCode: 79, memberId: 'c-1', protocolName: '', leader: '', members: [] });
  const second = talk.answer(talk.join('c-1'));
  assert.ok(second !== undefined && 'leader' in second);
  assert.equal([second.leader, second.memberId, second.generationId], ['c-1', 'c-1', 1]);
  assert.equal(second.members, [{ memberId: 'c-1', groupInstanceId: null, metadata: Buffer.from('range of c-1') }]);
  assert.is(talk.answer(talk.join('unknown'))?.errorCode, KafkaErrorCode.unknownMemberId);
});

t(
  'a group that was empty waits for more members, longer while they come, and never above the rebalance timeout',
  () => {
    const talk = new Talk(3000);
    const first = talk.joinAtOnce();
    talk.wait(2999);
    const second = talk.joinAtOnce();
    assert.is(talk.answer(first), undefined);
    talk.wait(1);
    assert.is(talk.answer(first), undefined);
    talk.wait(3000);
    assert.ok(talk.answer(first) !== undefined && talk.answer(second) !== undefined);

    const crowded = new Talk(3000);
    const patient = crowded.joinAtOnce();
    for (let at = 0; at < REBALANCE_MS; at += 1000) {
      assert.is(crowded.answer(patient), undefined);
      crowded.joinAtOnce();
      crowded.wait(1000);
    }
    assert.ok(crowded.answer(patient) !== undefined);
  },
);

t('the leader assigns, and everybody gets its share; who has none gets no bytes', () => {
  const talk = new Talk();
  const [one, other] = talk.pair();
  const { generation } = talk.group;
  assert.is(textOf(talk.answer(talk.sync(one, generation))), 'left');
  assert.is(textOf(talk.answer(talk.sync(other, generation))), 'right');
  assert.is(talk.answer(talk.sync(other, generation - 1))?.errorCode, KafkaErrorCode.illegalGeneration);
  talk.joinAtOnce();
  assert.is(talk.answer(talk.sync(other, generation))?.errorCode, KafkaErrorCode.rebalanceInProgress);
  assert.is(talk.heartbeat(other, generation), KafkaErrorCode.rebalanceInProgress);
  talk.join(one);
  const third = talk.answer(talk.join(other));
  assert.ok(third !== undefined && 'leader' in third);
  talk.sync(one, talk.group.generation, { [one]: 'all' });
  assert.is(textOf(talk.answer(talk.sync(other, talk.group.generation))), '');
});

t('the protocol is one that all members know, and most of them like best', () => {
  const talk = new Talk(3000);
  const likes = [
    ['a', 'c', 'b'],
    ['c', 'b'],
    ['b', 'c'],
    ['c', 'a', 'b'],
  ];
  const calls = likes.map((one) => talk.joinAtOnce(one));
  assert.is(talk.answer(talk.joinAtOnce(['a']))?.errorCode, KafkaErrorCode.inconsistentGroupProtocol);
  const connect = talk.join('', { protocolType: 'connect', likes: ['b'] });
  assert.is(talk.answer(connect)?.errorCode, KafkaErrorCode.inconsistentGroupProtocol);
  talk.wait(6000);
  const answer = talk.answer(calls[0] ?? 0);
  assert.ok(answer !== undefined && 'protocolName' in answer);
  assert.is(answer.protocolName, 'c');
});

t('who does not join again in time loses its place, and who waits for it is answered then', () => {
  const talk = new Talk();
  const [one, other] = talk.pair();
  const waiting = talk.joinAtOnce();
  for (let at = 0; at < REBALANCE_MS; at += 5000) {
    assert.is(talk.heartbeat(one, talk.group.generation), KafkaErrorCode.rebalanceInProgress);
    assert.is(talk.heartbeat(other, talk.group.generation), KafkaErrorCode.rebalanceInProgress);
    assert.is(talk.answer(waiting), undefined);
    talk.wait(5000);
  }
  assert.ok(talk.answer(waiting) !== undefined);
  assert.is(talk.heartbeat(one, talk.group.generation), KafkaErrorCode.unknownMemberId);
});

t('a member with a rebalance timeout of 0 has its session timeout to assign', () => {
  const talk = new Talk();
  talk.join('', { version: 3, rebalanceTimeoutMs: 0 });
  talk.wait(SESSION_MS - 1);
  assert.is(talk.answer(talk.sync('c-1', 1))?.errorCode, KafkaErrorCode.none);
});

t('a leader that never assigns is removed, and the others are asked to join again', () => {
  const talk = new Talk();
  const [one, other] = talk.pair();
  talk.join(one);
  talk.join(other);
  const { generation } = talk.group;
  const sync = talk.sync(other, generation);
  for (let at = 0; at < REBALANCE_MS; at += 5000) {
    assert.is(talk.answer(sync), undefined);
    assert.is(talk.heartbeat(one, generation), KafkaErrorCode.none);
    talk.wait(5000);
  }
  assert.is(talk.answer(sync)?.errorCode, KafkaErrorCode.rebalanceInProgress);
  assert.is(talk.heartbeat(one, generation), KafkaErrorCode.unknownMemberId);
});

t('the last one that leaves or falls silent leaves an empty group', () => {
  const talk = new Talk();
  const [one, other] = talk.pair();
  assert.equal(
    talk.group.leave(
      [
        { memberId: one, groupInstanceId: null },
        { memberId: 'x', groupInstanceId: null },
      ],
      0,
    ),
    [0, 25],
  );
  talk.wait(SESSION_MS);
  assert.is(talk.group.state, 'Empty');
  assert.is(talk.heartbeat(other, talk.group.generation), KafkaErrorCode.unknownMemberId);
});

t('a static member that starts again keeps its share without a rebalance, and fences its former self', () => {
  const talk = new Talk();
  const groupInstanceId = 'i';
  talk.join('', { groupInstanceId });
  talk.sync('i-1', 1, { 'i-1': 'mine' });
  const back = talk.answer(talk.join('', { groupInstanceId }));
  assert.ok(back !== undefined && 'leader' in back);
  assert.equal([back.memberId, back.generationId, back.skipAssignment, back.leader], ['i-3', 1, true, 'i-3']);
  assert.is(textOf(talk.answer(talk.sync('i-3', 1))), 'mine');
  assert.is(talk.heartbeat('i-1', 1, groupInstanceId), KafkaErrorCode.fencedInstanceId);
  // An older client would reassign if it knew that it leads.
  const older = talk.answer(talk.join('', { groupInstanceId, version: 5 }));
  assert.ok(older !== undefined && 'leader' in older);
  assert.equal([older.memberId, older.leader, older.members], ['i-5', 'i-3', []]);
  assert.equal(talk.group.leave([{ memberId: '', groupInstanceId }], talk.nowMs), [KafkaErrorCode.none]);
  assert.is(talk.group.state, 'Empty');
});

t('a static member that is away keeps its place over a rebalance, until its session ends', () => {
  const talk = new Talk();
  talk.join('', { groupInstanceId: 'i' });
  talk.sync('i-1', 1, { 'i-1': 'mine' });
  const other = talk.joinAtOnce();
  talk.wait(SESSION_MS - 1);
  assert.is(talk.answer(other), undefined);
  talk.wait(1);
  assert.ok(talk.answer(other) !== undefined);
});

t('offsets are committed by members of this generation, and by anybody while there are none', () => {
  const talk = new Talk();
  const nobody = { generation: -1, memberId: '', instanceId: null, isTransactional: false };
  const commit = (committer: typeof nobody): number => codeOf(() => talk.group.checkCommit(committer, talk.nowMs));
  assert.is(commit(nobody), KafkaErrorCode.none);
  const [one] = talk.pair();
  const { generation } = talk.group;
  assert.is(commit(nobody), KafkaErrorCode.unknownMemberId);
  assert.is(commit({ ...nobody, isTransactional: true }), KafkaErrorCode.none);
  assert.is(commit({ ...nobody, memberId: one, generation }), KafkaErrorCode.none);
  assert.is(commit({ ...nobody, memberId: one, generation: generation - 1 }), KafkaErrorCode.illegalGeneration);
  talk.join(one);
  assert.is(commit({ ...nobody, memberId: one, generation }), KafkaErrorCode.none, 'what was read before is committed');
});

t('a client that disconnects while it waits holds the others up no longer than its session', () => {
  const talk = new Talk();
  const [one, other] = talk.pair();
  const lost = talk.joinAtOnce();
  talk.group.onDisconnect(lost, talk.nowMs);
  const waiting = [talk.join(one), talk.join(other)];
  talk.wait(SESSION_MS - 1);
  assert.is(talk.answer(waiting[0] ?? 0), undefined);
  talk.wait(1);
  assert.ok(waiting.every((call) => talk.answer(call) !== undefined));
});

t.run();
