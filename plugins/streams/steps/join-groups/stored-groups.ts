/**
 * The entries of a join's groups. A group has values of any keys that one batch has brought, in the order of their times. It is written
 * once, unless an erase takes values out, and deleted when its last value has expired. A match or an expiry changes only its small entries.
 *
 * | entry | holds |
 * |---|---|
 * | `SHARED <number>` | the values |
 * | `h <number>` | the hashes of their keys. A start builds its `KeyIndex` from these, and reads no group |
 * | `m <number>` | a letter for each value that has not expired: waiting, matched, or replaced by a duplicate |
 * | `g <time> <number>` | orders the groups by the first of those values |
 * | `!groups` | how many there are, and a checksum that tells whether a `KeyIndex` is that of this table |
 */

import { ringHash, type StateStore } from 'threadkeeper/plugin';
import type { ErasedKeys } from '../../../../core/events/operators/shared-entries.ts';
import { SHARED, type SharedValue } from '../../../../core/events/operators/shared-entries.ts';
import { TimeIndex } from '../../../../core/events/operators/time-index.ts';
import type { Waiting } from '../../../operators/shared/join-values.ts';
import { KeyIndex } from './key-index.ts';

export const GROUP_VALUES_MAX = 64;
/** `keyOfJoinEntry` finds no key in these names. */
export const HEADS = new TimeIndex({ prefix: 'g' });
const HASHES = 'h';
const MARKS = 'm';
const SUMMARY = '!groups';
/** A position is a group's number and the place in it, and has 30 bits. */
const NUMBERS = 2 ** 30 / GROUP_VALUES_MAX;

/** A value of a group, or one that will be. Only the running batch has these objects. */
export interface Member extends Waiting<unknown> {
  isMatched: boolean;
  /** It has expired, or a duplicate has replaced it. */
  isGone: boolean;
  /** Null for one that this batch has brought. */
  readonly group: OpenGroup | null;
}

export interface OpenGroup {
  readonly number: number;
  readonly members: readonly Member[];
  /** How many have expired. */
  expired: number;
  isChanged: boolean;
}

interface StoredGroup extends SharedValue {
  readonly sides: string;
  /** Each as its distance from the one before. */
  readonly times: readonly number[];
  /** 0 repeats the one before. */
  readonly sources: readonly (string | 0)[];
  readonly ids: readonly string[];
  readonly payloads: readonly unknown[];
}

interface Summary {
  readonly count: number;
  readonly next: number;
  readonly checksum: number;
}

const NO_GROUPS: Summary = { count: 0, next: 0, checksum: 0 };

export function openGroup(state: StateStore, number: number): OpenGroup {
  const { keys, sides, times, sources, ids, payloads } = state.get(SHARED + number) as StoredGroup;
  const marks = state.get(MARKS + number) as string;
  const members: Member[] = [];
  const group: OpenGroup = { number, members, expired: keys.length - marks.length, isChanged: false };
  let [timeMs, source] = [0, ''];
  for (let at = 0; at < keys.length; at += 1) {
    const [ownSource, mark] = [sources[at], at < group.expired ? '-' : marks[at - group.expired]];
    timeMs += times[at] as number;
    if (typeof ownSource === 'string') source = ownSource;
    members.push({
      side: sides[at] === 'l' ? 'left' : 'right',
      key: keys[at] as string,
      timeMs,
      source,
      id: ids[at] as string,
      payload: payloads[at],
      isMatched: mark === 'm',
      isGone: mark === '-',
      group,
    });
  }
  return group;
}

export function saveMarks(state: StateStore, { number, members, expired }: Omit<OpenGroup, 'isChanged'>): void {
  const marks = members.slice(expired).map(({ isGone, isMatched }) => (isGone ? '-' : isMatched ? 'm' : 'w'));
  state.put(MARKS + number, marks.join(''));
}

/** Call it at once, so that a full table has room again. The hashes stay until `Directory.update`, because an undo may need them. */
export function deleteValues(state: StateStore, number: number): void {
  state.delete(SHARED + number);
  state.delete(MARKS + number);
}

/** For a growth. @returns the values that were still waiting in it */
export function takeGroup(state: StateStore, name: string): readonly Member[] {
  const { number, members, expired } = openGroup(state, Number(name.slice(SHARED.length)));
  const { count, next, checksum } = summaryIn(state);
  HEADS.delete(state, (members[expired] as Member).timeMs, String(number));
  deleteValues(state, number);
  state.delete(HASHES + number);
  saveSummary(state, { count: count - 1, next, checksum: mixed(checksum, number) });
  return members.filter(({ isGone }) => !isGone);
}

/** Writes the group again, without the values of these keys. */
export function eraseInGroup(state: StateStore, name: string, erased: ErasedKeys): void {
  const members = takeGroup(state, name).filter(({ key }) => !erased.has(key));
  if (members.length === 0) return;
  const number = Number(name.slice(SHARED.length));
  const hashes = members.map(({ key }) => hashOf(key));
  const { count, next, checksum } = summaryIn(state);
  putGroup(state, { number, members, hashes });
  saveSummary(state, { count: count + 1, next, checksum: hashes.reduce(mixed, mixed(checksum, number)) });
}

/**
 * Finds the groups of a key in one table. It only follows the changes that it makes itself, and the checksum shows all others: a rollback,
 * an erase, a growth, or another owner of the partition. It then reads all hashes again.
 */
export class Directory {
  #index = new KeyIndex();
  #summary = NO_GROUPS;

  /** Call it before each other use. @param summary  the table's */
  follow(state: StateStore, summary: Summary): void {
    if (summary.checksum === this.#summary.checksum && summary.count === this.#summary.count) return;
    const all = state.range(HASHES, `${HASHES}:`) as readonly (readonly [string, string])[];
    const index = new KeyIndex(all.reduce((sum, [, text]) => sum + Buffer.byteLength(text, 'base64') / 4, 0));
    for (const [name, text] of all) {
      const [first, hashes] = [Number(name.slice(HASHES.length)) * GROUP_VALUES_MAX, Buffer.from(text, 'base64')];
      for (let at = 0; at < hashes.length; at += 4) index.add(hashes.readInt32LE(at), first + at / 4);
    }
    this.#index = index;
    this.#summary = summary;
  }

  /** Where a key may have values, also expired ones. Divide by `GROUP_VALUES_MAX` for the group's number and the place in it. */
  positionsOf(key: string): readonly number[] {
    return this.#summary.count === 0 ? [] : this.#index.positionsOf(hashOf(key));
  }

  /** Notes that groups were deleted, and writes new ones. @param added  each in the order of its times */
  update(state: StateStore, deleted: readonly OpenGroup[], added: readonly (readonly Member[])[]): void {
    let { count, next, checksum } = summaryIn(state);
    // If the table fails below, the index is that of no table.
    this.#summary = { count: -1, next, checksum };
    for (const { number, members } of deleted) {
      for (const [at, { key }] of members.entries()) this.#index.delete(hashOf(key), number * GROUP_VALUES_MAX + at);
      state.delete(HASHES + number);
      checksum = mixed(checksum, number);
    }
    for (const members of added) {
      while (state.get(MARKS + next) !== undefined) next = (next + 1) % NUMBERS;
      const hashes = members.map(({ key }) => hashOf(key));
      putGroup(state, { number: next, members, hashes });
      for (const [at, hash] of hashes.entries()) this.#index.add(hash, next * GROUP_VALUES_MAX + at);
      checksum = hashes.reduce(mixed, mixed(checksum, next));
      next = (next + 1) % NUMBERS;
    }
    count += added.length - deleted.length;
    saveSummary(state, { count, next, checksum });
    this.#summary = summaryIn(state);
  }
}

function putGroup(
  state: StateStore,
  { number, members, hashes }: { number: number; members: readonly Member[]; hashes: readonly number[] },
): void {
  const group: StoredGroup = {
    keys: members.map(({ key }) => key),
    sides: members.map(({ side }) => side[0]).join(''),
    times: members.map(({ timeMs }, at) => timeMs - (members[at - 1]?.timeMs ?? 0)),
    sources: members.map(({ source }, at) => (source === members[at - 1]?.source ? 0 : source)),
    ids: members.map(({ id }) => id),
    payloads: members.map(({ payload }) => payload),
  };
  const bytes = Buffer.allocUnsafe(4 * hashes.length);
  for (const [at, hash] of hashes.entries()) bytes.writeInt32LE(hash, 4 * at);
  state.put(SHARED + number, group);
  state.put(HASHES + number, bytes.toString('base64'));
  saveMarks(state, { number, members, expired: 0 });
  state.put(HEADS.nameOf((members[0] as Member).timeMs, String(number)), 0);
}

export function summaryIn(state: StateStore): Summary {
  return (state.get(SUMMARY) as Summary | undefined) ?? NO_GROUPS;
}

function saveSummary(state: StateStore, summary: Summary): void {
  if (summary.count === 0) state.delete(SUMMARY);
  else state.put(SUMMARY, summary);
}

/** All keys of a partition have the same low bits of their `ringHash`, and the index goes by those. */
function hashOf(key: string): number {
  return mixed(0, ringHash(key));
}

/** No two values give one result. */
function mixed(sum: number, value: number): number {
  const product = Math.imul((sum + 1) ^ value, 0x9e3779b1);
  return product ^ (product >>> 16);
}
