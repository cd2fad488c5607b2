/**
 * A child with a chosen key can end and be replaced while its parent's cancel or retry is on its way (E342). That request has taken the
 * place of the one that got the child's reply. So the key replies again, from the outcome that it has kept.
 */

import { type CloudEvent, type Entries, type LaterReply, RequestError } from '../../core/hooks/index.ts';
import { repliesWith } from './callers.ts';
import type { RunOutcome } from './commands.ts';
import { errorOf } from './errors.ts';
import { findIdentity, isComplete, type KeyStarts } from './known-starts.ts';
import { outcomeEntry } from './outcomes.ts';
import { forgottenError, interruption } from './owner.ts';

const REPLACED = 'later runs have replaced it, and its key no longer knows how it ended';

interface ParentRequest {
  readonly event: CloudEvent;
  readonly entries: Entries;
  replyLater(): string | null;
}

/** For a parent's start or cancel. @returns undefined unless a later run has replaced its child */
export async function repliesForReplaced(key: KeyStarts, request: ParentRequest): Promise<LaterReply[] | undefined> {
  const { event, entries } = request;
  const { withdraws, withdrawid } = event;
  const child = String(withdraws ?? withdrawid);
  if (child === key.event?.withdrawid) return undefined;
  const known = findIdentity(key, child);
  // A start that the key does not know is new, but a cancel follows a start.
  const mayBeForgotten = withdraws !== undefined && !isComplete(key.starts);
  const mayHaveRun = known === undefined ? mayBeForgotten : known.dropped === undefined;
  if (!mayHaveRun) return undefined;
  const to = request.replyLater();
  if (to === null) return [];
  const outcome = known && (await entries.get<RunOutcome>(outcomeEntry(known.run)));
  if (outcome?.status === 'done') return repliesWith(outcome.value, [to]);
  return [{ to, error: outcome === undefined ? forgottenError(REPLACED) : errorIn(outcome) }];
}

export function errorIn({ status, error = status, failure, stack, isInterrupted }: RunOutcome): RequestError {
  if (status === 'cancelled')
    return Object.assign(new RequestError('cancelled', error), isInterrupted && { cause: interruption() });
  return Object.assign(new RequestError('failed', error), failure && { cause: errorOf(failure, stack) });
}
