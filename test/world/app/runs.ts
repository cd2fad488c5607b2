/** The app's jobs and workflows. An order is charged, picks its items, may wait for an approval, hands over to a child, and is undone if it fails. */

import type { ProvidedContext, StepCall } from 'threadkeeper/workflow';
import {
  KEEP_MS,
  type Order,
  type OrderPart,
  PICKERS,
  type Result,
  SCHEDULE_MS,
  TENANT_SLOTS,
  type Work,
} from '../auditor/history.ts';
import { RETRY, TIMEOUT_MS } from './outside.ts';
import type { Parts } from './program.ts';

const PICKUP_MS = 2000;
/** No order gets two approvals, unless a repeated call counts twice. */
const SECOND_APPROVAL_MS = 2000;

export function defineQueue({ host, perform, settings, named, concurrency }: Parts, pipeline: 'mail' | 'report') {
  return host.library.workflow.defineJob({
    ...named(pipeline),
    concurrency,
    ...(pipeline === 'report' && { limits: { perTenant: { concurrent: TENANT_SLOTS } } }),
    timeoutMs: TIMEOUT_MS,
    retry: RETRY,
    async run({ data }, context): Promise<Result> {
      // The casts in this file are safe: only this app starts its runs.
      const work = data as Work;
      const { key, signal, id: token } = context;
      const stream = settings.hasStreams ? context : undefined;
      await perform(work, { pipeline, key, part: 'run', signal, token, stream });
      return { id: work.id };
    },
  });
}

/** A job that writes at most one chunk or checkpoint, so that it can run in one pass. */
export type Ping = Work & { readonly saves?: { readonly by: 'write' | 'checkpoint'; readonly afterMs: number } };

export function definePing({ host, perform, named, concurrency }: Parts) {
  return host.library.workflow.defineJob({
    ...named('ping'),
    concurrency,
    timeoutMs: TIMEOUT_MS,
    retry: RETRY,
    async run({ data }, context): Promise<Result> {
      const { saves, ...work } = data as Ping;
      const { key, signal, id: token } = context;
      const prepare = async (): Promise<void> => {
        if (saves === undefined) return;
        if (saves.afterMs > 0) await host.thread.sleep(saves.afterMs, signal);
        await context[saves.by](1);
      };
      await perform(work, { pipeline: 'ping', key, part: 'run', signal, token, prepare });
      return { id: work.id };
    },
  });
}

export function defineTick({ host, perform, named }: Parts) {
  return host.library.workflow.defineJob({
    ...named('tick'),
    schedule: `*/${SCHEDULE_MS / 1000} * * * * *`,
    async run({ id }, { key, signal, id: token }): Promise<Result> {
      await perform({ id, waitMs: 1500, mishap: 'none' }, { pipeline: 'tick', key, part: 'run', signal, token });
      return { id };
    },
  });
}

export function defineMemo({ host, named }: Parts) {
  return host.library.workflow.defineJob({ ...named('memo'), keepMs: KEEP_MS, run: ({ data }) => data });
}

export function defineDraft({ host, named }: Parts) {
  return host.library.workflow.defineWorkflow({
    ...named('draft'),
    version: 1,
    restart: true,
    keepMs: KEEP_MS,
    run: ({ data }, { step }) => step('write', () => data),
  });
}

/** @returns the action of a step or an undo */
function actionOf(
  { perform }: Parts,
  run: { pipeline: string; key: string; order: Order; item?: number },
  part: OrderPart,
) {
  const { order, ...where } = run;
  const work = order.at === part ? order : { ...order, mishap: 'none' as const };
  return ({ id, signal }: StepCall) => perform(work, { ...where, part, signal, token: id });
}

export function defineLabel(parts: Parts) {
  return parts.host.library.workflow.defineJob({
    ...parts.named('label'),
    timeoutMs: TIMEOUT_MS,
    retry: RETRY,
    async run({ data }, context): Promise<Result> {
      const order = data as Order;
      await actionOf(parts, { pipeline: 'label', key: context.key, order }, 'label')(context);
      return { id: order.id };
    },
  });
}

export function defineShipping(parts: Parts) {
  return parts.host.library.workflow.defineWorkflow({
    ...parts.named('shipping'),
    version: 1,
    retry: { ...RETRY, timeoutMs: TIMEOUT_MS },
    async run({ data }, { key, step, sleep }): Promise<Result> {
      const order = data as Order;
      const action = (part: OrderPart) => actionOf(parts, { pipeline: 'shipping', key, order }, part);
      await step('pack', action('pack'), { undo: (_, call) => action('unpack')(call) });
      await sleep('pickup', PICKUP_MS);
      await step('book', action('book'));
      return { id: order.id };
    },
  });
}

async function isApprovedWithin(ms: number, { race, waitFor, sleep }: ProvidedContext): Promise<boolean> {
  const { winner } = await race({ approved: () => waitFor('approved'), late: () => sleep('deadline', ms) });
  return winner === 'approved';
}

function pickItems(parts: Parts, order: Order, { key, map, step }: ProvidedContext): Promise<number[]> {
  const items = Array.from({ length: order.items ?? 0 }, (_, item) => item);
  const pick = (item: number) => (call: StepCall) =>
    actionOf(parts, { pipeline: 'order', key, order, item }, 'pick')(call).then(() => item);
  return map(items, (item) => step(`pick ${item}`, pick(item)), { concurrency: PICKERS });
}

export function defineOrder(parts: Parts) {
  const { library, release } = parts.host;
  const children = { shipping: defineShipping(parts), label: defineLabel(parts) };
  return library.workflow.defineWorkflow({
    ...parts.named('order'),
    version: Math.min(release.version, 2),
    ...parts.settings.turns,
    concurrency: parts.concurrency,
    retry: { ...RETRY, timeoutMs: TIMEOUT_MS },
    async run({ data }, context): Promise<Result> {
      const { key, version, step, child, call, emit } = context;
      const order = data as Order;
      const action = (part: OrderPart) => actionOf(parts, { pipeline: 'order', key, order }, part);
      await step('charge', action('charge'), { undo: (_, undoing) => action('refund')(undoing) });
      if (release.version >= 2 && version >= 2) await step('check', action('check'));
      const picked = await pickItems(parts, order, context);
      const isApproved = order.approvalMs !== null && (await isApprovedWithin(order.approvalMs, context));
      const second = isApproved ? await context.waitFor('approved', { timeoutMs: SECOND_APPROVAL_MS }) : undefined;
      if (order.child !== null)
        await child('ship', children[order.child], order, {
          timeoutMs: order.childTimeoutMs ?? undefined,
          undo: (_, undoing) => action('recall')(undoing),
        });
      await call('invoice', 'mirror', { type: 'invoiced', partitionkey: key, data: `${order.id}call` });
      emit('announce', 'mirror', { type: 'announced', partitionkey: key, data: `${order.id}emit` });
      await step('finish', action('finish'));
      if (order.isDeclined) throw new library.plugin.NonRetryableError('declined');
      return { id: order.id, isApproved, isApprovedTwice: second !== undefined, picked };
    },
  });
}
