/** Earlier releases set the timers `cancel` and `retry` with `setState`, and so does `retryRun` on a runtime that takes no commands. */

import type { LabelSettings, Timer } from '../../../core/hooks/index.ts';
import { type Command, cancelText } from '../../runs/commands.ts';
import { propertiesOf } from '../../runs/errors.ts';

export function commandOfTimer({ name, data }: Pick<Timer, 'name' | 'data'>): Command | null {
  const conditions = propertiesOf(data);
  if (name === 'retry') return { type: 'retry', conditions };
  return name === 'cancel' ? { type: 'cancel', why: cancelText(), conditions } : null;
}

/**
 * An older retry sets the label `running` together with the timer `retry`, so that nobody sees the old failure before that timer
 * fires.
 */
export function isLabelledRunning(labels: LabelSettings | undefined): boolean {
  return labels?.status === 'running';
}
