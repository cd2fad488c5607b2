/** Four customers who report their calls over HTTP. They repeat some reports, and send some late. */

import { randomInt, randomUUID } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import type { Call, Plan } from './topics.ts';

const HOUR = 3_600_000;
const DAY = 24 * HOUR;
const HISTORY_DAYS = 35;

const CUSTOMERS = {
  acme: { timezone: 'America/Los_Angeles', unitsPerMonth: 50_000, users: 40 },
  globex: { timezone: 'Europe/Berlin', unitsPerMonth: 10_000, users: 12 },
  initech: { timezone: 'Asia/Kolkata', unitsPerMonth: 3000, users: 25 },
  umbrella: { timezone: 'Pacific/Auckland', unitsPerMonth: 300, users: 3 },
};

const isoOf = (ms: number) => new Date(ms).toISOString();

/** One call in ten is up to three hours late. */
function callAt(ms: number, users: number): Call {
  return {
    id: randomUUID(),
    at: isoOf(randomInt(10) === 0 ? ms - randomInt(3 * HOUR) : ms),
    user: `user-${randomInt(users)}`,
    status: [429, 503][randomInt(20)] ?? 200,
    units: randomInt(1, 20),
    durationMs: Math.round(20 - 10 * users * Math.log(1 - Math.random())),
  };
}

/** Sends five weeks of history if asked to, and then a call for each customer every second. It never returns. */
export async function simulate(url: string, { withHistory }: { readonly withHistory: boolean }): Promise<never> {
  async function post(path: string, body: Plan | Call[]): Promise<void> {
    const response = await fetch(`${url}/customers/${path}`, { method: 'POST', body: JSON.stringify(body) });
    if (!response.ok) console.warn(`the simulator got ${response.status}: ${await response.text()}`);
  }

  async function setPrice(ms: number, centsPerUnit: number): Promise<void> {
    for (const [customer, { timezone, unitsPerMonth }] of Object.entries(CUSTOMERS))
      await post(`${customer}/plans`, { since: isoOf(ms), timezone, unitsPerMonth, centsPerUnit });
  }

  async function report(times: readonly number[]): Promise<void> {
    for (const [customer, { users }] of Object.entries(CUSTOMERS)) {
      const made = times.map((ms) => callAt(ms, users));
      await post(`${customer}/calls`, [...made, ...made.filter(() => randomInt(10) === 0)]);
    }
  }

  if (withHistory) {
    const startMs = Date.now() - HISTORY_DAYS * DAY;
    await setPrice(startMs - DAY, 3);
    for (let day = 0; day < HISTORY_DAYS; day += 1) {
      const dayMs = startMs + day * DAY;
      if (day === HISTORY_DAYS - 1) await setPrice(dayMs, 2);
      await report([0, 4, 8, 12, 16, 20].map((hour) => dayMs + hour * HOUR));
    }
  }
  for (;;) {
    await report([Date.now()]);
    await setTimeout(1000);
  }
}
