/** Computes a graph's results as a query would: from all events at once, with no state. */

import {
  type DefinedStage,
  type Definition,
  type Graph,
  isDefinition,
  isPoison,
  type KeyPart,
  type Relay,
  type Stage,
  type StoredEvent,
  type StreamEvent,
  type StreamPipeline,
  TALLY_COUNT,
  type TimePart,
  type WindowKind,
} from './graph.ts';

/** An event counts in no window that ends by its `watermarkMs`. */
type Events = readonly (StreamEvent & { readonly watermarkMs?: number })[];
type Topics = Readonly<Record<string, Events>>;
type Outcome = { readonly output: Events; readonly failures?: Events };
type Bounds = readonly [startMs: number, endMs: number];

const HOUR_MS = 3_600_000;

/** @returns the events of every topic, and for each definition the values on which its function throws */
export function computePlainly(graph: Graph, stored: Readonly<Record<string, readonly StoredEvent[]>>) {
  const topics: Record<string, Events> = {};
  const failed: Record<string, Events> = {};
  for (const { topic, hasStragglers } of graph.sources)
    topics[topic] = hasStragglers ? withWatermarks(stored[topic] ?? [], graph.disorderMs) : (stored[topic] ?? []);
  for (const pipeline of graph.pipelines) {
    const input = inputOf(pipeline, topics).toSorted((a, b) => Number(a.data.seq ?? 0) - Number(b.data.seq ?? 0));
    const { output, failures = [] } = outcomeOf(pipeline, input);
    topics[pipeline.to] = [...(topics[pipeline.to] ?? []), ...output];
    failed[pipeline.name] = failures;
  }
  return { topics, failed };
}

function outcomeOf(pipeline: StreamPipeline, input: Events): Outcome {
  if (isDefinition(pipeline)) return outcomeOfDefinition(pipeline, input);
  return { output: pipeline.relay ? relayed(input, pipeline.relay) : pipeline.stages.reduce(applyStage, input) };
}

function outcomeOfDefinition({ stages }: Definition, input: Events): Outcome {
  const at = stages.findIndex(({ type }) => type === 'throw');
  const before = stages.slice(0, Math.max(at, 0));
  const reaching = (events: Events): Events => before.reduce(applyDefinedStage, events);
  const isSound = ({ data }: StreamEvent): boolean => at < 0 || !isPoison(data);
  const poisonIn = (events: Events): Events => events.filter((one) => !isSound(one));
  // A window's result fails alone, and its readings still count.
  if (before.some(({ type }) => type === 'window'))
    return { output: stages.reduce(applyDefinedStage, input), failures: poisonIn(reaching(input)) };
  // A reading that fails leaves no trace in the steps before. A row never gets as far as the function.
  const hasRows = before.some(({ type }) => type === 'lookup');
  const counts = (one: StreamEvent): boolean => isSound(one) || (hasRows && one.type === 'payment');
  return {
    output: stages.reduce(applyDefinedStage, input.filter(counts)),
    failures: input
      .filter((one) => !counts(one))
      .flatMap((suspect) => poisonIn(reaching(input.filter((one) => one === suspect || counts(one))))),
  };
}

function withWatermarks(events: readonly StoredEvent[], disorderMs: number): Events {
  return events.map((one, at) => {
    const before = events.slice(0, at).filter(({ partition }) => partition === one.partition);
    return { ...one, watermarkMs: Math.max(...before.map(({ timeMs }) => timeMs)) - disorderMs };
  });
}

function inputOf({ name, merges }: StreamPipeline, topics: Topics): Events {
  if (merges.length === 0) return topics[name] ?? [];
  return merges.flatMap(({ topic, key, time }) => withTime(withKey(topics[topic] ?? [], key), time));
}

function relayed(events: Events, { above, key, keepsTime }: Relay): Events {
  const passed = withKey(applyStage(events, { type: 'filter', above }), key);
  return keepsTime ? passed : passed.map((event) => ({ ...event, timeMs: Number.NaN }));
}

function applyStage(events: Events, stage: Stage): Events {
  switch (stage.type) {
    case 'filter':
      return events.filter(({ data }) => typeof data.n === 'number' && data.n > stage.above);
    case 'key':
      return withKey(events, stage.part);
    case 'time':
      return withTime(events, stage.part);
    case 'window':
      return forEachKey(events, (own) => windowsOf(own, stage.kind));
    case 'join':
      return forEachKey(events, (own) => pairsOf(own, stage));
    case 'lookup':
      return forEachKey(events, withRows);
    case 'dedupe':
      return forEachKey(events, (own) => withoutDuplicates(own, stage.withinMs));
    case 'tally':
      return forEachKey(events, withTallies);
  }
}

function applyDefinedStage(events: Events, stage: DefinedStage): Events {
  switch (stage.type) {
    case 'filter':
    case 'key':
    case 'join':
    case 'dedupe':
      return applyStage(events, stage);
    case 'window':
      return applyStage(events, stage).map(({ timeMs, data, ...rest }) => ({
        ...rest,
        timeMs: timeMs - 1,
        data: { ...data, n: data.n ?? 0, final: true },
      }));
    case 'scan':
      return forEachKey(events, withTotals);
    case 'combineLatest':
      return forEachKey(events, withLatestOfBoth);
    case 'lookup':
      return forEachKey(events, withRowsOfTheirTimes);
    case 'process':
      return forEachKey(events, (own) => withSessions(own, stage.gapMs));
    case 'throw':
      return events.filter(({ data }) => !isPoison(data));
  }
}

function withKey(events: Events, part: KeyPart | null | undefined): Events {
  return part ? events.map((one) => ({ ...one, key: part === 'type' ? one.type : String(one.data.user) })) : events;
}

function withTime(events: Events, part: TimePart | undefined): Events {
  const field = part?.replace('data.', '');
  return field ? events.map((one) => ({ ...one, timeMs: Date.parse(String(one.data[field])) })) : events;
}

function forEachKey(events: Events, compute: (own: Events) => Events): Events {
  return [...new Set(events.map(({ key }) => key))].flatMap((key) => compute(events.filter((one) => one.key === key)));
}

function numbersOf(events: Events): number[] {
  return events.flatMap(({ data }) => (typeof data.n === 'number' ? data.n : []));
}

function sumOf(events: Events): number {
  return numbersOf(events).reduce((sum, n) => sum + n, 0);
}

function windowsOf(events: Events, kind: WindowKind): Events {
  const times = events.map(({ timeMs }) => timeMs).sort((a, b) => a - b);
  const key = events[0]?.key ?? '';
  return [...new Map(boundsOf(times, kind))].flatMap(([startMs, endMs]) => {
    const inside = events.filter(
      ({ timeMs, watermarkMs = -Infinity }) => timeMs >= startMs && timeMs < endMs && watermarkMs < endMs,
    );
    if (inside.length === 0) return [];
    const numbers = numbersOf(inside);
    const [n, top] = numbers.length === 0 ? [null, null] : [sumOf(inside), Math.max(...numbers)];
    const [start, end] = [startMs, endMs].map((ms) => new Date(ms).toISOString());
    return { type: 'window', key, timeMs: endMs, data: { key, start, end, count: inside.length, n, top } };
  });
}

/** The windows that have any of these ascending times. One may be listed several times. */
function boundsOf(times: readonly number[], kind: WindowKind): Bounds[] {
  if ('days' in kind) return times.map((timeMs) => dayAround(timeMs, kind.days.timezone));
  if ('session' in kind) {
    const { gapMs } = kind.session;
    const firsts = times.filter((timeMs, at) => timeMs - (times[at - 1] ?? -Infinity) >= gapMs);
    const lasts = times.filter((timeMs, at) => (times[at + 1] ?? Infinity) - timeMs >= gapMs);
    return firsts.map((first, at) => [first, (lasts[at] ?? first) + gapMs]);
  }
  const { sizeMs, everyMs } = 'hopping' in kind ? kind.hopping : { ...kind.tumbling, everyMs: kind.tumbling.sizeMs };
  return times.flatMap((timeMs) =>
    Array.from({ length: Math.ceil(sizeMs / everyMs) }, (_, back) => (Math.floor(timeMs / everyMs) - back) * everyMs)
      .filter((startMs) => startMs + sizeMs > timeMs)
      .map((startMs): Bounds => [startMs, startMs + sizeMs]),
  );
}

const calendars = new Map<string, Intl.DateTimeFormat>();

/** For zones whose days begin at a full hour of UTC. */
function dayAround(timeMs: number, timeZone: string): Bounds {
  const calendar = calendars.get(timeZone) ?? new Intl.DateTimeFormat('en', { timeZone });
  calendars.set(timeZone, calendar);
  const day = calendar.format(timeMs);
  let startMs = Math.floor(timeMs / HOUR_MS) * HOUR_MS;
  let endMs = startMs;
  while (calendar.format(startMs - 1) === day) startMs -= HOUR_MS;
  while (calendar.format(endMs) === day) endMs += HOUR_MS;
  return [startMs, endMs];
}

function pairsOf(events: Events, { withinMs, unmatched }: Extract<Stage, { type: 'join' }>): Events {
  const partnersOf = (one: StreamEvent): Events =>
    events.filter(({ type, timeMs }) => type !== one.type && Math.abs(timeMs - one.timeMs) <= withinMs);
  return events.flatMap((one) => {
    const [side, field] = one.type === 'order' ? ['left', 'n'] : ['right', 'paid'];
    const alone = { ...one, type: 'join', data: { [field]: one.data.n } };
    const partners = partnersOf(one);
    if (partners.length === 0) return unmatched === side || unmatched === 'both' ? [alone] : [];
    if (side === 'right') return [];
    return partners.map(({ timeMs, data }) => ({
      ...alone,
      timeMs: Math.max(timeMs, one.timeMs),
      data: { n: one.data.n, paid: data.n },
    }));
  });
}

function withRows(events: Events): Events {
  return events.flatMap((one, at) => {
    const row = events.slice(0, at).findLast(({ type }) => type === 'payment')?.data ?? null;
    return one.type === 'payment' ? [] : { ...one, data: { ...one.data, row } };
  });
}

function withoutDuplicates(events: Events, withinMs: number): Events {
  const passed: StreamEvent[] = [];
  for (const one of events)
    if (!passed.some(({ data, timeMs }) => data.tag === one.data.tag && one.timeMs - timeMs <= withinMs))
      passed.push(one);
  return passed;
}

function withTallies(events: Events): Events {
  return events.map((one, at) => {
    const soFar = events.slice(0, at + 1);
    return { ...one, data: { ...one.data, total: sumOf(soFar), recent: sumOf(soFar.slice(-TALLY_COUNT)) } };
  });
}

function newestMsOf(events: Events): number {
  return Math.max(...events.map(({ timeMs }) => timeMs));
}

/** Those of equal times keep their order. */
function byTime(events: Events): Events {
  return events.toSorted((a, b) => a.timeMs - b.timeMs);
}

function withTotals(events: Events): Events {
  return events.map((one, at) => {
    const soFar = events.slice(0, at + 1);
    return { ...one, timeMs: newestMsOf(soFar), data: { ...one.data, count: soFar.length, total: sumOf(soFar) } };
  });
}

function withLatestOfBoth(events: Events): Events {
  return events.flatMap((one, at) => {
    const soFar = byTime(events.slice(0, at + 1));
    const [order, payment] = ['order', 'payment'].map((side) => soFar.findLast(({ type }) => type === side));
    if (one !== order && one !== payment) return [];
    const data = { ...one.data, order: order?.data.n ?? null, payment: payment?.data.n ?? null };
    return { ...one, timeMs: newestMsOf(soFar), data };
  });
}

function withRowsOfTheirTimes(events: Events): Events {
  const rows = byTime(events.filter(({ type }) => type === 'payment'));
  return byTime(events.filter(({ type }) => type === 'order')).map((one) => {
    const row = rows.findLast(({ timeMs }) => timeMs <= one.timeMs)?.data ?? null;
    return { ...one, data: { ...one.data, row } };
  });
}

function withSessions(events: Events, gapMs: number): Events {
  const sorted = byTime(events);
  const times = sorted.map(({ timeMs }) => timeMs);
  return boundsOf(times, { session: { gapMs } }).flatMap(([startMs, endMs]) => {
    const inside = sorted.filter(({ timeMs }) => timeMs >= startMs && timeMs < endMs);
    const values = inside.map((one, at) => ({ ...one, data: { ...one.data, total: sumOf(inside.slice(0, at + 1)) } }));
    return [...values, { type: 'timer', key: inside[0]?.key ?? '', timeMs: endMs, data: { closed: sumOf(inside) } }];
  });
}
