/** How many round trips a merge needs, one after the other, if its Kafka and its ensemble are far away. */

import { basename, join, resolve } from 'node:path';
import { openDistantMerge } from '../support/distant-merge.ts';
import { conditions, showConditions } from './conditions.ts';
import { importFrom } from './jobs/ours.ts';
import type { BenchOptions } from './options.ts';
import { recordSection } from './record.ts';
import { markdownTable } from './spread.ts';

const DELAY_MS = 50;

export async function mergeLinkBench({ directory, baseline, isQuick, record }: BenchOptions): Promise<void> {
  const taken = conditions(directory);
  const events = isQuick ? 20_000 : 100_000;
  const sides = [
    ...(baseline?.split(',') ?? []).map((checkout) => [basename(checkout), resolve(checkout)] as const),
    ['ours', join(import.meta.dirname, '../../..')] as const,
  ];
  const rows = [['', 'partitions', 'serial round trips for 1,000 events', 'events per second']];
  for (const partitions of [1, 8])
    for (const [name, checkout] of sides)
      rows.push([name, String(partitions), ...(await measure(checkout, partitions, events))]);
  const load = `- ${events} stored events get a new key. Each response of the broker and the ensemble comes ${DELAY_MS} ms late`;
  const text = ['## A merge on a slow link', showConditions(taken), load, markdownTable(rows)].join('\n\n');
  process.stdout.write(`${text}\n`);
  if (record) recordSection('merge-link', text);
}

async function measure(checkout: string, partitions: number, events: number): Promise<readonly string[]> {
  const { app, link, publish, close } = await openDistantMerge((await importFrom(checkout)).defineApp, partitions);
  try {
    await publish(events);
    link.delayMs = DELAY_MS;
    const [trips, fromMs] = [link.serialTrips, performance.now()];
    await app.resume('m');
    // `catchUp` would ask through the link, and add round trips of its own.
    while ((await app.statusOf('m')).generated < events) await new Promise((resolve) => setTimeout(resolve, 500));
    const perSecond = (1000 * events) / (performance.now() - fromMs);
    return [((1000 * (link.serialTrips - trips)) / events).toFixed(1), perSecond.toFixed(0)];
  } finally {
    await close();
  }
}
