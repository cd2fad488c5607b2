/** The whole computation: from calls and plans to hours, invoices, alerts, and each customer's month so far. */

import { type AggregateRule, definePipeline } from 'threadkeeper/streams';
import { type Call, calls, type Plan, plans } from './topics.ts';

const HOUR = 3_600_000;
const DAY = 24 * HOUR;
/** How long a late call still corrects an hour or an invoice. */
const lateMs = DAY;
/** Longer than any month takes calls. What is older can no longer count, so its id and its price may go. */
const MEMORY_MS = 35 * DAY;
const historyMs = 400 * DAY;

const METERS = {
  calls: { by: 'count' },
  units: { by: 'sum', of: (call) => call.units },
  cents: { by: 'sum', of: (call) => call.units * call.plan.centsPerUnit },
  users: { by: 'distinct', of: (call) => call.user },
  p95Ms: { by: 'percentile', of: (call) => call.durationMs, p: 95 },
} satisfies Record<string, AggregateRule<Call & { plan: Plan }>>;

export const meter = definePipeline('meter', (from) => {
  const found = from(calls, { time: (call) => call.at, outOfOrderMs: 2000, idleMs: 2000, discarded: 'discarded' })
    .filter((call) => call.status < 500)
    .dedupe({ name: 'ids', by: (call) => call.id, withinMs: MEMORY_MS })
    .lookup(from(plans, { time: (plan) => plan.since }), { historyMs: MEMORY_MS });
  found.filter(({ right: plan }) => plan === null).to('unpriced');
  const priced = found.flatMap(({ left: call, right: plan }) => (plan === null ? [] : [{ ...call, plan }]));

  const hours = priced
    .window({ tumbling: { sizeMs: HOUR } }, { name: 'hours', lateMs })
    .aggregate(METERS)
    .keep({ name: 'hourly', historyMs });

  const months = priced
    .window({ months: { timezone: (call) => call.plan.timezone } }, { name: 'months', lateMs, early: true })
    .aggregate({
      ...METERS,
      quota: { by: 'last', of: (call) => call.plan.unitsPerMonth },
      timezone: { by: 'last', of: (call) => call.plan.timezone },
    });
  months.filter((month) => month.final).to('invoices');
  months
    .filter((month) => month.units > month.quota)
    .dedupe({ name: 'alerted', by: (month) => month.start, withinMs: MEMORY_MS })
    .to('alerts');
  return [hours, months.keep({ historyMs })];
});
