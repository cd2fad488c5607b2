/** Two builds take turns at one load, until it is clear whether the change costs twice as much. */

import { spreadOf } from '../spread.ts';

export const REPORTED_RATIO = 2;
/** From here on, a few rounds are not enough: a garbage collection or a compilation can double a single one. */
const DOUBTFUL_RATIO = 1.5;
const ROUNDS_IN_DOUBT = 3;
/** A shorter round would mostly measure what an app does anyway. */
const ROUND_MIN_MS = 100;
/** Enough for a window of a second to close. */
const FIRST_EVENTS = 12;

/** Plays a round of that many events. */
export type Side = (events: number) => Promise<{ readonly processorMs: number; readonly results: number }>;

export interface Comparison {
  /** The medians of the processor time for each event. */
  readonly releaseUs: number;
  readonly changeUs: number;
  /** The median over the rounds, each of which has one turn of each build. */
  readonly ratio: number;
}

type Round = readonly [releaseMs: number, changeMs: number];

/** @throws if the builds have different numbers of results, or none */
export async function compareInTurns(release: Side, change: Side, rounds: number): Promise<Comparison> {
  let count = 0;
  const play = async (events: number): Promise<Round> => {
    // The build that goes first alternates, so a trend in the machine's load favours neither.
    const early = count++ % 2 === 0 ? undefined : await change(events);
    const [before, after] = [await release(events), early ?? (await change(events))];
    if (before.results === 0 || before.results !== after.results)
      throw new Error(
        `${events} events have ${before.results} results on the release, and ${after.results} on the change`,
      );
    return [before.processorMs, after.processorMs];
  };
  const events = await warmUp(play);
  const played: Round[] = [];
  const ratio = () => medianOf(played.map(([before, after]) => after / before));
  while (played.length < rounds) played.push(await play(events));
  const inAll = ratio() < DOUBTFUL_RATIO ? rounds : ROUNDS_IN_DOUBT * rounds;
  while (played.length < inAll) played.push(await play(events));
  const microsOf = (side: 0 | 1) => (1000 * medianOf(played.map((round) => round[side]))) / events;
  return { releaseUs: microsOf(0), changeUs: microsOf(1), ratio: ratio() };
}

/** Doubles the round until the dearer build needs long enough twice in a row. @returns its events */
async function warmUp(play: (events: number) => Promise<Round>): Promise<number> {
  let events = FIRST_EVENTS;
  const isLong = async () => Math.max(...(await play(events))) >= ROUND_MIN_MS;
  while (!(await isLong()) || !(await isLong())) events *= 2;
  return events;
}

function medianOf(values: readonly number[]): number {
  return spreadOf(values)?.median ?? Number.NaN;
}
