/** The processor time of an event that changes a key's state, with one subscriber of `states$` and with 300 that select different keys. */

import { mkdtempSync, rmSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { Subscription } from 'rxjs';
import type { App } from 'threadkeeper';
import { defineHandler } from 'threadkeeper/plugin';
import { conditions, showConditions } from './conditions.ts';
import { importFrom } from './jobs/ours.ts';
import type { BenchOptions } from './options.ts';
import { recordSection } from './record.ts';
import { markdownTable, showSpread, spreadOf } from './spread.ts';

const MANY = 300;
const KEYS = 3000;
const AT_ONCE = 500;

const use = defineHandler({
  name: 'orders',
  state: true,
  labels: true,
  create: () => ({
    handle: ({ data }, { state = 0 }) => ({ state: Number(state) + 1, labels: { customer: String(data) } }),
  }),
});

export async function selectionsBench(options: BenchOptions): Promise<void> {
  const taken = conditions(options.directory);
  const events = options.isQuick ? KEYS : 10 * KEYS;
  const rows = [['', '1 subscriber, µs', `${MANY} subscribers, µs`, 'ratio']];
  for (const checkout of options.baseline?.split(',') ?? [])
    rows.push([basename(checkout), ...(await measureCheckout(resolve(checkout), events, options))]);
  rows.push(['ours', ...(await measureCheckout(join(import.meta.dirname, '../../..'), events, options))]);
  const load = `- ${events} events for ${KEYS} keys, ${AT_ONCE} at a time. Each subscriber selects a label that ten keys have`;
  const text = ['## Selections', showConditions(taken), load, markdownTable(rows)].join('\n\n');
  process.stdout.write(`${text}\n\nThe aim is a ratio of at most 3.\n`);
  if (options.record) recordSection('selections', text);
}

async function measureCheckout(checkout: string, events: number, options: BenchOptions): Promise<readonly string[]> {
  const { defineApp } = await importFrom(checkout);
  const dataDir = mkdtempSync(join(options.directory, 'threadkeeper-selections-'));
  const pipelines = [{ name: 'orders', topic: 'orders', handler: { use, threads: 0 } }];
  const app = defineApp({ cwd: dataDir, config: { ensemble: { clientPort: 0, dataDir }, pipelines } });
  try {
    await measure(app, MANY, events); // the warm-up
    const rounds: { one: number; many: number }[] = [];
    while (rounds.length < options.repeats)
      rounds.push({ one: await measure(app, 1, events), many: await measure(app, MANY, events) });
    const columns = [rounds.map(({ one }) => one), rounds.map(({ many }) => many)];
    return [...columns, rounds.map(({ one, many }) => many / one)].map((samples) => showSpread(spreadOf(samples)));
  } finally {
    await app.stop();
    rmSync(dataDir, { recursive: true });
  }
}

/** @returns microseconds for each event, on all threads */
async function measure(app: App, subscribers: number, events: number): Promise<number> {
  const subscriptions = new Subscription();
  let updates = 0;
  for (let customer = 0; customer < subscribers; customer += 1) {
    const where = { customer: String(customer) };
    await new Promise<void>((onCaughtUp) =>
      subscriptions.add(app.states$('orders', { where, onCaughtUp }).subscribe(() => (updates += 1))),
    );
  }
  updates = 0;
  const before = process.cpuUsage();
  for (let from = 0; from < events; from += AT_ONCE) {
    const keys = Array.from({ length: AT_ONCE }, (_, at) => (from + at) % KEYS);
    await app.publish(
      'orders',
      keys.map((key) => ({ type: 'order', partitionkey: `order-${key}`, data: key % MANY })),
    );
    await app.catchUp('orders');
  }
  const { user, system } = process.cpuUsage(before);
  subscriptions.unsubscribe();
  if (updates !== (events * subscribers) / MANY) throw new Error(`${subscribers} subscribers got ${updates} updates`);
  return (user + system) / events;
}
