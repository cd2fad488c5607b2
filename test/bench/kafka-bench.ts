/**
 * Three replicas of ours as Kafka brokers against Apache Kafka, by Kafka's own producer and consumer performance tools: one
 * partition, acks=all, with and without a sync for each append. The sides take turns.
 */

import { execFileSync } from 'node:child_process';
import { conditions, showConditions } from './conditions.ts';
import { type BenchTopic, type Brokers, startApaches, startOurs } from './kafka/brokers.ts';
import { runConsumer, runProducer } from './kafka/performance-tools.ts';
import type { BenchOptions } from './options.ts';
import { memoryMib } from './process-cost.ts';
import { recordSection, writeSamples } from './record.ts';
import { markdownTable, showNumber, showSpread, spreadOf } from './spread.ts';

interface Row extends BenchTopic {
  readonly bytes: number;
  readonly isProducerOnly?: true;
}

const SIZES = [100, 1024];
const nameOf = (bytes: number, isSynced: boolean): string => `${bytes}-B-${isSynced ? 'synced-each' : 'not-synced'}`;
const ROWS: readonly Row[] = SIZES.flatMap((bytes) =>
  [false, true].map((isSynced) => ({ name: nameOf(bytes, isSynced), bytes, isSynced })),
);
/** By default we sync each append, and Apache Kafka does not. */
const DEFAULTS = { name: '1024-B-defaults', bytes: 1024, isProducerOnly: true } as const;
/** The load that both sides carry with ease, for latency. */
const EQUAL_RATE = 10_000;

/** Figures by their names. */
type Sample = Readonly<Record<string, number>>;

export async function kafkaBench(options: BenchOptions): Promise<void> {
  const taken = conditions(options.directory);
  const isDefaults = options.only === 'defaults';
  const rowsOf = (syncsByDefault: boolean): readonly Row[] =>
    isDefaults ? [{ ...DEFAULTS, isSynced: syncsByDefault }] : ROWS.filter(({ name }) => name.includes(options.only));
  const samples: { readonly ours: Sample[]; readonly theirs: Sample[] } = { ours: [], theirs: [] };
  const entrants = [
    { begin: startOurs, rows: rowsOf(true), into: samples.ours, takesPart: options.sides !== 'theirs' },
    { begin: startApaches, rows: rowsOf(false), into: samples.theirs, takesPart: options.sides !== 'ours' },
  ];
  for (let round = 0; round < options.repeats; round++) {
    for (const { begin, rows, into, takesPart } of round % 2 === 0 ? entrants : entrants.toReversed()) {
      if (!takesPart) continue;
      // What the other side has left in the page cache would be written during this one's turn.
      execFileSync('sync');
      const brokers = await begin(options.directory, rows);
      try {
        into.push(await measure(brokers, rows, options));
      } finally {
        await brokers.close();
      }
    }
  }
  const text = [
    "## Kafka's performance tools: three replicas of ours against Apache Kafka",
    showConditions(taken),
    `- Each side warms up for ${options.warmup} s; one partition, acks=all${isDefaults ? '' : `; latency at ${EQUAL_RATE} records per second`}`,
    tableOf(samples),
  ].join('\n\n');
  process.stdout.write(`${text}\n`);
  writeSamples('kafka', { conditions: taken, samples });
  if (options.record) recordSection('kafka', text);
}

async function measure(
  { addresses, pid }: Brokers,
  rows: readonly Row[],
  { seconds, warmup }: BenchOptions,
): Promise<Sample> {
  const sample: Record<string, number> = {};
  const note = (name: string, value: number): void => {
    sample[name] = value;
    process.stderr.write(`${name}: ${showNumber(value)}\n`);
  };
  const rates = new Map<Row, number>();
  for (const row of rows) rates.set(row, await warmUp(addresses, row, warmup / rows.length));
  for (const [{ name: topic, bytes, isProducerOnly }, rate] of rates) {
    const records = 2 * Math.round(seconds * rate);
    const full = await runProducer(addresses, { topic, records, bytes, rate: null });
    note(`${topic}: produced per second`, full.perSecond);
    if (isProducerOnly) continue;
    note(`${topic}: consumed per second`, await runConsumer(addresses, topic, records));
    const steady = { topic, records: 2 * Math.round((seconds * EQUAL_RATE) / 2), bytes, rate: EQUAL_RATE };
    note(`${topic}: p99 ms at equal load`, (await runProducer(addresses, steady)).p99Ms);
  }
  note('memory after load, MiB', memoryMib([pid]));
  return sample;
}

/** Produces at full speed for at least `seconds`. @returns the last rate, because the tools take a count and no duration */
async function warmUp(addresses: string, { name: topic, bytes }: Row, seconds: number): Promise<number> {
  let perSecond = EQUAL_RATE;
  for (const endMs = performance.now() + seconds * 1000; performance.now() < endMs;) {
    // A very short run would mostly measure the producer's own start.
    const runSeconds = Math.max((endMs - performance.now()) / 1000, seconds / 4);
    const records = 2 * Math.ceil((perSecond * runSeconds) / 2);
    ({ perSecond } = await runProducer(addresses, { topic, records, bytes, rate: null }));
  }
  return perSecond;
}

function tableOf({ ours, theirs }: { readonly ours: readonly Sample[]; readonly theirs: readonly Sample[] }): string {
  const rows = Object.keys(ours[0] ?? theirs[0] ?? {}).map((name) => {
    const us = spreadOf(ours.flatMap((sample) => sample[name] ?? []));
    const them = spreadOf(theirs.flatMap((sample) => sample[name] ?? []));
    const ratio = us === undefined || them === undefined ? '–' : `${showNumber(us.median / them.median)}×`;
    return [name, showSpread(us), showSpread(them), ratio];
  });
  return markdownTable([['', 'Threadkeeper', 'Apache Kafka', 'ratio'], ...rows]);
}
