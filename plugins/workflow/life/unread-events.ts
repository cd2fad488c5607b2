/** An ending run makes dead letters of its unread events. Only those that carry a start pass to the next run, after a return (E343). */

import type { CloudEvent, Delivery } from '../../../core/hooks/index.ts';
import { carriedIdOf, carriedStartOf, carriesStart } from '../../runs/carried-start.ts';
import { UsageError } from '../../runs/errors.ts';
import { countStartsOf } from '../../runs/known-starts.ts';
import type { NewStart, StoredEvent } from '../stored/records.ts';
import type { Run } from '../stored/run.ts';
import { checkedStart, remember, takeStart } from './accept-start.ts';
import type { Turn } from './turn.ts';

export const NO_RESTART = "the key's run is over. Give the workflow restart: true, or remove that run";
const UNREAD_BY_OWN_RUN = 'the run that it began has returned without reading it';

/** Call it just before the run's end. @returns false if it needs another turn */
export async function settleUnread(turn: Turn): Promise<boolean> {
  const { run, workflow } = turn;
  const unread = unreadIn(run);
  const carriers = unread.filter(({ event }) => carriesStart(event, workflow));
  // A child that waits for the key gets the events after its start, unless another run comes first.
  const forChildAfter = Math.min(...Object.values(carriers.length === 0 ? (run.head.waitingChildren ?? {}) : {}));
  for (const early of unread) {
    const why = early.number > forChildAfter ? null : whyItStays(turn, early);
    if (why === null) continue;
    if (run.isFull) return false;
    run.giveUp(early, why);
  }
  const passing = carriers.filter(({ number }) => run.early.has(number));
  if (passing.length === 0) return true;
  // One turn replaces one run. So runs that never wait cannot block the thread, or overfill a commit.
  if (turn.hasReplaced) {
    turn.wakeBy(run.nowMs);
    return false;
  }
  return await planFromOldest(turn, passing);
}

/** An ended run may keep events for a child that has never come. Call it instead of deleting the key, which the next timer does. */
export function giveUpKept({ run, timers }: Turn): void {
  for (const early of run.early.values()) {
    if (run.isFull) break;
    run.giveUp(early, `event ${JSON.stringify(early.event.type)} is unread: no further run has started within keepMs`);
  }
  timers.forget = { at: run.nowMs };
}

/** The events that were meant for this run, and not for the next. */
function unreadIn({ early, extras }: Run): StoredEvent[] {
  return [...early.values()].filter(({ number }) => number < (extras.next?.number ?? Infinity));
}

/** @returns null if the event passes to the next run */
function whyItStays({ run, workflow }: Turn, { event }: StoredEvent): string | null {
  const { status, undoing: ending = status } = run.head;
  const lost = `event ${JSON.stringify(event.type)} is unread`;
  if (ending === 'failed') return `${lost}: its run has failed`;
  if (ending === 'cancelled') return `${lost}: its run was cancelled`;
  if (!carriesStart(event, workflow)) return `${lost}: its run has returned without a waitFor for it`;
  // It would begin one run after another.
  if (carriedIdOf(event) === run.start?.event.id) return `${lost}: ${UNREAD_BY_OWN_RUN}`;
  return workflow.restart ? null : noRunText(event, NO_RESTART);
}

/** A deploy may have made `input` stricter, so the oldest event may be unable to begin a run. */
async function planFromOldest(turn: Turn, passing: readonly StoredEvent[]): Promise<boolean> {
  const { run, cached } = turn;
  const { next } = run.extras;
  if (next !== undefined && !isFromUnreadEvent(turn, next)) return true;
  for (const early of passing) {
    if (run.isFull) return false;
    const { event, storedAtMs: timeMs, partition = -1, offset = -1 } = early;
    try {
      // The topic only tells whether an event was emitted, which this start never is.
      const start = { topic: '', key: cached.services.key, partition, offset, timeMs, event: startIn(event) };
      run.setExtra('next', next === undefined ? await takeStart(turn, start) : await takeOver(turn, next, start));
      break;
    } catch (error) {
      if (!(error instanceof UsageError)) throw error;
      run.giveUp(early, noRunText(event, error.message));
    }
  }
  return true;
}

/** Whether an event has brought this start, during a cancel that has then come too late. */
function isFromUnreadEvent({ run, workflow }: Turn, { start }: NewStart): boolean {
  return run.early.values().some(({ event }) => carriesStart(event, workflow) && carriedIdOf(event) === start.event.id);
}

/**
 * Lets an older event begin the planned run. That run reads the older event first, and may return before it gets to the newer one, which
 * then needs its start for a run of its own. Callers keep waiting for the same run, and a start that has joined it keeps its data.
 */
async function takeOver(turn: Turn, next: NewStart, older: Delivery): Promise<NewStart> {
  const { run } = turn;
  const { number = 0, callers, start: planned } = next;
  const isShared = callers.length > 0 || countStartsOf(run.extras.starts, number) > 1;
  const event = isShared ? { ...older.event, data: planned.event.data } : older.event;
  const start = await checkedStart(turn, { ...older, event });
  remember(run, older.event, { run: number });
  return { ...start, number, callers };
}

/** @throws UsageError if the start is damaged */
export function startIn(event: CloudEvent): CloudEvent {
  const start = carriedStartOf(event);
  if (start === undefined) throw new UsageError('its attribute workflowinput is not JSON');
  return start;
}

export function noRunText({ type }: CloudEvent, why: string): string {
  return `event ${JSON.stringify(type)} can begin no run: ${why}`;
}
