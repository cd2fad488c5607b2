/**
 * The znodes of a consumer group: which member reads which partition of a topic, and the committed offsets.
 *
 * Members and assignment are one znode, written in one transaction with the offsets of the partitions that move. So those
 * offsets get new versions, and a later commit by the previous member fails its version check: it is fenced.
 */

import { unlessSkipped } from '../../compat/old-records.ts';
import { propertiesOf } from '../../kit/properties.ts';
import { EventZnodeError, type JsonFields, jsonBytes, parseJsonZnode, wholeNumber } from '../topics/json-znode.ts';
import type { Assignment } from './assignment.ts';
import type { GroupPosition, OffsetRange } from './offset-tracker.ts';
import type { SeeksBack } from './seeks-back.ts';

interface GroupState {
  /** Grows by one with each change of the assignment. */
  readonly generation: number;
  /** Partitions by member, ascending. */
  readonly members: Readonly<Record<string, readonly number[]>>;
}

/** Metadata that a Kafka client commits with an offset. Other consumers have none, and their offsets never expire. */
export interface ClientNote {
  /** The leader epoch of the last event that it read, or -1 if unknown. */
  readonly leaderEpoch: number;
  readonly metadata: string;
  /** When it was committed, milliseconds since 1970. */
  readonly timeMs: number;
  /** Committed instead of an offset, and returned to clients. For kafkajs, -2 means the start and -1 the end. */
  readonly negativeOffset?: number;
}

export interface CommittedOffset extends GroupPosition {
  /** The generation in which the current member got the partition. */
  readonly generation: number;
  /** The member that committed it; empty before the first commit. */
  readonly member: string;
  readonly client?: ClientNote;
  /** The version that this znode got at the last seek. Absent if there has been no seek. */
  readonly seek?: number | undefined;
  /** The partition's start at that seek, unless it went to `end`. Waiting events below it stay, because they are not delivered again. */
  readonly keptBelow?: number | undefined;
  /** Absent unless that seek went back. */
  readonly seeksBack?: SeeksBack | undefined;
  /** No position note that counts is below this offset of the group's state topic. Absent if no member of the event log has written it. */
  readonly notesFrom?: number | undefined;
}

export const EMPTY_GROUP: GroupState = Object.freeze({ generation: 0, members: Object.freeze({}) });

export function encodeGroup({ generation, members }: GroupState): Uint8Array {
  return jsonBytes({ generation, members });
}

/** @throws EventZnodeError */
export function parseGroup(path: string, data: Uint8Array): GroupState {
  const fields = parseJsonZnode(path, data);
  const members: Record<string, readonly number[]> = {};
  const said = fields.members;
  if (typeof said !== 'object' || said === null) throw new EventZnodeError(path, 'it does not list any members');
  for (const [member, partitions] of Object.entries(said as JsonFields)) members[member] = numbers(path, partitions);
  return { generation: wholeNumber(path, fields, 'generation'), members };
}

export function assignmentOf({ members }: GroupState): Assignment {
  return new Map(
    Object.entries(members).flatMap(([member, partitions]) =>
      partitions.map((partition) => [partition, member] as const),
    ),
  );
}

/** Includes members without a partition. */
export function membersOf(names: readonly string[], assignment: Assignment): GroupState['members'] {
  const members: Record<string, number[]> = Object.fromEntries(names.map((name) => [name, []]));
  for (const [partition, member] of [...assignment].sort(([a], [b]) => a - b)) members[member]?.push(partition);
  return members;
}

/** `{"offset":7,"generation":2,"member":"a","ahead":[[9,12]],"client":{…},"seek":4,"keptBelow":3,"seeksBack":{…},"notesFrom":9}`; the last six are optional. */
export function encodeOffset({
  offset,
  generation,
  member,
  ahead,
  client,
  seek,
  keptBelow,
  seeksBack,
  notesFrom,
}: CommittedOffset): Uint8Array {
  return jsonBytes({
    offset,
    generation,
    member,
    ...(ahead.length === 0 ? {} : { ahead }),
    client,
    seek,
    keptBelow,
    seeksBack,
    notesFrom,
  });
}

/** @throws EventZnodeError */
export function parseOffset(path: string, data: Uint8Array): CommittedOffset {
  const fields = parseJsonZnode(path, data);
  return {
    offset: wholeNumber(path, fields, 'offset'),
    generation: wholeNumber(path, fields, 'generation'),
    member: typeof fields.member === 'string' ? fields.member : '',
    ahead: ranges(path, fields.ahead ?? []),
    ...(fields.seek === undefined ? {} : { seek: wholeNumber(path, fields, 'seek') }),
    ...(fields.keptBelow === undefined ? {} : { keptBelow: wholeNumber(path, fields, 'keptBelow') }),
    ...(fields.seeksBack === undefined ? {} : { seeksBack: seeksBackIn(path, propertiesOf(fields.seeksBack)) }),
    ...(fields.notesFrom === undefined ? {} : { notesFrom: wholeNumber(path, fields, 'notesFrom') }),
    ...(fields.client === undefined ? {} : { client: clientNote(path, propertiesOf(fields.client)) }),
  };
}

function seeksBackIn(path: string, { topicId, steps }: JsonFields): SeeksBack {
  if (typeof topicId !== 'string' || !Array.isArray(steps))
    throw new EventZnodeError(path, 'seeksBack needs a topicId and steps');
  return { topicId, steps: steps.map((step) => numbers(path, step)).map(([seek = 0, offset = 0]) => [seek, offset]) };
}

function clientNote(path: string, fields: JsonFields): ClientNote {
  return {
    leaderEpoch: wholeNumber(path, fields, 'leaderEpoch', -1),
    metadata: typeof fields.metadata === 'string' ? fields.metadata : '',
    timeMs: wholeNumber(path, fields, 'timeMs'),
    ...(typeof fields.negativeOffset === 'number' ? { negativeOffset: fields.negativeOffset } : {}),
  };
}

function ranges(path: string, value: unknown): readonly OffsetRange[] {
  if (!Array.isArray(value)) throw new EventZnodeError(path, `ahead is ${JSON.stringify(value)}, not a list of ranges`);
  return value.flatMap((entry): readonly OffsetRange[] => {
    const [first, next] = numbers(path, entry);
    if (first !== undefined && next !== undefined) return unlessSkipped(first, next);
    throw new EventZnodeError(path, `${JSON.stringify(entry)} is not a range of offsets`);
  });
}

function numbers(path: string, value: unknown): readonly number[] {
  if (Array.isArray(value) && value.every((entry) => Number.isSafeInteger(entry) && entry >= 0)) return value;
  throw new EventZnodeError(path, `${JSON.stringify(value)} is not a list of whole numbers`);
}
