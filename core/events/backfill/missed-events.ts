/** The events that retention has removed before a stream read them (E970). No backfill can count them, so their results stay partial. */

import type { MissedEvents } from '../operators/time-limits.ts';
import { isTotal, type StepFacts, type StepGraph } from './branch.ts';

export type { MissedEvents };

/** Those that the noted ones do not cover. */
export function newlyMissed(noted: readonly MissedEvents[] = [], found: readonly MissedEvents[] = []) {
  return found.filter(({ topic, untilMs }) => !noted.some((one) => one.topic === topic && one.untilMs >= untilMs));
}

/** One for each topic. */
export function joinedMissed(all: readonly MissedEvents[]): readonly MissedEvents[] {
  return Array.from(Map.groupBy(all, ({ topic }) => topic).values(), (ofTopic) =>
    ofTopic.reduce((one, other) => (other.untilMs > one.untilMs ? other : one)),
  );
}

/** The tables whose latest values may still lack them. A window stops to, once the time has passed it. */
export function tablesLacking({ topic, untilMs }: MissedEvents, graph: StepGraph, nowMs: number): readonly StepFacts[] {
  const reached = graph.from(graph.steps.filter((step) => step.kind === 'from' && step.topic === topic));
  return reached.filter((table) => {
    const way = graph.upTo([table]).filter((step) => reached.includes(step) && step.hasState && step !== table);
    const isEndless = way.some((step) => isTotal(step) || step.kind === 'lookup');
    const reachMs = way.reduce((sum, { past }) => sum + (past?.reachMs ?? 0), 0);
    return table.table !== null && (isEndless || nowMs <= untilMs + reachMs);
  });
}
