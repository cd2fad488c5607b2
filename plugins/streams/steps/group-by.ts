/**
 * The step `groupBy`: treats a stream as a table with a row for each key, and aggregates the rows of each group.
 *
 * State: `r <key>` holds a row's rank, and what it has added to its group (groups.ts). A deleted row leaves its rank for a day, as in
 * `keep`, and `x <time> <key>` says when that ends by the system clock. Such an entry also says when to look at a group's own time
 * again (group-times.ts).
 * An erase can emit nothing, and may change only one more entry for each that it deletes. So it moves what a row has added to
 * `e <number><group>`, and the step takes that back at its next value or tick.
 */

import { fields, type StateStore, timeKey } from 'threadkeeper/plugin';
import { type Opener, opened } from '../../../core/events/operators/cells.ts';
import { DUE_MAX, TimeIndex } from '../../../core/events/operators/time-index.ts';
import { DELETION_MS, wins } from '../../../core/events/state/kept-values.ts';
import type { StoredRows } from '../../../core/hooks/backfill-access.ts';
import type { InspectedItem } from '../../../core/hooks/operator.ts';
import { StateDefinition } from '../../../core/hooks/state-definition.ts';
import { Groups, groupCells, type Member, nextNumber, RULE_EFFECTS, withGroupEntries } from '../aggregates/groups.ts';
import { shapeOf } from '../changed-steps.ts';
import { type Item, isoOf } from '../item.ts';
import { OddAggregates } from '../notices/odd-aggregates.ts';
import {
  type Drop,
  NAME_OPTION,
  type Step,
  type StepKind,
  type StepNode,
  type StepScope,
  type StepSetup,
  type StepState,
  type UserFunction,
  userFunction,
  validated,
  withoutKey,
} from '../step.ts';
import type { AggregateRules } from '../windows/aggregates.ts';
import { GroupTimes } from './group-times.ts';
import type { PartedValue } from './rules.ts';
import { keyIn } from './stateless.ts';
import { type BytesGuard, bytesGuard } from './undecoded.ts';

const TYPE = 'group';
const ROW = 'r';
const [ERASED, PAST_ERASED] = ['e', 'f'];
const DELETIONS = new TimeIndex({ prefix: 'x' });
const NUMBER_LENGTH = timeKey(0).length;
/** How many erased rows one value or tick takes back. Each is a result, which later steps may multiply. */
const ERASED_MAX = 10;

const OPTIONS = fields(NAME_OPTION);

interface Row {
  readonly rankMs: number;
  /** Absent if it is in no group. */
  readonly in?: { readonly group: string; readonly member: Member };
  /** Only if it is deleted: when to forget it. */
  readonly untilMs?: number;
}

export const groupBy = {
  ownType: TYPE,
  rekeys: true,
  entries: withGroupEntries({
    keyOfEntry(name) {
      if (name.startsWith(ROW)) return name.slice(ROW.length);
      return name.startsWith(ERASED) ? groupOfErased(name) : DELETIONS.restOf(name);
    },
    onErase(name, state) {
      const place = name.startsWith(ROW) ? (state.get(name) as Row | undefined)?.in : undefined;
      if (place !== undefined) state.put(ERASED + timeKey(nextNumber(state)) + place.group, place.member);
    },
  }),
  plan(by: unknown, options: unknown, rules: unknown) {
    const [groupOf, groups] = [userFunction(by, 'its argument'), new Groups(rules, ['key'])];
    return {
      ...validated(OPTIONS, options),
      hasState: true,
      shape: shapeOf(Object.entries(groups.aggregates)),
      gathers: true,
      emitsTotals: true,
      create: (setup): Step => new GroupedTable(groupOf, groups, setup),
    };
  },
} satisfies StepKind;

export const GROUPED_ROWS: StoredRows = {
  prefix: ROW,
  isNewer(stored, other) {
    const { rankMs, untilMs } = stored as Row;
    return other === undefined ? untilMs === undefined : rankMs > (other as Row).rankMs;
  },
};

class GroupedTable implements Step {
  readonly tidies = true;
  readonly #groupOf: UserFunction;
  readonly #groups: Groups;
  readonly #resultOf: ReturnType<Groups['resultsAs']>;
  readonly #openValue: Opener<PartedValue> = (state) => this.#groups.parts.readerIn(state as StepState);
  readonly #discarded: StepSetup['discarded'];
  readonly #rowsAheadMs: number | null;
  readonly #failsAsBytes: BytesGuard;
  readonly #oddities: OddAggregates;
  readonly #definition: StateDefinition<{ aggregates: AggregateRules }>;

  constructor(groupOf: UserFunction, groups: Groups, setup: StepSetup) {
    const { context, discarded } = setup;
    this.#groupOf = groupOf;
    this.#groups = groups;
    this.#resultOf = groups.resultsAs({ type: TYPE, context, isOnlyKept: setup.isOnlyKept });
    this.#discarded = discarded;
    this.#rowsAheadMs = setup.rowsAheadMs ?? null;
    this.#failsAsBytes = bytesGuard(setup);
    this.#oddities = new OddAggregates(groups.aggregates, context);
    const options = { aggregates: groups.aggregates };
    this.#definition = new StateDefinition({ options, effects: { aggregates: RULE_EFFECTS }, log: context.log });
  }

  push(item: Item, node: StepNode): void {
    const { state } = node;
    if (item.key === '') return node.refuse(withoutKey(item, this.#discarded));
    if (this.#failsAsBytes(item, node)) return;
    this.#recordOptions(state);
    // The user's functions may change the item's time.
    const { timeMs } = item;
    const times = new GroupTimes(node, this.#rowsAheadMs);
    // A backlog gets no ticks. Each value forgets as much as it can add.
    forgetDue(node, times, 2);
    const [erased, changed] = [takeBackErased(state), this.#replaceRow(item, node)];
    for (const group of times.raise(timeMs, changed)) lookAgainTomorrow(node, group);
    this.#emit(node, new Set([...erased, ...changed]), times);
  }

  drop({ item }: Drop, node: StepNode): void {
    this.push(item, node);
  }

  takeDue(node: StepNode): void {
    const { state, tickAgain } = node;
    const times = new GroupTimes(node, this.#rowsAheadMs);
    const mayHaveMore = forgetDue(node, times, DUE_MAX);
    const touched = new Set(takeBackErased(state));
    if (mayHaveMore || hasErased(state)) tickAgain?.();
    if (touched.size === 0) return;
    this.#recordOptions(state);
    this.#emit(node, touched, times);
  }

  onRestart(state: StateStore): void {
    GroupTimes.reset(state);
  }

  inspect(key: string, state: StateStore): readonly InspectedItem[] {
    const row = rowOf(state, key);
    const kind = row?.untilMs === undefined ? 'row' : 'deleted row';
    const own = row === undefined ? [] : [{ kind, start: isoOf(row.rankMs), value: { group: row.in?.group ?? null } }];
    return [...own, ...this.#groups.inspect(state, key, 'group', this.#definition.earlier(state)?.aggregates)];
  }

  #recordOptions(state: StateStore): void {
    this.#groups.recordChange(state, this.#definition.record(state)?.aggregates);
  }

  /** @returns the groups that it has touched, the old one first */
  #replaceRow(item: Item, node: StepNode): readonly string[] {
    const { state, nowMs } = node;
    const { key, rankMs } = item;
    const before = rowOf(state, key);
    const isKnown = before !== undefined && (before.untilMs ?? Infinity) > nowMs;
    if (!wins(rankMs, isKnown ? before.rankMs : null)) return [];
    // The new row joins first, so a group that it stays in does not end in between.
    const after: Row =
      item.value === null ? { rankMs, untilMs: Math.floor(nowMs) + DELETION_MS } : this.#joined(item, node);
    const hasLeft = before?.in !== undefined && opened(state, groupCells).remove(before.in.group, before.in.member);
    setRow(state, key, before, after);
    return [hasLeft ? before.in?.group : undefined, after.in?.group].filter((group) => group !== undefined);
  }

  #joined(item: Item, { state, isErased }: StepNode): Row {
    const { rankMs } = item;
    const given = this.#groupOf(item.value, item) ?? null;
    if (given === null) return { rankMs };
    const group = keyIn(given, 'the group');
    if (isErased(group, item)) return { rankMs };
    const number = nextNumber(state);
    const cells = opened(state, groupCells);
    const value = opened(state, this.#openValue).read(item);
    if (this.#oddities.empty.size > 0) this.#oddities.see(value);
    const member = cells.add(group, this.#groups.shareOf(value, cells, number), number);
    return { rankMs, in: { group, member } };
  }

  #emit(node: StepNode, groups: ReadonlySet<string>, times: GroupTimes): void {
    const version = groups.size === 0 ? 0 : nextNumber(node.state);
    const cells = opened(node.state, groupCells);
    const results = Array.from(groups, (key) => this.#resultOf(cells, { key, timeMs: times.of(key) }, version));
    times.store();
    for (const result of results) node.result(result);
  }
}

function rowOf(state: StateStore, key: string): Row | undefined {
  return state.get(ROW + key) as Row | undefined;
}

function setRow(state: StateStore, key: string, before: Row | undefined, after: Row): void {
  if (before?.untilMs !== undefined) state.delete(DELETIONS.nameOf(before.untilMs, key));
  if (after.untilMs !== undefined) state.put(DELETIONS.nameOf(after.untilMs, key), 0);
  state.put(ROW + key, after);
}

/** @returns whether more may be due */
function forgetDue(scope: StepScope, times: GroupTimes, max: number): boolean {
  const { state, nowMs } = scope;
  if (DELETIONS.firstMs(state) > nowMs) return false;
  const { entries, hasMore } = DELETIONS.takeDue(state, Math.floor(nowMs), max);
  for (const { timeMs, rest: key } of entries) {
    // While an erase runs, the key may have a new row.
    if (rowOf(state, key)?.untilMs === timeMs) state.delete(ROW + key);
    else if (times.tidy(key)) lookAgainTomorrow(scope, key);
  }
  return hasMore;
}

/** A millisecond later than a row of that name that is deleted now, which has an entry of its own. */
function lookAgainTomorrow({ state, nowMs }: StepScope, group: string): void {
  state.put(DELETIONS.nameOf(Math.floor(nowMs) + DELETION_MS + 1, group), 0);
}

function hasErased(state: StateStore): boolean {
  return state.firstKey?.(ERASED, PAST_ERASED) !== undefined;
}

/** @returns the groups that it has touched */
function takeBackErased(state: StateStore): readonly string[] {
  if (!hasErased(state)) return [];
  return state.range(ERASED, PAST_ERASED, ERASED_MAX).flatMap(([name, member]) => {
    state.delete(name);
    return opened(state, groupCells).remove(groupOfErased(name), member as Member) ? groupOfErased(name) : [];
  });
}

function groupOfErased(name: string): string {
  return name.slice(ERASED.length + NUMBER_LENGTH);
}
