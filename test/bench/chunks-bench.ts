/** The time from a task's `write` on a pool thread to its reader, with many streams at once over `log`. */

import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { type Runtime, start } from 'threadkeeper';
import { CHUNKS_PER_SECOND, machineMs } from './chunks-handler.ts';
import { conditions, showConditions } from './conditions.ts';
import type { BenchOptions } from './options.ts';
import { recordSection } from './record.ts';
import { markdownTable, showNumber } from './spread.ts';

export async function chunksBench({ directory, isQuick, record }: BenchOptions): Promise<void> {
  const taken = conditions(directory);
  const [streams, seconds] = isQuick ? [10, 0.5] : [200, 10];
  const dataDir = mkdtempSync(join(directory, 'threadkeeper-streams-'));
  const handler = {
    use: fileURLToPath(new URL('./chunks-handler.js', import.meta.url)),
    threads: 1,
    concurrency: streams,
  };
  const pipelines = [{ name: 'chat', topic: 'chat', handler }];
  const runtime = await start({
    config: { ensemble: { clientPort: 0, replicas: 1, dataDir }, propagator: 'log', pipelines },
  });
  try {
    const rows = [['round', 'median, ms', 'p99, ms', 'worst, ms', 'processor for a chunk, µs']];
    for (const round of ['cold', '1', '2', '3']) {
      const before = process.cpuUsage();
      const reads = Array.from({ length: streams }, (_, n) => delaysOf(runtime, `k${n}`, seconds * CHUNKS_PER_SECOND));
      const delays = (await Promise.all(reads)).flat().sort((a, b) => a - b);
      const { user, system } = process.cpuUsage(before);
      const quantiles = [0.5, 0.99, 1].map((share) => delays[Math.ceil(share * delays.length) - 1] ?? 0);
      rows.push([round, ...[...quantiles, (user + system) / delays.length].map((one) => showNumber(one))]);
    }
    const what = `${streams} streams of ${CHUNKS_PER_SECOND} chunks per second, for ${seconds} s: from when a chunk is due to its reader.`;
    const text = ['## Chunks', showConditions(taken), what, markdownTable(rows)].join('\n\n');
    process.stdout.write(`${text}\n`);
    if (record) recordSection('chunks', text);
  } finally {
    await runtime.close();
    rmSync(dataDir, { recursive: true });
  }
}

function delaysOf(runtime: Runtime, key: string, count: number): Promise<number[]> {
  const delays: number[] = [];
  return new Promise((resolve, reject) => {
    const subscription = runtime.stream<number>('chat', key).subscribe((chunk) => {
      if (chunk.type === 'data') return void delays.push(machineMs() - chunk.data);
      subscription.unsubscribe();
      if (chunk.data === 'done' && delays.length === count) resolve(delays);
      else reject(new Error(`key ${key} got ${JSON.stringify(chunk)} after ${delays.length} of ${count} chunks`));
    });
    runtime.publish('chat', { type: 'ask', partitionkey: key, data: count }).catch(reject);
  });
}
