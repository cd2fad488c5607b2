/**
 * How a run has ended, and the request for that which handles of earlier releases send (E336). Such a caller first asks which run the
 * key's latest start has led to, and then waits for that number.
 */

import { type Entries, faultInReply } from '../../../core/hooks/index.ts';
import type { RunOutcome } from '../../runs/commands.ts';
import { keepOutcome, lostOutcome, outcomeEntry } from '../../runs/outcomes.ts';
import { refusalText } from '../../runs/refused-start.ts';
import type { Run } from '../stored/run.ts';
import type { Turn } from './turn.ts';

const WAITING_MAX = 100;

/** @param wanted  the run's number. Without one, the reply comes at once */
export async function askForResult(
  turn: Turn,
  to: string,
  wanted: number | undefined,
  entries: Entries,
): Promise<void> {
  const { head, extras } = turn.run;
  const number = wanted ?? extras.next?.number ?? head.number ?? 0;
  if (wanted === undefined && head.deadStart !== undefined)
    return reply(turn, to, { status: 'failed', run: number, error: refusalText(head.deadStart) });
  const { waiting = [] } = head.asked ?? {};
  const outcome =
    outcomeOf(turn.run, number) ?? (await entries.get<RunOutcome>(outcomeEntry(number))) ?? lostOutcome(number);
  const waits = outcome.status === 'open' && wanted !== undefined;
  const callers = waits ? [...waiting, [to, number] as const] : [...waiting];
  for (const [oldest, run] of callers.splice(0, callers.length - WAITING_MAX))
    reply(turn, oldest, { status: 'open', run });
  head.asked = { waiting: callers };
  if (!waits) reply(turn, to, outcome);
}

/** Replies to those whose runs have ended. */
export function giveResults(turn: Turn): void {
  const { head } = turn.run;
  if (head.asked === undefined) return;
  const waiting = head.asked.waiting.filter(([to, number]) => {
    const outcome = outcomeOf(turn.run, number) ?? lostOutcome(number);
    if (outcome.status !== 'open') reply(turn, to, outcome);
    return outcome.status === 'open';
  });
  head.asked = { waiting };
}

/** Call it before the run is replaced. */
export function keepReplaced({ run }: Turn): void {
  const { head, nowMs } = run;
  const { number = 0 } = head;
  const { kept, entries } = keepOutcome(head.kept, outcomeOf(run, number) ?? lostOutcome(number), nowMs);
  head.kept = kept;
  for (const [name, outcome] of Object.entries(entries)) run.setEntry(name, outcome);
}

function reply({ run, replies }: Turn, to: string, outcome: RunOutcome): void {
  if (faultInReply(to, JSON.stringify(outcome)) === null) return void replies.push({ to, reply: outcome });
  const entry = outcomeEntry(outcome.run);
  run.setEntry(entry, outcome);
  replies.push({ to, reply: { ...outcome, value: undefined, entry } });
}

/** Undefined for a run that is neither the key's current nor its next one. */
export function outcomeOf(
  { head, extras, result }: Pick<Run, 'head' | 'extras' | 'result'>,
  run: number,
): RunOutcome | undefined {
  const { status, error, failure, stack, number = 0 } = head;
  if (status === 'not-started') return { status: 'missing', run };
  if (run !== number) return run === extras.next?.number ? { status: 'open', run } : undefined;
  return status === 'running' ? { status: 'open', run } : { status, run, error, failure, stack, value: result?.value };
}
