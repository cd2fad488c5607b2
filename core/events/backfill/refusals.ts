/**
 * A backfill replaces a step's state as a whole, so it has to prove all of that state (E751). These rules find the branches that it
 * cannot replace, and name a way out that works. They also say which values stay.
 */

import { isoTime } from '../../kit/iso-time.ts';
import { inputsIn, isSession, isTotal, type StepFacts } from './branch.ts';
import { endOf, type Loss, unionOf } from './losses.ts';
import { type BackfillFacts, type Cutoff, unrecordedLossesOf } from './proof.ts';

const NEED_ALL_VALUES = ['window', 'sliding', 'scan', 'process', 'join', 'lookup'];

/** Null if the backfill may run. */
export function refusalOf(facts: BackfillFacts, cutoff: Cutoff | null): string | null {
  const ofProof = cutoff && (ofTotals(facts, cutoff) ?? ofOpenSteps(facts, cutoff));
  return ofOutputs(facts) ?? ofCompaction(facts) ?? ofGrowth(facts) ?? ofProof;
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
    return `topic ${topic} is or was compacted, so it lacks the earlier values that step ${step.name} needs. A reprocess computes everything from what is left, and loses the rest: threadkeeper events reprocess ${pipeline}`;
  }
  return null;
}

function ofGrowth({ inputs, pipeline }: BackfillFacts): string | null {
  const grown = inputs.find(({ hasGrown }) => hasGrown);
  if (grown === undefined) return null;
  const cause = `topic ${grown.topic} has grown, so a key's events are in several partitions`;
  return `${cause}. Wait until retention has removed those from before, or run: threadkeeper events reprocess ${pipeline}`;
}

/** The steps whose state it would replace, although that has had lost events. */
function oldSteps({ branch }: BackfillFacts, { added }: Cutoff): readonly StepFacts[] {
  return branch.stored.filter(({ name, table }) => table === null && !added.includes(name));
}

function causeAt({ name }: StepFacts, { losses }: Cutoff): string {
  return (losses.findLast(({ steps }) => steps.includes(name)) as Loss).cause;
}

function ofTotals(facts: BackfillFacts, cutoff: Cutoff): string | null {
  const step = oldSteps(facts, cutoff).find(({ name }) => cutoff.marking.includes(name));
  if (step === undefined) {
    const total = facts.branch.stored.find((one) => isTotal(one) && !cutoff.marking.includes(one.name));
    if (total === undefined || facts.fromMs === null) return null;
    return `step ${total.name} has no windows that could stay. Its inputs still have all events, so leave out from`;
  }
  const cause = `the state of step ${step.name} has events that are gone, because ${causeAt(step, cutoff)}`;
  if (step.kind === 'lookup')
    return `${cause}. Leave its tables as they are: a new name or a reprocess would lose those rows`;
  const copy = 'keep this step, and deploy a copy of it and of its table, each with a new name';
  return `${cause}. To compute it from the events that are left, ${copy}. The copy lacks the others, so its values are partial. If only those events should count, run: threadkeeper events reprocess ${facts.pipeline} --from start`;
}

function ofOpenSteps(facts: BackfillFacts, cutoff: Cutoff): string | null {
  for (const step of oldSteps(facts, cutoff)) {
    const lostMs = endOf(cutoff.lost.get(step.name) ?? []);
    const clearMs = lostMs + 1 + (step.past?.lateMs ?? 0);
    if (step.kind === 'lookup' || clearMs <= facts.watermarkMs) continue;
    const cause = `step ${step.name} still holds events that are gone, because ${causeAt(step, cutoff)}`;
    const advance = `If no earlier event will come, run: threadkeeper events advance ${facts.pipeline} --to ${isoTime(clearMs)}`;
    return `${cause}. Wait until the time of ${facts.pipeline} has reached ${isoTime(clearMs)} in all partitions. ${advance}`;
  }
  return null;
}

/** Null unless `from` could prove more than the record does. */
export function refusalWithoutFrom(facts: BackfillFacts): string | null {
  const [strict, lenient] = [unrecordedLossesOf(facts), unrecordedLossesOf({ ...facts, fromMs: -Infinity })];
  const loss = strict.find(({ spans }, at) => endOf(spans) > endOf(lenient[at]?.spans ?? []));
  if (facts.fromMs !== null || loss === undefined) return null;
  const cause = `${loss.cause}, and the release that has read them has not recorded their times`;
  return `${cause}. Set from (--from) to an event time from which on no event is missing. Earlier windows then stay, and nothing is deleted`;
}

/** What stays as it is, and what is partial. */
export function warningsOf({ branch, inputs }: BackfillFacts, cutoff: Cutoff | null): readonly string[] {
  if (cutoff === null) return [];
  const ofLosses = [...new Set(cutoff.losses.map(({ cause }) => cause))].map((cause) => {
    const spans = unionOf(cutoff.losses.flatMap((one) => (one.cause === cause ? one.spans : [])));
    const [fromMs = -Infinity] = spans[0] ?? [];
    const when = `${fromMs === -Infinity ? 'before' : `between ${isoTime(fromMs)} and`} ${isoTime(endOf(spans) + 1)}`;
    return `${cause}. Their times are ${when}. Values that may have those events stay as they are, and so do keys without a new value`;
  });
  const ofCompacted = inputs.flatMap(({ topic, isCompacted }) =>
    isCompacted === false
      ? []
      : `topic ${topic} may have lost events to compaction, so nothing is deleted, and newer values stay`,
  );
  const partial = branch.stored.filter(({ name }) => cutoff.marking.includes(name));
  return [
    ...ofLosses,
    ...ofCompacted,
    ...partial.map(({ name }) => `step ${name} lacks the events that are gone, so its results are partial`),
  ];
}
