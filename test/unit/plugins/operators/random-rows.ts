/** Random events for operators, for the test against their models and for the comparison of two releases. */

const EVENTS = 40;
export const NOW_MS = Date.UTC(2024, 0, 1);
export const FUTURE_MS = Date.UTC(2034, 0, 1);

export interface Row {
  readonly id: string;
  readonly side: 'l' | 'r';
  readonly ms: number;
  readonly key: string | null | undefined;
  readonly value: number | string | null | undefined;
}

export type Draw = () => number;

export function pick<Value>(draw: Draw, values: readonly Value[]): Value {
  return values[Math.floor(draw() * values.length)] as Value;
}

/** Events of yesterday. The first has a key and a right clock, or the stream would count as a forecast. The last one closes everything before it. */
export function rowsOf(draw: Draw): readonly Row[] {
  const rows = Array.from({ length: EVENTS }, (_, index): Row => {
    const ms = NOW_MS - 86_400_000 + index * 400 - pick(draw, [0, 0, 0, 0, 200, 600, 1000, 2000, 6000]);
    return {
      id: `e${index}`,
      side: pick(draw, ['l', 'r']),
      ms: index > 0 && draw() < 0.06 ? FUTURE_MS : ms,
      key: index === 0 ? 'a' : pick(draw, ['a', 'a', 'a', 'b', 'b', 'b', null, undefined, '']),
      value: pick(draw, [1, 2, 5, 11, null, undefined, 'NA', '']),
    };
  });
  return [...rows, { id: 'last', side: 'l', ms: NOW_MS, key: 'last', value: 0 }];
}
