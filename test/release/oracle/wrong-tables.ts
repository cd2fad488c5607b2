/** Finds the drawn definitions whose tables differ from SQL on the release. This build refuses them, or passes their deletions on. */

import * as plugin from 'threadkeeper/plugin';
import { definePipeline } from 'threadkeeper/streams';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { addSteps, type Call, type Step } from './steps.ts';

const REFUSALS =
  /would replace the one before|would hold the early result|would find no row|would count whole on one side|cannot tell which rows/;
const SETTING = { unitMs: 1, size: 1, isBroken: false, onCall() {} };

export function givesWrongTables(steps: readonly Step[]): boolean {
  return isRefused(steps) || steps.some((step) => losesDeletions(step, steps) || maySplitByZone(step, steps));
}

export function isRefused(steps: readonly Step[]): boolean {
  try {
    definePipeline('drawn', (from) => addSteps(from, steps, { plugin }, SETTING));
    return false;
  } catch (error) {
    return REFUSALS.test(String(error));
  }
}

const methodOf = ({ calls: [[method]] }: Step): string => method;
const hasOption = ([, ...args]: Call, name: string): boolean => args.some((one) => name in propertiesOf(one));

function inputsOf({ on, calls: [[method, ...args]] }: Step, steps: readonly Step[]): readonly Step[] {
  const others = method === 'lookup' ? [] : args.map((one) => propertiesOf(one).stream);
  return [on, ...others].flatMap((at) => (typeof at === 'number' ? (steps[at] ?? []) : []));
}

/** These steps, and those before them from which a deletion reaches one. */
function waysTo(ends: readonly Step[], steps: readonly Step[]): readonly Step[] {
  const passing = ['map', 'mapAsync', 'filter', 'tap', 'dedupe', 'merge', 'lookup', 'combineLatest', 'keyBy'];
  return ends.flatMap((one) => [one, ...(passing.includes(methodOf(one)) ? waysTo(inputsOf(one, steps), steps) : [])]);
}

/** This build makes a dead letter of a result that a function's zone splits. */
function maySplitByZone(step: Step, steps: readonly Step[]): boolean {
  const upTo = (one: Step): readonly Step[] => [one, ...inputsOf(one, steps).flatMap(upTo)];
  const windows = upTo(step).filter((one) => methodOf(one) === 'window');
  return windows.length > 1 && JSON.stringify(windows).includes('"zone"');
}

function makesNull(step: Step): boolean {
  const isOwn = ['from', 'flatMap', 'process', 'mapAsync'].includes(methodOf(step));
  return isOwn || propertiesOf(step.calls[0][1]).function === 'sometimesNull';
}

function losesDeletions(step: Step, steps: readonly Step[]): boolean {
  const { on, calls } = step;
  const [[method, other]] = calls;
  const writesTombstones = calls.some((call) => hasOption(call, 'tombstones'));
  if (writesTombstones && method === 'keep' && hasOption(calls[0], 'ttlMs')) return true;
  const isTable = writesTombstones || calls.some(([name]) => name === 'keep' || name === 'groupBy');
  const input = method === 'lookup' ? Number(propertiesOf(other).stream) : isTable ? on : null;
  const ways = waysTo(
    steps.filter((_, at) => at === input),
    steps,
  );
  const empties = (one: Step) => methodOf(one) === 'groupBy' || hasOption(one.calls[0], 'sliding');
  const wrapsNull = (one: Step) =>
    ['map', 'mapAsync', 'dedupe', 'lookup', 'combineLatest'].includes(methodOf(one)) &&
    waysTo(inputsOf(one, steps), steps).some(makesNull);
  return ways.some((one) => wrapsNull(one) || (method === 'groupBy' && empties(one)));
}
