/**
 * The aggregate `percentile`: the value of the nearest rank, as SQL's `percentile_disc`, within 0.5 %.
 *
 * It counts the values by their three leading digits, in a tree: power of ten ─▶ first digit ─▶ next two digits. The root is in the
 * window's entry, and each other node is a piece. So an event writes two pieces, and a result reads two.
 *
 * The libraries (DDSketch, HdrHistogram, t-digest) keep one object for all counts, which each commit would have to write whole.
 */

import { type Aggregate, type Spilled, spilling } from './spilling.ts';

/** Each branch, ascending as its values do, followed by how many values are below it. It is flat, because each event copies it. */
type Counts = readonly number[];

interface Histogram extends Spilled {
  readonly root: Counts;
  readonly min: number;
  readonly max: number;
}

/** All three have the sign of the value. */
type Path = readonly [power: number, digit: number, digits: number];

/** Makes each power of ten positive, and so leaves 0 to the value 0. */
const POWER_SHIFT = 400;

export function percentile(p: number): Aggregate {
  // Without the small step down, rounding would make 99.9 % of 1,000 more than 999.
  const rankIn = (count: number): number => Math.max(1, Math.ceil(((p * count) / 100) * (1 - 1e-15)));
  return spilling<number, Histogram>({
    isUnique: false,
    begin: (sets, first) => ({ sets, count: 0, root: [], min: first, max: first }),
    add(state, value, pieces) {
      const [[set], [power, digit, digits]] = [state.sets, pathOf(value)];
      const count = (piece: string, branch: number): void =>
        pieces.put(set, piece, sumOf(pieces.get(set, piece), [branch, 1]));
      count(`${power}`, digit);
      count(`${power} ${digit}`, digits);
      return merged(state, { count: 1, root: [power, 1], min: value, max: value });
    },
    merge: merged,
    combine: sumOf,
    resultOfList: (values) => values.toSorted((a, b) => a - b)[rankIn(values.length) - 1] ?? null,
    result({ sets, count, root, min, max }, pieces) {
      const rank = rankIn(count);
      if (rank === 1 || rank === count) return rank === 1 ? min : max;
      const nodeAt = (piece: string): Counts =>
        sets.map((set) => (pieces.get(set, piece) ?? []) as Counts).reduce(sumOf);
      const [power, rankInPower] = branchOf(root, rank);
      const [digit, rankInDigit] = branchOf(nodeAt(`${power}`), rankInPower);
      const [digits] = branchOf(nodeAt(`${power} ${digit}`), rankInDigit);
      return Math.min(max, Math.max(min, valueAt([power, digit, digits])));
    },
  });
}

function merged(a: Histogram, b: Omit<Histogram, 'sets'>): Histogram {
  const [min, max] = [Math.min(a.min, b.min), Math.max(a.max, b.max)];
  return { sets: a.sets, count: a.count + b.count, root: sumOf(a.root, b.root), min, max };
}

/** Either may be undefined. */
function sumOf(a: unknown, b: unknown): Counts {
  const [sum, added] = [((a ?? []) as Counts).slice(), (b ?? []) as Counts];
  for (let from = 0, at = 0; from < added.length; from += 2) {
    const [branch = 0, count = 0] = [added[from], added[from + 1]];
    while ((sum[at] ?? Infinity) < branch) at += 2;
    if (sum[at] === branch) sum[at + 1] = (sum[at + 1] ?? 0) + count;
    else sum.splice(at, 0, branch, count);
  }
  return sum;
}

/** The branch that has the value of a rank, and its rank there. While an erase runs, a node may be missing. */
function branchOf(counts: Counts, rank: number): readonly [branch: number, rank: number] {
  let left = rank;
  for (let at = 0; at < counts.length; at += 2) {
    const [branch = 0, count = 0] = [counts[at], counts[at + 1]];
    if (left <= count) return [branch, left];
    left -= count;
  }
  return [0, left];
}

function pathOf(value: number): Path {
  // JSON would not keep the sign of -0.
  const signed = (part: number): number => Math.sign(value) * part || 0;
  // Such as 1.23e+4.
  const text = Math.abs(value).toExponential(2);
  return [signed(Number(text.slice(5)) + POWER_SHIFT), signed(Number(text[0])), signed(Number(text.slice(2, 4)))];
}

function valueAt([power, digit, digits]: Path): number {
  return Number(`${digit * 100 + digits}e${Math.abs(power) - POWER_SHIFT - 2}`);
}
