/** The handles of earlier releases retry a job by its label, and ask for its result with a request (E336). */

import type { Handling, KeyAccess, Labels, TypedResult } from '../../../core/hooks/index.ts';
import { type Phase, statusOf, takes } from '../../job/phases.ts';
import type { JobRecord } from '../../job/record.ts';
import { outcomeOf, replyOf } from '../../job/replies.ts';
import type { Turn } from '../../job/turn.ts';
import { withAsker } from '../../runs/callers.ts';
import type { RunOutcome } from '../../runs/commands.ts';
import { propertiesOf } from '../../runs/errors.ts';
import { lostOutcome, outcomeEntry } from '../../runs/outcomes.ts';
import { isLabelledRunning } from '../runs/timer-commands.ts';

/** Whether a retry in its older form is on its way: it has already changed the job's label, but the job has not handled it yet. */
export function isRetried(phase: Phase, labels: Labels | undefined): boolean {
  return isLabelledRunning(labels) && statusOf(phase) !== 'running' && takes(phase, 'retry');
}

/** Such a handle asks which job the key's latest start has led to, and then waits for that number. */
export async function askForResult(
  call: Handling & KeyAccess,
  latest: JobRecord | undefined,
  takeTurn: (addTo: (turn: Turn) => void) => TypedResult | Promise<TypedResult>,
): Promise<TypedResult> {
  const to = call.replyLater() ?? '';
  const { run: wanted }: { readonly run?: number } = propertiesOf(call.event.data);
  const outcome = outcomeOf(latest, wanted);
  if (outcome?.status === 'open' && wanted !== undefined)
    return await takeTurn(({ record, replies }) => {
      record.asked = withAsker(record.asked, [to, wanted], replies);
    });
  if (outcome !== undefined) return { replies: [replyOf(to, outcome)] };
  const entry = outcomeEntry(wanted ?? 0);
  const kept = await call.entries.get<RunOutcome>(entry);
  return { replies: [replyOf(to, { ...(kept ?? lostOutcome(wanted ?? 0)), entry })] };
}
