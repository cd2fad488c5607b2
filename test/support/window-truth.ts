/** Judges a window's result by a plain computation over the events that the operator has counted. */

import { isDeepStrictEqual } from 'node:util';
import type { EventInit } from '../../core/events/envelope/envelope.ts';

export interface Sale {
  readonly id: string;
  readonly partitionkey: string;
  readonly time: string;
  readonly data: { readonly amount: number; readonly [other: string]: unknown };
}

/** Its aggregates are `ids`, which collects them, and `value`. */
export interface WindowOptions {
  readonly tumbling?: { readonly sizeMs: number };
  readonly hopping?: { readonly sizeMs: number; readonly everyMs: number };
  /** In UTC. */
  readonly months?: object;
  readonly session?: { readonly gapMs: number };
  /** A field of the data. */
  readonly by?: string;
  readonly aggregates: { readonly ids: object; readonly value: { readonly by: string; readonly of: string } };
  readonly [other: string]: unknown;
}

interface Result {
  readonly key: string;
  readonly start: string;
  readonly end: string;
  readonly ids: readonly string[];
  readonly value: unknown;
}

const sum = (numbers: readonly number[]): number => numbers.reduce((total, one) => total + one, 0);

const VALUES: Readonly<Record<string, (numbers: readonly number[]) => number>> = {
  sum,
  mean: (numbers) => sum(numbers) / numbers.length,
  max: (numbers) => Math.max(...numbers),
  distinct: (numbers) => new Set(numbers).size,
  // For p = 100.
  percentile: (numbers) => Math.max(...numbers),
};

/** What is false in a result; null if nothing is. Even a partial one has only events of its span, and a number or null. */
export function faultOf(event: EventInit, options: WindowOptions, sales: readonly Sale[]): string | null {
  const { key, start, end, ids, value } = event.data as Result;
  const name = `the window of ${key} from ${start} to ${end}`;
  const inSpan = sales.filter(({ time }) => time >= start && time < end);
  if (ids.some((id) => inSpan.every((sale) => sale.id !== id))) return `${name} has an event from outside`;
  if (value !== null && typeof value !== 'number') return `${name} has the value ${JSON.stringify(value)}`;
  if (event.partial === true) return null;
  const field = (sale: Sale, part: string) => sale.data[part.slice('data.'.length)];
  const isOwn = (sale: Sale) => (options.by === undefined ? sale.partitionkey : field(sale, options.by)) === key;
  const own = inSpan.filter(isOwn);
  if (!isDeepStrictEqual(ids.toSorted(), own.map(({ id }) => id).sort())) return `${name} has only ${ids}`;
  const { by, of } = options.aggregates.value;
  const expected = VALUES[by]?.(own.map((sale) => Number(field(sale, of))));
  if (value !== expected) return `${name} has the ${by} ${value}, and not ${expected}`;
  return fitsKind(options, [Date.parse(start), Date.parse(end)], own) ? null : `${name} is not of its kind`;
}

function fitsKind(
  { tumbling, hopping, months, session }: WindowOptions,
  span: readonly [number, number],
  own: readonly Sale[],
) {
  const [startMs, endMs] = span;
  if (months !== undefined) return span.every((ms) => new Date(ms).toISOString().endsWith('-01T00:00:00.000Z'));
  if (session === undefined) return endMs - startMs === ((tumbling ?? hopping)?.sizeMs ?? 86_400_000);
  const times = own.map(({ time }) => Date.parse(time)).sort((a, b) => a - b);
  const hasGap = times.some((timeMs, at) => timeMs - (times[at - 1] ?? timeMs) >= session.gapMs);
  return !hasGap && startMs === times[0] && endMs === (times.at(-1) ?? 0) + session.gapMs;
}
