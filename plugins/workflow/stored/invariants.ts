/** What is true of a run after each turn. */

import { appendFileSync } from 'node:fs';
import { UsageError } from '../../runs/errors.ts';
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

/** The turn commits nothing, and `onFailure` holds the run. */
export class BrokenInvariant extends UsageError {}

/** Call it at the start of a turn, because a repair may have broken some. @returns the check for the turn's end */
export function watchInvariants(run: CheckedRun): () => void {
  const kept = CHECKS.filter(([, holds]) => holds(run));
  return () => {
    for (const [rule, holds] of kept) if (!holds(run)) throw brokenInvariant(rule);
  };
}

export function brokenInvariant(rule: string): BrokenInvariant {
  const error = new BrokenInvariant(`a bug in Threadkeeper would break the rule "${rule}": please report it`);
  // The project's tests fail on it, as on the runtime's invariants: see runtime/kit/test-checks.ts.
  const file = process.env.TK_TEST_VIOLATIONS_FILE;
  if (file !== undefined) appendFileSync(file, `${JSON.stringify(error.stack)}\n`);
  return error;
}
