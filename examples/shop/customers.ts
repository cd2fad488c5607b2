/** One state for each customer: the open orders, each with a timer that cancels it, and the total that was paid. */

import { defineHandler } from 'threadkeeper/plugin';
import { z } from 'zod';
import { charge } from './payments.ts';
import { mail, orders } from './topics.ts';

const Customer = z.object({ open: z.array(z.object({ order: z.string(), cents: z.int() })), paidCents: z.int() });
const NEW_CUSTOMER: z.infer<typeof Customer> = { open: [], paidCents: 0 };
/** A flag that is missing or mistyped means no discount. */
const Percent = z.coerce.number().min(0).max(100).catch(0);

export default defineHandler({
  name: 'customers',
  topic: orders,
  state: Customer,
  options: z.object({ paymentsUrl: z.url(), unpaidMs: z.int().positive() }),
  concurrency: 100, // while one customer waits for the payment API, the others continue
  create: ({ paymentsUrl, unpaidMs }, { watch }) => {
    let discount = 0;
    watch('/flags/discount').subscribe((flag) => {
      discount = Percent.parse(flag.type === 'present' ? String(flag.data) : 0);
    });
    return {
      async handle({ data, partitionkey }, { key, state = NEW_CUSTOMER, signal }) {
        const { order } = data;
        const known = state.open.find((one) => one.order === order);
        if (data.action === 'place') {
          const placed = { order, cents: Math.round(data.cents * (1 - discount / 100)) };
          if (known !== undefined) return { reply: { ...known, status: 'open' } };
          return {
            state: { ...state, open: [...state.open, placed] },
            timers: { [order]: { afterMs: unpaidMs } },
            reply: { ...placed, status: 'open' },
          };
        }
        if (known === undefined) return { reply: { order, status: 'unknown', cents: 0 } };
        // The result is committed once, but this call may be repeated: the key lets the API see that.
        await charge(paymentsUrl, { idempotencyKey: `${key}/${order}`, cents: known.cents }, signal);
        return {
          state: { open: state.open.filter((one) => one !== known), paidCents: state.paidCents + known.cents },
          timers: { [order]: null },
          events: [
            { topic: mail, event: { type: 'receipt', partitionkey, data: { text: `Order ${order} is paid.` } } },
          ],
          reply: { ...known, status: 'paid' },
        };
      },
      onTimer({ name: order, key }, { state = NEW_CUSTOMER }) {
        const text = `Order ${order} was not paid in time, and is cancelled.`;
        return {
          state: { ...state, open: state.open.filter((one) => one.order !== order) },
          events: [{ topic: mail, event: { type: 'cancellation', partitionkey: key, data: { text } } }],
        };
      },
    };
  },
});
