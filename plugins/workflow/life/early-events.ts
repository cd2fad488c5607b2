/** The events that a key keeps until a `waitFor` takes them: how many, and for how long. */

import type { CloudEvent, Delivery } from '../../../core/hooks/index.ts';
import { carriesStart } from '../../runs/carried-start.ts';
import { storedAtMsOf } from '../../runs/commands.ts';
import { WEEK_MS } from '../../runs/definition.ts';
import { UsageError } from '../../runs/errors.ts';
import { copyOf } from '../../runs/values.ts';
import type { StoredEvent } from '../stored/records.ts';
import { RUN_MAX } from '../stored/run.ts';
import { clearRefusal, takeNumber } from '../stored/transitions.ts';
import { proceed } from './proceed.ts';
import type { Turn } from './turn.ts';

interface Limits {
  readonly events: number;
  readonly bytes: number;
}

const STARTED_MAX: Limits = { events: 10_000, bytes: RUN_MAX.bytes };
/** The limits for a key without a run. They are lower, because the run may never start. */
const NOT_STARTED_MAX: Limits = { events: 100, bytes: 4_000_000 };
/** A cancel can overtake its start. A much older one was meant for something else. */
const CANCEL_KEEP_MS = 3_600_000;

/** @throws UsageError if no wait takes the event, and the key has no room for it */
export async function addEarlyEvent(turn: Turn, delivery: Delivery): Promise<void> {
  const { run } = turn;
  const early = keepEvent(turn, delivery);
  const max = run.phase === 'empty' ? NOT_STARTED_MAX : STARTED_MAX;
  turn.event = early;
  if (run.head.status === 'running') await proceed(turn);
  else if (run.phase === 'empty') expireEarlyEvents(turn);
  const isTaken = !run.early.has(early.number);
  if (isTaken) return;
  reportKept(turn, early.event);
  if (run.early.size > max.events || run.head.bytes > max.bytes) refuseEvent(turn, early, max);
}

function refuseEvent({ run, cached }: Turn, early: StoredEvent, max: Limits): never {
  const type = JSON.stringify(early.event.type);
  run.removeEarly(early);
  cached.replay?.waiting.forget(early);
  // Keeps the cached run valid. Otherwise each refused event of a flood would load the whole run again.
  const isUnchanged = !run.hasChanges && !run.head.stuck && !run.head.undoing;
  if (isUnchanged) cached.token = run.head.token;
  throw new UsageError(
    `no waitFor has asked for event ${type}, and this key keeps at most ${max.events} early events and ${max.bytes} bytes: redrive it once the run waits`,
  );
}

function reportKept(turn: Turn, event: CloudEvent): void {
  const { run, workflow, warn } = turn;
  const type = JSON.stringify(event.type);
  if (run.row.event === 'ignore' && run.head.waitingChildren !== undefined && !carriesStart(event, workflow))
    warn(`kept ${type}`, `event ${type} is kept only for a child that has asked for this key: the run has ended`);
  reportStrayCall(turn, event);
  if (event.type === workflow.cancelOn)
    warn('early cancel', `event ${type} finds no run: it cancels one that starts within an hour`);
}

/** Another run has sent this event, and may believe that it has had an effect. */
function reportStrayCall({ run, workflow, warn }: Turn, { type, withdraws, workflowcall }: CloudEvent): void {
  const name = JSON.stringify(type);
  if (withdraws !== undefined && type !== workflow.cancelOn)
    warn(
      'cancelWith',
      `the cancelWith ${name} of its caller is not its cancelOn, and no wait takes it: start it with child`,
    );
  else if (workflowcall !== undefined && run.phase === 'empty')
    warn(
      'no run',
      `a call with event ${name} finds no run, and only ${JSON.stringify(workflow.startOn)} starts one: use child`,
    );
}

export function keepEvent({ run, workflow }: Turn, delivery: Delivery): StoredEvent {
  const { event, partition, offset } = delivery;
  const storedAtMs = storedAtMsOf(delivery, run.nowMs);
  const early = { number: takeNumber(run.head), atMs: run.nowMs, storedAtMs, event: copyOf(event) };
  if (carriesStart(event, workflow)) Object.assign(early, { partition, offset });
  run.addEarly(early);
  return early;
}

/** Drops the expired events and refusal of a key without a run, and sets a timer for the next expiry. */
export function expireEarlyEvents(turn: Turn): void {
  const { run, timers } = turn;
  const { cancelOn } = turn.workflow;
  // Otherwise events for keys that never start would pile up.
  const keepMs = turn.workflow.keepMs === Infinity ? WEEK_MS : turn.workflow.keepMs;
  const endOf = ({ atMs, event }: StoredEvent) =>
    atMs + Math.min(keepMs, event.type === cancelOn ? CANCEL_KEEP_MS : keepMs);
  for (const early of run.early.values()) if (endOf(early) <= run.nowMs && !run.isFull) drop(turn, early);
  const refusalEndMs = () => (run.head.refusedAtMs ?? Infinity) + keepMs;
  if (refusalEndMs() <= run.nowMs) clearRefusal(run.head);
  if (run.early.size > 0 || run.head.refusedAtMs !== undefined)
    timers.forget = { at: Math.min(refusalEndMs(), ...Array.from(run.early.values(), endOf)) };
}

/** @param startMs  when the starting event was stored. After a pause, both are handled at once */
export function takeEarlyCancel(turn: Turn, startMs: number): boolean {
  const { workflow, warn } = turn;
  const cancels = [...turn.run.early.values()].filter(({ event }) => event.type === workflow.cancelOn);
  const counts = cancels.some(({ storedAtMs }) => startMs - storedAtMs < CANCEL_KEEP_MS);
  for (const early of cancels) {
    if (counts) turn.run.removeEarly(early);
    else drop(turn, early);
  }
  if (counts)
    warn('cancelled early', `it is cancelled by an event ${JSON.stringify(workflow.cancelOn)} from before its start`);
  return counts;
}

function drop({ run, workflow, warn }: Turn, early: StoredEvent): void {
  const type = JSON.stringify(early.event.type);
  const limit = workflow.keepMs === Infinity ? 'a week' : 'keepMs';
  if (early.event.type !== workflow.cancelOn)
    return run.giveUp(early, `event ${type} is unread: no run has started within ${limit}`);
  run.removeEarly(early);
  warn(`expired ${type}`, `early event ${type} is dropped: a cancel counts for an hour at most`);
}
