/** How far a consumer group is behind. Its events have no times that we could trust, so we watch how long an earlier lag takes. */

import { BacklogTrend, SAMPLE_MS } from './backlog-trend.ts';

const GOALS_MAX = 240;

export class GroupPace {
  readonly #trend = new BacklogTrend();
  #settled = 0;
  /** What waited at `atMs` is done once this many events are settled. The oldest first. */
  #goals: { readonly atMs: number; readonly settled: number }[] = [];

  onSettled(events: number): void {
    this.#settled += events;
  }

  /** Takes a sample. @returns for how long events have waited, or null unless the lag keeps growing */
  behindMs(lag: number, nowMs: number): number | null {
    // A seek shortens the lag without settling anything.
    const goals = this.#goals.filter(({ settled }) => settled > this.#settled && settled <= this.#settled + lag);
    const isDue = nowMs - (goals.at(-1)?.atMs ?? -Infinity) >= SAMPLE_MS;
    if (isDue && goals.length < GOALS_MAX) goals.push({ atMs: nowMs, settled: this.#settled + lag });
    this.#goals = goals;
    this.#trend.add(lag, nowMs);
    return this.#trend.keepsGrowing ? nowMs - (goals[0]?.atMs ?? nowMs) : null;
  }
}
