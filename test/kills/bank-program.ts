/**
 * A bank as a process, with the settings of its ensemble as an argument. It checks its books, and then makes transfers until it ends.
 *
 *     request ─▶ transfers ─▶ debit (state) ─▶ credits ─▶ credit (state)
 *                    └─▶ sql                     └─▶ billing (timer) ─▶ charges ─▶ payments, sql       with an outside world
 *
 * Each account numbers its transfers, and the number decides the amount and the payee. So the counts alone say what each balance must be.
 * It prints a line of JSON with its books, and then one with its progress every 50 ms.
 */

import { fileURLToPath } from 'node:url';
import { defineHandler } from '../../core/hooks/index.ts';
import { start } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { readVisible } from '../support/topic-progress.ts';
import type { OutsideWorld } from './outside-world.ts';

export type BankLine =
  | {
      readonly type: 'books';
      readonly counts: readonly number[];
      readonly faults: readonly string[];
      readonly transfers: readonly string[];
    }
  | {
      readonly type: 'progress';
      readonly atMs: number;
      /** By account, the transfers that were acknowledged. */
      readonly counts: readonly number[];
      readonly safeAtMs: number | null;
      readonly problem: string | null;
    };

interface Debited {
  readonly count: number;
  readonly sum: number;
}

const ACCOUNTS = [0, 1, 2, 3, 4, 5];
const amountOf = (from: number, number: number): number => 1 + ((from * 31 + number * 17) % 100);
const payeeOf = (from: number, number: number): number => (from + number) % ACCOUNTS.length;
const print = (line: BankLine): void => console.log(JSON.stringify(line));

const debit = defineHandler({
  name: 'debit',
  state: true,
  create: () => ({
    handle({ id }, { key, state }) {
      const { count = 0, sum = 0 } = (state ?? {}) as Partial<Debited>;
      const [amount, to] = [amountOf(Number(key), count), payeeOf(Number(key), count)];
      const events = [
        { topic: 'credits', event: { type: 'credit', subject: id, partitionkey: String(to), data: amount } },
      ];
      return { state: { count: count + 1, sum: sum + amount }, events, reply: count + 1 };
    },
  }),
});
const credit = defineHandler({
  name: 'credit',
  state: true,
  create: () => ({ handle: ({ data }, { state }) => ({ state: Number(state ?? 0) + Number(data) }) }),
});

const billing = defineHandler({
  name: 'billing',
  state: true,
  create: () => ({
    handle: ({ subject = '' }) => ({ timers: { [subject]: { afterMs: 200 } } }),
    onTimer: ({ name }) => ({ events: [{ topic: 'charges', event: { type: 'charge', subject: name } }] }),
  }),
});

function pipelinesTo({ file, paymentsPort }: OutsideWorld['addresses']) {
  const payments = defineHandler({
    name: 'payments',
    create: () => ({
      async handle({ id, subject = '' }, { signal }) {
        const headers = { 'Idempotency-Key': id, transfer: subject };
        await (await fetch(`http://127.0.0.1:${paymentsPort}`, { method: 'POST', headers, signal })).text();
      },
    }),
  });
  const database = { driver: fileURLToPath(new URL('./bank-database.js', import.meta.url)), connection: { file } };
  const tables = Object.entries({ transfers: 'id', charges: 'subject' }).map(([topic, part]) => {
    const options = { ...database, statement: `INSERT INTO ${topic} VALUES (?)`, params: [part], handled: 'handled' };
    return { name: `${topic}-table`, topic, handler: { use: 'sql', options, threads: 0 } };
  });
  return [
    { name: 'billing', topic: 'credits', handler: billing },
    { name: 'payments', topic: 'charges', handler: { use: payments, concurrency: 32 } },
    ...tables,
  ];
}

const outside: OutsideWorld['addresses'] | null = JSON.parse(process.env.OUTSIDE_WORLD ?? 'null');
const ports = outside === null ? {} : { kafkaPort: outside.kafkaPort, ui: { port: outside.pagePort } };
const runtime = await start({
  config: {
    ensemble: { clientPort: 0, snapCount: 200, ...ports, ...JSON.parse(process.argv[2] ?? '{}') },
    // Small segments, so that moments meet new files and compaction.
    propagator: { use: 'log', options: { partitions: 2, segmentBytes: 1 << 16 } },
    pipelines: [
      { name: 'debit', topic: 'transfers', handler: debit },
      { name: 'credit', topic: 'credits', handler: credit },
      ...(outside === null ? [] : pipelinesTo(outside)),
    ],
  },
});

const counts = await checkBooks();
let isRunning = true;
const tellers = ACCOUNTS.map(async (account) => {
  while (isRunning) {
    counts[account] = Number(
      await runtime.request('transfers', { type: 'transfer', partitionkey: String(account) }, { pipeline: 'debit' }),
    );
  }
});
const reporter = setInterval(async () => {
  const { safeAtMs = null, problem = null } = (await runtime.status()).backup ?? {};
  print({ type: 'progress', atMs: Date.now(), counts, safeAtMs, problem });
}, 50);
process.once('SIGTERM', async () => {
  isRunning = false;
  await Promise.all(tellers);
  clearInterval(reporter);
  print({ type: 'progress', atMs: Date.now(), counts, safeAtMs: null, problem: null });
  await runtime.stop();
});

async function checkBooks(): Promise<number[]> {
  const { pipelines } = runtime;
  await eventually(async () => (await pipelines.lag('debit')) === 0 && (await pipelines.lag('credit')) === 0);
  const debited = await Promise.all(ACCOUNTS.map((account) => runtime.stateOf<Debited>('debit', String(account))));
  const counts = debited.map((state) => state?.count ?? 0);
  const [paid, received, asked] = [ACCOUNTS.map(() => 0), ACCOUNTS.map(() => 0), ACCOUNTS.map(() => 0)];
  const add = (sums: number[], account: number, amount: number): void => {
    sums[account] = (sums[account] ?? 0) + amount;
  };
  for (const [from, count] of counts.entries()) {
    for (let number = 0; number < count; number += 1) {
      add(paid, from, amountOf(from, number));
      add(received, payeeOf(from, number), amountOf(from, number));
    }
  }
  const transfers: string[] = [];
  await readVisible(runtime, 'transfers', ({ key, event }) => {
    add(asked, Number(key), 1);
    transfers.push(event.id);
  });
  const credited = await Promise.all(ACCOUNTS.map((account) => runtime.stateOf<number>('credit', String(account))));
  const compare = (what: string, found: readonly (number | undefined)[], expected: readonly number[]): string[] =>
    found.every((value = 0, at) => value === expected[at]) ? [] : [`${what} are ${found}, not ${expected}`];
  const sums = debited.map((state) => state?.sum);
  const faults = [
    ...compare('transfers', counts, asked),
    ...compare('debits', sums, paid),
    ...compare('credits', credited, received),
  ];
  print({ type: 'books', counts, faults, transfers });
  return counts;
}
