/** How many commits an app makes on Apache Kafka, beside another checkout. The sides take turns on one broker. */

import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { startApacheKafka } from '../support/apache-kafka.ts';
import { conditions, showConditions } from './conditions.ts';
import type { BenchOptions } from './options.ts';
import { recordSection } from './record.ts';
import { markdownTable, showSpread, spreadOf } from './spread.ts';

type Rates = Readonly<Record<string, number>>;

const LOAD =
  'One process with its own ensemble, and one broker. Values have 200 bytes. Each figure is from 2 s, after a warm-up.';

/** It runs in a checkout's folder, where `threadkeeper` is that checkout. */
const APP = `import { defineApp } from 'threadkeeper';
import { defineHandler } from 'threadkeeper/plugin';
const data = 'x'.repeat(200);
const handle = ({ type, id }) => ({
  state: data + id,
  events: type === 'emit' ? [{ topic: 'out', event: { type, data } }] : [],
  reply: true,
});
const work = defineHandler({ name: 'work', state: true, create: () => ({ handle }) });
const app = defineApp({ handlers: [work], config: JSON.parse(process.argv[1]) });
async function rate(type, callers, ms) {
  const fromMs = performance.now();
  let count = 0;
  const call = async (_, key) => {
    for (; performance.now() < fromMs + ms; count += 1) await app.request('work', { type, partitionkey: 'k' + key });
  };
  await Promise.all(Array.from({ length: callers }, call));
  return (1000 * count) / (performance.now() - fromMs);
}
await app.request('work', { type: 'emit', partitionkey: 'first' });
await rate('emit', 64, 1500);
const rates = {};
for (const [type, what] of [['store', 'state'], ['emit', 'state and an event']])
  for (const callers of [1, 256]) rates[what + ', requests at once: ' + callers] = await rate(type, callers, 2000);
console.log(JSON.stringify(rates));
await app.stop();`;

export async function kafkaCommitsBench(options: BenchOptions): Promise<void> {
  const taken = conditions(options.directory);
  const own = resolve(import.meta.dirname, '../../..');
  const sides = [{ name: 'ours', path: own, runs: [] as Rates[] }];
  if (options.baseline !== undefined) sides.push({ name: 'baseline', path: resolve(options.baseline), runs: [] });
  const broker = await startApacheKafka();
  try {
    // The first run only warms the broker up.
    await measure(own, broker.address, options);
    for (let run = 0; run < options.repeats; run += 1)
      for (const { path, runs } of sides) runs.push(await measure(path, broker.address, options));
  } finally {
    await broker.stop();
  }
  const rows = Object.keys(sides[0]?.runs[0] ?? {}).map((title) => [
    title,
    ...sides.map(({ runs }) => showSpread(spreadOf(runs.map((rates) => rates[title] ?? 0)))),
  ]);
  const table = markdownTable([['per second', ...sides.map(({ name }) => name)], ...rows]);
  const text = ['## Commits on Apache Kafka', showConditions(taken), LOAD, table].join('\n\n');
  process.stdout.write(`${text}\n`);
  if (options.record) recordSection('kafka-commits', text);
}

async function measure(checkout: string, brokers: string, { directory }: BenchOptions): Promise<Rates> {
  const dataDir = mkdtempSync(join(directory, 'kafka-commits-'));
  const propagator = { use: 'kafka', options: { brokers, prefix: `${randomUUID()}.` } };
  const config = JSON.stringify({ ensemble: { dataDir }, propagator, topics: { out: {} } });
  try {
    const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', APP, config], {
      cwd: checkout,
    });
    return JSON.parse(stdout);
  } finally {
    rmSync(dataDir, { recursive: true, force: true });
  }
}
