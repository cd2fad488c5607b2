/**
 * The step `keep`. Its values become key records in the commit of the steps (core/events/state/kept-values.ts).
 *
 * The step does not store a value, but passes it on as an output. So an event that is undone keeps nothing. A value that is not plain
 * JSON makes the step throw. One that is too large fails later and alone, with the dead letter that `toEvent` makes.
 */

import { type CloudEvent, fields, number, optional } from 'threadkeeper/plugin';
import { NOT_PENDING } from '../../../core/events/operators/timed-operator.ts';
import {
  EXPIRY_RANK,
  type HistoryChange,
  type KeptTableOutline,
  type KeptValue,
  mayBeTooLarge,
  NO_RANK,
  windowName,
} from '../../../core/events/state/kept-values.ts';
import { shareNumbers } from '../../../core/kit/shared-numbers.ts';
import { Item, type LentValue, ownItem, withValue } from '../item.ts';
import { isPartial, markedIfReplaced, plainTopicsOf } from '../partial.ts';
import {
  type Drop,
  type LazyResult,
  NAME_OPTION,
  SPAN,
  type Step,
  type StepKind,
  type StepNode,
  type StepSetup,
  validated,
  withoutKey,
} from '../step.ts';
import { storable } from '../stored.ts';
import { EarlierResults, keyOfEarlierResult } from './earlier-results.ts';
import { History, keyOfHistoryEntry, spanOf } from './history.ts';
import { type Build, KeptOutput, KeptResult, lastingLetterOf } from './kept-result.ts';
import { KEY_TABLE_ENTRIES, KeyTable, TTL_OPTION } from './key-table.ts';
import { lowestRankAfter, type Origin } from './origin.ts';
import { objectIn } from './rules.ts';
import { bytesGuard } from './undecoded.ts';

const OPTIONS = fields({ ...NAME_OPTION, ...TTL_OPTION, historyMs: optional(number(SPAN)) });

/** What the step keeps track of in its state. */
interface KeepParts {
  readonly times: KeyTable | null;
  readonly history: History | null;
  readonly earlier: EarlierResults | null;
}

interface Expiry {
  readonly key: string;
  readonly atMs: number;
  readonly rankMs: number;
}

/** With a `ttlMs`, the step notes the times of the values, and deletes an expired one. */
export const keep = {
  isEnd: true,
  entries: {
    keyOfEntry: (name) => keyOfHistoryEntry(name) ?? keyOfEarlierResult(name) ?? KEY_TABLE_ENTRIES.keyOfEntry(name),
  },
  /** @param filtered  the window whose results a filter takes back from this table, if any */
  plan(options: unknown, origin: Origin | undefined, filtered: Origin | undefined) {
    const { name, ttlMs, historyMs } = validated(OPTIONS, options);
    const history = historyMs === null ? null : new History(historyMs, hasSessions(origin));
    const fallsBack = filtered !== undefined;
    return {
      name,
      table: {
        name: name ?? '',
        hasHistory: history !== null,
        ...(history !== null && zoneOf(origin)),
        ...(origin?.kind === 'scan' && { hasTotals: true }),
      },
      keeps: { historyMs, ttlMs },
      hasState: ttlMs !== null || history !== null || fallsBack,
      create(setup) {
        const times = ttlMs === null ? null : new KeyTable(ttlMs);
        const rules = fallsBack && { changesForMs: changesForMs(setup), ttlMs: ttlMs ?? Infinity };
        const earlier = rules ? new EarlierResults(rules, lowestRankAfter(filtered)) : null;
        return keepStep(name ?? '', { times, history, earlier }, setup);
      },
    };
  },
} satisfies StepKind;

/** @throws TypeError if it is no window with a history */
function hasSessions(origin: Origin | undefined): boolean {
  if (origin?.kind === 'window') return 'session' in objectIn(origin.args[0], 'the kind');
  if (origin?.kind === 'sliding')
    throw new TypeError('remove historyMs: a sliding window has a new start at each instant. Use a hopping window');
  throw new TypeError(
    `historyMs needs the results of a window, found those of ${origin?.kind}. Only map, filter and tap may stand in between`,
  );
}

function zoneOf(window: Origin | undefined): Pick<KeptTableOutline, 'timezone'> {
  const { days, months } = objectIn(window?.args[0], 'the kind');
  const { timezone = 'UTC' } = objectIn(days ?? months ?? {}, 'the kind');
  return timezone === 'UTC' ? {} : { timezone: typeof timezone === 'string' ? timezone : null };
}

/** Of the window before it. */
function changesForMs({ parents: [parent] }: Pick<StepSetup, 'parents'>): number {
  if (parent === undefined) return 0;
  if (parent.kind !== 'window') return changesForMs(parent);
  return Math.max(parent.keeping?.historyMs ?? 0, parent.plan.past?.lateMs ?? 0);
}

function keepStep(table: string, parts: KeepParts, setup: StepSetup): Step {
  const { times, history, earlier } = parts;
  const { name, context, discarded } = setup;
  const failsAsBytes = bytesGuard(setup);
  const place = `${context.pipeline}/${name}`;
  const plainTopics = plainTopicsOf(setup);
  const getsTotals = setup.parents.every(({ kind }) => kind === 'scan');
  const expire = (node: StepNode, { key, atMs, rankMs }: Expiry, change?: HistoryChange): void => {
    const item = ownItem(context, 'expiry', { value: null, key, timeMs: atMs, id: `${key}@${atMs}` }, rankMs);
    node.leave(new KeptItem(table, item, null, place, change));
  };
  const push = (item: Item, node: StepNode): void => {
    if (item.key === '') return node.refuse(withoutKey(item, discarded));
    if (item.value === null && failsAsBytes(item, node)) return;
    times?.put(node.state, item.key, null, item.timeMs);
    // `scan` has already checked a total that it lends, and one that is a number.
    const { lent } = item;
    if (lent !== undefined) return node.leave(keptDraft(table, item, lent, place));
    const value = getsTotals && typeof item.value === 'number' ? item.value : storable(item.value, 'the value');
    const mayLack = plainTopics !== null && (node.state.limits.lacked ?? node.state.outdatedMs) !== undefined;
    const own = mayLack ? markedIfReplaced(item, plainTopics, node.state) : item;
    earlier?.add(withValue(own, value), node.state);
    const kept = new KeptItem(table, own, value, place, history?.add(item.key, spanOf(item), node));
    node.leave(kept);
  };
  const drop = ({ item, fromMs }: Drop, node: StepNode): void => {
    if (fromMs === -Infinity) return push(item, node);
    const removal = new KeptItem(table, item, item.value, place, history?.add(item.key, spanOf(item), node));
    Object.assign(removal, { fromMs, earlier: earlier?.remove(item, node) });
    node.leave(removal);
  };
  const pushLazy = (result: LazyResult, node: StepNode): void => {
    const { key, timeMs, window } = result;
    times?.put(node.state, key, null, timeMs);
    const change = window === null ? undefined : history?.addEarly(key, window, node);
    const kept = result.keptIn(table, place, change);
    result.mayRepeat = times === null && kept === result && (change === undefined || change.drops.length === 0);
    node.leave(kept);
  };
  const ofTimes = times?.members('time of the kept value');
  return {
    ...ofTimes,
    ...((history !== null || earlier !== null) && {
      outlook(state) {
        const ofResults = Math.min(history?.dueMs(state) ?? Infinity, earlier?.dueMs(state) ?? Infinity);
        const dueMs = Math.min(ofResults, ofTimes?.outlook?.(state)?.dueMs ?? Infinity);
        return { dueMs, pending: NOT_PENDING, spanMs: 0 };
      },
    }),
    push,
    pushLazy,
    drop,
    markPartial({ key, startMs, endMs }, node) {
      const marks = { name: windowName(startMs, endMs), rankMs: endMs - 1 };
      expire(node, { key, atMs: endMs - 1, rankMs: NO_RANK }, { window: null, drops: [], marks });
    },
    release: ({ item }, node) => push(item, node),
    takeDue(node) {
      const expired = times?.expire(node) ?? [];
      earlier?.settle(node, expired);
      for (const one of expired) expire(node, { ...one, rankMs: EXPIRY_RANK });
      for (const one of history?.expire(node) ?? []) expire(node, { ...one, rankMs: NO_RANK }, one.history);
    },
  };
}

/** Its members are declared, so that each is written once. */
class KeptItem extends KeptOutput implements KeptValue {
  declare readonly kept: KeptValue;
  declare readonly table: string;
  declare readonly key: string;
  declare readonly value: unknown;
  declare readonly rankMs: number;
  declare readonly history: HistoryChange | undefined;
  declare private readonly item: Item;
  declare private readonly place: string;

  /** @param value  a copy of the item's @param place  where the redrive of its dead letter continues */
  constructor(table: string, item: Item, value: unknown, place: string, history: HistoryChange | undefined) {
    super();
    this.kept = this;
    this.table = table;
    this.key = item.key;
    this.value = value;
    this.rankMs = item.rankMs;
    this.item = item;
    this.place = place;
    // Most tables have none, and their values are then smaller.
    if (history !== undefined) this.history = history;
  }

  get partial(): boolean {
    return isPartial(this.item);
  }

  toEvent(): CloudEvent {
    return lastingLetterOf(withValue(this.item, this.value), this.place);
  }
}

shareNumbers(new KeptItem('', new Item(null as never, null, '', 0), null, '', undefined), 'rankMs');

const buildDraft: Build<Item, LentValue> = ({ source, detail }) => ({
  type: 'result',
  item: source.copy(detail.read()),
});

function keptDraft(table: string, item: Item, lent: LentValue, place: string): KeptOutput {
  if (mayBeTooLarge(lent.charsMax)) lent.expectRead();
  const kept = new KeptResult(item, null, lent.charsMax, buildDraft, item, lent).keptIn(table, place, undefined);
  return isPartial(item) ? Object.assign(kept, { partial: true }) : kept;
}
