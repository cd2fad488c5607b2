/**
 * The run's side of `runsOf(…).result` (E336). A caller first asks which run the key's latest start has led to, and then waits for that
 * number. It can repeat this after any restart, because a replaced run that somebody has asked for leaves its outcome in an entry.
 */

import { type Entries, faultInReply } from '../../core/hooks/index.ts';
import type { RunOutcome } from '../runs/commands.ts';
import { refusalText } from '../runs/refused-start.ts';
import type { Run } from './run.ts';
import type { Turn } from './turn.ts';

const WAITING_MAX = 100;
const OUTCOMES_MAX = 10;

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
  const { runs = [], waiting = [] } = head.asked ?? {};
  const outcome = outcomeOf(turn.run, number) ?? (await entries.get<RunOutcome>(entryOf(number))) ?? gone(number);
  const all = [...new Set([...runs, number])];
  for (const old of all.splice(0, all.length - OUTCOMES_MAX)) turn.run.setEntry(entryOf(old), null);
  const waits = outcome.status === 'open' && wanted !== undefined;
  const callers = waits ? [...waiting, [to, number] as const] : [...waiting];
  for (const [oldest, run] of callers.splice(0, callers.length - WAITING_MAX))
    reply(turn, oldest, { status: 'open', run });
  head.asked = { runs: all, waiting: callers };
  if (!waits) reply(turn, to, outcome);
}

/** Replies to those whose runs have ended. */
export function giveResults(turn: Turn): void {
  const { head } = turn.run;
  if (head.asked === undefined) return;
  const waiting = head.asked.waiting.filter(([to, number]) => {
    const outcome = outcomeOf(turn.run, number) ?? gone(number);
    if (outcome.status !== 'open') reply(turn, to, outcome);
    return outcome.status === 'open';
  });
  head.asked = { ...head.asked, waiting };
}

/** Call it before the run is replaced. */
export function keepOutcome({ run }: Turn): void {
  const { number = 0, asked } = run.head;
  if (asked?.runs.includes(number)) run.setEntry(entryOf(number), outcomeOf(run, number));
}

function reply({ run, replies }: Turn, to: string, outcome: RunOutcome): void {
  if (faultInReply(to, JSON.stringify(outcome)) === null) return void replies.push({ to, reply: outcome });
  const entry = entryOf(outcome.run);
  run.setEntry(entry, outcome);
  replies.push({ to, reply: { ...outcome, value: undefined, entry } });
}

function outcomeOf({ head, extras, result }: Run, run: number): RunOutcome | undefined {
  const { status, error, number = 0 } = head;
  if (status === 'not-started') return { status: 'missing', run };
  if (run !== number) return run === extras.next?.number ? { status: 'open', run } : undefined;
  return status === 'running' ? { status: 'open', run } : { status, run, error, value: result?.value };
}

function gone(run: number): RunOutcome {
  return {
    status: 'cancelled',
    run,
    error: `its start was cancelled, or over ${OUTCOMES_MAX} later runs have replaced it`,
  };
}

function entryOf(run: number): string {
  return `outcome/${run}`;
}
