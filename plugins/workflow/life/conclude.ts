/** `run` has returned or thrown, or has misused its context. Decides whether the run gets its result, fails, or is held. */

import { messageOf, propertiesOf, recordOf, stackOf, UsageError } from '../../runs/errors.ts';
import { labelOf } from '../../runs/run-state.ts';
import { asStored, check } from '../../runs/values.ts';
import { StepError } from '../context.ts';
import { withoutLosers } from '../promise-race/lost-waits.ts';
import { findSwallowedEvent } from '../promise-race/swallowed-events.ts';
import { allowFix } from '../replay/plain-awaits.ts';
import { recordEmits, recordShown } from '../replay/record.ts';
import type { Replay, Request } from '../replay/replay.ts';
import { hasReturnedMarker, NOT_RETURNED } from '../steps/continue-as-new.ts';
import { isDeclared } from '../steps/step-error.ts';
import { andMore } from '../stored/labels.ts';
import type { NextRound } from '../stored/records.ts';
import { beginFailure, beginReturn, endRound, noteSwallowedEvent } from '../stored/transitions.ts';
import { checkedRound } from './rounds.ts';
import type { Turn } from './turn.ts';

const NAMED_MAX = 5;
/** A plain step has no kind. */
const KINDS_OF_WORK: readonly Request['kind'][] = [undefined, 'call', 'child'];
const AWAIT_ADVICE =
  'Use race instead of Promise.race, or put await before it, and use for...of or map instead of forEach';

export async function conclude(turn: Turn, replay: Replay): Promise<void> {
  const { head } = turn.run;
  const { returned } = replay;
  if (!replay.isRepeating) recordShown(replay);
  allowFix(replay);
  // These holds come before anything is recorded, so the fix is free to take another path from here.
  holdIfInDoubt(turn, replay);
  if (head.stuck) return;
  if (replay.nextRound !== null) return await concludeRound(turn, replay);
  if (returned !== null) beginReturn(head);
  const hasSentAll = await recordEmits(replay);
  if (!hasSentAll) return;
  if (returned !== null && replay.misuse === null) await storeResult(turn, replay, returned.value);
  else onError(turn, replay.error);
}

async function concludeRound(turn: Turn, replay: Replay): Promise<void> {
  if (!hasReturnedMarker(replay)) return turn.hold(NOT_RETURNED);
  let nextRound: NextRound;
  try {
    nextRound = await checkedRound(turn, replay);
  } catch (error) {
    return turn.hold(error);
  }
  endRound(turn.run.head);
  const hasSentAll = await recordEmits(replay);
  if (!hasSentAll) return;
  if (replay.misuse !== null) return turn.hold(replay.misuse);
  turn.run.setResult({ nextRound });
  dropUnawaited(replay);
}

function holdIfInDoubt(turn: Turn, replay: Replay): void {
  const hasFailed = replay.returned === null || replay.misuse !== null;
  if (hasFailed && !isDeclared(replay.error)) return turn.hold(replay.error);
  const skipped = hasFailed ? undefined : skippedWorkOf(replay);
  if (skipped !== undefined) return turn.hold(skipped);
  const swallowed = findSwallowedEvent(replay, hasFailed ? 'fail' : 'return');
  if (swallowed === undefined) return;
  noteSwallowedEvent(turn.run.head);
  turn.hold(swallowed);
}

/** Names the work that `run` has asked for, and that its return would keep from ever starting. */
function skippedWorkOf(replay: Replay): string | undefined {
  const unstarted = [...replay.unrecorded].filter(
    ({ kind, record }) => record === undefined && KINDS_OF_WORK.includes(kind),
  );
  const [first] = withoutLosers(replay, unstarted);
  return first && `${labelOf(first)} is not awaited, so run has returned before it could start. ${AWAIT_ADVICE}`;
}

function onError(turn: Turn, error: unknown): void {
  const { head } = turn.run;
  if (head.hasReturned || head.hasEndedRound || error instanceof UsageError) return turn.hold(error);
  const step = error instanceof StepError ? error.step : undefined;
  const isOnPurpose = step === undefined && propertiesOf(error).retryable === false;
  beginFailure(head, {
    error: messageOf(error),
    stack: stackOf(error),
    failure: { ...recordOf(error), step },
    isExpected: isOnPurpose || undefined,
  });
  turn.watch?.threw(error);
  turn.warn('failed', `the run has failed: ${head.error}`, error);
}

async function storeResult(turn: Turn, replay: Replay, returned: unknown): Promise<void> {
  const what = 'the result of run';
  try {
    const value = asStored(returned, what);
    const checked = await check(turn.workflow.reply, value, what);
    if ('error' in checked) throw checked.error;
    turn.run.setResult({ value });
  } catch (error) {
    return turn.hold(error);
  }
  dropUnawaited(replay);
}

function dropUnawaited(replay: Replay): void {
  const awaitable = [...replay.requests.values()].filter(({ kind }) => kind !== 'emit');
  const forgotten = awaitable.filter((request) => replay.open.has(request) || !request.use.isAwaited);
  dropForgotten(replay, forgotten);
}

/** `run` has returned without these requests. Logs them, and leaves out all that have no record yet. */
export function dropForgotten(replay: Replay, requests: readonly Request[]): void {
  const names = withoutLosers(replay, requests)
    .filter(({ hasLost }) => !hasLost)
    .map(labelOf);
  replay.unrecorded.clear();
  if (names.length === 0) return;
  const named = andMore(names.slice(0, NAMED_MAX).join(', '), names.length - NAMED_MAX);
  const text = `${named} ${names.length > 1 ? 'are' : 'is'} not awaited: run has returned, and what has not started is left out`;
  replay.services.warn(`await ${names[0]}`, `${text}. ${AWAIT_ADVICE}`);
}
