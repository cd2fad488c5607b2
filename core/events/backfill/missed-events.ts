/**
 * The events that retention or compaction has removed before a stream read them (E970). No backfill can count them, so their results
 * stay partial.
 */

import type { MissedEvents } from '../operators/time-limits.ts';
import { isTotal, type StepFacts, type StepGraph } from './branch.ts';
import { firstEventsGone } from './losses.ts';

export type { MissedEvents };

/** They fold events. Any other step with state needs only each key's last row, or passes a value on by itself. */
const FOLDING = ['window', 'sliding', 'scan', 'process', 'join'];

/** The steps that lack what compaction removes from this topic. The rows of a `lookup` are a table, which lacks nothing. */
export function stepsFolding(topic: string, graph: StepGraph): readonly string[] {
  const reached = new Set(graph.steps.filter((step) => step.kind === 'from' && step.topic === topic));
  for (const step of graph.steps) {
    const inputs = graph.inputsOf(step).slice(0, step.kind === 'lookup' ? 1 : undefined);
    if (inputs.some((input) => reached.has(input))) reached.add(step);
  }
  return [...reached].flatMap(({ kind, name }) => (FOLDING.includes(kind) ? name : []));
}

function kindOf({ topic, steps }: MissedEvents): string {
  return JSON.stringify([topic, steps]);
}

/** Those that the noted ones do not cover. */
export function newlyMissed(noted: readonly MissedEvents[] = [], found: readonly MissedEvents[] = []) {
  return found.filter((own) => !noted.some((one) => kindOf(one) === kindOf(own) && one.untilMs >= own.untilMs));
}

/** One for each topic and cause. */
export function joinedMissed(all: readonly MissedEvents[]): readonly MissedEvents[] {
  return Array.from(Map.groupBy(all, kindOf).values(), (alike) =>
    alike.reduce((one, other) => (other.untilMs > one.untilMs ? other : one)),
  );
}

/** For a finding. Null if retention has overtaken the stream, which has its own. */
export function causeOfMissed({ topic, isStart, steps }: MissedEvents): string | null {
  if (steps !== undefined) return `compaction has removed events of topic ${topic} before the stream read them`;
  return isStart ? firstEventsGone(topic) : null;
}

/** The tables whose latest values may still lack them. A window stops to, once the time has passed it. */
export function tablesLacking(
  { topic, untilMs, steps }: MissedEvents,
  graph: StepGraph,
  nowMs: number,
): readonly StepFacts[] {
  const lacks = (step: StepFacts) => steps?.includes(step.name) ?? (step.kind === 'from' && step.topic === topic);
  const reached = graph.from(graph.steps.filter(lacks));
  return reached.filter((table) => {
    const way = graph.upTo([table]).filter((step) => reached.includes(step) && step.hasState && step !== table);
    const isEndless = way.some((step) => isTotal(step) || step.kind === 'lookup');
    const reachMs = way.reduce((sum, { past }) => sum + (past?.reachMs ?? 0), 0);
    return table.table !== null && (isEndless || nowMs <= untilMs + reachMs);
  });
}
