/**
 * Every change of a run's head, under its name. All other files see the head as read-only.
 *
 *     empty ── beginRun ──▶ delayed ── endDelay ──▶ advancing ─┬─ beginReturn ───▶ returning ──┬─ endRun ──▶ ended
 *                                                              ├─ beginFailure ──▶ failing ────┤
 *                                                              └─ beginCancel ───▶ cancelling ─┘
 *
 * phases.ts decides which input leads to which transition. The functions here know which fields belong together.
 */

import { brokenInvariant } from '../../runs/broken-invariant.ts';
import { type Conditions, withDecision } from '../../runs/commands.ts';
import { messageOf } from '../../runs/errors.ts';
import type { WorkflowRun } from '../../runs/run-state.ts';
import { emptyHead, type RunHead, type Stuck } from './head.ts';
import { type Phase, phaseOf } from './phases.ts';
import type { NewStart } from './records.ts';

type Fields = { readonly [Name in keyof RunHead]?: RunHead[Name] | undefined };

/** The phases from which each transition may leave. */
const LEAVES = {
  beginRun: ['empty'],
  beginReturn: ['advancing', 'returning', 'continuing'],
  endRound: ['advancing', 'returning', 'continuing', 'cancelling'],
  beginRound: ['continuing'],
  beginFailure: ['advancing'],
  beginCancel: ['delayed', 'advancing', 'continuing'],
  withdrawCancel: ['cancelling'],
  cancelEnding: ['failing', 'cancelling'],
} as const satisfies Record<string, readonly Phase[]>;

/** What belongs to one ending of a run, besides its error. */
const ENDING = ['stack', 'failure', 'isExpected', 'skipsUndo', 'hasEndedRound'] as const;
const REFUSAL_CHARS_MAX = 1000;
const WAITING_CHILDREN_MAX = 100;

function set(head: RunHead, fields: Fields): void {
  Object.assign(head, fields);
}

function clear(head: RunHead, ...names: readonly (keyof RunHead)[]): void {
  for (const name of names) if (head[name] !== undefined) set(head, { [name]: undefined });
}

function checkPhase(head: RunHead, transition: keyof typeof LEAVES): void {
  const allowed: readonly Phase[] = LEAVES[transition];
  const phase = phaseOf(head);
  if (!allowed.includes(phase))
    throw brokenInvariant(`a run that is ${phase} cannot take the transition ${transition}`);
}

// From the start to the end

export function beginRun(
  head: RunHead,
  start: NewStart,
  at: { readonly nowMs: number; readonly version: number },
): void {
  checkPhase(head, 'beginRun');
  const { id, cause, number, dueAtMs, callers } = start;
  set(head, { status: 'running', startedAtMs: at.nowMs, version: at.version, number, dueAtMs, callers, id, cause });
}

export function endDelay(head: RunHead): void {
  clear(head, 'dueAtMs');
}

/** `run` has returned. From here on, nothing is undone. */
export function beginReturn(head: RunHead): void {
  checkPhase(head, 'beginReturn');
  set(head, { hasReturned: true });
  clear(head, 'hasEndedRound');
}

/** The run is held before it has stored its result. So a cancel can undo it again, and a fix can take another path. */
export function withdrawReturn(head: RunHead): void {
  if (head.undoing === undefined) clear(head, 'hasReturned', 'hasEndedRound');
}

/** `run` has returned `continueAsNew`. */
export function endRound(head: RunHead): void {
  checkPhase(head, 'endRound');
  set(head, { hasEndedRound: true });
  clear(head, 'hasReturned');
}

export function beginRound(
  head: RunHead,
  next: { readonly id: string; readonly nowMs: number; readonly version: number },
): void {
  checkPhase(head, 'beginRound');
  const { round = 1, order, replacedUpTo = 0, earlyReplacedUpTo = replacedUpTo } = head;
  clear(head, 'hasEndedRound', 'consumed', 'reportedUpTo');
  set(head, { round: round + 1, id: next.id, startedAtMs: next.nowMs, version: next.version });
  set(head, { replacedUpTo: order, earlyReplacedUpTo, bytes: 0 });
}

export function beginFailure(head: RunHead, cause: Pick<Fields, 'error' | 'stack' | 'failure' | 'isExpected'>): void {
  checkPhase(head, 'beginFailure');
  set(head, { undoing: 'failed', ...cause });
}

/** A run that is undone advances again. See compat/workflow/rewinds.ts. */
export function withdrawEnding(head: RunHead): void {
  clear(head, 'undoing', 'error', 'hasReturned', ...ENDING);
}

/** Nothing is pending any more, and all undos have run. */
export function endRun(head: RunHead, nowMs: number): void {
  set(head, { status: head.undoing ?? 'done', undoing: undefined, endedAtMs: nowMs });
}

/** Makes way for the key's next run. What belongs to the key stays, and so do the events after `earlyReplacedUpTo`. */
export function clearRun(head: RunHead, earlyReplacedUpTo = head.order): void {
  const { workflow, token, order, kept, deadStart, refusedAtMs } = head;
  for (const name of Object.keys(head)) Reflect.deleteProperty(head, name);
  set(head, emptyHead(workflow));
  set(head, { token, order, kept, deadStart, refusedAtMs, replacedUpTo: order });
  if (earlyReplacedUpTo < order) set(head, { earlyReplacedUpTo });
}

/** A parent asks again and again for its child's key. Its first time counts. */
export function noteWaitingChild(head: RunHead, child: string): void {
  const { waitingChildren = {}, order } = head;
  if (Object.keys(waitingChildren).length < WAITING_CHILDREN_MAX)
    set(head, { waitingChildren: { [child]: order, ...waitingChildren } });
}

// Cancels

/** The results of pending steps still reach `run`, unless the whole run was held. @param why  becomes the run's error */
export function beginCancel(head: RunHead, why: string, pendingSteps: number): void {
  checkPhase(head, 'beginCancel');
  // A round that has ended may have emits left to send.
  const hasWorkLeft = pendingSteps > 0 || head.hasEndedRound;
  if (head.stuck === undefined && hasWorkLeft) set(head, { isCancelling: true });
  set(head, { undoing: 'cancelled', error: why });
  releaseRun(head);
}

/** The last step finished before the cancel could stop it, so the run keeps its result. */
export function withdrawCancel(head: RunHead): void {
  checkPhase(head, 'withdrawCancel');
  clear(head, 'undoing', 'error', 'isCancelling', 'skipsUndo');
}

/** All steps have stopped, so no result can overrule a cancel any more. */
export function confirmCancel(head: RunHead): void {
  clear(head, 'isCancelling');
}

/** Cancels a run that is already being undone. */
export function cancelEnding(head: RunHead, why: string): void {
  checkPhase(head, 'cancelEnding');
  set(head, { undoing: 'cancelled', error: `${head.error}; then ${why}` });
}

/** An undo that has failed then no longer holds the run. */
export function skipUndos(head: RunHead): void {
  set(head, { skipsUndo: true });
  releaseRun(head);
}

// Holds and retries

export function holdRun(head: RunHead, stuck: Stuck): void {
  set(head, { stuck });
}

/** Ends the hold of the whole run. Steps that have used up their attempts stay held. */
export function releaseRun(head: RunHead): void {
  clear(head, 'stuck');
}

/** Ends every hold, because a step is held only while its `heldIn` equals `retries`. */
export function countRetry(head: RunHead): void {
  const { retries = 0 } = head;
  set(head, { retries: retries + 1 });
  clear(head, 'stuck', 'held');
}

export function noteDecision(head: RunHead, conditions: Conditions): void {
  set(head, { retriedBy: withDecision(head.retriedBy, conditions) });
}

/** What a replay must ask for. See fit.ts. */
export type Expectation = Pick<RunHead, 'consumed' | 'putBackIn'>;

export function changeVersion(head: RunHead, version: number, expectation?: Expectation): void {
  set(head, { version, ...expectation });
}

/** It changes the hold in place, because a turn takes a new object for a new hold. */
export function delayNextLook(stuck: Stuck, lookAfterMs: number): void {
  Object.assign(stuck, { lookAfterMs });
}

/** The events that waits have taken so far will not hold the run again. */
export function noteSwallowedEvent(head: RunHead): void {
  set(head, { reportedUpTo: head.order });
}

// Refused starts and repairs

export function noteRefusal(head: RunHead, error: unknown, nowMs: number): void {
  set(head, { deadStart: messageOf(error).slice(0, REFUSAL_CHARS_MAX), refusedAtMs: nowMs });
}

export function clearRefusal(head: RunHead): void {
  clear(head, 'deadStart', 'refusedAtMs');
}

/** Takes over a run that `setState` has given. It may move the run to any phase. */
export function applyEdit(head: RunHead, edited: WorkflowRun): void {
  // A program that writes a run back may not know the field `version`.
  const { workflow, id, startedAtMs, endedAtMs, callers, undoing, dueAtMs, version = head.version } = edited;
  const { status, error } = withoutHold(head, edited);
  const hasMoved = status !== head.status || undoing !== head.undoing || id !== head.id;
  if (hasMoved) clear(head, 'hasReturned', 'isCancelling', 'stuck', ...ENDING);
  set(head, { workflow, status, id, startedAtMs, endedAtMs, callers, undoing, error, dueAtMs, version });
  if (edited.round !== undefined) set(head, { round: edited.round });
  if (status === 'running' && undoing === undefined) clear(head, 'error');
}

/** A held run is shown with the status and the error of its hold. The head has neither. */
function withoutHold(head: RunHead, { status, error }: WorkflowRun): Pick<Fields, 'status' | 'error'> {
  if (status !== 'held') return { status, error };
  return { status: 'running', error: head.error ?? error };
}

// The callers that wait for the run

export function setCallers(head: RunHead, callers: readonly string[]): void {
  set(head, { callers });
}

export function setOwner(head: RunHead, owner: string): void {
  set(head, { owner });
}

export function setPaused(head: RunHead, isPaused: boolean): void {
  set(head, { isPaused: isPaused || undefined });
}

export function setKeptOutcomes(head: RunHead, kept: RunHead['kept']): void {
  set(head, { kept });
}

// Counts

/** The next number for a step, an event or a run. */
export function takeNumber(head: RunHead): number {
  set(head, { order: head.order + 1 });
  return head.order;
}

/** @param bytes  negative for what the run removes */
export function addBytes(head: RunHead, bytes: number): void {
  set(head, { bytes: Math.max(0, head.bytes + bytes) });
}

/** @param consumed  undefined: the next replay is not checked */
export function setConsumed(head: RunHead, consumed: RunHead['consumed']): void {
  set(head, { consumed });
}

/** Adds what each commit derives from the rest of the run. */
export function stampCommit(
  head: RunHead,
  derived: Pick<RunHead, 'stepCount' | 'earlyCount' | 'held' | 'token'>,
): void {
  set(head, derived);
}
