/** The requests that wait for a run: those that have started it, and those by which handles of earlier releases ask for its result (E336). */

import { type CloudEvent, faultInReply, type LaterReply } from '../../core/hooks/index.ts';
import { noReplyError } from './errors.ts';

const WAITING_MAX = 100;
/** The maximum size of all replies in one commit. */
const REPLIES_CHARS_MAX = 26_000_000;

/** The requests of the type `threadkeeper.run.result`, each for a run's number. */
export type Askers = readonly (readonly [to: string, run: number])[];

/** If too many callers wait, this rejects the oldest one. It skips a parent workflow, because the error would stop that workflow. */
export function limitCallers(callers: string[], start: CloudEvent | undefined, replies: LaterReply[]): void {
  if (callers.length <= WAITING_MAX) return;
  const [to] = callers.splice(start?.workflowcall === undefined ? 0 : 1, 1);
  replies.push({ to, error: noReplyError('too many requests wait for this run: try again once it has ended') });
}

/** Beyond the limit, the oldest has to ask again. */
export function withAsker(before: Askers | undefined, asker: Askers[number], replies: LaterReply[]): Askers {
  const askers = [...(before ?? []), asker];
  for (const [to, run] of askers.splice(0, askers.length - WAITING_MAX))
    replies.push({ to, reply: { status: 'open', run } });
  return askers;
}

/** For the callers of a run that is done. */
export function repliesWith(reply: unknown, callers: readonly string[]): LaterReply[] {
  const json = callers.length === 0 ? '' : (JSON.stringify(reply) ?? '');
  return callers.map((to, at) => {
    const fault = at * json.length > REPLIES_CHARS_MAX ? 'too many requests wait' : faultInReply(to, json);
    if (fault === null) return { to, reply };
    return { to, error: noReplyError(`the run is done, but ${fault}: read its result with stateOf`) };
  });
}
