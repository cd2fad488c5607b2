/** How much a history's faults excuse. The more that is, the less a passed seed proves. */

import { findingsIn } from './audit.ts';
import { excuseForFailure } from './excuses.ts';
import type { History } from './history.ts';
import { excuseForRunningAgain, hasOutsideEffect } from './repeats.ts';
import { timelinesOf } from './timelines.ts';

export interface Share {
  readonly excused: number;
  readonly all: number;
}

export interface Leniency {
  readonly hasFaults: boolean;
  /** An excuse's name for each of its uses. */
  readonly uses: readonly string[];
  /** Of the jobs, steps and tasks that have returned: those that could have run again with an excuse. */
  readonly work: Share;
  /** Of the calls before the last reads: those that could have failed with any error. */
  readonly calls: Share;
}

export function leniencyOf(history: History): Leniency {
  // Timelines share their beginnings, and so their findings.
  const excuses = new Map([...findingsIn(history)].map(({ detail, excuse }) => [detail, excuse]));
  return {
    hasFaults: history.troubles.length > 0,
    uses: [...excuses.values()].filter((excuse) => excuse !== undefined),
    work: shareOfWork(history),
    calls: shareOfCalls(history),
  };
}

function shareOfWork(history: History): Share {
  const [all, excused] = [new Set<number>(), new Set<number>()];
  for (const timeline of timelinesOf(history))
    for (const attempt of timeline.attempts) {
      // The schedule goes on through the calm end of a story, which would flatter the share.
      if (!hasOutsideEffect(attempt) || attempt.how !== 'returned' || attempt.pipeline === 'tick') continue;
      all.add(attempt.began);
      if (excuseForRunningAgain(timeline, attempt) !== undefined) excused.add(attempt.began);
    }
  return { excused: excused.size, all: all.size };
}

function shareOfCalls(history: History): Share {
  const end = history.surveys[0]?.began ?? Infinity;
  const calls = history.calls.filter(({ outcome, began }) => outcome === 'acknowledged' && began < end);
  const excused = calls.filter((call) => excuseForFailure(history, { ...call, of: call.name, error: '' }));
  return { excused: excused.length, all: calls.length };
}

/** The lines of a run's summary. */
export function describeLeniency(stories: readonly Leniency[]): string[] {
  const uses = stories.flatMap((story) => story.uses);
  const share = (of: 'work' | 'calls'): string => {
    const shares = stories.filter(({ hasFaults }) => hasFaults).map((story) => story[of]);
    const excused = shares.reduce((sum, one) => sum + one.excused, 0);
    const all = shares.reduce((sum, one) => sum + one.all, 0);
    return `${excused} of ${all} (${((100 * excused) / Math.max(1, all)).toFixed(1)} %)`;
  };
  return [
    `Excuses used:${uses.length === 0 ? ' none' : ''}`,
    ...[...new Set(uses)].sort().map((name) => `  ${uses.filter((one) => one === name).length} × ${name}`),
    'Still excused, in the stories with faults:',
    `  finished jobs, steps and tasks that could run again: ${share('work')}`,
    `  resolved calls that could fail with any error: ${share('calls')}`,
  ];
}
