/**
 * A window over windows has to get each of their results once, and whole. This refuses the chains in which it would not, and tells the
 * start about those that lead through a topic. What only a value can show is a dead letter (steps/window-input.ts).
 */

import type { ResultFlow, WindowEnds } from '../../core/events/plan/step-flow.ts';
import { splitText } from '../../core/events/plan/window-results.ts';
import type { EarlierStep } from './step.ts';
import type { SourcePlan } from './steps/from.ts';
import { type GridOptions, gridOf, hasZonePart } from './windows/grids.ts';

/** Behind these, a result still has its time. */
const KEEP_TIMES = ['map', 'mapAsync', 'filter', 'tap', 'flatMap', 'keyBy', 'merge', 'dedupe', 'lookup', 'expiry'];
/** They may drop the results that a window must not get. */
const MAY_DROP = ['filter', 'flatMap', 'dedupe', 'process'];

/** Each month of two years, so that a zone shows both of its offsets, and a count of days or months its drift. */
const SAMPLES_MS = Array.from({ length: 24 }, (_, month) => Date.UTC(2025, month, 15));
/** Each start computes these, for all windows. */
const SEASONS_MS = [Date.UTC(2025, 0, 15), Date.UTC(2025, 6, 15)];
const DAY_MS = 86_400_000;

const isWindow = ({ kind }: EarlierStep): boolean => kind === 'window' || kind === 'sliding';
const keepsTime = ({ kind }: EarlierStep): boolean => KEEP_TIMES.includes(kind);

/** The steps whose values reach this one, if only steps that `passes` accepts lie in between. */
function stepsBefore(
  step: Pick<EarlierStep, 'kind' | 'parents'>,
  passes: (between: EarlierStep) => boolean,
): readonly EarlierStep[] {
  // A new row of a `lookup` emits nothing.
  const inputsOf = ({ kind, parents }: typeof step) => (kind === 'lookup' ? parents.slice(0, 1) : parents);
  const found = new Set(inputsOf(step));
  for (const one of found) if (passes(one)) for (const input of inputsOf(one)) found.add(input);
  return [...found].sort((a, b) => a.at - b.at);
}

/** The tumbling windows, days and months whose results this step gets. Other windows overlap, or have no fixed bounds. */
export function wholeWindowsBefore(step: Pick<EarlierStep, 'parents'>): readonly EarlierStep[] {
  const earlier = stepsBefore({ kind: 'window', parents: step.parents }, keepsTime);
  return earlier.filter(({ plan: { grid } }) => grid !== undefined && grid.hopping === null);
}

/** @throws TypeError */
export function checkWindows(steps: readonly EarlierStep[]): void {
  for (const window of steps.filter(isWindow)) {
    for (const earlier of stepsBefore(window, () => true)) checkRepeats(earlier, window);
    for (const earlier of wholeWindowsBefore(window)) checkBounds(earlier, window);
  }
}

function checkRepeats({ name, plan }: EarlierStep, window: EarlierStep): void {
  if (plan.repeatsResults) {
    const problem = `step ${window.name} would count the early or amended results of step ${name} several times`;
    throw new TypeError(`${problem}. Give it the values themselves, or a window without early and lateMs`);
  }
  if (plan.emitsTotals) {
    const problem = `step ${window.name} would count each total of step ${name}, although the next one replaces it`;
    throw new TypeError(`${problem}. Give it the values themselves, or add up the latest totals with groupBy`);
  }
}

function checkBounds(earlier: EarlierStep, window: EarlierStep): void {
  const [inner, outer] = [earlier.plan.grid, window.plan.grid];
  if (inner === undefined || outer === undefined || hasZonePart(inner)) return;
  const grid = gridOf(inner);
  const boundMs = boundsOf(outer).find((timeMs) => grid?.endsAround(timeMs - 1)[0] !== timeMs);
  if (boundMs !== undefined) throw new TypeError(splitText(`step ${window.name}`, `step ${earlier.name}`, boundMs));
}

/** Some of the times at which these windows begin or end. None if each value brings its zone. */
function boundsOf(options: GridOptions, samplesMs = SAMPLES_MS): readonly number[] {
  const { hopping } = options;
  const grid = gridOf(hopping === null ? options : { ...options, tumbling: { sizeMs: hopping.everyMs } });
  return samplesMs.flatMap((timeMs) =>
    (grid?.endsAround(timeMs) ?? []).flatMap((endMs) => [
      grid?.startOf(endMs) ?? endMs,
      endMs,
      endMs + (hopping?.sizeMs ?? 0),
    ]),
  );
}

/** For the start, which knows the other pipelines. */
export function resultFlowOf(steps: readonly EarlierStep[]): ResultFlow {
  const passesAll = (step: EarlierStep): boolean => !MAY_DROP.includes(step.kind) && !isWindow(step);
  const topicsIn = (earlier: readonly EarlierStep[]) =>
    earlier.flatMap(({ kind, plan }) => (kind === 'from' ? (plan as SourcePlan).topic : []));
  const writes = steps
    .filter(({ kind }) => kind === 'to')
    .map((to) => {
      const earlier = stepsBefore(to, passesAll);
      const repeats = earlier.some(({ plan }) => plan.repeatsResults);
      const ends = wholeWindowsBefore(to).flatMap(({ plan }) => endsOf(plan.grid as GridOptions));
      return { topic: to.plan.topic ?? '', repeats, from: topicsIn(earlier), ends };
    });
  const divides = steps.flatMap((window) => {
    const { grid } = window.plan;
    const inputs = stepsBefore(window, keepsTime).filter(({ plan }) => !(plan as SourcePlan).hasOwnTime);
    return grid === undefined ? [] : topicsIn(inputs).map((topic) => ({ topic, boundsMs: boundsOf(grid, SEASONS_MS) }));
  });
  const counts = steps.filter(isWindow).flatMap((window) => topicsIn(stepsBefore(window, passesAll)));
  return { writes, counts, divides };
}

function endsOf(grid: GridOptions): readonly WindowEnds[] {
  const periodMs = grid.tumbling?.sizeMs ?? DAY_MS;
  const phasesMs = [...new Set(boundsOf(grid, SEASONS_MS).map((timeMs) => timeMs % periodMs))];
  return phasesMs.length === 0 ? [] : [{ periodMs, phasesMs }];
}
