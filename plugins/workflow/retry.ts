/** How a run learns of `retryRun`. */

import type { Labels } from '../../core/hooks/index.ts';
import type { WorkflowRun } from '../runs/run-state.ts';
import type { RunHead } from './run.ts';

/** A request or a `stateOf` may come before the timer of `retryRun`. Its label keeps them from seeing the old failure. */
export function isRetried(run: RunHead | WorkflowRun, labels: Labels): boolean {
  const isFailed = run.status === 'failed' && run.version === undefined;
  return labels.status === 'running' && (isFailed || ('held' in run && run.held !== undefined));
}
