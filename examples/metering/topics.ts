/** What the service takes in. The key of each event is its customer. */

import { defineTopic } from 'threadkeeper/plugin';
import { z } from 'zod';

function isTimezone(timeZone: string): boolean {
  try {
    return Boolean(new Intl.DateTimeFormat('en', { timeZone }));
  } catch {
    return false;
  }
}

/** One call of the API that you bill. A client that repeats its report keeps the `id`. */
export const Call = z.object({
  id: z.string().min(1).max(100),
  at: z.iso.datetime({ offset: true }),
  user: z.string().min(1).max(100),
  status: z.int(),
  units: z.int().min(0).max(1_000_000),
  durationMs: z.number().min(0),
});
export type Call = z.infer<typeof Call>;

/** It holds from `since` until the customer's next plan. */
export const Plan = z.object({
  since: z.iso.datetime({ offset: true }),
  timezone: z.string().refine(isTimezone, 'expected a time zone such as Europe/Berlin'),
  centsPerUnit: z.int().min(0),
  unitsPerMonth: z.int().positive(),
});
export type Plan = z.infer<typeof Plan>;

export const calls = defineTopic('calls', Call);
export const plans = defineTopic('plans', Plan);
