/**
 * A backfill never replaces a value that it cannot compute again (E751). These rules find such values, and name the way out.
 *
 * With `from`, the removed events must not matter to any result from that time on:
 *
 *     the oldest record was stored ──aheadMs──▶ no removed event is later ──reach of the steps──▶ the earliest `from`
 */

import { isoTime } from '../../kit/iso-time.ts';
import { type Branch, inputsIn, isSession, isTotal, type StepFacts } from './branch.ts';

export interface InputFacts {
  readonly topic: string;
  /** Null if its broker does not say. */
  readonly isCompacted: boolean | null;
  /** The events that retention has removed were stored before this time. Null if it has removed none. */
  readonly removedBeforeMs: number | null;
  /** Whether that time is an estimate that moves with the clock. */
  readonly followsClock: boolean;
  /** Whether a key's stored events may be in several partitions, which the steps read apart. */
  readonly hasGrown: boolean;
}

export interface BackfillFacts {
  readonly pipeline: string;
  readonly branch: Branch;
  readonly inputs: readonly InputFacts[];
  readonly aheadMs: number;
  readonly fromMs: number | null;
  /** The lowest watermark among the partitions that have had an event. Infinity if none has. */
  readonly watermarkMs: number;
  /** By name: when a deploy has added a step. */
  readonly addedMs: ReadonlyMap<string, number>;
}

const NEED_ALL_VALUES = ['window', 'sliding', 'scan', 'process', 'join', 'lookup'];
/** They may ignore a key's later event or give it another key, so what they have passed on earlier stays in a table. */
const LEAVE_EARLIER_VALUES = ['filter', 'flatMap', 'dedupe', 'keyBy'];

/** How long you have to follow the advice of a refusal, if the earliest `from` moves with the clock. */
const ADVICE_LASTS_MS = 3_600_000;

interface FirstRecord {
  /** Whether retention has removed earlier ones. */
  readonly isCut: boolean;
  /** Null if its partition is empty. */
  readonly storedMs: number | null;
}

/**
 * Only retention by time empties a partition. That retention may have been shorter than today's, so the topic's oldest record
 * counts too (E764).
 * @param firsts  one for each partition
 * @param cutMs  what was stored before this time is missing too, as after a move
 */
export function removalOf(
  firsts: readonly FirstRecord[],
  { nowMs, retentionMs, cutMs }: Readonly<Record<'nowMs' | 'retentionMs' | 'cutMs', number>>,
): Pick<InputFacts, 'removedBeforeMs' | 'followsClock'> {
  const cut = firsts.filter(({ isCut }) => isCut);
  const oldestMs = Math.min(nowMs, ...firsts.flatMap(({ storedMs }) => storedMs ?? []));
  const emptiedMs = Math.max(nowMs - retentionMs, oldestMs);
  const removedMs = Math.max(cutMs, ...cut.map(({ storedMs }) => storedMs ?? emptiedMs));
  return {
    removedBeforeMs: removedMs === -Infinity ? null : removedMs,
    followsClock: cut.some(({ storedMs }) => storedMs === null),
  };
}

/** Null if the backfill may run. */
export function refusalOf(facts: BackfillFacts): string | null {
  const ofRemoval = ofRemovedEvents(facts) && ofRemovedEvents({ ...facts, inputs: facts.inputs.map(asLater) });
  return ofOutputs(facts) ?? ofCompaction(facts) ?? ofGrowth(facts) ?? ofRemoval;
}

function asLater(input: InputFacts): InputFacts {
  const { removedBeforeMs, followsClock } = input;
  return removedBeforeMs !== null && followsClock
    ? { ...input, removedBeforeMs: removedBeforeMs + ADVICE_LASTS_MS }
    : input;
}

function ofOutputs({ branch: { graph, stored }, pipeline }: BackfillFacts): string | null {
  for (const step of stored.filter((one) => one.kind === 'process' || one.kind === 'join' || isSession(one))) {
    const output = graph.from([step]).find(({ kind }) => kind === 'to');
    if (output === undefined) continue;
    const cause = `step ${step.name} writes to topic ${output.topic}, and a new state could lose or repeat those events`;
    return `${cause}. Give the table a step of its own, or run: threadkeeper events reprocess ${pipeline}`;
  }
  return null;
}

function ofCompaction({ branch: { graph, stored }, inputs, pipeline }: BackfillFacts): string | null {
  for (const { topic, isCompacted } of inputs.filter((input) => input.isCompacted !== false)) {
    const step = stored.find(
      (one) => NEED_ALL_VALUES.includes(one.kind) && inputsIn(graph.upTo([one])).includes(topic),
    );
    if (step === undefined) continue;
    if (isCompacted === null)
      return `the broker does not say whether topic ${topic} is compacted, and step ${step.name} needs all its events. Give your user the permission DescribeConfigs`;
    return `topic ${topic} is compacted, so it lacks the earlier values that step ${step.name} needs. To compute everything from what is left, run: threadkeeper events reprocess ${pipeline}`;
  }
  return null;
}

/** No refusal, because the same step may be the correction, which has to delete values. */
export function warningsOfCompaction({ graph, running }: Branch, inputs: readonly InputFacts[]): readonly string[] {
  return inputs.flatMap(({ topic, isCompacted }) => {
    const step = running.find(
      (one) => LEAVE_EARLIER_VALUES.includes(one.kind) && inputsIn(graph.upTo([one])).includes(topic),
    );
    if (isCompacted === false || step === undefined) return [];
    const cause = `topic ${topic} ${isCompacted ? 'is' : 'may be'} compacted`;
    return `${cause}, so the tables may lose values that step ${step.name} has passed on from a key's earlier events`;
  });
}

function ofGrowth({ inputs, pipeline }: BackfillFacts): string | null {
  const grown = inputs.find(({ hasGrown }) => hasGrown);
  if (grown === undefined) return null;
  const cause = `topic ${grown.topic} has grown, so a key's events are in several partitions`;
  return `${cause}. Wait until retention has removed those from before, or run: threadkeeper events reprocess ${pipeline}`;
}

function ofRemovedEvents(facts: BackfillFacts): string | null {
  const { inputs, fromMs } = facts;
  const cut = inputs.find(({ removedBeforeMs }) => removedBeforeMs !== null);
  if (cut === undefined && fromMs === null) return null;
  // The advice to set `from` has to work, so the steps are judged as of the earliest one.
  const earliestMs = earliestFromMs(facts, fromMs ?? earliestFromMs(facts, Infinity));
  const wantedMs = Math.max(fromMs ?? earliestMs, earliestMs);
  const obstacle = obstacleOf(facts, wantedMs, earliestMs);
  if (cut === undefined) return obstacle && `${obstacle.cause}. Its inputs still have all events, so leave out from`;
  if (obstacle !== null) return `${obstacle.cause}. ${obstacle.advice}`;
  if (wantedMs === fromMs) return null;
  return `topic ${cut.topic} no longer has its first events. Set from (--from) to ${isoTime(earliestMs)} or later, to replace only the windows that begin then`;
}

/** The steps of the branch that have had events before this time. */
function olderThan({ branch, addedMs }: BackfillFacts, fromMs: number): readonly StepFacts[] {
  return branch.stored.filter(({ name, table }) => table === null && !isAddedAfter(addedMs.get(name), fromMs));
}

export function isAddedAfter(addedMs: number | undefined, fromMs: number): boolean {
  return addedMs !== undefined && addedMs > fromMs;
}

/** @param fromMs  decides which steps count as added. Those are partial anyway, so their reach does not count */
function earliestFromMs(facts: BackfillFacts, fromMs: number): number {
  const { branch, inputs, aheadMs } = facts;
  const older = olderThan(facts, fromMs).filter((step) => !isTotal(step));
  /** From which time on a step's results are whole. A window's go by their end. */
  const wholeMs = new Map<StepFacts, number>();
  let earliestMs = -Infinity;
  for (const step of branch.running) {
    const removedBeforeMs =
      step.kind === 'from' ? inputs.find(({ topic }) => topic === step.topic)?.removedBeforeMs : null;
    const before = branch.graph.inputsOf(step).map((input) => wholeMs.get(input) ?? -Infinity);
    const inputMs = Math.max((removedBeforeMs ?? -Infinity) + aheadMs, ...before);
    const ownMs = inputMs + (older.includes(step) ? (step.past?.reachMs ?? 0) : 0);
    wholeMs.set(step, ownMs);
    // `from` is compared with the start of a window, so that needs only whole inputs.
    if (step.kind === 'from' || older.includes(step))
      earliestMs = Math.max(earliestMs, step.kind === 'window' ? inputMs : ownMs);
  }
  return Math.ceil(earliestMs);
}

interface Obstacle {
  readonly cause: string;
  readonly advice: string;
}

function obstacleOf(facts: BackfillFacts, fromMs: number, earliestMs: number): Obstacle | null {
  const { pipeline, watermarkMs } = facts;
  const older = olderThan(facts, fromMs);
  const rename =
    'To compute it from the events that are left, give it a new name, deploy that, and repeat the backfill';
  const total = older.find((step) => isTotal(step) || lacksRows(facts, step));
  if (total !== undefined)
    return { cause: `the state of step ${total.name} has events from before ${isoTime(fromMs)}`, advice: rename };
  const closedAt = ({ past }: StepFacts, timeMs: number): number => past?.closedAt?.(timeMs) ?? timeMs;
  const open = older.find((step) => closedAt(step, fromMs) > watermarkMs);
  if (open === undefined) return null;
  const cause = `step ${open.name} has been open since before ${isoTime(fromMs)}`;
  if (earliestMs > -Infinity && older.every((step) => closedAt(step, earliestMs) <= watermarkMs))
    return { cause, advice: `Set from (--from) to ${isoTime(earliestMs)}` };
  const closing = `Wait until the time of ${pipeline} has reached ${isoTime(closedAt(open, fromMs))} in all partitions`;
  return { cause, advice: `${closing}. ${rename}` };
}

/** A row stays valid long after its event is gone. */
function lacksRows({ branch: { graph }, inputs }: BackfillFacts, step: StepFacts): boolean {
  const rows = step.kind === 'lookup' ? inputsIn(graph.upTo(graph.inputsOf(step).slice(1))) : [];
  return inputs.some(({ topic, removedBeforeMs }) => removedBeforeMs !== null && rows.includes(topic));
}
