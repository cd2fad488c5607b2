/** What each of one, two and four restarted processes pays for a window on Apache Kafka: processor time, and the bytes that it reads. */

import { resolve } from 'node:path';
import { type ApacheKafka, startApacheKafka } from '../support/apache-kafka.ts';
import { THIS_CHECKOUT } from '../support/releases.ts';
import { openStreamSite, PARTITIONS, type StreamSite, sum, untilShared } from '../support/stream-workers.ts';
import { conditions, showConditions } from './conditions.ts';
import type { BenchOptions } from './options.ts';
import { markdownTable } from './spread.ts';

const AIMS =
  'Floor: one of four processes reads at most 0.35 of all input and state. Aim: it has 0.35 of the work of one.';
const WINDOW = { use: 'window', options: { tumbling: { sizeMs: 60_000 } } };
const MERGE = { use: 'merge', options: { inputs: [{ topic: 'in', key: 'data.bidder' }] } };
const LOADS = {
  'a window': { name: 'counts', topic: 'in', operators: [WINDOW], to: 'out' },
  'a new key': { name: 'counts', topic: 'by-bidder', generator: MERGE, operators: [WINDOW], to: 'out' },
};
const KEYS = 2000;
const EVENTS_BEFORE = 2000;

interface Run {
  readonly pipeline: (typeof LOADS)[keyof typeof LOADS];
  readonly processes: number;
  readonly events: number;
  readonly root: string;
}

export async function sharedStreamsBench({ directory, isQuick, only, baseline }: BenchOptions): Promise<void> {
  const taken = showConditions(conditions(directory));
  const [events, root] = [isQuick ? 10_000 : 100_000, resolve(baseline ?? THIS_CHECKOUT)];
  const rows = [
    ['', 'processes', 'µs of each, per event', 'bytes of each, per event', 'largest share of all input and state'],
  ];
  const broker = await startApacheKafka({ config: { 'log.initial.task.delay.ms': 3_600_000 } });
  try {
    for (const [name, pipeline] of Object.entries(LOADS).filter(([name]) => name.includes(only ?? '')))
      for (const processes of [1, 2, 4])
        rows.push([name, String(processes), ...(await measure(broker, { pipeline, processes, events, root }))]);
  } finally {
    await broker.stop();
  }
  const load = `${events} stored events with ${KEYS} keys in ${PARTITIONS} partitions. Each figure is divided by all events. Single runs.`;
  process.stdout.write(`${['## Windows in several processes', taken, load, markdownTable(rows), AIMS].join('\n\n')}\n`);
}

async function measure(broker: ApacheKafka, { pipeline, processes, events, root }: Run): Promise<readonly string[]> {
  const site = await openStreamSite(broker, [pipeline]);
  const topics = new Set(['in', pipeline.topic, 'counts.state']);
  const storedBytes = (): number => sum([...topics].flatMap((topic) => site.bytesOf(topic)));
  try {
    const first = await site.startWorker('p0', root);
    await publish(site, 0, EVENTS_BEFORE);
    for (const call of ['catchUp', 'pause'] as const) await first.ask(call, 'counts');
    await first.stop();
    const storedBefore = storedBytes();
    const workers = await Promise.all(Array.from({ length: processes }, (_, at) => site.startWorker(`p${at}`, root)));
    await untilShared(workers, 'counts');
    const costs = () => Promise.all(workers.map((worker) => worker.ask('cost')));
    const beforePublish = await costs();
    await publish(site, EVENTS_BEFORE, events);
    const before = await costs();
    for (const call of ['resume', 'catchUp'] as const) await workers[0]?.ask(call, 'counts');
    // The stop reads what a process still lacks.
    const after = await Promise.all(workers.map((worker) => worker.stop()));
    const micros = after.map((cost, at) => cost.micros - (before[at]?.micros ?? 0));
    // A paused pipeline reads ahead.
    const bytes = after.map((cost, at) => cost.bytes - (beforePublish[at]?.bytes ?? 0));
    const shown = (totals: readonly number[]): string => totals.map((total) => Math.round(total / events)).join(', ');
    return [shown(micros), shown(bytes), (Math.max(...bytes) / (storedBytes() - storedBefore)).toFixed(2)];
  } finally {
    await site.close();
  }
}

/** A hundred for each second of event time. */
function publish(site: StreamSite, first: number, length: number): Promise<void> {
  const bidAt = (at: number) => ({
    type: 'bid',
    partitionkey: `auction-${at % KEYS}`,
    time: new Date(Date.UTC(2024, 0, 1) + 10 * at).toISOString(),
    data: { bidder: `bidder-${(7 * at) % KEYS}`, price: at % 997 },
  });
  return site.publish(Array.from({ length }, (_, at) => bidAt(first + at)));
}
