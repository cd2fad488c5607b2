/**
 * Stores the values of the step `join` in groups where that pays, and gives the same results as if all were single (E741).
 *
 *     a batch brings values ──flush──▶ many: groups ──a growth──▶ single values
 *                                 └──▶ a few: single values
 *
 * Most keys have only one value on a side, so a group has many keys, and an index in memory leads from a key to its groups. A value stays
 * single if it is large, or if its key has values in several groups already: a search has to read them all.
 */

import type { StateStore } from 'threadkeeper/plugin';
import type { ErasedKeys } from '../../../../core/events/operators/shared-entries.ts';
import type { CacheKind } from '../../../../core/events/operators/state-store.ts';
import {
  byTimeAndPlace,
  type Expired,
  type JoinValues,
  SEPARATOR,
  type Side,
  SingleValues,
  type Span,
  type Waiting,
} from '../../../operators/shared/join-values.ts';
import { BatchValues } from './batch-values.ts';
import { Directory, eraseInGroup, HEADS, type Member, takeGroup } from './stored-groups.ts';

interface GroupRules {
  readonly goesAlone: (side: Side) => boolean;
}

export class GroupedValues<Payload> implements JoinValues<Payload> {
  readonly #rules: GroupRules;
  readonly #singles: SingleValues<Payload>;
  readonly #directories = new WeakMap<StateStore, Directory>();
  readonly #batches: CacheKind<BatchValues> = { create: (state, cache) => this.#newBatch(state, cache) };

  constructor(rules: GroupRules) {
    this.#rules = rules;
    this.#singles = new SingleValues({ goesAlone: rules.goesAlone, repeatsPlaces: false });
  }

  put(state: StateStore, waiting: Waiting<Payload>): void {
    const batch = this.#batchOf(state);
    for (const member of batch.membersOf(waiting.key)) if (isDuplicate(member, waiting)) batch.mark(member, 'isGone');
    const replacesSingle = this.#hasSingles(state) && this.#singles.has(state, waiting);
    const mayGroup = !replacesSingle && !waiting.key.includes(SEPARATOR);
    if (!mayGroup || !batch.add(waiting)) this.#singles.put(state, waiting);
  }

  count(state: StateStore, span: Span): number {
    let count = this.#hasSingles(state) ? this.#singles.count(state, span) : 0;
    for (const member of this.#batchOf(state).membersOf(span.key)) if (isIn(span, member)) count += 1;
    return count;
  }

  match(state: StateStore, span: Span): readonly Waiting<Payload>[] {
    const batch = this.#batchOf(state);
    const members = batch.membersOf(span.key).filter((member) => isIn(span, member));
    for (const member of members) batch.mark(member, 'isMatched');
    return merged(this.#hasSingles(state) ? this.#singles.match(state, span) : [], members);
  }

  ofKey(state: StateStore, side: Side, key: string, max: number): readonly Waiting<Payload>[] {
    const span = { side, key, fromMs: -Infinity, toMs: Infinity };
    const members = this.#viewOf(state).membersOf(key);
    const own = members.filter((member) => isIn(span, member));
    return merged(this.#singles.ofKey(state, side, key, max), own).slice(0, max);
  }

  firstMs(state: StateStore): number {
    return Math.min(this.#singles.firstMs(state), this.#firstGroupedMs(state));
  }

  firstAloneMs(state: StateStore): number {
    const singleMs = this.#hasSingles(state) ? this.#singles.firstAloneMs(state) : Infinity;
    if (this.#firstGroupedMs(state) >= singleMs) return singleMs;
    const times = this.#hasSingles(state) ? this.#singles.oldestTimes(state) : [];
    return Math.min(singleMs, this.#viewOf(state).firstAloneMs(this.#isAlone, times));
  }

  countDue(state: StateStore, untilMs: number, max: number): number {
    return Math.min(max, this.#viewOf(state).countDue(untilMs, max) + this.#singles.countDue(state, untilMs, max));
  }

  takeDue(state: StateStore, untilMs: number): Expired<Payload> {
    const lastMs = Math.round(untilMs);
    if (this.#firstGroupedMs(state) > lastMs) return this.#singles.takeDue(state, lastMs);
    const taken = this.#batchOf(state).takeDue(lastMs);
    const alone = taken.filter(this.#isAlone) as Waiting<Payload>[];
    const [reachedMs, nextMs] = [taken.at(-1)?.timeMs ?? -Infinity, this.#firstGroupedMs(state)];
    const hasMore = nextMs <= lastMs && nextMs < Infinity;
    if (!hasMore && this.#singles.firstMs(state) > lastMs)
      return { alone: alone.sort(byTimeAndPlace), reachedMs, hasMore };
    // Any number of values may have one time, and only the index of single values has them in their order.
    for (const waiting of alone) this.#singles.put(state, waiting);
    const singles = this.#singles.takeDue(state, hasMore ? nextMs - 1 : lastMs);
    return { ...singles, reachedMs: Math.max(reachedMs, singles.reachedMs), hasMore: hasMore || singles.hasMore };
  }

  readonly #isAlone = ({ side, isMatched }: Member): boolean => !isMatched && this.#rules.goesAlone(side);

  #hasSingles(state: StateStore): boolean {
    return this.#singles.firstMs(state) < Infinity;
  }

  #firstGroupedMs(state: StateStore): number {
    return Math.min(HEADS.firstMs(state), state.cache?.peek(this.#batches)?.firstFreshMs ?? Infinity);
  }

  #batchOf(state: StateStore): BatchValues {
    return (state.cache as NonNullable<StateStore['cache']>).of(this.#batches);
  }

  /** For a call that must change nothing. */
  #viewOf(state: StateStore): BatchValues {
    return state.cache?.peek(this.#batches) ?? this.#newBatch(state, null);
  }

  #newBatch(state: StateStore, cache: NonNullable<StateStore['cache']> | null): BatchValues {
    const directory = this.#directories.get(state) ?? new Directory();
    this.#directories.set(state, directory);
    return new BatchValues({ state, directory, singles: this.#singles, cache });
  }
}

/** See `SplitEntry`. */
export function splitGroup(name: string, state: StateStore, erased?: ErasedKeys): void {
  if (erased !== undefined) return eraseInGroup(state, name, erased);
  const singles = new SingleValues({ goesAlone: () => false, repeatsPlaces: false });
  for (const member of takeGroup(state, name)) singles.put(state, member);
}

function isIn({ side, fromMs, toMs }: Span, member: Member): boolean {
  return (
    !member.isGone && member.side === side && member.timeMs >= Math.round(fromMs) && member.timeMs <= Math.round(toMs)
  );
}

function isDuplicate(one: Member, other: Waiting<unknown>): boolean {
  return one.timeMs === other.timeMs && one.id === other.id && one.side === other.side && one.source === other.source;
}

function merged<Payload>(singles: readonly Waiting<Payload>[], members: Member[]): readonly Waiting<Payload>[] {
  if (members.length === 0) return singles;
  const all = singles.length === 0 ? members : [...singles, ...members];
  return (all.length > 1 ? all.sort(byTimeAndPlace) : all) as Waiting<Payload>[];
}
