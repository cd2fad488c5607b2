/** A workflow whose runs end, wait or fail as their events say, for the tests and the picture of the list of runs. */

import { NonRetryableError } from '../../core/hooks/index.ts';
import { defineWorkflow, type WorkflowRun } from '../../plugins/workflow/index.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { collect } from '../support/collect.ts';
import { eventually } from '../support/eventually.ts';

const DAY_MS = 86_400_000;

export type Course = 'done' | 'approval' | 'preorder' | 'carrier' | 'refused' | 'stuck';

/** Orders of the course `carrier` are held until `carrier.isUp`. With `stuck`, they fail, and their undo holds them. */
export function orderRuns() {
  const carrier = { isUp: false, shipped: [] as string[] };
  const handler = defineWorkflow({
    name: 'order',
    startOn: 'placed',
    cancelOn: 'cancelled',
    retry: { attempts: 1 },
    async run({ data }, { key, step, sleep, waitFor }) {
      if (data === 'refused') throw new NonRetryableError('the card was declined');
      await step('invoice', () => 'a long text '.repeat(200));
      await step('reserve', () => 'shelf 4', {
        undo() {
          if (data === 'stuck' && !carrier.isUp) throw new Error('the warehouse is closed');
        },
      });
      if (data === 'approval') await waitFor('approved', { timeoutMs: DAY_MS });
      if (data === 'preorder') await sleep('release day', 7 * DAY_MS);
      if (data === 'stuck') throw new NonRetryableError('it is sold out');
      await step('ship', () => {
        const cause = Object.assign(new Error('its gateway hung up'), { code: 'ECONNRESET' });
        if (data === 'carrier' && !carrier.isUp)
          throw Object.assign(new Error('the carrier responded with 502', { cause }), { code: 14 });
        carrier.shipped.push(key);
      });
    },
  });
  return { carrier, pipeline: { name: 'orders', topic: 'orders', handler } };
}

/** Resolves once each run has ended, is held, sleeps, or waits for its event. */
export async function placeOrders(
  runtime: Pick<Runtime, 'publish' | 'states'>,
  orders: Readonly<Record<string, Course>>,
): Promise<void> {
  const events = Object.entries(orders).map(([partitionkey, data]) => ({ type: 'placed', partitionkey, data }));
  await runtime.publish('orders', events);
  await eventually(async () => {
    const runs = await collect(runtime.states('orders', { raw: true }));
    const settled = runs.filter(
      ({ labels = {} }) => labels.status !== 'running' || /^(waitFor|sleep)/.test(labels.waitsFor ?? ''),
    );
    return settled.filter(({ key }) => key in orders).length === events.length;
  });
}

/** Each trip calls a payment, and is then held until `airline.isUp`. */
export function tripRuns() {
  const airline = { isUp: false, refunded: [] as string[] };
  const payment = defineWorkflow({
    name: 'payment',
    version: 1,
    run: (_, { step }) => step('charge', () => ({ receipt: 'r-17' })),
  });
  const trip = defineWorkflow({
    name: 'trip',
    version: 2,
    retry: { attempts: 2, delayMs: 1 },
    async run(_, { key, step, call }) {
      await step('hotel', () => ({ room: 204 }), { undo: () => void airline.refunded.push(key) });
      await call('pay', 'payments', { type: 'start', partitionkey: `pay-${key}` });
      await step('flight', function bookFlight({ log }) {
        log.warn({ passport: 'X-4711' }, 'few seats are left');
        if (!airline.isUp) throw new Error('the airline responded with 503');
      });
    },
  });
  const pipelines = [trip, payment].map((handler) => ({
    name: `${handler.name}s`,
    topic: `${handler.name}s`,
    handler,
  }));
  /** One after the other, so that their starts have an order. */
  const hold = async (runtime: Runtime, keys: readonly string[]): Promise<void> => {
    for (const partitionkey of keys) {
      await runtime.publish('trips', { type: 'start', partitionkey, data: { to: 'Lisbon' } });
      await eventually(async () => (await runtime.stateOf<WorkflowRun>('trips', partitionkey))?.status === 'held');
    }
  };
  return { airline, pipelines, hold };
}
