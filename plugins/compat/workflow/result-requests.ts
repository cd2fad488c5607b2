/** A workflow's replies to the handles of earlier releases: see askers.ts. */

import { type Entries, faultInReply } from '../../../core/hooks/index.ts';
import type { RunOutcome } from '../../runs/commands.ts';
import { lostOutcome, outcomeEntry } from '../../runs/outcomes.ts';
import { outcomeOf } from '../../workflow/life/results.ts';
import type { Turn } from '../../workflow/life/turn.ts';
import { type AskedRun, withAsker } from '../runs/askers.ts';

/** @param wanted  the run's number. Without one, the reply comes at once */
export async function askForResult(
  turn: Turn,
  to: string,
  wanted: number | undefined,
  entries: Entries,
): Promise<void> {
  const head: AskedRun = turn.run.head;
  const number = wanted ?? 0;
  let outcome = outcomeOf(turn.run, wanted);
  outcome ??= await entries.get<RunOutcome>(outcomeEntry(number));
  outcome ??= lostOutcome(number);
  if (outcome.status !== 'open' || wanted === undefined) reply(turn, to, outcome);
  else head.asked = { waiting: withAsker(head.asked?.waiting, [to, wanted], turn.replies) };
}

/** Replies to those whose runs have ended. */
export function giveResults(turn: Turn): void {
  const head: AskedRun = turn.run.head;
  if (head.asked === undefined) return;
  const waiting = head.asked.waiting.filter(([to, number]) => {
    const outcome = outcomeOf(turn.run, number) ?? lostOutcome(number);
    if (outcome.status !== 'open') reply(turn, to, outcome);
    return outcome.status === 'open';
  });
  head.asked = { waiting };
}

function reply({ run, replies }: Turn, to: string, outcome: RunOutcome): void {
  if (faultInReply(to, JSON.stringify(outcome)) === null) return void replies.push({ to, reply: outcome });
  const entry = outcomeEntry(outcome.run);
  run.setEntry(entry, outcome);
  replies.push({ to, reply: { ...outcome, value: undefined, entry } });
}
