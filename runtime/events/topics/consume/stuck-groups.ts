/**
 * Remembers which events hold up consumer groups, for `status` (E430). It lives where the members join, so it also covers readers in
 * other processes. A failure ends its subscription, so its note has to outlive the member.
 */

import type { Delivery } from '../../../../core/events/contracts.ts';
import { CallEnds, type CallProgress } from '../../../../core/events/progress/call-ends.ts';
import { GroupPace } from '../../../../core/events/progress/group-pace.ts';
import { failureOf } from '../../../../core/events/results/failure.ts';
import type { GroupSummary } from '../admin/summaries.ts';
import { ERROR_CHARS_MAX, STALL_MS } from './consumer-options.ts';
import type { DeliverySource, HoldUp } from './delivery-source.ts';

/**
 * A consumer group, and the event that has held it up for the longest time.
 * @inline
 */
export interface StuckGroup {
  readonly group: string;
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  readonly key: string | null;
  /** The size of the batch that begins with this event, or 1. */
  readonly events: number;
  /** The time since the event first failed, or since its work began. */
  readonly forMs: number;
  /** The message of its last failure. Absent while its work hangs. */
  readonly error?: string;
}

/** What the findings need to know of a group with members. */
export interface GroupSigns extends Pick<StuckGroup, 'group' | 'topic'> {
  /** Its lag, without the events of its oldest call. */
  readonly waiting: number;
  /** Present while a call is slow. */
  readonly calls?: CallProgress | undefined;
  /** Present while its lag keeps growing: for how long events have waited. */
  readonly behindMs?: number | undefined;
}

/** What one member reports. */
export interface MemberNotes {
  heldUp(delivery: Delivery, holdUp: HoldUp): void;
  settled(deliveries: readonly Delivery[]): void;
}

type StuckMember = Pick<DeliverySource, 'isOut' | 'ended' | 'lag'>;

interface Note extends Omit<HoldUp, 'forMs'> {
  readonly member: StuckMember;
  readonly delivery: Delivery;
  readonly sinceMs: number;
  readonly notedMs: number;
}

interface Group {
  readonly topic: string;
  readonly group: string;
  /** When each member joined. */
  readonly members: Map<StuckMember, number>;
  /** The latest note of each partition. */
  readonly notes: Map<number, Note>;
  readonly ends: CallEnds;
  readonly pace: GroupPace;
}

export class StuckGroups {
  readonly #groups = new Map<string, Group>();
  readonly #nowMs: () => number;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  add(member: StuckMember, names: Pick<Group, 'topic' | 'group'>): MemberNotes {
    const group: Group = this.#groups.get(idOf(names)) ?? {
      ...names,
      members: new Map(),
      notes: new Map(),
      ends: new CallEnds(),
      pace: new GroupPace(),
    };
    const { members, notes } = group;
    this.#groups.set(idOf(group), group);
    members.set(member, this.#nowMs());
    void member.ended.then(() => {
      // Before it leaves, because its quiet time counts, and afterwards, because its hanging work no longer does.
      this.#prune(group);
      members.delete(member);
      this.#prune(group);
    });
    return {
      heldUp: (delivery, { forMs, ...cause }) => {
        const last = notes.get(delivery.partition);
        const notedMs = this.#nowMs();
        const sinceMs = last?.delivery.offset === delivery.offset ? last.sinceMs : notedMs - forMs;
        // A member reports its next slow call as soon as one has ended, which may be before it settles that one.
        if (last?.member === member && last.delivery.offset !== delivery.offset && member.isOut(last.delivery))
          this.#onEnded(last, group);
        notes.set(delivery.partition, { ...cause, member, delivery, sinceMs, notedMs });
      },
      settled: (deliveries) => this.#onSettled(deliveries, group),
    };
  }

  #onSettled(deliveries: readonly Delivery[], group: Group): void {
    if (deliveries.length === 0) return;
    group.pace.onSettled(deliveries.length);
    // Members report only slow calls. The others are too short to matter.
    group.ends.onEnded(0, this.#nowMs());
    for (const { partition, offset } of deliveries) {
      const note = group.notes.get(partition);
      if (note?.delivery.offset !== offset) continue;
      group.notes.delete(partition);
      this.#onEnded(note, group);
    }
  }

  #onEnded({ error, sinceMs }: Note, { ends }: Group): void {
    const nowMs = this.#nowMs();
    if (error === undefined) ends.onEnded(nowMs - sinceMs, nowMs);
  }

  hasMembers(names: Pick<Group, 'topic' | 'group'>): boolean {
    return (this.#groups.get(idOf(names))?.members.size ?? 0) > 0;
  }

  /** The names of the groups whose members have work. */
  busyGroups(): readonly string[] {
    return [...this.#groups.values()].filter(({ members }) => lagOf(members) > 0).map(({ group }) => group);
  }

  /** Each call is also a sample of the lags. */
  signs(): readonly GroupSigns[] {
    const nowMs = this.#nowMs();
    const slowCalls = this.list().filter(({ error }) => error === undefined);
    return [...this.#groups.values()].flatMap(({ group, topic, members, ends, pace }) => {
      const lag = lagOf(members);
      const behindMs = pace.behindMs(lag, nowMs) ?? undefined;
      const slow = slowCalls.find((one) => one.group === group && one.topic === topic);
      if (slow === undefined && behindMs === undefined) return [];
      const calls = slow && ends.progressOf({ name: describeEvents(slow, slow.events), forMs: slow.forMs }, nowMs);
      return { group, topic, waiting: lag - (slow?.events ?? 0), calls, behindMs };
    });
  }

  /** Forgets the events that a group has passed without a member, as by a seek. @param summaries  all groups of the topic */
  dropPassed(topic: string, summaries: readonly GroupSummary[]): void {
    for (const one of this.#groups.values()) {
      if (one.topic !== topic) continue;
      const positions = summaries.find((summary) => idOf(summary) === idOf(one))?.partitions;
      for (const [partition, { delivery }] of one.notes) {
        const position = positions?.find((found) => found.partition === partition);
        if (position === undefined || position.offset > delivery.offset) one.notes.delete(partition);
      }
    }
  }

  list(): StuckGroup[] {
    const stuck: StuckGroup[] = [];
    for (const one of this.#groups.values()) {
      this.#prune(one);
      const { group, topic } = one;
      for (const { delivery, events, error, sinceMs } of one.notes.values()) {
        const { partition, offset, key } = delivery;
        const forMs = this.#nowMs() - sinceMs;
        stuck.push({ group, topic, partition, offset, key, events, forMs, ...(error !== undefined && { error }) });
      }
    }
    return longestOfEachGroup(stuck);
  }

  #prune(group: Group): void {
    const { members, notes } = group;
    for (const [partition, note] of notes) if (!this.#stillHolds(note, group)) notes.delete(partition);
    if (members.size === 0 && notes.size === 0) this.#groups.delete(idOf(group));
  }

  #stillHolds({ member, delivery, error, notedMs }: Note, { members }: Group): boolean {
    if (members.has(member) && member.isOut(delivery)) return true;
    if (error === undefined) return false;
    // A member that gets a failed event again settles it or reports it within this time. Otherwise the event has gone elsewhere.
    const quietMs = 2 * STALL_MS;
    return [...members.values()].every((joinedMs) => this.#nowMs() - Math.max(joinedMs, notedMs) < quietMs);
  }
}

export function holdUpBy(error: unknown): HoldUp {
  const message = failureOf(error).message || 'an error without a message';
  return { events: 1, forMs: 0, error: message.slice(0, ERROR_CHARS_MAX) };
}

export function longestOfEachGroup(stuck: readonly StuckGroup[]): StuckGroup[] {
  const shortestFirst = stuck.toSorted((a, b) => a.forMs - b.forMs);
  return [...new Map(shortestFirst.map((one) => [idOf(one), one])).values()];
}

export function describeStuck(stuck: StuckGroup): string {
  const { group, topic, events, forMs, error = 'its work has not ended' } = stuck;
  const seconds = Math.round(forMs / 1000);
  return `consumer ${group} of topic ${topic} has been held up for ${seconds} s by ${describeEvents(stuck, events)}: ${error}`;
}

export function describeEvents(first: Pick<Delivery, 'partition' | 'offset' | 'key'>, count: number): string {
  const key = first.key === null ? '' : ` (key ${JSON.stringify(first.key)})`;
  const more = count > 1 ? ` and ${count - 1} more` : '';
  return `the event at offset ${first.offset} of partition ${first.partition}${key}${more}`;
}

/** A member of the event log knows the lag of its whole group. */
function lagOf(members: Group['members']): number {
  return Math.max(0, ...Array.from(members.keys(), (member) => member.lag()));
}

function idOf({ topic, group }: Pick<Group, 'topic' | 'group'>): string {
  return `${topic}/${group}`;
}
