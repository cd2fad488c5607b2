/** An event that is sent again changes nothing (E338). Starts have their own rules, in starts.ts. */

import type { CloudEvent } from '../../../core/hooks/index.ts';
import { reusedIdWarning } from '../../runs/ids.ts';
import type { Turn } from './turn.ts';

/** @returns whether the key has had this event before */
export function skipRepeat({ run, cached }: Turn, event: CloudEvent, topic: string): boolean {
  const found = run.knownEvents.compare(event, topic);
  if (found === 'other data') cached.services.warn(...reusedIdWarning(event));
  return found !== 'new';
}

/** Call it once the turn has accepted the event. */
export function rememberEvent({ run, cached, hasRefused }: Turn, event: CloudEvent, topic: string): void {
  if (hasRefused || event.type === cached.services.workflow.startOn) return;
  const entry = run.knownEvents.add(event, topic);
  if (entry !== undefined) run.setEntry(...entry);
}
