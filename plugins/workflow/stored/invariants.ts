/** What is true of a run after each turn. A turn that would break one of these rules commits nothing, and the run is held. */

import { brokenInvariant } from '../../runs/broken-invariant.ts';
import { hasEnded } from '../../runs/run-state.ts';
import type { RunHead } from './head.ts';

interface CheckedRun {
  readonly head: RunHead;
  readonly pending: ReadonlySet<unknown>;
  readonly start: unknown;
  readonly result: unknown;
}

const INVARIANTS: Readonly<Record<string, (run: CheckedRun) => boolean>> = {
  'only an open run has pending steps': ({ head, pending }) => head.status === 'running' || pending.size === 0,
  'only an open run is undone': ({ head }) => head.status === 'running' || head.undoing === undefined,
  'a started run has its event': ({ head, start }) => head.status === 'not-started' || start !== undefined,
  'a run that is done has its result': ({ head, result }) => head.status !== 'done' || result !== undefined,
  'a run with a result is not undone': ({ head, result }) => result === undefined || head.undoing === undefined,
  'an ended run is not delayed': ({ head }) => !hasEnded(head) || head.dueAtMs === undefined,
  'only a cancel waits for results': ({ head }) => !head.isCancelling || head.undoing === 'cancelled',
};
const CHECKS = Object.entries(INVARIANTS);

/** Call it at the start of a turn, because a repair may have broken some. @returns the check for the turn's end */
export function watchInvariants(run: CheckedRun): () => void {
  const kept = CHECKS.filter(([, holds]) => holds(run));
  return () => {
    for (const [rule, holds] of kept) if (!holds(run)) throw brokenInvariant(rule);
  };
}
