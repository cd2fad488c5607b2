/** What is true of a run after each turn. */

import { hasEnded } from '../../runs/run-state.ts';
import type { Run } from './run.ts';

const INVARIANTS: Readonly<Record<string, (run: Run) => boolean>> = {
  'only an open run has pending steps': ({ head, pending }) => head.status === 'running' || pending.size === 0,
  'only an open run is undone': ({ head }) => head.status === 'running' || head.undoing === undefined,
  'a started run has its event': ({ head, start }) => head.status === 'not-started' || start !== undefined,
  'a run that is done has its result': ({ head, result }) => head.status !== 'done' || result !== undefined,
  'a run with a result is not undone': ({ head, result }) => result === undefined || head.undoing === undefined,
  'an ended run is not delayed': ({ head }) => !hasEnded(head) || head.dueAtMs === undefined,
  'only a cancel waits for results': ({ head }) => !head.isCancelling || head.undoing === 'cancelled',
};
const CHECKS = Object.entries(INVARIANTS);

export function brokenInvariants(run: Run): string[] {
  return CHECKS.filter(([, holds]) => !holds(run)).map(([name]) => name);
}
