/**
 * What both state machines of consumer groups share: the types of requests and answers, and the interface to their host.
 *
 * A machine either throws a `KafkaError`, or answers: at once, or by a `GroupAnswer` for the number that came with the request. Time is an
 * input; `deadlineMs` names when `expire` has to be called next.
 */

import type { RequestOf, ResponseOf } from '../api.ts';
import type { describeGroups, heartbeat, joinGroup, leaveGroup, syncGroup } from '../messages/groups.ts';
import type { SavedGroup } from './saved-group.ts';

export type JoinRequest = RequestOf<typeof joinGroup>;
export type JoinResponse = ResponseOf<typeof joinGroup>;
export type SyncRequest = RequestOf<typeof syncGroup>;
export type SyncResponse = ResponseOf<typeof syncGroup>;
export type HeartbeatRequest = RequestOf<typeof heartbeat>;
export type LeavingMember = Pick<RequestOf<typeof leaveGroup>['members'][number], 'memberId' | 'groupInstanceId'>;
/** One group in a DescribeGroups response, without its id. */
export type ClassicDescription = Omit<ResponseOf<typeof describeGroups>['groups'][number], 'groupId'>;

export type GroupAnswer =
  | { readonly type: 'join'; readonly call: number; readonly response: JoinResponse }
  | { readonly type: 'sync'; readonly call: number; readonly response: SyncResponse };

/** The client that sent the request. */
export interface Caller {
  /** The request's version. */
  readonly version: number;
  readonly clientId: string;
  readonly clientHost: string;
  /** A unique string, for members that don't have an id yet. */
  readonly unique: string;
}

/** Identifies the client that commits offsets. Without membership: -1, empty and null. */
export interface Committer {
  readonly generation: number;
  readonly memberId: string;
  readonly instanceId: string | null;
  readonly isTransactional: boolean;
}

/** A group as its host sees it, whether clients assign its partitions (`ClassicGroup`) or we do (`ModernGroup`). */
export interface MemberGroup {
  /** As ListGroups names it. */
  readonly type: 'classic' | 'consumer';
  readonly state: string;
  readonly protocolType: string;
  /** The number of members, including pending ones that were promised an id. */
  readonly size: number;
  /** The memory used by its clients' large ids, subscriptions and assignments: see member-bytes.ts. */
  readonly excessBytes: number;
  readonly generation: number;
  /** When to call `expire`. Infinity means not until something else happens. */
  readonly deadlineMs: number;
  /** Starts at 0, and increases whenever `save` has something new to store. */
  readonly revision: number;
  save(): SavedGroup;
  join(call: number, request: JoinRequest, caller: Caller, nowMs: number): void;
  sync(call: number, request: SyncRequest, nowMs: number): void;
  heartbeat(request: HeartbeatRequest, nowMs: number): void;
  /** @returns an error code for each */
  leave(members: readonly LeavingMember[], nowMs: number): readonly number[];
  /** The client has disconnected and will not get this response. */
  onDisconnect(call: number, nowMs: number): void;
  /** Counts as a heartbeat. Throws if this client may not commit offsets. */
  checkCommit(committer: Committer, nowMs: number): void;
  /** Whether members in this process read the partition, so that only they can commit its offsets. */
  isReserved(topic: string, partition: number): boolean;
  /** Whether a member reads the topic, or might. */
  reads(topic: string): boolean;
  /** How many Kafka clients have subscribed to each topic. */
  clientsByTopic(): ReadonlyMap<string, number>;
  expire(nowMs: number): void;
  describe(): ClassicDescription;
  /** The responses decided since the last call, in order. */
  takeAnswers(): readonly GroupAnswer[];
}

export function countTopics(subscriptions: readonly Iterable<string>[]): ReadonlyMap<string, number> {
  const counts = new Map<string, number>();
  for (const topics of subscriptions)
    for (const topic of new Set(topics)) counts.set(topic, (counts.get(topic) ?? 0) + 1);
  return counts;
}

/** Members of a group at most, those included that were only promised an id. */
export const MEMBERS_MAX = 10_000;
