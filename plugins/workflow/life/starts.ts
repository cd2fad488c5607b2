/**
 * What a starting event does (E334). A start that the key has had before waits for the same run, and so does any start without
 * `restart`. For the others, the run's row decides:
 *
 *     begin          begins the key's first run
 *     join           waits for the open run, unless its data differs
 *     runNext        runs once the open run is undone
 *     runNextIfNew   the same, but a request that is repeated after a timeout still waits for the failure
 *     replace        replaces the ended run
 */

import { isDeepStrictEqual } from 'node:util';
import type { CloudEvent, Delivery, Handling } from '../../../core/hooks/index.ts';
import { hasOtherDigest } from '../../compat/runs/old-records.ts';
import { withCaller } from '../../runs/callers.ts';
import { carriesStart } from '../../runs/carried-start.ts';
import { cancelText, storedAtMsOf } from '../../runs/commands.ts';
import { dataDigestOf, identityOf, reusedIdWarning } from '../../runs/ids.ts';
import {
  DROP_REASONS,
  findOriginal,
  findStart,
  isSecondChance,
  type KeyStarts,
  type KnownStart,
  NEVER_HANDLED_MS,
} from '../../runs/known-starts.ts';
import { hasChosenKey, isOwned, isSameChild, keyIsTaken } from '../../runs/owner.ts';
import { hasEnded } from '../../runs/run-state.ts';
import { copyOf, sizeOf } from '../../runs/values.ts';
import { parentIdOf } from '../steps/ids.ts';
import type { NewStart } from '../stored/records.ts';
import type { Run } from '../stored/run.ts';
import { addBytes, beginRun, clearRefusal, noteWaitingChild, setCallers, setOwner } from '../stored/transitions.ts';
import { checkedStart, remember, takeStart } from './accept-start.ts';
import { cancelOpenRun, release } from './commands.ts';
import { takeEarlyCancel } from './early-events.ts';
import { keepReplaced } from './results.ts';
import type { Turn } from './turn.ts';

const HAS_RUN = 'the key already has a run';
const OTHER_DATA = DROP_REASONS.otherData;
const UNDONE = 'its caller has undone the result of this run: to run it again, give its workflow restart: true';
const EARLIER_RESULT =
  'a call runs nothing, and gets the outcome of an earlier start: use child, which has a new key for each run';
const OWN_KEY = 'the run waits for itself: give its call another partitionkey';

/** @throws UsageError if the event does not match `input` */
export async function recordStart(turn: Turn, event: CloudEvent, call: Handling): Promise<void> {
  const { run } = turn;
  const { head } = run;
  const { workflow } = turn;
  const caller = call.replyLater();
  clearRefusal(head);
  if (run.row.start === 'begin') {
    await beginFirst(turn, call);
    return addCaller(turn, caller, event);
  }
  const starts = startsOf(run);
  const original = findOriginal(starts, event, run.nowMs - workflow.keepMs);
  if (original !== undefined && answerRepeat(turn, original, event, caller)) return;
  if (isKeyTaken(turn, event)) {
    // A parent asks again and again, which must not push out the key's other ids.
    if (findStart(starts, event) === undefined)
      rememberDrop(run, event, caller, { run: head.number ?? 0, dropped: 'taken' });
    if (hasChosenKey(event) && workflow.restart) noteWaitingChild(head, identityOf(event));
    if (hasChosenKey(event)) turn.replies.push(keyIsTaken(caller, hasEnded(head) ? 'ended' : 'open'));
    else refuse(turn, event, caller, DROP_REASONS.taken);
    return;
  }
  if (workflow.restart) return await restart(turn, event, call, caller);
  // A request gets its outcome as its reply.
  if (caller === null) rememberJoin(run, event, caller);
  join(turn, event, caller);
}

/** Begins the run of a key that has none. @throws UsageError if the event does not match `input` */
export async function beginFirst(turn: Turn, start: Delivery): Promise<void> {
  const { run, workflow } = turn;
  begin(turn, await checkedStart(turn, start));
  if (takeEarlyCancel(turn, storedAtMsOf(start, run.nowMs))) cancelOpenRun(turn, cancelText(workflow.cancelOn));
}

export function startsOf({ extras, start, head }: Run): KeyStarts {
  return { starts: extras.starts, event: start?.event, number: head.number };
}

/** A child neither joins another run, nor lets others join it. */
function isKeyTaken({ run, workflow }: Turn, event: CloudEvent): boolean {
  if (hasEnded(run.head)) return hasChosenKey(event) && !workflow.restart;
  return hasChosenKey(event) || hasChosenKey(run.start?.event);
}

/** @returns false if the start has to be handled as a new one */
function answerRepeat(turn: Turn, original: KnownStart, event: CloudEvent, caller: string | null): boolean {
  const { run } = turn;
  const { workflow, warn } = turn;
  const { next } = run.extras;
  if (isSecondChance(original, event)) return false;
  if (caller === null && hasOtherData(run, original, event)) warn(...reusedIdWarning(event));
  else if (original.run === (run.head.number ?? 0) || !workflow.restart) {
    // Somebody who redrives a start expects an effect, and so gets the warning of `join`.
    if (caller !== null || event.redriveof !== undefined) join(turn, event, caller);
  } else if (original.run === next?.number) setNext(turn, next, caller);
  else if (event.workflowcall === 'retry') return false;
  else refuse(turn, event, caller, 'it was sent before, and its run has been replaced');
  return true;
}

function hasOtherData(run: Run, { atMs, digest }: KnownStart, event: CloudEvent): boolean {
  if (atMs === undefined) return !hasSameData(run, event);
  return hasOtherDigest(digest, dataDigestOf(event.data));
}

/** Handles a new start of a key that has a run. */
async function restart(turn: Turn, event: CloudEvent, call: Handling, caller: string | null): Promise<void> {
  const { run } = turn;
  const { next } = run.extras;
  if (next !== undefined) return joinNext(turn, next, event, caller);
  const action = run.row.start;
  const isRepeatedRequest = action === 'runNextIfNew' && caller !== null && hasSameData(run, event);
  if (action === 'join' || isRepeatedRequest) {
    rememberJoin(run, event, caller);
    return join(turn, event, caller);
  }
  const start = await takeStart(turn, call);
  if (action !== 'replace') return setNext(turn, start, caller);
  replace(turn, start);
  addCaller(turn, caller, event);
}

/** @returns whether an ended run has made way for its key's next start */
export function beginNext(turn: Turn): boolean {
  const { next } = turn.run.extras;
  if (next === undefined || !hasEnded(turn.run.head)) return false;
  turn.run.setExtra('next', undefined);
  replace(turn, next);
  return true;
}

/** Whether a start waits for the end of the key's run. */
export function keepsEventForNext({ extras, head }: Run): boolean {
  return extras.next !== undefined || head.waitingChildren !== undefined;
}

/** A new run gets the unread events that have come after its start, and those that carry a start. @returns the number before them */
function lastNumberBefore({ run, workflow }: Turn, { start, number = run.head.order }: NewStart): number {
  const arrival = run.head.waitingChildren?.[identityOf(start.event)] ?? number;
  const passing = run.early.values().find(({ event }) => carriesStart(event, workflow));
  return Math.min(arrival, (passing?.number ?? Infinity) - 1);
}

export function replace(turn: Turn, start: NewStart): void {
  keepReplaced(turn);
  turn.run.clear(lastNumberBefore(turn, start));
  turn.hasReplaced = true;
  begin(turn, start);
}

function begin({ run, cached, workflow }: Turn, newStart: NewStart): void {
  const { head, nowMs } = run;
  const { start } = newStart;
  beginRun(head, newStart, { nowMs, version: workflow.version });
  addBytes(head, sizeOf(start.event.data));
  run.setStart(start);
  cached.startOver();
}

export function setNext({ run, replies }: Turn, next: NewStart, caller: string | null = null): void {
  const callers = caller === null ? next.callers : withCaller(next.callers, caller, run.start?.event, replies);
  run.setExtra('next', { ...next, callers });
}

function joinNext(turn: Turn, next: NewStart, event: CloudEvent, caller: string | null): void {
  const isSame = hasSameData(next, event);
  rememberJoin(turn.run, event, caller, next);
  if (caller === null || !isSame) refuse(turn, event, caller, isSame ? HAS_RUN : OTHER_DATA);
  else setNext(turn, next, caller);
}

function join(turn: Turn, event: CloudEvent, caller: string | null): void {
  const { run } = turn;
  // A parent that is retried may have made other data since.
  const isFromParent = isOwned(event) && isSameCall(run, event);
  const start = { event, caller, isSame: isFromParent || hasSameData(run, event) };
  const refusal = refusalOfJoin(run, start);
  if (refusal !== null) return refuse(turn, event, caller, refusal);
  if (caller === null) return;
  warnOfJoin(turn, event);
  if (event.workflowcall === 'retry') release(turn);
  addCaller(turn, caller, event);
}

interface JoiningStart {
  readonly event: CloudEvent;
  readonly caller: string | null;
  /** Whether it asks for the same work as the run's own start. */
  readonly isSame: boolean;
}

function refusalOfJoin(run: Run, { event, caller, isSame }: JoiningStart): string | null {
  if (!isSame) return OTHER_DATA;
  const wouldGetUndoneResult = event.workflowundone && run.phase === 'done' && !isSameCall(run, event);
  if (wouldGetUndoneResult) return UNDONE;
  return caller !== null || isResent(run, event) ? null : HAS_RUN;
}

function warnOfJoin({ run, cached, warn }: Turn, event: CloudEvent): void {
  if (event.workflowcall !== undefined && !isSameCall(run, event)) warn('earlier result', EARLIER_RESULT);
  // Only a warning: the call may have a timeout, lose a race, or come from the key's last run.
  const isFromOwnKey = event.workflowparent === parentIdOf(cached.services);
  if (isFromOwnKey && !hasEnded(run.head)) warn('own key', OWN_KEY);
}

function isSameCall({ start }: Run, event: CloudEvent): boolean {
  return isSameChild(event, start?.event);
}

function isResent({ start }: Run, { id, source }: CloudEvent): boolean {
  return id === start?.event.id && source === start.event.source;
}

function hasSameData(
  { start, extras }: Run | (NewStart & { readonly extras?: undefined }),
  { data }: CloudEvent,
): boolean {
  return isDeepStrictEqual(copyOf(data), (extras?.first ?? start?.event)?.data);
}

/** A start that only repeats the run's own work loses nothing, so it needs no dead letter. */
function refuse(turn: Turn, event: CloudEvent, caller: string | null, why: string): void {
  const text = `event ${JSON.stringify(event.type)} starts nothing: ${why}`;
  if (caller === null && why !== OTHER_DATA && why !== DROP_REASONS.taken) turn.warn(why, text);
  else turn.refuse(event, caller, why === OTHER_DATA ? `${text}. If each start must run, give each its own key` : text);
}

/** @param event  the caller's, if it may be the run's parent */
export function addCaller(turn: Turn, caller: string | null, event?: CloudEvent): void {
  if (caller === null) return;
  const { head } = turn.run;
  if (isOwned(event)) setOwner(head, caller);
  setCallers(head, withCaller(head.callers, caller, turn.run.start?.event, turn.replies));
}

/** Remembers a start that finds a run in its way. With the same data it shares that run, and otherwise it is dropped. */
function rememberJoin(run: Run, event: CloudEvent, caller: string | null, next?: NewStart): void {
  const { number = 0 } = next ?? run.head;
  if (hasSameData(next ?? run, event)) return remember(run, event, { run: number });
  rememberDrop(run, event, caller, { run: number, dropped: 'otherData' });
}

function rememberDrop(run: Run, event: CloudEvent, caller: string | null, fate: KnownStart): void {
  remember(run, event, { ...fate, atMs: caller === null ? run.nowMs : NEVER_HANDLED_MS });
}
