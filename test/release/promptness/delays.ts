/** Decides which results a change has long after the release. Both played on a simulated clock, so the machine's load has no part in it. */

/** Operators tick once per second, so a result can move by less than that for no good reason. */
export const GAP_MS = 1500;

export interface Arrival {
  readonly reader: string;
  readonly result: string;
  readonly atMs: number;
}

export interface Timeline {
  readonly arrivals: readonly Arrival[];
  readonly endMs: number;
}

/** The result of one reader that has waited longest. */
export interface Delay {
  readonly reader: string;
  readonly result: string;
  readonly beforeMs: number;
  /** Null if the change still lacks it at the end. */
  readonly afterMs: number | null;
  /** How many of the reader's results are delayed. */
  readonly count: number;
}

export function findDelays(release: Timeline, change: Timeline): Delay[] {
  const changed = firstArrivals(change);
  const delayed = [...firstArrivals(release)]
    .map(([name, { reader, result, atMs }]) => {
      const afterMs = changed.get(name)?.atMs ?? null;
      return { reader, result, beforeMs: atMs, afterMs, gapMs: (afterMs ?? change.endMs) - atMs };
    })
    .filter(({ gapMs }) => gapMs >= GAP_MS)
    .sort((a, b) => b.gapMs - a.gapMs);
  return delayed
    .filter((one) => one === delayed.find(({ reader }) => reader === one.reader))
    .map(({ gapMs: _, ...one }) => ({ ...one, count: delayed.filter(({ reader }) => reader === one.reader).length }));
}

export function describeDelay({ reader, result, beforeMs, afterMs, count }: Delay): string {
  const after = afterMs === null ? 'lacks it to the end' : `has it at ${afterMs} ms`;
  return `${reader}, ${count} delayed: the release has "${result}" at ${beforeMs} ms, and the change ${after}`;
}

/** A corrected result or a repeated call does not count again. */
function firstArrivals({ arrivals }: Timeline): Map<string, Arrival> {
  const latestFirst = arrivals.toSorted((a, b) => b.atMs - a.atMs);
  return new Map(latestFirst.map((one) => [`${one.reader} ${one.result}`, one]));
}
