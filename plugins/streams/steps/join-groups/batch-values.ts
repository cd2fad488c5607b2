/** The grouped values of a join as one batch sees and changes them: those that it has brought, and the stored groups that it has opened. */

import type { StateStore } from 'threadkeeper/plugin';
import type { BatchCache, Cached } from '../../../../core/events/operators/state-store.ts';
import { bytesOf } from '../../../../core/events/operators/state-values.ts';
import { DUE_MAX, type TimedEntry } from '../../../../core/events/operators/time-index.ts';
import { PEEK_MAX, type SingleValues, type Waiting } from '../../../operators/shared/join-values.ts';
import {
  type Directory,
  deleteValues,
  GROUP_VALUES_MAX,
  HEADS,
  type Member,
  type OpenGroup,
  openGroup,
  saveMarks,
  summaryIn,
} from './stored-groups.ts';

/** A group takes four entries, and a single value two. So a live value stays single, and needs no place in the index. */
const GROUP_VALUES_MIN = 4;
/** In memory. A partner has to read the whole group, if that is on disk. */
const GROUP_BYTES_MAX = 16 << 10;
/** Besides its strings and its payload. */
const MEMBER_BYTES = 96;
const MEMBER_BYTES_MAX = GROUP_BYTES_MAX / (2 * GROUP_VALUES_MIN);
/** Each value of a key looks at all that the key has in groups. */
const PER_KEY_MAX = { members: 64, groups: 4 };

interface Fresh extends Member {
  readonly bytes: number;
}

interface BatchParts {
  readonly state: StateStore;
  readonly directory: Directory;
  readonly singles: SingleValues<unknown>;
  /** Null if it only reads. */
  readonly cache: BatchCache | null;
}

export class BatchValues implements Cached {
  readonly #parts: BatchParts;
  readonly #summary: ReturnType<typeof summaryIn>;
  readonly #groups = new Map<number, OpenGroup>();
  /** For each key that it has met. */
  readonly #byKey = new Map<string, Member[]>();
  /** What this batch has brought, by time. */
  readonly #fresh: Fresh[] = [];
  /** How many of those have expired. */
  #expired = 0;
  #freshBytes = 0;

  constructor(parts: BatchParts) {
    this.#parts = parts;
    this.#summary = summaryIn(parts.state);
  }

  /** Of both sides, in no order, and with those that are gone. */
  membersOf(key: string): Member[] {
    let members = this.#byKey.get(key);
    if (members !== undefined) return members;
    members = [];
    const openBefore = this.#groups.size;
    for (const position of this.#directory().positionsOf(key)) {
      const member = this.#open(Math.floor(position / GROUP_VALUES_MAX)).members[position % GROUP_VALUES_MAX];
      if (member?.key === key) members.push(member);
    }
    // No group leaves memory during its batch. So each counts like a change, and the batch ends in time.
    if (this.#groups.size > openBefore) this.#parts.cache?.onChange(() => {}, 2 * (this.#groups.size - openBefore), 0);
    this.#byKey.set(key, members);
    return members;
  }

  /** @returns false if the value has to stay single, because it is large, or its key has many in groups */
  add({ side, key, timeMs, source, id, payload, isMatched }: Waiting<unknown>): boolean {
    const [fresh, ofKey] = [this.#fresh, this.membersOf(key)];
    const bytes = MEMBER_BYTES + key.length + source.length + id.length + bytesOf(payload);
    if (bytes > MEMBER_BYTES_MAX || isCrowded(ofKey)) return false;
    let at = fresh.length;
    while (at > this.#expired && (fresh[at - 1] as Fresh).timeMs > timeMs) at -= 1;
    const undo = (): void => {
      fresh.splice(at, 1);
      ofKey.pop();
      this.#freshBytes -= bytes;
    };
    const entries = entriesFor(fresh.length + 1, this.#freshBytes + bytes) - entriesFor(fresh.length, this.#freshBytes);
    this.#parts.cache?.onChange(undo, entries, bytes);
    const member = { side, key, timeMs, source, id, payload, isMatched, isGone: false, group: null, bytes };
    if (at === fresh.length) fresh.push(member);
    else fresh.splice(at, 0, member);
    ofKey.push(member);
    this.#freshBytes += bytes;
    return true;
  }

  mark(member: Member, flag: 'isMatched' | 'isGone'): void {
    if (member[flag]) return;
    if (member.group !== null) this.#willChange(member.group);
    const undo = (): void => {
      member[flag] = false;
    };
    this.#parts.cache?.onChange(undo, 0);
    member[flag] = true;
  }

  /** Of the values that this batch has brought. */
  get firstFreshMs(): number {
    return this.#fresh[this.#expired]?.timeMs ?? Infinity;
  }

  /** Removes up to `DUE_MAX` values, oldest first. @returns them, without those that duplicates have replaced */
  takeDue(untilMs: number): readonly Member[] {
    const taken: Member[] = [];
    for (let count = 0; count < DUE_MAX; count += 1) {
      const [freshMs, storedMs] = [this.firstFreshMs, HEADS.firstMs(this.#parts.state)];
      if (Math.min(freshMs, storedMs) > untilMs || Math.min(freshMs, storedMs) === Infinity) break;
      const member = freshMs <= storedMs ? this.#takeFresh() : this.#takeStored();
      if (!member.isGone) taken.push(member);
      this.mark(member, 'isGone');
    }
    return taken;
  }

  /**
   * The time of the oldest value that goes alone, or that of the `PEEK_MAX`th value if that is earlier.
   * @param times  those of the oldest single values, ascending
   */
  firstAloneMs(isAlone: (member: Member) => boolean, times: number[]): number {
    let boundMs = times[PEEK_MAX - 1] ?? Infinity;
    const lookAt = (members: readonly Member[], from: number): void => {
      for (let at = from; (members[at]?.timeMs ?? Infinity) < boundMs; at += 1) {
        const member = members[at] as Member;
        if (member.isGone) continue;
        times.splice(times.findLastIndex((timeMs) => timeMs <= member.timeMs) + 1, 0, member.timeMs);
        boundMs = isAlone(member) ? member.timeMs : Math.min(boundMs, times[PEEK_MAX - 1] ?? Infinity);
      }
    };
    lookAt(this.#fresh, this.#expired);
    for (const { timeMs, rest } of this.#heads()) {
      if (timeMs >= boundMs) break;
      const { members, expired } = this.#open(Number(rest));
      lookAt(members, expired);
    }
    return boundMs;
  }

  /** Of the stored groups. It stops counting once it has reached `max`. */
  countDue(untilMs: number, max: number): number {
    let count = 0;
    for (const { timeMs, rest } of this.#heads()) {
      if (timeMs > untilMs || count >= max) break;
      count += this.#open(Number(rest)).members.filter((one) => !one.isGone && one.timeMs <= untilMs).length;
    }
    return count;
  }

  flush(): void {
    const { state, singles } = this.#parts;
    const deleted: OpenGroup[] = [];
    for (const group of this.#groups.values()) {
      if (group.expired === group.members.length) deleted.push(group);
      else if (group.isChanged) saveMarks(state, group);
    }
    const waiting = this.#fresh.filter(({ isGone }) => !isGone);
    const added = waiting.length < GROUP_VALUES_MIN ? [] : inGroups(this.#byKey.values());
    if (added.length === 0) for (const member of waiting) singles.put(state, member);
    if (deleted.length + added.length > 0) this.#directory().update(state, deleted, added);
  }

  /** The entries of the stored groups, by the time of their oldest value. Most callers need only the first. */
  *#heads(): Iterable<TimedEntry> {
    for (let [done, count] = [0, 2]; ; [done, count] = [count, 4 * count]) {
      const heads = HEADS.peek(this.#parts.state, count);
      yield* heads.slice(done);
      if (heads.length < count) return;
    }
  }

  #takeFresh(): Member {
    this.#parts.cache?.onChange(() => (this.#expired -= 1), 0);
    return this.#fresh[this.#expired++] as Member;
  }

  #takeStored(): Member {
    const { state, cache } = this.#parts;
    const rest = HEADS.takeFirst(state, Infinity)?.rest as string;
    const group = this.#open(Number(rest));
    this.#willChange(group);
    cache?.onChange(() => (group.expired -= 1), 0);
    const member = group.members[group.expired++] as Member;
    const next = group.members[group.expired];
    if (next !== undefined) HEADS.add(state, next.timeMs, rest, 0);
    else deleteValues(state, group.number);
    return member;
  }

  #willChange(group: OpenGroup): void {
    if (group.isChanged) return;
    const undo = (): void => {
      group.isChanged = false;
    };
    this.#parts.cache?.onChange(undo, 2, 0);
    group.isChanged = true;
  }

  #open(number: number): OpenGroup {
    let group = this.#groups.get(number);
    if (group === undefined) {
      group = openGroup(this.#parts.state, number);
      this.#groups.set(number, group);
    }
    return group;
  }

  /** It has the groups as of the last flush. */
  #directory(): Directory {
    const { state, directory } = this.#parts;
    directory.follow(state, this.#summary);
    return directory;
  }
}

function isCrowded(members: readonly Member[]): boolean {
  if (members.length < PER_KEY_MAX.groups) return false;
  const groups = new Set(members.map(({ group }) => group));
  groups.delete(null);
  return members.length >= PER_KEY_MAX.members || groups.size >= PER_KEY_MAX.groups;
}

/** The most entries that a flush writes for so many values. */
function entriesFor(count: number, bytes: number): number {
  const fullGroups = Math.floor(count / GROUP_VALUES_MAX) + Math.floor(bytes / (GROUP_BYTES_MAX - MEMBER_BYTES_MAX));
  return 2 * Math.min(count, GROUP_VALUES_MIN) + 4 * fullGroups;
}

/** A key's values stay together, so that a search opens few groups. */
function inGroups(byKey: Iterable<readonly Member[]>): readonly (readonly Member[])[] {
  const groups: Member[][] = [];
  let [last, bytes] = [[] as Member[], Infinity];
  for (const members of byKey) {
    for (const member of members) {
      if (member.group !== null || member.isGone) continue;
      const own = (member as Fresh).bytes;
      if (last.length === GROUP_VALUES_MAX || bytes + own > GROUP_BYTES_MAX) {
        [last, bytes] = [[], 0];
        groups.push(last);
      }
      last.push(member);
      bytes += own;
    }
  }
  return groups.map((members) => members.sort((one, other) => one.timeMs - other.timeMs));
}
