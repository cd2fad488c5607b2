/**
 * No event goes missing from the counts. Seeded events, some with a wrong clock, no key or a bad value, go through several pipelines
 * of one durable topic while replicas are killed. Each round pauses the pipelines while they have a backlog, and then checks
 * for each: events in = handled + dead letters + discarded + waiting.
 */

import type { CloudEvent, EventInit } from '../../core/events/envelope/envelope.ts';
import { NonRetryableError } from '../../core/events/results/failure.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import { type Runtime, start } from '../../runtime/app/index.ts';
import { seededChance } from '../../runtime/testing/seeded-chance.ts';
import { eventually } from './eventually.ts';
import { makeTemporaryDirectory } from './temporary-directory.ts';
import { readVisible } from './topic-progress.ts';

interface AccountsOptions {
  readonly events: number;
  readonly seed: number;
  readonly rounds: number;
  readonly onAccount?: (line: string) => void;
}

interface Account {
  readonly handled: number;
  readonly deadLetters: number;
  readonly discarded: Readonly<Record<string, number>>;
  readonly waiting: number;
}

const START_MS = Date.UTC(2020, 0, 1);
const SIDES = { left: { part: 'type', is: 'order' }, right: { part: 'type', is: 'payment' } };
const PICKY = {
  use: ({ data }: CloudEvent): undefined => {
    if (propertiesOf(data).amount === 'bad') throw new NonRetryableError('a bad amount');
  },
};

const AGGREGATES = { count: { by: 'count' }, sum: { by: 'sum', of: 'data.amount' } };
const window = { tumbling: { sizeMs: 1000 }, aggregates: AGGREGATES, discarded: 'window-bin' };
const join = { ...SIDES, by: 'data.user', withinMs: 100, discarded: 'join-bin' };
const PIPELINES = [
  { name: 'handler', handler: PICKY },
  { name: 'filtered', operators: [{ use: 'filter', options: { where: SIDES.left } }], handler: PICKY },
  { name: 'window', operators: [{ use: 'window', options: window }], to: 'windows' },
  { name: 'join', operators: [{ use: 'join', options: join }], to: 'pairs' },
  { name: 'dedupe', operators: [{ use: 'dedupe', options: { by: ['data.user'], withinMs: 500 } }], to: 'firsts' },
].map((pipeline) => ({ ...pipeline, topic: 'in', propagator: { use: 'log', options: { partitions: 3 } } }));

export async function accountsRun({ events, seed, rounds, onAccount }: AccountsOptions) {
  const directory = makeTemporaryDirectory('accounts');
  const config = { ensemble: { clientPort: 0, dataDir: directory.path }, pipelines: PIPELINES };
  const runtime = await start({ config, log: () => undefined });
  const draw = seededChance(seed);
  const accounts = new Map<string, Account>();
  let published = 0;
  const check = async (isDone: boolean): Promise<void> => {
    for (const { name } of PIPELINES) {
      const account = await balanced(runtime, name, { published, isDone });
      accounts.set(name, account);
      onAccount?.(`${name}: ${published} in = ${JSON.stringify(account)}`);
    }
  };
  try {
    for (let round = 1; round <= rounds; round += 1) {
      const count = Math.ceil((events * round) / rounds) - published;
      const batch = Array.from({ length: count }, (_, index) => eventOf(published + index, draw));
      for (let at = 0; at < count; at += 500) await runtime.publish('in', batch.slice(at, at + 500));
      published += count;
      for (const { name } of PIPELINES) await runtime.pipelines.resume(name);
      if (round % 2 === 0) await runtime.killReplica(1 + Math.floor(draw() * 3));
      for (const { name } of PIPELINES) await runtime.pipelines.pause(name);
      await check(false);
      for (const { name } of PIPELINES) await runtime.pipelines.resume(name);
      await check(true);
      for (const { name } of PIPELINES) await runtime.pipelines.pause(name);
    }
    return { accounts, faults: await binFaults(runtime, accounts) };
  } finally {
    await runtime.close();
    directory.remove();
  }
}

function eventOf(index: number, draw: () => number): EventInit {
  const odd = draw();
  const user = `u${Math.floor(draw() * 20)}`;
  // Not at the very start: a partition whose first event is in the future is taken for a forecast.
  const offMs = odd < 0.01 && index > 100 ? 3e12 : odd > 0.97 ? -5000 : 0;
  const [amount = 1] = [null, 'NA', 'bad'].slice(Math.floor(draw() * 200));
  return {
    type: draw() < 0.5 ? 'order' : 'payment',
    time: new Date(START_MS + index * 10 + offMs).toISOString(),
    partitionkey: user,
    data: draw() < 0.02 ? { amount } : { user, amount },
  };
}

/** The counts move apart for a moment while a batch is committed. @throws Error with the last account if they never add up */
function balanced(runtime: Runtime, name: string, { published, isDone }: { published: number; isDone: boolean }) {
  return eventually(async (): Promise<Account> => {
    const waiting = (await runtime.pipelines.lag(name)) ?? Number.NaN;
    const status = runtime.pipelines.status().pipelines.find((pipeline) => pipeline.name === name);
    const { handled = 0, deadLetters = 0, discarded = {} } = status ?? {};
    const account = { handled, deadLetters, discarded, waiting };
    const total = Object.values(discarded).reduce((sum, count) => sum + count, handled + deadLetters + waiting);
    if (total === published && (!isDone || waiting === 0)) return account;
    throw new Error(`${name}: ${published} events in, but ${JSON.stringify(account)}`);
  });
}

/** The topics of discarded events must hold what the counts say. */
async function binFaults(runtime: Runtime, accounts: ReadonlyMap<string, Account>): Promise<readonly string[]> {
  const faults: string[] = [];
  for (const name of ['window', 'join']) {
    const left = new Map(Object.entries(accounts.get(name)?.discarded ?? {}));
    await readVisible(runtime, `${name}-bin`, ({ event }) => {
      const cause = String(event.discardcause);
      left.set(cause, (left.get(cause) ?? 0) - 1);
    });
    for (const [cause, count] of left)
      if (count !== 0) faults.push(`${name}: ${count} more ${cause} counted than stored`);
  }
  return faults;
}
