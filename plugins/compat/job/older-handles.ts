/** The handles of earlier releases retry a job by its label, and ask for its result with a request (E336). */

import {
  faultInReply,
  type Handling,
  type KeyAccess,
  type Labels,
  type LaterReply,
  type TypedResult,
} from '../../../core/hooks/index.ts';
import { type Phase, statusOf, takes } from '../../job/phases.ts';
import type { JobRecord } from '../../job/record.ts';
import { hasNumber, outcomeOf, outcomeOfJob } from '../../job/replies.ts';
import type { Turn } from '../../job/turn.ts';
import type { RunOutcome } from '../../runs/commands.ts';
import { propertiesOf } from '../../runs/errors.ts';
import { lostOutcome, outcomeEntry } from '../../runs/outcomes.ts';
import { type Askers, withAsker } from '../runs/askers.ts';
import { isLabelledRunning } from '../runs/timer-commands.ts';

type AskedTurn = Turn & { readonly record: JobRecord & { asked?: Askers | undefined } };

/** Whether a retry in its older form is on its way: it has already changed the job's label, but the job has not handled it yet. */
export function isRetried(phase: Phase, labels: Labels | undefined): boolean {
  return isLabelledRunning(labels) && statusOf(phase) !== 'running' && takes(phase, 'retry');
}

export async function askForResult(
  call: Handling & KeyAccess,
  latest: JobRecord | undefined,
  takeTurn: (addTo: (turn: Turn) => void) => TypedResult | Promise<TypedResult>,
): Promise<TypedResult> {
  const to = call.replyLater() ?? '';
  const { run: wanted }: { readonly run?: number } = propertiesOf(call.event.data);
  const outcome = outcomeOf(latest, wanted);
  if (outcome?.status === 'open' && wanted !== undefined)
    return await takeTurn(({ record, replies }: AskedTurn) => {
      record.asked = withAsker(record.asked, [to, wanted], replies);
    });
  if (outcome !== undefined) return { replies: [replyOf(to, outcome)] };
  const entry = outcomeEntry(wanted ?? 0);
  const kept = await call.entries.get<RunOutcome>(entry);
  return { replies: [replyOf(to, { ...(kept ?? lostOutcome(wanted ?? 0)), entry })] };
}

/** Replies to those whose jobs have ended. Call it once the record's large values have their entries. */
export function answerAskers(turn: AskedTurn, resultOfJob: unknown): void {
  const { record, replies } = turn;
  if (record.asked === undefined) return;
  const waiting = record.asked.filter(([to, run]) => {
    const outcome = askedOutcome(turn, run, resultOfJob);
    if (outcome.status !== 'open') replies.push(replyOf(to, outcome));
    return outcome.status === 'open';
  });
  record.asked = waiting.length > 0 ? waiting : undefined;
}

function askedOutcome({ record, replaced }: Turn, run: number, resultOfJob: unknown): RunOutcome {
  if (replaced !== undefined && hasNumber(replaced, run))
    return { ...outcomeOfJob(replaced), entry: outcomeEntry(replaced.number) };
  const outcome = outcomeOf(record, run) ?? lostOutcome(run);
  return { ...outcome, value: resultOfJob };
}

/** A result that does not fit into a reply stays in its entry. */
function replyOf(to: string, { entry, ...outcome }: RunOutcome): LaterReply {
  const whole = outcome.status === 'done' ? outcome : { ...outcome, value: undefined };
  const fits = entry === undefined || faultInReply(to, JSON.stringify(whole)) === null;
  return { to, reply: fits ? whole : { ...outcome, value: undefined, entry } };
}
