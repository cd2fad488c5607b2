/** Earlier releases sent a cancel or a retry as a timer. One that is still stored becomes today's command. */

import type { Timer } from '../../../core/hooks/index.ts';
import { type Command, cancelText } from '../../runs/commands.ts';
import { propertiesOf } from '../../runs/errors.ts';

export function commandOfTimer({ name, data }: Pick<Timer, 'name' | 'data'>): Command | null {
  const conditions = propertiesOf(data);
  if (name === 'retry') return { type: 'retry', conditions };
  return name === 'cancel' ? { type: 'cancel', why: cancelText(), conditions } : null;
}
