/** Calls between processes that share an ensemble, while one of them has an earlier release. */

import type { ProcessFacts } from '../../app/services/health/process-facts.ts';

/** Replies have no error codes, so every release has to keep these words. */
export const UNKNOWN_CALL = 'does not know the call';
/** A process of an early build has no key, and is silent at every call. */
export const WITHOUT_KEY = 'runs an older Threadkeeper, which does not respond';

/** Older releases have no inbox. Calls to and from them are direct children of /threadkeeper/calls, and begin like this. */
export function oldCallPrefixOf(calleeId: string): string {
  return `${calleeId}@`;
}

/** How the path of a call to this process begins, below /threadkeeper/calls. */
export function callPrefixOf({ id, hasInbox }: ProcessFacts): string {
  return hasInbox ? `${id}/@` : oldCallPrefixOf(id);
}

/** Calls from processes that lack its pipelines came with the inbox. */
export function takesRelayedCalls({ hasInbox }: ProcessFacts): boolean {
  return hasInbox === true;
}

export function lacksCall({ process, problem }: { readonly process: ProcessFacts; readonly problem: string }): boolean {
  return process.publicKey === undefined || problem.includes(UNKNOWN_CALL);
}

export function tooOld(who: string, feature: string): RangeError {
  const message = `${who} has a release of Threadkeeper that does not know ${feature}: upgrade it first`;
  return Object.assign(new RangeError(message), { code: 'WORKER_TOO_OLD' });
}
