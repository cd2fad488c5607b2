/**
 * What a child of `child` and its parent tell each other (E337).
 *
 *     parent ── a start, or a cancel ──▶ child     both are requests that stay open, and have the attribute `workflowowned`
 *     parent ◀── held, or resumed ────── child     any number of notices
 *     parent ◀── its result or error ─── child     the reply, once it has ended
 *
 * A notice is an error with the reason `dead-letter`, because only that leaves a request open.
 */

import { type CloudEvent, type LaterReply, RequestError } from '../../core/hooks/index.ts';
import { errorOf, NO_REPLY_CODE } from './errors.ts';

/** The names of a notice's cause. A job that has used up its attempts sends `failedJob` to any workflow that waits for it. */
export const NOTICES = { held: 'HeldChild', resumed: 'ResumedChild', failedJob: 'FailedJob' } as const;

/** The name of the cause with which a cancelled job says that an attempt may have had its effect. */
export const INTERRUPTED_JOB = 'InterruptedJob';

/** The name of the cause with which a key says that it no longer knows how a replaced or expired child has ended. */
export const FORGOTTEN_CHILD = 'ForgottenChild';

/** The name of the cause with which a key says that it has no trace of a child. */
export const UNKNOWN_CHILD = 'UnknownChild';

/** Why a child that is ending holds its parent. */
export const PAUSED = 'its pipeline is paused, so it cannot end. Both continue once you resume it';

/** The attribute `workflowowned` of a start whose parent has chosen the child's key. Others may use such a key too (E342). */
export const CHOSEN_KEY = 'key';

/** The names of the cause with which a key refuses a child, because it has another run. */
export const TAKEN = { open: 'KeyHasOpenRun', ended: 'KeyHasEndedRun' } as const;

const TAKEN_TEXTS = {
  open: 'its key has another open run, which must end first',
  ended: 'its key has an ended run. Give that workflow restart: true, erase the key, or choose another, and then retry',
} as const;

export function hasChosenKey(start: CloudEvent | undefined): boolean {
  return start?.workflowowned === CHOSEN_KEY;
}

/** Its reason is `cancelled`, because nothing has failed, and the child has had no effect. */
export function keyIsTaken(to: string | null, by: keyof typeof TAKEN): LaterReply {
  const message = TAKEN_TEXTS[by];
  const cause = errorOf({ name: TAKEN[by], message });
  return { to, error: Object.assign(new RequestError('cancelled', message), { cause }) };
}

export function interruption(): Error {
  return errorOf({ name: INTERRUPTED_JOB, message: 'it may have had its effect' });
}

export function isOwned(event: CloudEvent | undefined): boolean {
  return event?.workflowowned !== undefined;
}

/** Whether a parent's cancel is for the run that this event has started. */
export function isSameChild(cancel: CloudEvent, start: CloudEvent | undefined): boolean {
  return cancel.workflowstep === start?.workflowstep;
}

/** @param whyHeld  undefined if the child continues */
export function noticeTo(to: string, whyHeld: string | undefined, code?: string): LaterReply {
  const message = whyHeld ?? 'it continues';
  const cause = errorOf({ name: whyHeld === undefined ? NOTICES.resumed : NOTICES.held, message, code });
  return { to, error: Object.assign(new RequestError('dead-letter', message), { cause }) };
}

export function forgottenError(message: string): RequestError {
  const cause = errorOf({ name: FORGOTTEN_CHILD, message, code: NO_REPLY_CODE });
  return Object.assign(new RequestError('failed', message), { cause });
}

/**
 * The reply to a parent whose child was erased, has expired, or has never begun.
 * @param cancel  has the time of the child's start in `workflowsincems`, if an undo depends on its outcome
 */
export function noChild(to: string | null, cancel: CloudEvent, nowMs: number, keepMs: number): LaterReply {
  const mayHaveExpired = Math.max(0, nowMs - Number(cancel.workflowsincems)) >= keepMs;
  if (mayHaveExpired)
    return { to, error: forgottenError('it may have outlived its keepMs, and its key no longer knows how it ended') };
  const message = 'its key has no such run';
  const cause = errorOf({ name: UNKNOWN_CHILD, message });
  return { to, error: Object.assign(new RequestError('cancelled', message), { cause }) };
}
