/** What both sides of the `streams` benchmark are given, and what they report. */

export const WINDOW_MS = 10_000;
/** How often a window begins. */
export const EVERY_MS = { tumbling: WINDOW_MS, hopping: WINDOW_MS / 5 };
export type WindowKind = keyof typeof EVERY_MS;

export const LOADS = ['tumbling', 'hopping', 'nexmark', 'trickle', 'delay', 'backlog'] as const;
export type LoadName = (typeof LOADS)[number];

export interface Task {
  readonly load: LoadName;
  readonly directory: string;
  /** In each round of a window. The other loads grow with it. */
  readonly bids: number;
  readonly rounds: number;
}

/** The samples of each row, by its title. */
export type Figures = Readonly<Record<string, readonly number[]>>;

export function windowFigures(kind: WindowKind, micros: readonly number[], peakMib: number): Figures {
  return { [`${kind} windows: processor time for each event, µs`]: micros, [`${kind} windows: peak MiB`]: [peakMib] };
}

/** Checks the sum of all emitted counts. There is one bid in each millisecond, and the last windows stay open. */
export function checkCounted(kind: WindowKind, bids: number, counted: number): void {
  let expected = 0;
  for (let endMs = EVERY_MS[kind]; endMs < bids; endMs += EVERY_MS[kind]) expected += Math.min(endMs, WINDOW_MS);
  if (counted !== expected) throw new Error(`the ${kind} windows have counted ${counted} bids, and not ${expected}`);
}
