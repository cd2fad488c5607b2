/**
 * What a table has to hold: plain functions over a list of all events, sorted by time. They are written from the manual, import nothing
 * of the product, and know nothing of arrival, partitions, restarts or deploys.
 */

import {
  type Event,
  JOIN_WITHIN_MS,
  type Kind,
  msOf,
  NOTHING,
  QUIET_MS,
  type Rule,
  type Step,
  type Table,
  type Topic,
  TTL_MS,
  USER,
  type Value,
  type WindowStep,
} from './story.ts';

/** A table's values: the latest one under its key, and each of a history under `placeOf`. */
export type Cells = ReadonlyMap<string, Value>;

interface Item<Held = Value | null> {
  readonly key: string;
  readonly timeMs: number;
  readonly value: Held;
  /** Its null deletes only a row that its own branch has written. */
  readonly isOwn?: boolean;
  /** What a step that takes events gets instead of its null. */
  readonly last?: Value;
}

type Items = readonly Item[];
type Present = readonly Item<Value>[];
type Span = readonly [startMs: number, endMs: number];

interface Context {
  readonly rows: Items;
  readonly hits: Items;
  readonly watermarkMs: number;
}

const DAY_MS = 86_400_000;
/** In winter. */
const BERLIN_MS = 3_600_000;

const iso = (timeMs: number): string => new Date(timeMs).toISOString();
const byTime = <Some extends Item>(items: readonly Some[]): Some[] => items.toSorted((a, b) => a.timeMs - b.timeMs);
const present = (items: Items): Present => items.filter((item): item is Item<Value> => item.value !== null);
const latest = (items: Items): Present => present([...new Map(items.map((item) => [item.key, item])).values()]);

export const placeOf = (key: string, { start, end }: Value): string =>
  `${key} ${[start, end].map((time) => (Date.parse(String(time)) - msOf(0)) / 1000).join('..')}`;

function eachKey<Some extends Item>(items: readonly Some[], compute: (own: Some[], key: string) => Items): Items {
  const keys = [...new Set(items.map(({ key }) => key))];
  const ownOf = (key: string) => items.filter((item) => item.key === key);
  return byTime(keys.flatMap((key) => compute(ownOf(key), key)));
}

const sumOf = (values: readonly Value[]): number => values.reduce((sum, { amount }) => sum + amount, 0);

function topOf(values: readonly Value[]) {
  const groups = values.map(USER.groupOf);
  const totals = [...new Set(groups)]
    .sort()
    .map((value) => ({ value, total: groups.filter((one) => one === value).length }));
  return totals.sort((a, b) => b.total - a.total).slice(0, 2);
}

const RULES: Record<Exclude<Rule, 'reduce'>, (values: readonly Value[]) => unknown> = {
  count: (values) => values.length,
  large: (values) => values.filter(USER.isLarge).length,
  max: (values) => Math.max(...values.map(({ amount }) => amount)),
  mean: (values) => sumOf(values) / values.length,
  first: (values) => values[0]?.amount,
  last: (values) => values.at(-1)?.amount,
  distinct: (values) => new Set(values.map(USER.groupOf)).size,
  top: topOf,
};

function aggregate(items: Present, rules: readonly Rule[]): Value {
  const values = items.map(({ value }) => value);
  if (rules.includes('reduce')) return values.reduce(USER.add, NOTHING);
  const fields = rules.flatMap((rule) => (rule === 'reduce' ? [] : [[rule, RULES[rule](values)]]));
  return { amount: sumOf(values), ...Object.fromEntries(fields) };
}

function sessionsOf(own: Present, gapMs: number): readonly Span[] {
  const spans: Span[] = [];
  for (const { timeMs } of own) {
    const joins = timeMs < (spans.at(-1)?.[1] ?? -Infinity);
    spans.push([(joins ? spans.pop()?.[0] : undefined) ?? timeMs, timeMs + gapMs]);
  }
  return spans;
}

/** The windows that have a value. */
function spansOf(own: Present, kind: Exclude<Kind, { sliding: unknown }>): readonly Span[] {
  if ('session' in kind) return sessionsOf(own, kind.session.gapMs);
  const sizeMs = 'days' in kind ? DAY_MS : ('hopping' in kind ? kind.hopping : kind.tumbling).sizeMs;
  const everyMs = 'hopping' in kind ? kind.hopping.everyMs : sizeMs;
  const starts = new Set<number>();
  for (const { timeMs } of own) {
    const lastMs = timeMs - ((timeMs + ('days' in kind ? BERLIN_MS : 0)) % everyMs);
    for (let startMs = lastMs; startMs + sizeMs > timeMs; startMs -= everyMs) starts.add(startMs);
  }
  return [...starts].map((startMs) => [startMs, startMs + sizeMs]);
}

function windows(items: Present, { kind, early, rules }: WindowStep, { watermarkMs }: Context): Items {
  if ('sliding' in kind) {
    const inside = items.filter(({ timeMs }) => timeMs > watermarkMs - kind.sliding.sizeMs && timeMs <= watermarkMs);
    return eachKey(inside, (own, key) => [{ key, timeMs: watermarkMs, value: { key, ...aggregate(own, rules) } }]);
  }
  return eachKey(items, (own, key) =>
    spansOf(own, kind).flatMap(([startMs, endMs]) => {
      const inside = own.filter(({ timeMs }) => timeMs >= startMs && timeMs < endMs);
      const final = endMs <= watermarkMs;
      const value = { key, start: iso(startMs), end: iso(endMs), final, ...aggregate(inside, rules) };
      return final || early ? { key, timeMs: endMs - 1, value } : [];
    }),
  );
}

function groups(items: Items, rules: readonly Rule[]): Items {
  const rows = byTime(latest(items)).map((row) => ({ ...row, key: USER.groupOf(row.value) }));
  return eachKey(rows, (own, key) => [{ key, timeMs: 0, value: { key, ...aggregate(own, rules) } }]);
}

/** A total ends `quietMs` after its last value, with `NOTHING`. */
function totals(own: Present, quietMs: number, watermarkMs: number): Items {
  let total = NOTHING;
  return own.flatMap((item, at) => {
    total = USER.add(total, item.value);
    const running = { ...item, value: total };
    const dueMs = item.timeMs + quietMs;
    if (dueMs > (own[at + 1]?.timeMs ?? watermarkMs)) return [running];
    total = NOTHING;
    return [running, { ...item, timeMs: dueMs, value: NOTHING }];
  });
}

const valueAt = (items: Items, { key, timeMs }: Item): Value | null =>
  items.findLast((item) => item.key === key && item.timeMs <= timeMs)?.value ?? null;

function pairs(items: Present, rows: Present): Items {
  const partnersOf = (left: Item) =>
    rows.filter(({ key, timeMs }) => key === left.key && Math.abs(timeMs - left.timeMs) <= JOIN_WITHIN_MS);
  return items.flatMap((left) =>
    partnersOf(left).map(({ key, timeMs, value }) => {
      return { key, timeMs: Math.max(timeMs, left.timeMs), value: USER.paired(left.value, value) };
    }),
  );
}

/** A key's row leaves `TTL_MS` after its last value. */
function expiring(items: Items, watermarkMs: number): Items {
  const expired = latest(items).filter(({ timeMs }) => timeMs + TTL_MS <= watermarkMs);
  return byTime([
    ...items,
    ...expired.map(({ key, timeMs }) => ({ key, timeMs: timeMs + TTL_MS, value: null, isOwn: true })),
  ]);
}

function merged(own: Items, others: Items): Items {
  const all = byTime([...own, ...others]);
  const writerBefore = (at: number, key: string) =>
    all.slice(0, at).findLast((item) => item.key === key && !item.isOwn);
  return all.filter(({ key, isOwn }, at) => !isOwn || own.some((item) => item === writerBefore(at, key)));
}

function after(items: Items, step: Step, context: Context): Items {
  const { rows, hits, watermarkMs } = context;
  const values = present(items.map((item) => ({ ...item, value: item.value ?? item.last ?? null })));
  const due = values.filter(({ timeMs }) => timeMs <= watermarkMs);
  switch (step.type) {
    case 'filter':
      // A dropped result of a window removes only that window.
      return items.flatMap((item) => {
        if (USER.accepts(item.value)) return item;
        return step.deletes && item.value?.start === undefined ? { ...item, value: null, isOwn: true } : [];
      });
    case 'map':
      return items.map((item) => ({ ...item, value: USER.scaled(item.value, step.factor) }));
    case 'wrap':
      return items.map((item) => ({ ...item, value: item.value && USER.wrapped(item.value) }));
    case 'merge':
      return merged(items, hits);
    case 'expire':
      return expiring(items, watermarkMs);
    case 'flatMap':
      return values.flatMap((item) => USER.copies(item.value).map((value) => ({ ...item, value })));
    case 'keyBy':
      return values.map((item) => ({
        ...item,
        key: step.by === 'group' ? USER.groupOf(item.value) : `${item.key}/${item.value.start}`,
      }));
    case 'dedupe':
    case 'to':
      return items;
    case 'window':
      return windows(values, step, context);
    case 'groupBy':
      return groups(items, step.rules);
    case 'scan':
      return eachKey(values, (own) => totals(own, Infinity, watermarkMs));
    case 'process':
      return eachKey(due, (own) => totals(own, QUIET_MS, watermarkMs));
    case 'join':
      return byTime(pairs(values, present(rows)));
    case 'lookup':
      return items
        .filter(({ timeMs }) => timeMs <= watermarkMs)
        .map((item) => ({ ...item, value: item.value && USER.paired(item.value, valueAt(rows, item)) }));
    case 'combineLatest':
      return byTime([...items, ...rows]).map((at) => {
        const [left, right] = [valueAt(items, at), valueAt(rows, at)];
        const last = USER.paired(left, right);
        return { key: at.key, timeMs: at.timeMs, value: left === null && right === null ? null : last, last };
      });
  }
}

export function query({ from, steps, historyMs }: Table, events: readonly Event[], watermarkMs: number): Cells {
  const itemsOf = (topic: Topic): Items =>
    byTime(events.flatMap((event) => (event.topic === topic ? { ...event, timeMs: msOf(event.second) } : [])));
  const context = { rows: itemsOf('rows'), hits: itemsOf('hits'), watermarkMs };
  const results = steps.reduce((items, step) => after(items, step, context), itemsOf(from));
  const history =
    historyMs === undefined ? [] : present(results).filter(({ timeMs }) => timeMs + 1 + historyMs > watermarkMs);
  return new Map([
    ...latest(results).map(({ key, value }) => [key, value] as const),
    ...history.map(({ key, value }) => [placeOf(key, value), value] as const),
  ]);
}
