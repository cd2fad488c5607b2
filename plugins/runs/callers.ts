/** The requests that have started a run, and wait for its result. */

import { type CloudEvent, faultInReply, type LaterReply } from '../../core/hooks/index.ts';
import { noReplyError } from './errors.ts';

export const WAITING_MAX = 100;
/** The maximum size of all replies in one commit. */
const REPLIES_CHARS_MAX = 26_000_000;

type Callers = readonly string[];

/** If too many callers wait, this rejects the oldest one. It skips a parent workflow, because the error would stop that workflow. */
export function withCaller(before: Callers, caller: string, start: CloudEvent | undefined, replies: LaterReply[]) {
  const callers = [...before, caller];
  if (callers.length <= WAITING_MAX) return callers;
  const [to] = callers.splice(start?.workflowcall === undefined ? 0 : 1, 1);
  replies.push({ to, error: noReplyError('too many requests wait for this run: try again once it has ended') });
  return callers;
}

/** For the callers of a run that is done. */
export function repliesWith(reply: unknown, callers: Callers): LaterReply[] {
  const json = callers.length === 0 ? '' : (JSON.stringify(reply) ?? '');
  return callers.map((to, at) => {
    const fault = at * json.length > REPLIES_CHARS_MAX ? 'too many requests wait' : faultInReply(to, json);
    if (fault === null) return { to, reply };
    return { to, error: noReplyError(`the run is done, but ${fault}: read its result with stateOf`) };
  });
}
