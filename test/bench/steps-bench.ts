/** Whether a step costs the same in a long run as in a short one. Bytes are all that the process writes, as Linux counts them. */

import { randomUUID } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { type Runtime, start } from 'threadkeeper';
import { conditions, showConditions } from './conditions.ts';
import type { BenchOptions } from './options.ts';
import { SETTLE_MS, writtenBytes } from './process-cost.ts';
import { recordSection } from './record.ts';
import { markdownTable, showNumber } from './spread.ts';

export async function stepsBench({ directory, isQuick, record }: BenchOptions): Promise<void> {
  const taken = conditions(directory);
  const dataDir = mkdtempSync(join(directory, 'threadkeeper-steps-'));
  const handler = { use: fileURLToPath(new URL('./keys/long-run.js', import.meta.url)), threads: 4 };
  const pipelines = [{ name: 'runs', topic: 'runs', handler }];
  const runtime = await start({
    config: { ensemble: { clientPort: 0, replicas: 1, dataDir }, propagator: 'log', pipelines },
  });
  const scale = isQuick ? 0.01 : 1;
  try {
    await measure(runtime, { runs: 10, steps: 100 * scale, bytes: 5000 });
    const table = markdownTable([
      ['runs on 4 threads', 'ms per step', 'CPU ms per step', 'KB written per step'],
      await measure(runtime, { runs: 3, steps: 200 * scale, bytes: 1000 }),
      await measure(runtime, { runs: 10, steps: 100 * scale, bytes: 5000 }),
      await measure(runtime, { runs: 1, steps: 10_000 * scale, bytes: 5000 }),
    ]);
    const text = ['## Long workflows', showConditions(taken), table].join('\n\n');
    process.stdout.write(`${text}\n`);
    if (record) recordSection('steps', text);
  } finally {
    await runtime.close();
    rmSync(dataDir, { recursive: true });
  }
}

async function measure(
  runtime: Runtime,
  { runs, ...data }: Record<'runs' | 'steps' | 'bytes', number>,
): Promise<string[]> {
  const before = counters();
  for (let run = 0; run < runs; run += 1) {
    const sum = await runtime.request(
      'runs',
      { type: 'start', partitionkey: randomUUID(), data },
      { timeoutMs: 3_600_000 },
    );
    if (sum !== data.steps * data.bytes) throw new Error(`a run of ${data.steps} steps has the wrong result`);
  }
  const times = counters().slice(0, -1);
  await pause(SETTLE_MS);
  const costs = [...times, ...counters().slice(-1)].map((after, n) =>
    showNumber((after - (before[n] ?? 0)) / (runs * data.steps)),
  );
  return [`${data.steps} steps with results of ${data.bytes} bytes`, ...costs];
}

function counters(): number[] {
  const { user, system } = process.cpuUsage();
  return [performance.now(), (user + system) / 1000, writtenBytes([process.pid]) / 1000];
}
