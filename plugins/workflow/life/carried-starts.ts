/**
 * An event that carries a start reaches one run, or becomes a dead letter (E343). On its arrival, the run's row decides, as for a start:
 *
 *     join      the open run gets it
 *     others    it begins a run, now or after the undo, and that run gets it
 *
 * unread-events.ts takes over if that run ends without reading it.
 */

import type { CloudEvent } from '../../../core/hooks/index.ts';
import { UsageError } from '../../runs/errors.ts';
import { DROP_REASONS } from '../../runs/known-starts.ts';
import { hasChosenKey } from '../../runs/owner.ts';
import { hasEnded } from '../../runs/run-state.ts';
import type { HandlerCall } from '../inputs.ts';
import { clearRefusal } from '../stored/transitions.ts';
import { takeStart } from './accept-start.ts';
import { beginFirst, replace, setNext } from './starts.ts';
import type { Turn } from './turn.ts';
import { NO_RESTART, noRunText, startIn } from './unread-events.ts';

/** Gives the event a run, unless it has one. @throws UsageError if it can begin none */
export async function startIfNeeded(turn: Turn, event: CloudEvent, call: HandlerCall): Promise<void> {
  const { run, workflow } = turn;
  const action = run.row.start;
  if (action === 'join' || run.extras.next !== undefined) return;
  const { topic, key, partition, offset, timeMs } = call;
  const start = { topic, key, partition, offset, timeMs, event: startIn(event) };
  clearRefusal(run.head);
  if (action === 'begin') return await beginFirst(turn, start);
  if (!workflow.restart) throw new UsageError(noRunText(event, NO_RESTART));
  if (!hasEnded(run.head) && hasChosenKey(run.start?.event)) throw new UsageError(noRunText(event, DROP_REASONS.taken));
  const taken = await takeStart(turn, start);
  if (action === 'replace') replace(turn, taken);
  else setNext(turn, taken);
}
