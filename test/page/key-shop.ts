/** The shop of the examples with a mailer that needs an address, and a customer whose mail has failed. */

import { defineHandler } from '../../core/hooks/index.ts';
import { NonRetryableError } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { type Served, servePage } from './browser.ts';

const DAY_MS = 86_400_000;

interface Customer {
  readonly open: readonly string[];
  readonly paidCents: number;
}

const customers = defineHandler({
  name: 'customers',
  state: true,
  create: () => ({
    handle({ type, data }, { key, state, attempt }) {
      const { open, paidCents } = (state ?? { open: [], paidCents: 0 }) as Customer;
      const { order, cents } = data as { order: string; cents: number };
      if (type === 'order.placed')
        return { state: { open: [...open, order], paidCents }, timers: { [order]: { afterMs: 3 * DAY_MS } } };
      if (attempt === 1) throw new Error('the payment API responded with 503');
      return {
        state: { open: open.filter((one) => one !== order), paidCents: paidCents + cents },
        timers: { [order]: null },
        events: [{ topic: 'mail', event: { type: 'receipt', partitionkey: key ?? '' } }],
      };
    },
    onTimer: ({ name }, { state }) => {
      const { open, paidCents } = state as Customer;
      return { state: { open: open.filter((one) => one !== name), paidCents } };
    },
  }),
});

const mailer = defineHandler({
  name: 'mailer',
  state: true,
  create: () => ({
    handle({ type, data }, { state }) {
      if (type === 'signed-up') return { state: { ...Object(data), sent: 0 } };
      const { address, sent } = Object(state);
      if (!/@.+\./.test(address)) throw new NonRetryableError(`550 no such domain: ${address}`);
      return { state: { address, sent: sent + 1 } };
    },
  }),
});

export async function serveShop(...more: readonly object[]): Promise<Served> {
  const served = await servePage({
    propagator: 'log',
    timeline: { keepMs: 7 * DAY_MS },
    pipelines: [
      { name: 'customers', topic: 'orders', handler: { use: customers, retry: { delayMs: 1000 } } },
      { name: 'mailer', topic: 'mail', handler: { use: mailer } },
      ...more,
    ],
  });
  const { runtime } = served;
  const order = (type: string, id: string) =>
    runtime.request('orders', { type, partitionkey: 'ada', data: { order: id, cents: 4200 } });
  await runtime.request('mail', { type: 'signed-up', partitionkey: 'ada', data: { address: 'ada@example,org' } });
  await order('order.placed', 'order-1041');
  await order('order.paid', 'order-1041');
  await eventually(() => runtime.pipelines.deadLetters().length === 1);
  await order('order.placed', 'order-1057');
  return served;
}
