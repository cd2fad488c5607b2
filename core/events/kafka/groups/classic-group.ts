/**
 * A consumer group of Kafka's classic protocol: one of the clients assigns, and we keep them in step.
 *
 *     Empty ──join──▶ PreparingRebalance ──all have joined, or time is up──▶ CompletingRebalance ──leader's SyncGroup──▶ Stable
 *       ▲                │       ▲                                               │                                        │
 *       └── no members ──┘       └────── a member comes, leaves, falls silent, or changes its metadata ───────────────────┘
 *
 * Every join that waits is answered when the phase ends, every sync when the leader's has come; both phases end by time at the latest.
 * A member that waits needs no heartbeats.
 *
 * Source: Apache Kafka's GroupMetadataManager, ClassicGroup; KIP-345 (static members), KIP-394 (member ids).
 */

import { errorCodeOf, KafkaError, KafkaErrorCode } from '../error-code.ts';
import { CONSUMER_PROTOCOL, subscribedTopics } from './consumer-protocol.ts';
import {
  type Caller,
  type ClassicDescription,
  type Committer,
  countTopics,
  type GroupAnswer,
  type HeartbeatRequest,
  type JoinRequest,
  type JoinResponse,
  type LeavingMember,
  MEMBERS_MAX,
  type MemberGroup,
  type SyncRequest,
} from './group-members.ts';
import { excessOf, partsOfProtocols } from './member-bytes.ts';
import { type SavedClassicGroup, savedMember } from './saved-group.ts';

/** For the first answer of a join: until then the client cannot send heartbeats. */
const NEW_MEMBER_TIMEOUT_MS = 5 * 60_000;
const NOTHING = new Uint8Array(0);

type ClassicState = 'Empty' | 'PreparingRebalance' | 'CompletingRebalance' | 'Stable';

interface ClassicMember {
  readonly id: string;
  readonly instanceId: string | null;
  readonly caller: Caller;
  sessionTimeoutMs: number;
  rebalanceTimeoutMs: number;
  /** The protocols that the member supports, in order of preference. */
  protocols: JoinRequest['protocols'];
  /** The last assignment that the leader sent. */
  assignment: Uint8Array;
  /** The member's requests that wait for a response. */
  joinCall: number | null;
  syncCall: number | null;
  /** Whether the member has synced in this generation. */
  hasSynced: boolean;
  /** It has never received a join response. */
  isNew: boolean;
  /** It is removed at this time unless it sends a heartbeat. */
  aliveUntilMs: number;
}

export interface ClassicGroupOptions {
  /** A group that was empty waits this long for more members. */
  readonly initialDelayMs: number;
  /** The last generation that the group has used. */
  readonly generation: number;
}

export class ClassicGroup implements MemberGroup {
  readonly type = 'classic';
  readonly #initialDelayMs: number;
  readonly #members = new Map<string, ClassicMember>();
  /** Maps each static member's instance id to its member id. */
  readonly #statics = new Map<string, string>();
  /** Ids that clients were given and have not joined with, each with the time when it is forgotten. */
  readonly #promised = new Map<string, number>();
  #answers: GroupAnswer[] = [];
  #state: ClassicState = 'Empty';
  #generation: number;
  #leader = '';
  #protocolType = '';
  #protocol = '';
  #phaseEndsMs = Infinity;
  /** How long the join phase of a group that was empty may be extended; null in others. */
  #extendableUntilMs: number | null = null;
  /** A member has joined since it was extended. */
  #hasNewcomer = false;
  #revision = 0;

  constructor({ initialDelayMs, generation }: ClassicGroupOptions) {
    this.#initialDelayMs = initialDelayMs;
    this.#generation = generation;
  }

  static restore(saved: SavedClassicGroup, initialDelayMs: number, nowMs: number): ClassicGroup {
    const group = new ClassicGroup({ initialDelayMs, generation: saved.generation });
    for (const { version, clientId, clientHost, protocols, assignment, ...member } of saved.members) {
      group.#members.set(member.id, {
        ...member,
        caller: { version, clientId, clientHost, unique: '' },
        protocols: protocols.map(([name, metadata]) => ({ name, metadata: Buffer.from(metadata, 'base64') })),
        assignment: Buffer.from(assignment, 'base64'),
        joinCall: null,
        syncCall: null,
        hasSynced: true,
        isNew: false,
        aliveUntilMs: nowMs + member.sessionTimeoutMs,
      });
      if (member.instanceId !== null) group.#statics.set(member.instanceId, member.id);
    }
    if (group.size === 0) return group;
    group.#protocolType = saved.protocolType;
    group.#protocol = saved.protocol;
    group.#leader = saved.leader;
    group.#state = 'Stable';
    if (!saved.isStable) group.#rebalance(nowMs);
    return group;
  }

  save(): SavedClassicGroup {
    // A new member may not know its id yet, and would join again under another one.
    const members = [...this.#members.values()].filter(({ isNew }) => !isNew);
    return {
      type: this.type,
      generation: this.#generation,
      protocolType: this.#protocolType,
      protocol: this.#protocol,
      leader: this.#leader,
      isStable: this.#state === 'Stable',
      members: members.map((member) => ({
        ...savedMember(member),
        protocols: member.protocols.map(({ name, metadata }) => [name, metadata.toString('base64')]),
        assignment: Buffer.from(member.assignment).toString('base64'),
      })),
    };
  }

  get revision(): number {
    return this.#revision;
  }

  get state(): ClassicState {
    return this.#state;
  }

  get protocolType(): string {
    return this.#protocolType;
  }

  get size(): number {
    return this.#members.size + this.#promised.size;
  }

  get excessBytes(): number {
    let bytes = excessOf([this.#protocolType]);
    for (const id of this.#promised.keys()) bytes += excessOf([id]);
    for (const { id, instanceId, caller, protocols, assignment } of this.#members.values())
      bytes += excessOf([id, instanceId, caller.clientId, ...partsOfProtocols(protocols)]) + excessOf([assignment]);
    return bytes;
  }

  get generation(): number {
    return this.#generation;
  }

  get members(): Iterable<Readonly<ClassicMember>> {
    return this.#members.values();
  }

  get deadlineMs(): number {
    let first = Math.min(this.#phaseEndsMs, ...this.#promised.values());
    for (const member of this.#members.values()) if (!isExcused(member)) first = Math.min(first, member.aliveUntilMs);
    return first;
  }

  takeAnswers(): readonly GroupAnswer[] {
    const answers = this.#answers;
    if (answers.length > 0) this.#answers = [];
    return answers;
  }

  join(call: number, request: JoinRequest, caller: Caller, nowMs: number): void {
    const { memberId, groupInstanceId: instanceId } = request;
    this.#checkProtocols(request);
    if (this.#promised.delete(memberId)) this.#admit(memberId, call, request, caller, nowMs);
    else if (memberId !== '') this.#rejoin(this.#memberOf(memberId, instanceId), call, request, nowMs);
    else this.#joinWithoutId(call, request, caller, nowMs);
  }

  sync(call: number, request: SyncRequest, nowMs: number): void {
    const member = this.#memberOf(request.memberId, request.groupInstanceId, request.generationId);
    const { protocolType, protocolName } = request;
    const isOther = (protocolType ?? this.#protocolType) !== this.#protocolType;
    if (isOther || (protocolName ?? this.#protocol) !== this.#protocol)
      throw new KafkaError(KafkaErrorCode.inconsistentGroupProtocol);
    if (this.#state === 'PreparingRebalance') throw new KafkaError(KafkaErrorCode.rebalanceInProgress);
    this.#answerSync(member, KafkaErrorCode.rebalanceInProgress, nowMs); // an earlier one that it has given up
    member.syncCall = call;
    member.hasSynced = true;
    if (this.#state === 'CompletingRebalance' && member.id === this.#leader) this.#assign(request.assignments);
    if (this.#state === 'Stable')
      for (const one of this.#members.values()) this.#answerSync(one, KafkaErrorCode.none, nowMs);
    if (this.#isAll(({ hasSynced }) => hasSynced)) this.#phaseEndsMs = Infinity;
  }

  heartbeat({ memberId, groupInstanceId, generationId }: HeartbeatRequest, nowMs: number): void {
    keepAlive(this.#memberOf(memberId, groupInstanceId, generationId), nowMs);
    if (this.#state === 'PreparingRebalance') throw new KafkaError(KafkaErrorCode.rebalanceInProgress);
  }

  leave(members: readonly LeavingMember[], nowMs: number): readonly number[] {
    const before = this.#members.size;
    const codes = members.map(({ memberId, groupInstanceId: instanceId }) => {
      if (this.#promised.delete(memberId)) return KafkaErrorCode.none;
      // Administrators remove static members by their instance alone.
      const id = memberId === '' && instanceId !== null ? (this.#statics.get(instanceId) ?? '') : memberId;
      return errorCodeOf(() => this.#remove(this.#memberOf(id, instanceId), nowMs));
    });
    this.#onFewer(before, nowMs);
    return codes;
  }

  onDisconnect(call: number, nowMs: number): void {
    for (const member of this.#members.values()) {
      if (member.joinCall !== call && member.syncCall !== call) continue;
      if (member.joinCall === call) member.joinCall = null;
      else member.syncCall = null;
      // It may come back by another connection.
      member.isNew = false;
      keepAlive(member, nowMs);
    }
  }

  checkCommit({ generation, memberId, instanceId, isTransactional }: Committer, nowMs: number): void {
    const isMember = generation >= 0 || memberId !== '' || instanceId !== null;
    if (!isMember) {
      if (isTransactional || this.#state === 'Empty') return;
      throw new KafkaError(KafkaErrorCode.unknownMemberId);
    }
    if (generation < 0 && this.#state === 'Empty') return;
    keepAlive(this.#memberOf(memberId, instanceId, generation), nowMs);
    if (!isTransactional && this.#state === 'CompletingRebalance')
      throw new KafkaError(KafkaErrorCode.rebalanceInProgress);
  }

  isReserved(): boolean {
    return false;
  }

  /** Asks waiting members to rejoin, because a `ModernGroup` replaces this one. */
  disband(nowMs: number): readonly GroupAnswer[] {
    for (const member of this.#members.values()) {
      this.#answerJoin(member, KafkaErrorCode.rebalanceInProgress, nowMs);
      this.#answerSync(member, KafkaErrorCode.rebalanceInProgress, nowMs);
    }
    return this.takeAnswers();
  }

  reads(topic: string): boolean {
    if (this.#members.size === 0) return false;
    if (this.#protocolType !== CONSUMER_PROTOCOL) return true;
    return [...this.#members.values()].some(({ protocols }) =>
      protocols.some(({ metadata }) => subscribedTopics(metadata)?.includes(topic) ?? true),
    );
  }

  clientsByTopic(): ReadonlyMap<string, number> {
    const consumers = this.#protocolType === CONSUMER_PROTOCOL ? [...this.#members.values()] : [];
    return countTopics(
      consumers.map(({ protocols }) => protocols.flatMap(({ metadata }) => subscribedTopics(metadata) ?? [])),
    );
  }

  expire(nowMs: number): void {
    const before = this.#members.size;
    for (const [id, untilMs] of this.#promised) if (untilMs <= nowMs) this.#promised.delete(id);
    for (const member of this.#members.values())
      if (!isExcused(member) && member.aliveUntilMs <= nowMs) this.#remove(member, nowMs);
    this.#onFewer(before, nowMs);
    if (this.#phaseEndsMs <= nowMs) this.#endPhase(nowMs);
  }

  describe(): ClassicDescription {
    const isStable = this.#state === 'Stable';
    return {
      groupState: this.#state,
      protocolType: this.#protocolType,
      protocolData: isStable ? this.#protocol : '',
      members: Array.from(this.#members.values(), (member) => ({
        memberId: member.id,
        groupInstanceId: member.instanceId,
        clientId: member.caller.clientId,
        clientHost: member.caller.clientHost,
        memberMetadata: isStable ? this.#metadataOf(member) : NOTHING,
        memberAssignment: isStable ? member.assignment : NOTHING,
      })),
    };
  }

  #joinWithoutId(call: number, request: JoinRequest, caller: Caller, nowMs: number): void {
    const { groupInstanceId: instanceId, sessionTimeoutMs } = request;
    if (this.size >= MEMBERS_MAX) throw new KafkaError(KafkaErrorCode.groupMaxSizeReached);
    const id = `${instanceId ?? caller.clientId}-${caller.unique}`;
    const before = this.#members.get(this.#statics.get(instanceId ?? '') ?? '');
    if (before !== undefined) this.#replace(before, { ...before, id, caller }, call, request, nowMs);
    else if (instanceId !== null || caller.version < 4) this.#admit(id, call, request, caller, nowMs);
    else {
      this.#promised.set(id, nowMs + sessionTimeoutMs);
      const errorCode = KafkaErrorCode.memberIdRequired;
      const response = { errorCode, memberId: id, protocolName: '', leader: '', members: [] };
      this.#answers.push({ type: 'join', call, response });
    }
  }

  #admit(id: string, call: number, request: JoinRequest, caller: Caller, nowMs: number): void {
    const { groupInstanceId: instanceId, protocolType } = request;
    const member: ClassicMember = {
      id,
      instanceId,
      caller,
      ...termsOf(request),
      assignment: NOTHING,
      joinCall: call,
      syncCall: null,
      hasSynced: false,
      isNew: true,
      aliveUntilMs: nowMs + NEW_MEMBER_TIMEOUT_MS,
    };
    if (this.#members.size === 0) this.#protocolType = protocolType;
    this.#members.set(id, member);
    if (instanceId !== null) this.#statics.set(instanceId, id);
    this.#hasNewcomer = true;
    this.#rebalance(nowMs);
  }

  #rejoin(member: ClassicMember, call: number, request: JoinRequest, nowMs: number): void {
    const isSame = isSameProtocols(member.protocols, request.protocols);
    // A leader that joins again wants to assign again, perhaps because a topic has changed.
    const isLeaderOfStable = this.#state === 'Stable' && member.id === this.#leader;
    this.#answerJoin(member, KafkaErrorCode.rebalanceInProgress, nowMs); // an earlier one that it has given up
    Object.assign(member, termsOf(request));
    member.joinCall = call;
    if (this.#state === 'PreparingRebalance' || !isSame || isLeaderOfStable) this.#rebalance(nowMs);
    // The answer to its last join was lost.
    else this.#answerJoin(member, KafkaErrorCode.none, nowMs);
  }

  /** A static member has restarted. The new instance replaces the old one, which is fenced. */
  #replace(before: ClassicMember, member: ClassicMember, call: number, request: JoinRequest, nowMs: number): void {
    const leader = this.#leader;
    this.#revision += 1;
    this.#answerJoin(before, KafkaErrorCode.fencedInstanceId, nowMs);
    this.#answerSync(before, KafkaErrorCode.fencedInstanceId, nowMs);
    Object.assign(member, termsOf(request), { joinCall: call, syncCall: null });
    this.#members.delete(before.id);
    this.#members.set(member.id, member);
    this.#statics.set(member.instanceId ?? '', member.id);
    if (leader === before.id) this.#leader = member.id;
    keepAlive(member, nowMs);
    if (this.#state !== 'Stable' || this.#chooseProtocol() !== this.#protocol) {
      this.#rebalance(nowMs);
      return;
    }
    member.joinCall = null;
    const response = this.#joined(member);
    const isLeader = this.#leader === member.id;
    // Before version 9 the answer cannot say that the assignment stays, so it must not say that the client leads.
    const kept = member.caller.version < 9 ? { leader, members: [] } : { skipAssignment: isLeader };
    this.#answers.push({ type: 'join', call, response: { ...response, ...kept } });
  }

  #rebalance(nowMs: number): void {
    if (this.#state === 'PreparingRebalance') {
      this.#completeIfAllJoined(nowMs);
      return;
    }
    for (const member of this.#members.values()) this.#answerSync(member, KafkaErrorCode.rebalanceInProgress, nowMs);
    const wasEmpty = this.#state === 'Empty';
    const longestMs = this.#rebalanceTimeoutMs();
    this.#state = 'PreparingRebalance';
    this.#revision += 1;
    this.#hasNewcomer = false;
    this.#extendableUntilMs = wasEmpty ? nowMs + longestMs : null;
    this.#phaseEndsMs = nowMs + (wasEmpty ? this.#initialDelayMs : longestMs);
    if (wasEmpty && this.#initialDelayMs === 0) this.#completeJoin(nowMs);
    else this.#completeIfAllJoined(nowMs);
  }

  #completeIfAllJoined(nowMs: number): void {
    const isAwaited = this.#promised.size > 0 && this.#members.size > 0;
    if (this.#extendableUntilMs !== null || isAwaited) return;
    if (this.#isAll(({ joinCall }) => joinCall !== null)) this.#completeJoin(nowMs);
  }

  #endPhase(nowMs: number): void {
    if (this.#state !== 'PreparingRebalance') {
      for (const member of this.#members.values()) if (!member.hasSynced) this.#remove(member, nowMs);
      this.#rebalance(nowMs);
    } else if (this.#hasNewcomer && nowMs < (this.#extendableUntilMs ?? 0)) {
      this.#hasNewcomer = false;
      this.#phaseEndsMs = Math.min(nowMs + this.#initialDelayMs, this.#extendableUntilMs ?? 0);
    } else this.#completeJoin(nowMs);
  }

  #completeJoin(nowMs: number): void {
    const joined: ClassicMember[] = [];
    for (const member of this.#members.values()) {
      if (member.joinCall !== null) joined.push(member);
      else if (member.instanceId === null) this.#remove(member, nowMs);
    }
    this.#extendableUntilMs = null;
    this.#phaseEndsMs = nowMs + this.#rebalanceTimeoutMs();
    const [first] = joined;
    // Absent static members keep the group alive until their sessions expire.
    if (first === undefined && this.#members.size > 0) return;
    this.#generation += 1;
    this.#revision += 1;
    if (first === undefined) {
      this.#state = 'Empty';
      this.#phaseEndsMs = Infinity;
      return;
    }
    this.#state = 'CompletingRebalance';
    this.#protocol = this.#chooseProtocol();
    if (!joined.some(({ id }) => id === this.#leader)) this.#leader = first.id;
    for (const member of this.#members.values()) member.hasSynced = false;
    for (const member of joined) this.#answerJoin(member, KafkaErrorCode.none, nowMs);
  }

  #assign(assignments: SyncRequest['assignments']): void {
    const byMember = new Map(assignments.map(({ memberId, assignment }) => [memberId, assignment]));
    for (const member of this.#members.values()) member.assignment = byMember.get(member.id) ?? NOTHING;
    this.#state = 'Stable';
    this.#revision += 1;
  }

  /** Answers what waits for it: the member has gone, or we think so. */
  #remove(member: ClassicMember, nowMs: number): void {
    this.#answerJoin(member, KafkaErrorCode.unknownMemberId, nowMs);
    this.#answerSync(member, KafkaErrorCode.unknownMemberId, nowMs);
    this.#members.delete(member.id);
    this.#revision += 1;
    if (member.instanceId !== null) this.#statics.delete(member.instanceId);
  }

  /** A member that was only promised an id holds up the join phase, and nothing else. */
  #onFewer(before: number, nowMs: number): void {
    if (this.#members.size < before || this.#state === 'PreparingRebalance') this.#rebalance(nowMs);
  }

  #answerJoin(member: ClassicMember, errorCode: number, nowMs: number): void {
    if (member.joinCall === null) return;
    const refused = { errorCode, memberId: member.id, protocolName: '', leader: '', members: [] };
    const response = errorCode === KafkaErrorCode.none ? this.#joined(member) : refused;
    this.#answers.push({ type: 'join', call: member.joinCall, response });
    member.joinCall = null;
    member.isNew = false;
    keepAlive(member, nowMs);
  }

  #answerSync(member: ClassicMember, errorCode: number, nowMs: number): void {
    if (member.syncCall === null) return;
    const isRefused = errorCode !== KafkaErrorCode.none;
    const chosen = isRefused ? {} : { protocolType: this.#protocolType, protocolName: this.#protocol };
    const assignment = isRefused ? NOTHING : member.assignment;
    this.#answers.push({ type: 'sync', call: member.syncCall, response: { errorCode, ...chosen, assignment } });
    member.syncCall = null;
    keepAlive(member, nowMs);
  }

  #joined(member: ClassicMember): JoinResponse {
    const members = member.id === this.#leader ? [...this.#members.values()] : [];
    return {
      generationId: this.#generation,
      protocolType: this.#protocolType,
      protocolName: this.#protocol,
      leader: this.#leader,
      memberId: member.id,
      members: members.map((one) => ({
        memberId: one.id,
        groupInstanceId: one.instanceId,
        metadata: this.#metadataOf(one),
      })),
    };
  }

  #metadataOf({ protocols }: ClassicMember): Uint8Array {
    return protocols.find(({ name }) => name === this.#protocol)?.metadata ?? NOTHING;
  }

  /** @throws KafkaError when it is not a member, no longer this one, or of another generation */
  #memberOf(id: string, instanceId: string | null, generation = this.#generation): ClassicMember {
    const current = instanceId === null ? id : this.#statics.get(instanceId);
    if (current !== undefined && current !== id) throw new KafkaError(KafkaErrorCode.fencedInstanceId);
    const member = this.#members.get(current ?? '');
    if (member === undefined) throw new KafkaError(KafkaErrorCode.unknownMemberId);
    if (generation !== this.#generation) throw new KafkaError(KafkaErrorCode.illegalGeneration);
    return member;
  }

  /** So there is always a protocol that all members know. */
  #checkProtocols({ protocolType, protocols }: JoinRequest): void {
    const isFirst = this.#members.size === 0;
    const common = isFirst ? null : this.#commonProtocols();
    const isFine = protocols.some(({ name }) => common?.has(name) ?? true);
    if (protocolType === '' || !isFine || (!isFirst && protocolType !== this.#protocolType))
      throw new KafkaError(KafkaErrorCode.inconsistentGroupProtocol);
  }

  #commonProtocols(): ReadonlySet<string> {
    const counts = new Map<string, number>();
    for (const { protocols } of this.#members.values())
      for (const name of new Set(protocols.map((protocol) => protocol.name)))
        counts.set(name, (counts.get(name) ?? 0) + 1);
    return new Set([...counts].filter(([, count]) => count === this.#members.size).map(([name]) => name));
  }

  /** Each member votes for the first that all know; most votes win. */
  #chooseProtocol(): string {
    const common = this.#commonProtocols();
    const votes = new Map<string, number>();
    for (const { protocols } of this.#members.values()) {
      const vote = protocols.find(({ name }) => common.has(name))?.name ?? '';
      votes.set(vote, (votes.get(vote) ?? 0) + 1);
    }
    return [...votes].reduce((best, one) => (one[1] > best[1] ? one : best))[0];
  }

  #rebalanceTimeoutMs(): number {
    let longest = 0;
    for (const { rebalanceTimeoutMs } of this.#members.values()) longest = Math.max(longest, rebalanceTimeoutMs);
    return longest;
  }

  #isAll(is: (member: ClassicMember) => boolean): boolean {
    for (const member of this.#members.values()) if (!is(member)) return false;
    return true;
  }
}

function termsOf({ sessionTimeoutMs, rebalanceTimeoutMs, protocols }: JoinRequest) {
  // Version 0 has no rebalance timeout, and some clients send -1 or 0, which would leave them no time to sync.
  return {
    sessionTimeoutMs,
    rebalanceTimeoutMs: rebalanceTimeoutMs <= 0 ? sessionTimeoutMs : rebalanceTimeoutMs,
    protocols,
  };
}

function keepAlive(member: ClassicMember, nowMs: number): void {
  if (!member.isNew) member.aliveUntilMs = nowMs + member.sessionTimeoutMs;
}

/** Members that wait for an answer send no heartbeats. A new member does not count: it may never receive the answer. */
function isExcused({ isNew, joinCall, syncCall }: ClassicMember): boolean {
  return !isNew && (joinCall !== null || syncCall !== null);
}

function isSameProtocols(some: JoinRequest['protocols'], others: JoinRequest['protocols']): boolean {
  const isSame = ({ name, metadata }: JoinRequest['protocols'][number], index: number): boolean => {
    const other = others[index];
    return other?.name === name && other.metadata.equals(metadata);
  };
  return some.length === others.length && some.every(isSame);
}
