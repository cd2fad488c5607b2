/** The app's subscriptions. In each round, a plan is renewed, has a child write its bill, reads one note, and is closed. */

import type { ProvidedContext, StepCall } from 'threadkeeper/workflow';
import { billKeyOf, type Plan, type PlanPart, type Result } from '../auditor/history.ts';
import { RETRY, TIMEOUT_MS } from './outside.ts';
import type { Parts } from './program.ts';

const WAIT_MS = 500;

/** What a round passes to the next one, and to its child. */
type Round = Plan & { readonly round?: number } & Pick<Result, 'notes' | 'bills'>;

function actionOf(
  { perform }: Parts,
  run: { pipeline: string; key: string; version?: number },
  plan: Round,
  part: PlanPart,
) {
  const { id, round = 1, stepMs } = plan;
  const isStruck = plan.strikes === part && plan.inRound === round;
  const work = isStruck ? plan : { id, waitMs: stepMs, mishap: 'none' as const };
  return ({ id: token, signal }: StepCall) => perform(work, { ...run, part, item: round, signal, token });
}

export function defineReceipt(parts: Parts) {
  return parts.host.library.workflow.defineJob({
    ...parts.named('receipt'),
    timeoutMs: TIMEOUT_MS,
    retry: RETRY,
    async run({ data }, context): Promise<Result> {
      // The casts in this file are safe: only this app starts its runs.
      const plan = data as Round;
      await actionOf(parts, { pipeline: 'receipt', key: context.key }, plan, 'bill')(context);
      return { id: plan.id, round: plan.round ?? 1 };
    },
  });
}

export function defineBill(parts: Parts) {
  return parts.host.library.workflow.defineWorkflow({
    ...parts.named('bill'),
    version: 1,
    restart: true,
    retry: { ...RETRY, timeoutMs: TIMEOUT_MS },
    async run({ data }, { key, step, waitFor }): Promise<Result> {
      const plan = data as Round;
      await step('bill', actionOf(parts, { pipeline: 'bill', key }, plan, 'bill'));
      const payment = await waitFor('paid', { match: { key }, timeoutMs: WAIT_MS });
      return { id: plan.id, round: plan.round ?? 1, isApproved: payment !== undefined };
    },
  });
}

async function readNote({ race, waitFor, sleep }: ProvidedContext): Promise<string[]> {
  const first = await race({ note: () => waitFor('note'), due: () => sleep('due', WAIT_MS) });
  return first.winner === 'note' ? [first.value.id] : [];
}

export function definePlan(parts: Parts) {
  const { library, release } = parts.host;
  const children = { bill: defineBill(parts), receipt: defineReceipt(parts) };
  return library.workflow.defineWorkflow({
    ...parts.named('plan'),
    version: release.version,
    concurrency: parts.concurrency,
    retry: { ...RETRY, timeoutMs: TIMEOUT_MS },
    async run({ data }, context) {
      const { key, version, step, child, continueAsNew } = context;
      const plan = data as Round;
      const { id, round = 1 } = plan;
      const action = (part: PlanPart) => actionOf(parts, { pipeline: 'plan', key, version }, plan, part);
      await step('renew', action('renew'), { undo: (_, call) => action('revoke')(call) });
      if (release.version >= 2 && version >= 2) await step('notify', action('notify'));
      const bills = [...(plan.bills ?? [])];
      if (plan.child !== null) {
        const undo = (_: unknown, call: StepCall) => action('credit')(call);
        bills.push(await child('bill', children[plan.child], plan, { key: billKeyOf(plan, key, round), undo }));
      }
      const notes = [...(plan.notes ?? []), ...(await readNote(context))];
      await step('close', action('close'));
      if (round < plan.rounds) return continueAsNew({ ...plan, round: round + 1, notes, bills });
      if (plan.isDeclined) throw new library.plugin.NonRetryableError('declined');
      return { id, round, notes, bills };
    },
  });
}
