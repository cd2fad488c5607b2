/**
 * What a partition's state has come from (E772): for each partition of each input, the spans of event time that it has read, and the
 * lowest offset of each. Once that offset is gone, so is the proof for the results of that span.
 *
 * It is one entry of the table, so it is committed with the results. It changes only for an event outside its spans. Those are aligned to a
 * grain that grows from a second to an hour, so a stream in order soon writes once per hour. Whatever loses precision only makes a span
 * wider, or its offset lower.
 */

import { ringHash } from '../../kit/placement/hash-ring.ts';

export const READ_ENTRY = '!read';

/** The partition of events whose place is unknown, such as redriven ones. They count as gone once their topic has lost any event. */
export const SOMEWHERE = -1;
/** The partition of edited dead letters whose edit is stored nowhere. */
export const NOWHERE = -2;

const GRAINS_MS = [1000, 10_000, 60_000, 600_000, 3_600_000];
const SPANS_PER_GRAIN = 32;
/** For one source, and for all together. Beyond that, neighbours are joined. */
const SPANS = { min: 16, max: 128, inAll: 1024 };
const EDITS_MAX = 1000;

/** Both ends belong to it. */
export type ReadSpan = readonly [fromMs: number, toMs: number, offset: number];

export interface ReadPlace {
  readonly topic: string;
  /** Empty if its propagator has no ids. */
  readonly topicId: string;
  readonly partition: number;
}

export interface ReadSource extends ReadPlace {
  /** The steps with state and the tables that its events have reached, each with the lowest offset. */
  readonly steps: readonly (readonly [name: string, offset: number])[];
  /** Ascending, without overlaps. */
  readonly spans: readonly ReadSpan[];
  /** How many spans it has begun. */
  readonly begun: number;
}

export interface ReadRecord {
  readonly sources: readonly ReadSource[];
  /** The state is older than the record, and has events up to this time from unknown places. Null if it has none. */
  readonly unknownUntilMs: number | null;
  /** The `editHashOf` of the latest events that such an edit has replaced. */
  readonly edits: readonly string[];
}

/** @param newestMs  of the table's clock */
export function readRecordIn(stored: unknown, newestMs: number): ReadRecord {
  const unknownUntilMs = newestMs > Number.MIN_SAFE_INTEGER ? newestMs : null;
  return (stored as ReadRecord | undefined) ?? { sources: [], unknownUntilMs, edits: [] };
}

export function sourceIn({ sources }: ReadRecord, { topic, topicId, partition }: ReadPlace): ReadSource | undefined {
  return sources.find((one) => one.partition === partition && one.topic === topic && one.topicId === topicId);
}

/** The span that stands for the events of this time, from its offset on. */
export function spanAt({ spans }: ReadSource, timeMs: number): ReadSpan | undefined {
  const span = spans[indexAt(spans, timeMs)];
  return span !== undefined && span[0] <= timeMs ? span : undefined;
}

/** Of the first span that does not end before this time. */
function indexAt(spans: readonly ReadSpan[], timeMs: number): number {
  let [low, high] = [0, spans.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((spans[middle] as ReadSpan)[1] < timeMs) low = middle + 1;
    else high = middle;
  }
  return low;
}

export interface ReadEvent extends ReadPlace {
  readonly offset: number;
  readonly timeMs: number;
  readonly steps: readonly string[];
}

export function withEvent(record: ReadRecord, { offset, timeMs, steps: names, ...place }: ReadEvent): ReadRecord {
  const known = sourceIn(record, place) ?? { ...place, steps: [], spans: [], begun: 0 };
  const { spans, begun } = known;
  const hasAll = names.every((name) => known.steps.some((step) => step[0] === name && step[1] <= offset));
  const steps = hasAll ? known.steps : lowestOf([...known.steps, ...names.map((name) => [name, offset] as const)]);
  const at = indexAt(spans, timeMs);
  const [before, next] = [spans[at - 1], spans[at]];
  if (next !== undefined && next[0] <= timeMs)
    return withSource(record, {
      ...known,
      steps,
      spans: spans.with(at, [next[0], next[1], Math.min(next[2], offset)]),
    });
  const grainMs = GRAINS_MS[Math.min(GRAINS_MS.length - 1, Math.floor(begun / SPANS_PER_GRAIN))] as number;
  const startMs = Math.floor(timeMs / grainMs) * grainMs;
  const fromMs = Math.max(startMs, (before?.[1] ?? -Infinity) + 1);
  const toMs = Math.min(startMs + grainMs, next?.[0] ?? Infinity) - 1;
  return withSource(record, {
    ...known,
    steps,
    spans: spans.toSpliced(at, 0, [fromMs, toMs, offset]),
    begun: begun + 1,
  });
}

/** An id may have personal data, and an erase would not find it here. */
export function editHashOf(id: string): string {
  return `${ringHash(id)}.${ringHash(`${id}/${id}`)}`;
}

/** For a state that has the events of both. Idempotent. */
export function joinedRecords(own: ReadRecord, other: ReadRecord): ReadRecord {
  const times = [own.unknownUntilMs, other.unknownUntilMs].filter((ms) => ms !== null);
  const edits = [...new Set([...own.edits, ...other.edits])].slice(-EDITS_MAX);
  let joined: ReadRecord = { ...own, unknownUntilMs: times.length === 0 ? null : Math.max(...times), edits };
  for (const source of other.sources) {
    const known = sourceIn(joined, source) ?? source;
    const steps = lowestOf([...known.steps, ...source.steps]);
    const spans = joinedSpans([...known.spans, ...source.spans]);
    joined = withSource(joined, { ...known, steps, spans, begun: Math.max(known.begun, source.begun) });
  }
  return joined;
}

function joinedSpans(spans: readonly ReadSpan[]): readonly ReadSpan[] {
  const joined: ReadSpan[] = [];
  for (const span of spans.toSorted((one, other) => one[0] - other[0])) {
    const last = joined.at(-1);
    if (last === undefined || last[1] < span[0]) joined.push(span);
    else joined[joined.length - 1] = hullOf(last, span);
  }
  return joined;
}

function hullOf(earlier: ReadSpan, later: ReadSpan): ReadSpan {
  return [earlier[0], Math.max(earlier[1], later[1]), Math.min(earlier[2], later[2])];
}

function lowestOf(steps: ReadSource['steps']): ReadSource['steps'] {
  const lowest = new Map<string, number>();
  for (const [name, offset] of steps) lowest.set(name, Math.min(offset, lowest.get(name) ?? offset));
  return [...lowest];
}

function withSource(record: ReadRecord, source: ReadSource): ReadRecord {
  const known = sourceIn(record, source);
  const others = record.sources.filter((one) => one !== known);
  const spansMax = Math.max(SPANS.min, Math.min(SPANS.max, SPANS.inAll / (others.length + 1)));
  let { spans } = source;
  while (spans.length > spansMax) spans = withOneLess(spans);
  return { ...record, sources: [...others, { ...source, spans }] };
}

/**
 * Joins the two neighbours that differ least for their age, in time and in offsets. So old spans get wide, and an import stays apart from
 * the live events next to it, which retention removes much earlier.
 */
function withOneLess(spans: readonly ReadSpan[]): readonly ReadSpan[] {
  const newestMs = (spans.at(-1) as ReadSpan)[1];
  const highest = spans.reduce((most, span) => Math.max(most, span[2]), 0);
  let best = 0;
  let leastCost = Infinity;
  for (let at = 0; at + 1 < spans.length; at += 1) {
    const one = spans[at] as ReadSpan;
    const next = spans[at + 1] as ReadSpan;
    const ofTime = (next[1] - one[0]) / (newestMs - one[0]);
    const cost = ofTime + Math.abs(next[2] - one[2]) / (highest - Math.min(one[2], next[2]) + 1);
    if (!(cost < leastCost)) continue;
    best = at;
    leastCost = cost;
  }
  return spans.toSpliced(best, 2, hullOf(spans[best] as ReadSpan, spans[best + 1] as ReadSpan));
}
