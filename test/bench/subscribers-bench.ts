/** The processor time of an event, from its publish to its last subscriber, with one subscriber of `events` and with 200. */

import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { Subscription } from 'rxjs';
import { type App, defineApp } from 'threadkeeper';
import { conditions, showConditions } from './conditions.ts';
import type { BenchOptions } from './options.ts';
import { recordSection } from './record.ts';
import { markdownTable, showSpread, spreadOf } from './spread.ts';

const MANY = 200;

export async function subscribersBench({ directory, isQuick, repeats, record }: BenchOptions): Promise<void> {
  const taken = conditions(directory);
  const events = isQuick ? 200 : 3000;
  const dataDir = mkdtempSync(join(directory, 'threadkeeper-subscribers-'));
  const app = defineApp({ cwd: dataDir, config: { ensemble: { clientPort: 0, dataDir }, topics: { prices: {} } } });
  try {
    await measure(app, MANY, events); // the warm-up
    const rounds: { one: number; many: number }[] = [];
    while (rounds.length < repeats)
      rounds.push({ one: await measure(app, 1, events), many: await measure(app, MANY, events) });
    const table = markdownTable([
      ['subscribers', 'processor time for each event'],
      ['1, µs', showSpread(spreadOf(rounds.map(({ one }) => one)))],
      [`${MANY}, µs`, showSpread(spreadOf(rounds.map(({ many }) => many)))],
      ['ratio', showSpread(spreadOf(rounds.map(({ one, many }) => many / one)))],
    ]);
    const load = `- ${events} small events on a durable topic, one at a time`;
    const text = ['## Subscribers', showConditions(taken), load, table].join('\n\n');
    process.stdout.write(`${text}\n\nThe aim is a ratio of at most 2.\n`);
    if (record) recordSection('subscribers', text);
  } finally {
    await app.stop();
    rmSync(dataDir, { recursive: true });
  }
}

/** @returns microseconds for each event, on all threads */
async function measure(app: App, subscribers: number, events: number): Promise<number> {
  const subscriptions = new Subscription();
  let missing = 0;
  let onDelivered = (): void => {};
  const onEvent = (): void => {
    missing -= 1;
    if (missing === 0) onDelivered();
  };
  const deliver = async (cents: number, receivers: number): Promise<void> => {
    missing = receivers;
    const delivered = new Promise<void>((resolve) => (onDelivered = resolve));
    await app.publish('prices', { type: 'price', data: { item: 'tea', cents } });
    await delivered;
  };
  // They come one by one, as browsers do.
  for (let count = 1; count <= subscribers; count += 1) {
    subscriptions.add(app.events('prices').subscribe(onEvent));
    await deliver(0, count);
  }
  const before = process.cpuUsage();
  for (let cents = 0; cents < events; cents += 1) await deliver(cents, subscribers);
  const { user, system } = process.cpuUsage(before);
  subscriptions.unsubscribe();
  return (user + system) / events;
}
