/** An earlier release retries a run with `setState`: it sets the label `running` at once, and a timer that brings the command later. */

import type { LabelSettings } from '../../../core/hooks/index.ts';
import type { RunHead } from '../../workflow/stored/head.ts';
import { type Life, rowOf } from '../../workflow/stored/phases.ts';
import { isLabelledRunning } from '../runs/timer-commands.ts';

/** Whether such a retry has changed the run's label, and the run has not handled it yet. */
export function isRetried(life: Life, labels: LabelSettings): boolean {
  const takesRetry = life.held !== undefined || rowOf(life).retry === 'rewind';
  return takesRetry && isLabelledRunning(labels);
}

/** For a read: a run that is being retried counts as open. */
export function withRetry(head: RunHead, labels: LabelSettings): RunHead {
  return isRetried(head, labels) ? { ...head, status: 'running' } : head;
}
