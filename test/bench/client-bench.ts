/**
 * Our client over the bus and over TCP beside npm's node-zookeeper-client, all on the same replica of the same ensemble in
 * the same run. The ensemble keeps everything in memory: what is compared is the clients, and no disk.
 */

import { startTestEnsemble } from '../../runtime/app/testing.ts';
import type { Server } from './client/contender.ts';
import { CONTENDERS, NODE_ZOOKEEPER_CLIENT, OVER_TCP, OVER_THE_BUS } from './client/contenders.ts';
import { requestsPerSecond, watchLatency } from './client/meters.ts';
import { conditions, showConditions } from './conditions.ts';
import type { Sample } from './metrics.ts';
import type { BenchOptions } from './options.ts';
import { recordSection, writeSamples } from './record.ts';
import { markdownTable, showSpread, spreadOf } from './spread.ts';

const PATH = '/bench';
const VALUE = Buffer.alloc(100, 'x');

const THROUGHPUT_ROWS = [
  { title: 'reads/s, 1 outstanding', work: 'read', outstanding: 1 },
  { title: 'reads/s, 100 outstanding', work: 'read', outstanding: 100 },
  { title: 'writes/s, 1 outstanding', work: 'write', outstanding: 1 },
  { title: 'writes/s, 100 outstanding', work: 'write', outstanding: 100 },
] as const;
const WATCH_ROWS = [
  { title: 'watch latency p50, ms', share: 0.5 },
  { title: 'watch latency p99, ms', share: 0.99 },
] as const;
const WATCH = 'watch latency';

/** By contender, one sample a start. */
type Samples = Map<string, Sample[]>;

export async function clientBench(options: BenchOptions): Promise<void> {
  const taken = conditions(options.directory);
  const samples: Samples = new Map(CONTENDERS.map(({ name }) => [name, []]));
  for (let round = 0; round < options.repeats; round++) await measure(options, round, samples);
  const text = [
    "## Our client against npm's node-zookeeper-client",
    showConditions(taken),
    `- ${options.repeats} starts of three replicas in memory, in the process of the clients; ${options.seconds} s for each row after ${options.warmup} s of warm-up; every client on the leader, 100-byte values; the watch latency is from the start of another session's write to the watch's call`,
    table(samples),
  ].join('\n\n');
  process.stdout.write(`${text}\n`);
  writeSamples('client', { conditions: taken, options, samples: Object.fromEntries(samples) });
  if (options.record) recordSection('client', text);
}

/** One start of the servers: each contender in turn, another one first in each round. */
async function measure(options: BenchOptions, round: number, samples: Samples): Promise<void> {
  const ensemble = await startTestEnsemble();
  try {
    const replica = ensemble.leader ?? 1;
    const server: Server = { ensemble, replica, address: ensemble.servers[replica - 1] ?? '' };
    await ensemble.client({ replica }).create(PATH, VALUE);
    const first = round % CONTENDERS.length;
    for (const { name, open } of [...CONTENDERS.slice(first), ...CONTENDERS.slice(0, first)]) {
      process.stderr.write(`start ${round + 1}: ${name}\n`);
      const client = await open(server);
      samples.get(name)?.push(await sampleOf(options, server, client));
      await client.close();
    }
  } finally {
    await ensemble.close();
  }
}

async function sampleOf(
  options: BenchOptions,
  { ensemble, replica }: Server,
  client: Awaited<ReturnType<(typeof CONTENDERS)[number]['open']>>,
): Promise<Sample> {
  const sample: Record<string, number> = {};
  const start = {
    read: (done: () => void) => client.read(PATH, done),
    write: (done: () => void) => client.write(PATH, VALUE, done),
  };
  for (const { title, work, outstanding } of THROUGHPUT_ROWS) {
    if (title.includes(options.only)) sample[title] = await requestsPerSecond(start[work], outstanding, options);
  }
  if (!WATCH.includes(options.only)) return sample;
  const writer = ensemble.client({ replica });
  const change = async (): Promise<void> => void (await writer.setData(PATH, VALUE));
  const latencies = await watchLatency({ watcher: client, change, path: PATH }, options);
  await writer.close();
  if (latencies.count === 0) return sample;
  for (const { title, share } of WATCH_ROWS) sample[title] = latencies.percentileMs(share);
  return sample;
}

function table(samples: Samples): string {
  const titles = [...THROUGHPUT_ROWS, ...WATCH_ROWS].map(({ title }) => title);
  const valuesOf = (name: string, title: string): readonly number[] =>
    (samples.get(name) ?? []).flatMap((sample) => sample[title] ?? []);
  const rows = titles
    .filter((title) => CONTENDERS.some(({ name }) => valuesOf(name, title).length > 0))
    .map((title) => {
      const theirs = spreadOf(valuesOf(NODE_ZOOKEEPER_CLIENT.name, title))?.median;
      const ratio = (name: string): string => {
        const ours = spreadOf(valuesOf(name, title))?.median;
        return ours === undefined || !theirs ? '–' : `${(ours / theirs).toFixed(2)}×`;
      };
      const figures = CONTENDERS.map(({ name }) => showSpread(spreadOf(valuesOf(name, title))));
      return [title, ...figures, ratio(OVER_THE_BUS.name), ratio(OVER_TCP.name)];
    });
  const heads = ['', ...CONTENDERS.map(({ name }) => name), 'ratio, bus', 'ratio, TCP'];
  return markdownTable([heads, ...rows]);
}
