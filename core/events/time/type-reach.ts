/**
 * Decides from the types of events whether a feeder can make anything late for a reader. It cannot if its events are dropped before
 * they come to a clock.
 *
 * It only goes by what steps declare. After a step that declares nothing, any type may go anywhere.
 */

import { propertiesOf } from '../../kit/properties.ts';
import type { TypeFlow, TypeOutput } from '../plan/type-flows.ts';
import type { PoolFeeder } from '../plan/upstream.ts';

/** Which of a feeder's events to one topic can come to a clock: `all` may, only those that it does not store first, or `none`. */
export type Reach = 'all' | 'unstored' | 'none';

/** Null: any. */
type Types = readonly string[] | null;

export interface ReachFacts {
  /** They form no cycle. */
  readonly feeders: readonly PoolFeeder[];
  /** The topics that the reader reads, and its steps. */
  readonly topics: readonly string[];
  readonly reader: TypeFlow;
  /** Tests a condition that has the part `type`. */
  readonly holds: (condition: unknown, type: string) => boolean;
}

export function reachOf(feeder: PoolFeeder, output: string, facts: ReachFacts): Reach {
  if (!comesToClock(sentTo(output, feeder, null, facts), output, facts)) return 'none';
  return comesToClock(sentTo(output, feeder, [], facts), output, facts) ? 'all' : 'unstored';
}

/** @param before  the feeders that the events have passed */
function comesToClock(types: Types, topic: string, facts: ReachFacts, before: readonly PoolFeeder[] = []): boolean {
  if (isEmpty(types)) return false;
  if (facts.topics.includes(topic) && meetsClock(types, facts)) return true;
  return facts.feeders
    .filter((next) => next.reads.includes(topic) && !before.includes(next))
    .some((next) =>
      next.writes.some((output) => comesToClock(sentTo(output, next, types, facts), output, facts, [...before, next])),
    );
}

function meetsClock(arriving: Types, facts: ReachFacts): boolean {
  let types = arriving;
  for (const step of facts.reader.steps) {
    if (isEmpty(types)) return false;
    if (step === null) return true;
    if (step.clock !== undefined && !isEmpty(meeting(step.clock, types, facts))) return true;
    types = sentBy(step.outputs, null, types, facts);
  }
  return false;
}

/** The types that a feeder sends to a topic. @param arriving  none stands for the results that its clocks have stored */
function sentTo(topic: string, { kind, types: flow }: PoolFeeder, arriving: Types, facts: ReachFacts): Types {
  if (kind === 'merge') return arriving;
  if (flow === undefined || !names(flow, topic)) return null;
  let types = arriving;
  let sent: Types = [];
  for (const step of flow.steps) {
    const hasStored = isEmpty(arriving) && step?.clock !== undefined;
    if (isEmpty(types) && !hasStored) continue;
    if (step === null) return null;
    sent = union(sent, sentBy(step.outputs, topic, types, facts));
    types = sentBy(step.outputs, null, types, facts);
  }
  return flow.to === topic ? union(sent, types) : sent;
}

/** A step may know a topic by its former name. */
function names({ steps, to }: TypeFlow, topic: string): boolean {
  return to === topic || steps.some((step) => step === null || step.outputs.some((one) => one.topic === topic));
}

function sentBy(outputs: readonly TypeOutput[], topic: string | null, arriving: Types, facts: ReachFacts): Types {
  return outputs
    .filter((output) => output.topic === topic)
    .map(({ own, passes }) => union(own, passes === undefined ? [] : meeting(passes, arriving, facts)))
    .reduce(union, []);
}

function meeting(condition: unknown, types: Types, facts: ReachFacts): Types {
  return types?.filter((type) => verdictOf(condition, type, facts) !== false) ?? null;
}

/** Null if it depends on other parts of the event. */
function verdictOf(condition: unknown, type: string, facts: ReachFacts): boolean | null {
  const { all, any: some, not, part } = propertiesOf(condition);
  const joined = all ?? some;
  if (Array.isArray(joined)) {
    const verdicts = joined.map((one) => verdictOf(one, type, facts));
    const deciding = all === undefined;
    if (verdicts.includes(deciding)) return deciding;
    return verdicts.includes(null) ? null : !deciding;
  }
  if (not === undefined) return part === 'type' ? facts.holds(condition, type) : null;
  const negated = verdictOf(not, type, facts);
  return negated === null ? null : !negated;
}

function union(one: Types, other: Types): Types {
  return one === null || other === null ? null : [...new Set([...one, ...other])];
}

function isEmpty(types: Types): boolean {
  return types?.length === 0;
}
