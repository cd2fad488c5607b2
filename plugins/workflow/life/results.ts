/**
 * How a run has ended, and the request for that which handles of earlier releases send (E336). Such a caller first asks which run the
 * key's latest start has led to, and then waits for that number.
 */

import { type Entries, faultInReply } from '../../../core/hooks/index.ts';
import { withAsker } from '../../runs/callers.ts';
import type { RunOutcome } from '../../runs/commands.ts';
import { keepOutcome, lostOutcome, outcomeEntry } from '../../runs/outcomes.ts';
import { refusalText } from '../../runs/refused-start.ts';
import type { Run } from '../stored/run.ts';
import type { Turn } from './turn.ts';

/** @param wanted  the run's number. Without one, the reply comes at once */
export async function askForResult(
  turn: Turn,
  to: string,
  wanted: number | undefined,
  entries: Entries,
): Promise<void> {
  const { head } = turn.run;
  const outcome =
    outcomeOf(turn.run, wanted) ??
    (await entries.get<RunOutcome>(outcomeEntry(wanted ?? 0))) ??
    lostOutcome(wanted ?? 0);
  if (outcome.status !== 'open' || wanted === undefined) reply(turn, to, outcome);
  else head.asked = { waiting: withAsker(head.asked?.waiting, [to, wanted], turn.replies) };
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

/** @param wanted  default: the run of the key's latest start. @returns undefined unless that is the key's current or next run */
export function outcomeOf(
  { head, extras, result }: Pick<Run, 'head' | 'extras' | 'result'>,
  wanted: number | undefined,
): RunOutcome | undefined {
  const { status, error, failure, stack, number = 0, deadStart } = head;
  const run = wanted ?? extras.next?.number ?? number;
  if (wanted === undefined && deadStart !== undefined) return { status: 'failed', run, error: refusalText(deadStart) };
  if (status === 'not-started') return { status: 'missing', run };
  if (run !== number) return run === extras.next?.number ? { status: 'open', run } : undefined;
  return status === 'running' ? { status: 'open', run } : { status, run, error, failure, stack, value: result?.value };
}
