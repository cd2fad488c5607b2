/** Draws how the steps of a pipeline connect, as a log of commits draws branches: one row for each step, and one lane for each branch. */

import type { JSX } from 'preact';

interface Linked {
  readonly name: string;
  readonly after: readonly string[];
}

export interface LaneRow {
  readonly own: number;
  /** The lanes that lead into its step, and those that go past it. */
  readonly inputs: readonly number[];
  readonly passing: readonly number[];
  readonly continues: boolean;
}

/** @param steps  each after its inputs */
export function lanesOf(steps: readonly Linked[]): readonly LaneRow[] {
  /** The step whose events each lane carries. */
  const lanes: (string | null)[] = [];
  return steps.map(({ name, after }, at) => {
    const isNeeded = (source: string) => steps.slice(at + 1).some((later) => later.after.includes(source));
    const inputs = lanes.flatMap((source, lane) => (source !== null && after.includes(source) ? lane : []));
    for (const [lane, source] of lanes.entries()) if (source !== null && !isNeeded(source)) lanes[lane] = null;
    const passing = lanes.flatMap((source, lane) => (source === null ? [] : lane));
    const own = inputs.find((lane) => lanes[lane] === null) ?? [...lanes, null].indexOf(null);
    const continues = isNeeded(name);
    lanes[own] = continues ? name : null;
    return { own, inputs, passing, continues };
  });
}

export const LANE_PX = 14;
/** Where the dot is, and so the first line of the row's text. Lines go on for as long as any row can be, and are cut off. */
const [DOT_Y, END_Y] = [19, 400];

export function Lanes({ row, isEnd }: { readonly row: LaneRow; readonly isEnd: boolean }): JSX.Element {
  const xOf = (lane: number): number => 7 + lane * LANE_PX;
  const x = xOf(row.own);
  const lines = [
    ...row.passing.map((lane) => `M${xOf(lane)} 0V${END_Y}`),
    ...row.inputs.map((lane) => `M${xOf(lane)} 0C${xOf(lane)} ${DOT_Y - 6} ${x} 6 ${x} ${DOT_Y}`),
    ...(row.continues ? [`M${x} ${DOT_Y}V${END_Y}`] : []),
  ];
  return (
    <svg class="lanes" aria-hidden="true">
      <path d={lines.join('')} />
      <circle cx={x} cy={DOT_Y} r="4" class={isEnd ? 'end' : ''} />
    </svg>
  );
}
