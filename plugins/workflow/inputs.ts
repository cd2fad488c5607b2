/** Says what an event means for a run. A cancel or a retry has several forms, and leaves here as one `Command`. */

import type { Delivery, Handling, KeyAccess, TaskPause } from '../../core/hooks/index.ts';
import type { RunHost } from '../../core/hooks/run-host.ts';
import { carriesStart } from '../runs/carried-start.ts';
import { type Command, commandOfEvent, isCommand } from '../runs/commands.ts';
import { isOwned } from '../runs/owner.ts';
import type { Workflow } from './replay/replay.ts';
import type { Phase } from './stored/phases.ts';

export type HandlerCall = Handling & KeyAccess & Partial<TaskPause> & RunHost;

export type Input =
  | { readonly type: 'start' }
  /** It comes from a handle, the page or the command line, and gets a reply. */
  | { readonly type: 'command'; readonly command: Command }
  | { readonly type: 'cancelOn'; readonly command: Command }
  | { readonly type: 'parentCommand'; readonly command: Command }
  /** It is meant for a `waitFor`. */
  | { readonly type: 'event' }
  /** The same, but it begins a run if it finds none. */
  | { readonly type: 'eventWithStart' };

export function inputOf(delivery: Delivery, { startOn, cancelOn }: Workflow, phase: Phase): Input {
  const { event } = delivery;
  if (event.type === startOn) return { type: 'start' };
  // Before the start, `cancelOn` is an early event.
  const command = commandOfEvent(delivery, phase === 'empty' ? undefined : cancelOn);
  if (command === null) return { type: carriesStart(event, { startOn }) ? 'eventWithStart' : 'event' };
  if (isOwned(event)) return { type: 'parentCommand', command };
  return { type: isCommand(event) ? 'command' : 'cancelOn', command };
}
