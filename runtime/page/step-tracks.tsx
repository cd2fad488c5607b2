/** Draws how the steps of a pipeline connect, as a log of commits draws branches: one row for each step, and one track for each branch. */

import type { JSX } from 'preact';

interface Linked {
  readonly name: string;
  readonly after: readonly string[];
}

export interface TrackRow {
  readonly own: number;
  /** The tracks that lead into its step, and those that go past it. */
  readonly inputs: readonly number[];
  readonly passing: readonly number[];
  readonly continues: boolean;
}

/** @param steps  each after its inputs */
export function tracksOf(steps: readonly Linked[]): readonly TrackRow[] {
  /** The step whose events each track carries. */
  const tracks: (string | null)[] = [];
  return steps.map(({ name, after }, at) => {
    const isNeeded = (source: string) => steps.slice(at + 1).some((later) => later.after.includes(source));
    const inputs = tracks.flatMap((source, track) => (source !== null && after.includes(source) ? track : []));
    for (const [track, source] of tracks.entries()) if (source !== null && !isNeeded(source)) tracks[track] = null;
    const passing = tracks.flatMap((source, track) => (source === null ? [] : track));
    const own = inputs.find((track) => tracks[track] === null) ?? [...tracks, null].indexOf(null);
    const continues = isNeeded(name);
    tracks[own] = continues ? name : null;
    return { own, inputs, passing, continues };
  });
}

export const TRACK_PX = 14;
/** Where the dot is, and so the first line of the row's text. Lines go on for as long as any row can be, and are cut off. */
const [DOT_Y, END_Y] = [19, 400];

export function Tracks({ row, isEnd }: { readonly row: TrackRow; readonly isEnd: boolean }): JSX.Element {
  const xOf = (track: number): number => 7 + track * TRACK_PX;
  const x = xOf(row.own);
  const lines = [
    ...row.passing.map((track) => `M${xOf(track)} 0V${END_Y}`),
    ...row.inputs.map((track) => `M${xOf(track)} 0C${xOf(track)} ${DOT_Y - 6} ${x} 6 ${x} ${DOT_Y}`),
    ...(row.continues ? [`M${x} ${DOT_Y}V${END_Y}`] : []),
  ];
  return (
    <svg class="tracks" aria-hidden="true">
      <path d={lines.join('')} />
      <circle cx={x} cy={DOT_Y} r="4" class={isEnd ? 'end' : ''} />
    </svg>
  );
}
