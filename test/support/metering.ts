/** Two days of calls around the end of a month, for examples/metering, and their meters by plain computation. */

const HOUR = 3_600_000;
const START_MS = Date.UTC(2024, 2, 31, 6);
export const QUOTA = 250;

const acme = { customer: 'acme', timezone: 'America/Los_Angeles', unitsPerMonth: QUOTA };
const globex = { customer: 'globex', timezone: 'Asia/Kolkata', unitsPerMonth: QUOTA };
export const PLANS = [
  { ...acme, since: '2024-01-01T00:00:00Z', centsPerUnit: 3 },
  { ...globex, since: '2024-01-01T00:00:00Z', centsPerUnit: 5 },
  { ...acme, since: '2024-03-31T20:10:00Z', centsPerUnit: 2 },
];

/** The starts of March and April in each customer's time zone. */
const MONTHS: Readonly<Record<string, readonly string[]>> = {
  acme: ['2024-03-01T08:00Z', '2024-04-01T07:00Z'],
  globex: ['2024-02-29T18:30Z', '2024-03-31T18:30Z'],
};

/** In the order of their arrival. Every seventh is three hours late. */
export const CALLS = Array.from({ length: 180 }, (_, at) => ({
  customer: at % 2 === 0 ? 'acme' : 'globex',
  id: `call-${at}`,
  at: new Date(START_MS + at * 13 * 60_000 - (at % 7 === 6 ? 3 * HOUR : 0)).toISOString(),
  user: `user-${(at * at) % 17}`,
  status: [429, 503][at % 11] ?? 200,
  units: 1 + ((at * 5) % 13),
  durationMs: 10 + ((at * 37) % 500),
}));
export type Call = (typeof CALLS)[number];

export type Meters = Readonly<Record<'calls' | 'units' | 'cents' | 'users' | 'p95Ms', number>>;

const every = (sizeMs: number) => (call: Call) => Math.floor(Date.parse(call.at) / sizeMs) * sizeMs;

/** Each returns the start of a call's period. */
export const PERIODS = {
  hours: every(HOUR),
  days: every(24 * HOUR),
  months: ({ customer, at }: Call) => MONTHS[customer]?.map(Date.parse).findLast((ms) => ms <= Date.parse(at)) ?? 0,
};

function centsOf({ customer, at, units }: Call): number {
  const plan = PLANS.findLast((one) => one.customer === customer && Date.parse(one.since) <= Date.parse(at));
  return units * (plan?.centsPerUnit ?? 0);
}

/** @returns the meters by customer and start */
export function metersOf(calls: readonly Call[], startOf: (call: Call) => number): ReadonlyMap<string, Meters> {
  const idOf = (call: Call) => `${call.customer} ${new Date(startOf(call)).toISOString()}`;
  return new Map(calls.map(idOf).map((id) => [id, measure(calls.filter((call) => idOf(call) === id))]));
}

function measure(calls: readonly Call[]): Meters {
  const durations = calls.map(({ durationMs }) => durationMs).sort((a, b) => a - b);
  return {
    calls: calls.length,
    units: calls.reduce((sum, { units }) => sum + units, 0),
    cents: calls.reduce((sum, call) => sum + centsOf(call), 0),
    users: new Set(calls.map(({ user }) => user)).size,
    p95Ms: durations[Math.ceil(0.95 * calls.length) - 1] ?? 0,
  };
}
