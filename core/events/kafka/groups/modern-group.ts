/**
 * A consumer group whose partitions we assign. Its members:
 *
 *     consumer  a client of the new protocol (KIP-848): ConsumerGroupHeartbeat
 *     classic   a client of the classic one: it follows a leader that it never sees, and a heartbeat tells it to join again
 *     process   a pipeline or program of this process: these pass partitions on among themselves, and count as one holder here
 *
 * Each change of members, subscriptions or topics makes a new target and a new epoch. Every member then moves to it at its own pace:
 *
 *     revokes what others are to get ──▶ its epoch rises ──▶ gets what others have revoked
 *
 * So a partition has one holder at most. A member that does not revoke its partitions in time is removed.
 *
 * Source: Apache Kafka's ConsumerGroup, CurrentAssignmentBuilder; for classic members its online migration.
 */

import type { RequestOf } from '../api.ts';
import { errorCodeOf, KafkaError, KafkaErrorCode } from '../error-code.ts';
import type { consumerGroupHeartbeat } from '../messages/groups.ts';
import { ASSIGNORS, type AssignorName, type GroupAssignment } from './assignors.ts';
import type { ClassicGroup } from './classic-group.ts';
import {
  CONSUMER_PROTOCOL,
  encodeAssignment,
  encodeSubscription,
  readAssignment,
  readSubscription,
} from './consumer-protocol.ts';
import {
  type Caller,
  type ClassicDescription,
  type Committer,
  countTopics,
  type GroupAnswer,
  type HeartbeatRequest,
  type JoinRequest,
  type LeavingMember,
  MEMBERS_MAX,
  type MemberGroup,
  type SyncRequest,
} from './group-members.ts';
import { excessOf } from './member-bytes.ts';
import { type SavedModernGroup, savedMember } from './saved-group.ts';
import { splitPartition, type TopicPartition, topicPartition } from './topic-partition.ts';

/** For members that don't specify a timeout. */
const SESSION_TIMEOUT_MS = 45_000;
/** The epoch that a static member leaves with if it will be back. */
const AWAY = -2;
/** Holds what members of this process have. No member has this id. */
const PROCESS = '';

interface Identity {
  readonly id: string;
  readonly kind: 'consumer' | 'classic' | 'process';
  readonly instanceId: string | null;
  readonly caller: Omit<Caller, 'unique'>;
}

interface ModernMember extends Identity {
  epoch: number;
  /** This epoch is still accepted, because the response with the newer epoch may have been lost. */
  previousEpoch: number;
  rackId: string | null;
  topics: readonly string[];
  pattern: string | null;
  matches: TopicPattern | null;
  assignor: AssignorName | null;
  sessionTimeoutMs: number;
  rebalanceTimeoutMs: number;
  /** A classic member's preferred protocol. */
  protocol: string;
  /** The partitions that it owns and can keep. */
  readonly assigned: Set<TopicPartition>;
  /** The partitions that it still has to revoke. */
  readonly revoking: Set<TopicPartition>;
  aliveUntilMs: number;
  /** The member's deadline to revoke partitions, join again, or sync. */
  actByMs: number;
}

/** Whether a subscription by regular expression includes a topic. */
export type TopicPattern = (topic: string) => boolean;

/** ConsumerGroupHeartbeat, with names in place of topic ids. */
export interface ConsumerHeartbeat
  extends Omit<RequestOf<typeof consumerGroupHeartbeat>, 'groupId' | 'topicPartitions'> {
  /** The partitions that it owns, or null if unchanged. */
  readonly owned: ReadonlySet<TopicPartition> | null;
  /** `subscribedTopicRegex`, compiled; missing if that is null or empty. */
  readonly matches?: TopicPattern;
}

interface ConsumerAnswer {
  readonly memberId: string;
  readonly memberEpoch: number;
  /** All partitions that it may own, or null if unchanged. */
  readonly assigned: ReadonlySet<TopicPartition> | null;
}

/** A member of this process, which reads one topic. */
interface ProcessMember {
  /** This name is unique among all members. */
  readonly name: string;
  readonly topic: string;
  /** The topic's partition count. */
  readonly partitions: number;
}

/** The number of partitions of every topic. */
export type TopicSizes = ReadonlyMap<string, number>;

export class ModernGroup implements MemberGroup {
  readonly type = 'consumer';
  readonly protocolType = CONSUMER_PROTOCOL;
  readonly #members = new Map<string, ModernMember>();
  /** Maps each static member's instance id to its member id. */
  readonly #statics = new Map<string, string>();
  /** The member that has a partition, or has not given it up yet. */
  readonly #holders = new Map<TopicPartition, string>();
  #answers: GroupAnswer[] = [];
  #topics: TopicSizes;
  #epoch: number;
  #assignor: AssignorName = 'uniform';
  #target: GroupAssignment = new Map();
  #targets: ReadonlyMap<string, readonly TopicPartition[]> = new Map();
  #revision = 0;
  #processRevision = 0;
  /** How many partitions members of this process have. */
  #processHolds = 0;

  constructor({ topics, generation }: { readonly topics: TopicSizes; readonly generation: number }) {
    this.#topics = topics;
    this.#epoch = generation;
  }

  /**
   * Takes over the members of a classic group. Each keeps its partitions until it joins again.
   * @throws KafkaError if they are not consumers
   */
  static from(group: ClassicGroup, topics: TopicSizes, nowMs: number): ModernGroup {
    const modern = new ModernGroup({ topics, generation: group.generation });
    const isConsumers = group.size === 0 || group.protocolType === CONSUMER_PROTOCOL;
    for (const member of group.members) {
      const { instanceId, caller, sessionTimeoutMs, rebalanceTimeoutMs } = member;
      const subscription = isConsumers ? subscriptionIn(member) : null;
      if (subscription === null) {
        throw new KafkaError(KafkaErrorCode.inconsistentGroupProtocol, 'the group has members that are not consumers');
      }
      const place = modern.#put({ id: member.id, kind: 'classic', instanceId, caller });
      Object.assign(place, { epoch: group.generation, sessionTimeoutMs, rebalanceTimeoutMs, ...subscription.terms });
      place.aliveUntilMs = nowMs + sessionTimeoutMs;
      for (const partition of [...readAssignment(member.assignment), ...subscription.owned])
        if (!modern.#holders.has(partition)) modern.#hold(place, partition);
    }
    modern.#retarget();
    return modern;
  }

  /** @param compile  compiles a subscription's pattern */
  static restore(
    saved: SavedModernGroup,
    { topics, compile }: { readonly topics: TopicSizes; readonly compile: (pattern: string) => TopicPattern | null },
    nowMs: number,
  ): ModernGroup {
    const group = new ModernGroup({ topics, generation: saved.generation });
    for (const { version, clientId, clientHost, assigned, revoking, ...kept } of saved.members) {
      const member = Object.assign(group.#put({ ...kept, caller: { version, clientId, clientHost } }), kept);
      member.matches = kept.pattern ? compile(kept.pattern) : null;
      member.aliveUntilMs = nowMs + member.sessionTimeoutMs;
      for (const partition of assigned) group.#hold(member, partition);
      for (const partition of revoking) {
        group.#holders.set(partition, member.id);
        member.revoking.add(partition);
      }
    }
    const held = new Map(group.#holders);
    group.#target = held;
    group.#retarget();
    const isSame = held.size === group.#target.size && [...held].every(([name, id]) => group.#target.get(name) === id);
    // Members that have nothing to change keep their epoch.
    if (isSame && saved.members.every(({ revoking }) => revoking.length === 0)) group.#epoch = saved.generation;
    return group;
  }

  save(): SavedModernGroup {
    const members = [...this.#members.values()].flatMap((member) => {
      const { kind, epoch, previousEpoch, rackId, topics, pattern, assignor, protocol } = member;
      if (kind === 'process') return [];
      const terms = { kind, epoch, previousEpoch, rackId, topics, pattern, assignor, protocol };
      return [{ ...savedMember(member), ...terms, assigned: [...member.assigned], revoking: [...member.revoking] }];
    });
    return { type: this.type, generation: this.#epoch, protocolType: this.protocolType, members };
  }

  get revision(): number {
    return this.#revision;
  }

  get state(): 'Empty' | 'Stable' | 'Reconciling' {
    if (this.#members.size === 0) return 'Empty';
    for (const member of this.#members.values())
      if (member.kind !== 'process' && (member.epoch !== this.#epoch || this.#isShort(member))) return 'Reconciling';
    return 'Stable';
  }

  /** Includes partitions that this process has not revoked yet. */
  get size(): number {
    return this.#members.size + Math.min(1, this.#processHolds);
  }

  get excessBytes(): number {
    let bytes = 0;
    for (const { id, instanceId, caller, rackId, pattern, protocol, topics } of this.#members.values())
      bytes += excessOf([id, instanceId, caller.clientId, rackId, pattern, protocol, ...topics]);
    return bytes;
  }

  /** The epoch of the group. */
  get generation(): number {
    return this.#epoch;
  }

  get assignor(): AssignorName {
    return this.#assignor;
  }

  get members(): Iterable<Readonly<ModernMember>> {
    return this.#members.values();
  }

  get deadlineMs(): number {
    let first = Infinity;
    for (const { aliveUntilMs, actByMs } of this.#members.values()) first = Math.min(first, aliveUntilMs, actByMs);
    return first;
  }

  /** Changes whenever `processShare` may have changed. */
  get processRevision(): number {
    return this.#processRevision;
  }

  takeAnswers(): readonly GroupAnswer[] {
    const answers = this.#answers;
    if (answers.length > 0) this.#answers = [];
    return answers;
  }

  /** The partitions that the member owns and can keep. */
  assignedTo(memberId: string): readonly TopicPartition[] {
    const member = this.#members.get(memberId);
    if (member?.kind !== 'process') return [...(member?.assigned ?? [])];
    return this.targetOf(memberId).filter((partition) => this.#holders.get(partition) === PROCESS);
  }

  /** The target assignment of the member. */
  targetOf(memberId: string): readonly TopicPartition[] {
    return this.#targets.get(memberId) ?? [];
  }

  /** Call it when topics are created, deleted or extended. */
  setTopics(all: TopicSizes): void {
    const before = this.#topics;
    const topics = new Map(all);
    // Members of this process know their topic better than a list that may have been made before it.
    for (const { kind, topics: named } of this.#members.values())
      for (const topic of kind === 'process' ? named : []) topics.set(topic, before.get(topic) ?? 0);
    this.#topics = topics;
    const isOther = (topic: string): boolean => before.get(topic) !== topics.get(topic);
    const isRead = [...this.#members.values()].some((member) =>
      [...new Set([...this.#topicsOf(member, before), ...this.#topicsOf(member, topics)])].some(isOther),
    );
    if (isRead) this.#retarget();
  }

  // Members of this process.

  joinProcess({ name, topic, partitions }: ProcessMember): void {
    const caller = { version: 0, clientId: name, clientHost: 'this process' };
    this.#put({ id: name, kind: 'process', instanceId: null, caller }).topics = [topic];
    if (this.#topics.get(topic) !== partitions) this.#topics = new Map(this.#topics).set(topic, partitions);
    this.#retarget();
  }

  /** A topic that members of this process read has more partitions. */
  growTopic(topic: string, partitions: number): void {
    this.#topics = new Map(this.#topics).set(topic, partitions);
    this.#retarget();
  }

  leaveProcess(name: string): void {
    if (this.#members.delete(name)) this.#retarget();
  }

  /**
   * This process's share of the topic: the member for each partition, or an empty name for a partition that it must
   * revoke.
   */
  processShare(topic: string): ReadonlyMap<number, string> {
    const share = new Map<number, string>();
    for (const [name, holder] of this.#holders) {
      if (holder !== PROCESS) continue;
      const held = splitPartition(name);
      if (held.topic === topic)
        share.set(held.partition, this.#isForProcess(name) ? (this.#target.get(name) ?? '') : '');
    }
    return share;
  }

  /** Confirms that this process has applied `processShare`, so others can take the partitions that it revoked. */
  applyProcessShare(topic: string, share: ReadonlyMap<number, string>): void {
    for (const [partition, member] of share) {
      const name = topicPartition(topic, partition);
      if (member !== '' || this.#holders.get(name) !== PROCESS) continue;
      this.#holders.delete(name);
      this.#processHolds -= 1;
      // It may be wanted back meanwhile.
      this.#claimForProcess(name);
    }
  }

  isReserved(topic: string, partition: number): boolean {
    return this.#holders.get(topicPartition(topic, partition)) === PROCESS;
  }

  // Clients of the new protocol.

  /** @throws KafkaError */
  consumerHeartbeat(request: ConsumerHeartbeat, caller: Caller, nowMs: number): ConsumerAnswer {
    const { memberId, memberEpoch, instanceId, rebalanceTimeoutMs, owned } = request;
    if (memberEpoch < 0) {
      this.#leaveAs(request);
      return { memberId, memberEpoch, assigned: null };
    }
    const subscription = subscriptionOf(request);
    const identity = { id: memberId || caller.unique, kind: 'consumer', instanceId, caller } as const;
    const member = memberEpoch === 0 ? this.#enter(identity, false) : this.#current(request);
    const isOther = isChange(member, subscription);
    Object.assign(member, subscription);
    member.rackId = request.rackId ?? member.rackId;
    member.aliveUntilMs = nowMs + member.sessionTimeoutMs;
    if (rebalanceTimeoutMs >= 0) member.rebalanceTimeoutMs = rebalanceTimeoutMs;
    if (isOther || !this.#targets.has(member.id)) this.#retarget();
    const isMoved = this.#reconcile(member, owned, nowMs);
    const isFull = rebalanceTimeoutMs >= 0 && 'topics' in subscription && owned !== null;
    const assigned = memberEpoch === 0 || isFull || isMoved ? new Set(member.assigned) : null;
    return { memberId: member.id, memberEpoch: member.epoch, assigned };
  }

  // Clients of the classic protocol.

  join(call: number, request: JoinRequest, caller: Caller, nowMs: number): void {
    const { memberId, groupInstanceId: instanceId } = request;
    const subscription = request.protocolType === CONSUMER_PROTOCOL ? subscriptionIn(request) : null;
    if (subscription === null) throw new KafkaError(KafkaErrorCode.inconsistentGroupProtocol);
    const id = memberId || `${instanceId ?? caller.clientId}-${caller.unique}`;
    const answer = { memberId: id, protocolName: subscription.terms.protocol, leader: '', members: [] };
    if (memberId === '' && instanceId === null && caller.version >= 4) {
      const errorCode = KafkaErrorCode.memberIdRequired;
      this.#answers.push({ type: 'join', call, response: { errorCode, ...answer } });
      return;
    }
    const member = this.#enter({ id, kind: 'classic', instanceId, caller }, memberId !== '');
    const { sessionTimeoutMs, rebalanceTimeoutMs } = request;
    const isOther = !isSame(member.topics, subscription.terms.topics);
    Object.assign(member, subscription.terms, { sessionTimeoutMs });
    member.rebalanceTimeoutMs = rebalanceTimeoutMs <= 0 ? sessionTimeoutMs : rebalanceTimeoutMs;
    if (isOther || !this.#targets.has(member.id)) this.#retarget();
    this.#reconcile(member, subscription.owned, nowMs);
    member.aliveUntilMs = nowMs + sessionTimeoutMs;
    member.actByMs = nowMs + member.rebalanceTimeoutMs;
    const response = { generationId: member.epoch, protocolType: CONSUMER_PROTOCOL, ...answer };
    this.#answers.push({ type: 'join', call, response });
  }

  sync(call: number, request: SyncRequest, nowMs: number): void {
    const { memberId, groupInstanceId, generationId, protocolType } = request;
    const member = this.#classicMember(memberId, groupInstanceId, generationId, nowMs);
    if ((protocolType ?? CONSUMER_PROTOCOL) !== CONSUMER_PROTOCOL)
      throw new KafkaError(KafkaErrorCode.inconsistentGroupProtocol);
    const isRevoking = member.revoking.size > 0;
    if (member.epoch !== this.#epoch && !isRevoking) throw new KafkaError(KafkaErrorCode.rebalanceInProgress);
    // One that has something to revoke joins again as soon as it has done so.
    member.actByMs = isRevoking ? nowMs + member.rebalanceTimeoutMs : Infinity;
    const names = { protocolType: CONSUMER_PROTOCOL, protocolName: member.protocol };
    const response = { ...names, assignment: encodeAssignment(member.assigned) };
    this.#answers.push({ type: 'sync', call, response });
  }

  heartbeat({ memberId, groupInstanceId, generationId }: HeartbeatRequest, nowMs: number): void {
    const member = this.#classicMember(memberId, groupInstanceId, generationId, nowMs);
    const isBehind = member.epoch !== this.#epoch || member.revoking.size > 0;
    if (!isBehind && !this.targetOf(member.id).some((partition) => !this.#holders.has(partition))) return;
    member.actByMs = Math.min(member.actByMs, nowMs + member.rebalanceTimeoutMs);
    throw new KafkaError(KafkaErrorCode.rebalanceInProgress);
  }

  leave(members: readonly LeavingMember[]): readonly number[] {
    const before = this.#members.size;
    const codes = members.map(({ memberId, groupInstanceId: instanceId }) => {
      const id = memberId === '' && instanceId !== null ? (this.#statics.get(instanceId) ?? '') : memberId;
      return errorCodeOf(() => this.#remove(this.#memberOf(id, instanceId)));
    });
    if (this.#members.size < before) this.#retarget();
    return codes;
  }

  /** Requests are answered at once, so none waits. */
  onDisconnect(): void {}

  checkCommit({ generation, memberId, instanceId, isTransactional }: Committer, nowMs: number): void {
    const isMember = generation >= 0 || memberId !== '' || instanceId !== null;
    if (!isMember && (isTransactional || this.#members.size === 0)) return;
    const member = this.#memberOf(memberId, instanceId);
    const isClassic = member.kind === 'classic';
    if (generation !== member.epoch)
      throw new KafkaError(isClassic ? KafkaErrorCode.illegalGeneration : KafkaErrorCode.staleMemberEpoch);
    if (isClassic) member.aliveUntilMs = nowMs + member.sessionTimeoutMs;
  }

  /** Checks a client that asks for offsets, which need not be a member. @throws KafkaError */
  checkFetch(memberId: string | null, epoch: number): void {
    if (memberId === null || epoch < 0) return;
    if (epoch !== this.#memberOf(memberId, null).epoch) throw new KafkaError(KafkaErrorCode.staleMemberEpoch);
  }

  /** Whether it has members outside of this process. */
  get hasClients(): boolean {
    return [...this.#members.values()].some(({ kind }) => kind !== 'process');
  }

  reads(topic: string): boolean {
    const only = new Map([[topic, 1]]);
    for (const member of this.#members.values()) if (this.#topicsOf(member, only).includes(topic)) return true;
    return false;
  }

  clientsByTopic(): ReadonlyMap<string, number> {
    const clients = [...this.#members.values()].filter(({ kind }) => kind !== 'process');
    return countTopics(clients.map((member) => this.#topicsOf(member, this.#topics)));
  }

  expire(nowMs: number): void {
    const before = this.#members.size;
    for (const member of this.#members.values())
      if (member.aliveUntilMs <= nowMs || member.actByMs <= nowMs) this.#remove(member);
    if (this.#members.size < before) this.#retarget();
  }

  /** Describes the group for tools that know the classic protocol only. */
  describe(): ClassicDescription {
    const isMoving = this.state === 'Reconciling';
    return {
      groupState: isMoving ? 'PreparingRebalance' : this.state,
      protocolType: CONSUMER_PROTOCOL,
      protocolData: this.#assignor,
      members: Array.from(this.#members.values(), (member) => {
        const assigned = new Set(this.assignedTo(member.id));
        return {
          memberId: member.id,
          groupInstanceId: member.instanceId,
          clientId: member.caller.clientId,
          clientHost: member.caller.clientHost,
          memberMetadata: encodeSubscription({ topics: this.#topicsOf(member, this.#topics), owned: assigned }),
          memberAssignment: encodeAssignment(assigned),
        };
      }),
    };
  }

  /** A member joins: as a new one, or in the place that it had. @param isBack  it says so itself */
  #enter(identity: Identity, isBack: boolean): ModernMember {
    const { id, kind, instanceId } = identity;
    const before = this.#members.get((instanceId === null ? id : this.#statics.get(instanceId)) ?? '');
    if (isBack && instanceId !== null) this.#memberOf(id, instanceId);
    if (before === undefined) {
      if (this.#members.size >= MEMBERS_MAX) throw new KafkaError(KafkaErrorCode.groupMaxSizeReached);
      return this.#put(identity);
    }
    if (before.kind === 'process') throw new KafkaError(KafkaErrorCode.unknownMemberId);
    if (before.id === id && before.kind === kind) return before;
    // In the classic protocol the newer one wins; in the new one the older one has to leave first.
    if (kind === 'consumer' && before.kind === kind && before.epoch !== AWAY)
      throw new KafkaError(KafkaErrorCode.unreleasedInstanceId, `member ${before.id} still has the instance id`);
    return this.#replace(before, identity);
  }

  #put(identity: Identity): ModernMember {
    const member: ModernMember = {
      ...identity,
      rackId: null,
      epoch: 0,
      previousEpoch: 0,
      topics: [],
      pattern: null,
      matches: null,
      assignor: null,
      sessionTimeoutMs: SESSION_TIMEOUT_MS,
      rebalanceTimeoutMs: SESSION_TIMEOUT_MS,
      protocol: '',
      assigned: new Set(),
      revoking: new Set(),
      aliveUntilMs: Infinity,
      actByMs: Infinity,
    };
    this.#members.set(member.id, member);
    this.#revision += 1;
    if (member.instanceId !== null) this.#statics.set(member.instanceId, member.id);
    return member;
  }

  /** Replaces a member. The new one gets all that the earlier one had, so that nothing moves. */
  #replace(before: ModernMember, identity: Identity): ModernMember {
    this.#members.delete(before.id);
    const { topics, pattern, matches, assignor } = before;
    const member = Object.assign(this.#put(identity), { topics, pattern, matches, assignor });
    for (const partition of [...before.assigned, ...before.revoking]) this.#hold(member, partition);
    const renamed = (id: string): string => (id === before.id ? member.id : id);
    this.#target = new Map(Array.from(this.#target, ([partition, id]) => [partition, renamed(id)]));
    this.#targets = new Map(Array.from(this.#targets, ([id, partitions]) => [renamed(id), partitions]));
    return member;
  }

  #leaveAs({ memberId, memberEpoch, instanceId }: ConsumerHeartbeat): void {
    const member = this.#memberOf(memberId, instanceId);
    if (memberEpoch === AWAY && instanceId !== null) {
      for (const partition of member.revoking) this.#release(member, partition);
      member.epoch = AWAY;
      this.#revision += 1;
      member.actByMs = Infinity;
      return;
    }
    this.#remove(member);
    this.#retarget();
  }

  #remove(member: ModernMember): void {
    for (const partition of [...member.assigned, ...member.revoking]) this.#holders.delete(partition);
    this.#members.delete(member.id);
    if (member.instanceId !== null) this.#statics.delete(member.instanceId);
  }

  /** @throws KafkaError for an unknown member, and for a static one that was replaced */
  #memberOf(id: string, instanceId: string | null): ModernMember {
    const current = instanceId === null ? id : this.#statics.get(instanceId);
    if (current !== undefined && current !== id) throw new KafkaError(KafkaErrorCode.fencedInstanceId);
    const member = this.#members.get(current ?? '');
    if (member === undefined || member.kind === 'process') throw new KafkaError(KafkaErrorCode.unknownMemberId);
    return member;
  }

  #classicMember(id: string, instanceId: string | null, generation: number, nowMs: number): ModernMember {
    const member = this.#memberOf(id, instanceId);
    if (member.kind !== 'classic') throw new KafkaError(KafkaErrorCode.unknownMemberId);
    if (generation !== member.epoch) throw new KafkaError(KafkaErrorCode.illegalGeneration);
    member.aliveUntilMs = nowMs + member.sessionTimeoutMs;
    return member;
  }

  #current({ memberId, memberEpoch, instanceId, owned }: ConsumerHeartbeat): ModernMember {
    const member = this.#memberOf(memberId, instanceId);
    if (member.kind !== 'consumer') throw new KafkaError(KafkaErrorCode.unknownMemberId);
    if (memberEpoch === member.epoch) return member;
    // The answer with its newer epoch was lost.
    const isBefore = memberEpoch === member.previousEpoch && owned !== null;
    if (isBefore && [...owned].every((partition) => member.assigned.has(partition))) return member;
    const text = `the member's epoch is ${member.epoch}, not ${memberEpoch}: it has to join again`;
    throw new KafkaError(KafkaErrorCode.fencedMemberEpoch, text);
  }

  #hold(member: ModernMember, partition: TopicPartition): void {
    this.#holders.set(partition, member.id);
    member.assigned.add(partition);
    this.#revision += 1;
  }

  #release(member: ModernMember, partition: TopicPartition): void {
    member.revoking.delete(partition);
    this.#revision += 1;
    this.#holders.delete(partition);
    this.#claimForProcess(partition);
  }

  /** @returns whether the member may have other partitions than before */
  #reconcile(member: ModernMember, owned: ReadonlySet<TopicPartition> | null, nowMs: number): boolean {
    let isMoved = false;
    for (const partition of member.epoch === this.#epoch ? [] : member.assigned) {
      if (this.#target.get(partition) === member.id) continue;
      member.assigned.delete(partition);
      member.revoking.add(partition);
      this.#revision += 1;
      isMoved = true;
    }
    for (const partition of member.revoking) if (owned?.has(partition) === false) this.#release(member, partition);
    if (member.revoking.size > 0) {
      member.actByMs = Math.min(member.actByMs, nowMs + member.rebalanceTimeoutMs);
      return isMoved;
    }
    member.actByMs = Infinity;
    if (member.epoch !== this.#epoch) {
      member.previousEpoch = member.epoch;
      member.epoch = this.#epoch;
      this.#revision += 1;
    }
    for (const partition of this.#isShort(member) ? this.targetOf(member.id) : []) {
      if (this.#holders.has(partition)) continue;
      this.#hold(member, partition);
      isMoved = true;
    }
    return isMoved;
  }

  #isShort({ id, assigned, revoking }: ModernMember): boolean {
    return revoking.size > 0 || assigned.size < this.targetOf(id).length;
  }

  #retarget(): void {
    this.#epoch += 1;
    this.#revision += 1;
    const readers = new Map<string, string[]>();
    const votes = new Map<AssignorName, number>();
    for (const member of this.#members.values()) {
      if (member.assignor !== null) votes.set(member.assignor, (votes.get(member.assignor) ?? 0) + 1);
      for (const topic of this.#topicsOf(member, this.#topics)) {
        const known = readers.get(topic);
        if (known === undefined) readers.set(topic, [member.id]);
        else known.push(member.id);
      }
    }
    this.#assignor = [...votes].toSorted(([, a], [, b]) => b - a)[0]?.[0] ?? 'uniform';
    this.#target = ASSIGNORS[this.#assignor]({ topics: this.#topics, readers, previous: this.#target });
    const targets = new Map(Array.from(this.#members.keys(), (id): [string, TopicPartition[]] => [id, []]));
    for (const [partition, id] of this.#target) targets.get(id)?.push(partition);
    this.#targets = targets;
    this.#processRevision += 1;
    for (const partition of this.#target.keys()) this.#claimForProcess(partition);
  }

  #claimForProcess(partition: TopicPartition): void {
    if (this.#holders.has(partition) || !this.#isForProcess(partition)) return;
    this.#holders.set(partition, PROCESS);
    this.#processHolds += 1;
    this.#processRevision += 1;
  }

  #isForProcess(partition: TopicPartition): boolean {
    return this.#members.get(this.#target.get(partition) ?? '')?.kind === 'process';
  }

  /** The existing topics that the member subscribes to. */
  #topicsOf({ topics: named, matches }: ModernMember, topics: TopicSizes): readonly string[] {
    const all = new Set(named.filter((topic) => topics.has(topic)));
    if (matches !== null) for (const topic of topics.keys()) if (matches(topic)) all.add(topic);
    return [...all];
  }
}

type Subscription = Partial<Pick<ModernMember, 'topics' | 'pattern' | 'matches' | 'assignor'>>;

/** The parts that a heartbeat contains; the others do not change. */
function subscriptionOf(request: ConsumerHeartbeat): Subscription {
  const { subscribedTopicNames: topics, subscribedTopicRegex: pattern, serverAssignor } = request;
  return {
    ...(topics === null ? {} : { topics }),
    ...(pattern === null ? {} : { pattern, matches: request.matches ?? null }),
    ...(serverAssignor === null ? {} : { assignor: assignorOf(serverAssignor) }),
  };
}

function isChange(member: ModernMember, { topics, pattern, assignor }: Subscription): boolean {
  if (topics !== undefined && !isSame(topics, member.topics)) return true;
  return (pattern ?? member.pattern) !== member.pattern || (assignor ?? member.assignor) !== member.assignor;
}

function assignorOf(name: string): AssignorName {
  if (name === 'uniform' || name === 'range') return name;
  const text = `there is no assignor ${name}: use ${Object.keys(ASSIGNORS).join(' or ')}`;
  throw new KafkaError(KafkaErrorCode.unsupportedAssignor, text);
}

/** The subscription of a classic consumer; null for invalid metadata. */
function subscriptionIn({ protocols }: Pick<JoinRequest, 'protocols'>) {
  const [best] = protocols;
  const subscription = best === undefined ? null : readSubscription(best.metadata);
  if (best === undefined || subscription === null) return null;
  return { owned: subscription.owned, terms: { topics: subscription.topics, protocol: best.name } };
}

function isSame(some: readonly string[], others: readonly string[]): boolean {
  return some.length === others.length && new Set([...some, ...others]).size === new Set(some).size;
}
