/** How a run has ended, for the callers of `result` (E336). */

import type { RunOutcome } from '../../runs/commands.ts';
import { keepOutcome, lostOutcome } from '../../runs/outcomes.ts';
import { refusalText } from '../../runs/refused-start.ts';
import type { Run } from '../stored/run.ts';
import { setKeptOutcomes } from '../stored/transitions.ts';
import type { Turn } from './turn.ts';

/** Call it before the run is replaced. */
export function keepReplaced({ run }: Turn): void {
  const { head, nowMs } = run;
  const { number = 0 } = head;
  const { kept, entries } = keepOutcome(head.kept, outcomeOf(run, number) ?? lostOutcome(number), nowMs);
  setKeptOutcomes(head, kept);
  for (const [name, outcome] of Object.entries(entries)) run.setEntry(name, outcome);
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
