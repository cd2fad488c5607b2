/** What a job that returns at once costs its process on Apache Kafka, and on a local disk. The sides take turns. */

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

type Figures = Readonly<Record<string, number>>;

const LOAD =
  'One process with its own ensemble, and a job with its defaults. Each caller starts a job, and waits for its result. The figures are from 5 s, after 20 s of warm-up. They leave out the broker.';

/** It runs in this checkout's folder, where `threadkeeper` is this checkout. */
const APP = `import { defineApp } from 'threadkeeper';
import { defineJob, runsOf } from 'threadkeeper/workflow';
const work = defineJob({ name: 'work', run: () => true });
const app = defineApp({ handlers: [work], config: JSON.parse(process.argv[1]) });
const jobs = runsOf(app, work);
async function cost(callers, ms) {
  const [fromMs, before] = [performance.now(), process.cpuUsage()];
  let count = 0;
  const call = async () => {
    for (; performance.now() < fromMs + ms; count += 1) await jobs.result((await jobs.start({})).key);
  };
  await Promise.all(Array.from({ length: callers }, call));
  const { user, system } = process.cpuUsage(before);
  return { micros: (user + system) / count, ms: (callers * (performance.now() - fromMs)) / count };
}
await cost(500, 20_000);
const [many, one] = [await cost(500, 5000), await cost(1, 5000)];
console.log(JSON.stringify({
  '500 callers: processor time for each job, µs': many.micros,
  'one caller: processor time for each job, µs': one.micros,
  'one caller: time until the result, ms': one.ms,
}));
await app.stop();`;

export async function kafkaJobsBench({ directory, repeats, record }: BenchOptions): Promise<void> {
  const taken = conditions(directory);
  const local: Figures[] = [];
  const remote: Figures[] = [];
  const broker = await startApacheKafka();
  try {
    for (let run = 0; run < repeats; run += 1) {
      const options = { brokers: broker.address, prefix: `${randomUUID()}.` };
      local.push(await measure('log', directory));
      remote.push(await measure({ use: 'kafka', options }, directory));
    }
  } finally {
    await broker.stop();
  }
  const rows = Object.keys(local[0] ?? {}).map((title) => [
    title,
    ...[local, remote].map((runs) => showSpread(spreadOf(runs.map((figures) => figures[title] ?? 0)))),
  ]);
  const table = markdownTable([['', 'local disk', 'Apache Kafka'], ...rows]);
  const text = ['## A short job on Apache Kafka', showConditions(taken), LOAD, table].join('\n\n');
  process.stdout.write(`${text}\n`);
  if (record) recordSection('kafka-jobs', text);
}

async function measure(propagator: string | object, directory: string): Promise<Figures> {
  const dataDir = mkdtempSync(join(directory, 'kafka-jobs-'));
  const config = JSON.stringify({ ensemble: { dataDir }, propagator });
  try {
    const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', APP, config], {
      cwd: resolve(import.meta.dirname, '../../..'),
    });
    return JSON.parse(stdout);
  } finally {
    rmSync(dataDir, { recursive: true, force: true });
  }
}
