/** The time of an erase in 1 GiB of topics. */

import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { type Runtime, start } from 'threadkeeper';
import { conditions, showConditions } from './conditions.ts';
import type { BenchOptions } from './options.ts';
import { recordSection } from './record.ts';
import { markdownTable } from './spread.ts';

const PARTITIONS = 8;
const KEYS = 10_000;
/** With its attributes, an event takes about 1 KiB. */
const DATA = 'x'.repeat(800);
const EVENTS_PER_MIB = 1024;

export async function eraseBench({ directory, isQuick, record }: BenchOptions): Promise<void> {
  const taken = conditions(directory);
  const mib = isQuick ? 16 : 1024;
  const dataDir = mkdtempSync(join(directory, 'threadkeeper-erase-'));
  const topics = { items: { partitions: PARTITIONS } };
  const runtime = await start({ config: { ensemble: { clientPort: 0, dataDir }, propagator: 'log', topics } });
  try {
    await fill(runtime, mib * EVENTS_PER_MIB);
    const many = Array.from({ length: 1000 }, (_, n) => `key-${n + 1}`);
    const rows = [
      ['preview of one key', ...(await timed(runtime, ['key-0'], { dryRun: true }))],
      ['one key, in every segment of its partition', ...(await timed(runtime, ['key-0']))],
      ['1000 keys, in every segment', ...(await timed(runtime, many))],
    ];
    const load = `- ${mib} MiB in ${PARTITIONS} partitions: events of about 1 KiB with ${KEYS} keys, in the page cache`;
    const table = markdownTable([['work', 'records', 'seconds', 'CPU seconds'], ...rows]);
    const text = ['## Erasing keys', showConditions(taken), load, table].join('\n\n');
    process.stdout.write(`${text}\n`);
    if (record) recordSection('erase', text);
  } finally {
    await runtime.close();
    rmSync(dataDir, { recursive: true });
  }
}

async function fill(runtime: Runtime, count: number): Promise<void> {
  for (let from = 0; from < count; from += EVENTS_PER_MIB) {
    const event = (_: unknown, n: number) => ({ type: 'item', partitionkey: `key-${(from + n) % KEYS}`, data: DATA });
    await runtime.publish('items', Array.from({ length: EVENTS_PER_MIB }, event));
  }
}

async function timed(runtime: Runtime, keys: readonly string[], { dryRun = false } = {}): Promise<readonly string[]> {
  const [startMs, before] = [performance.now(), process.cpuUsage()];
  const { topics } = await runtime.erase(keys, { topics: ['items'], dryRun });
  const { user, system } = process.cpuUsage(before);
  const seconds = [(performance.now() - startMs) / 1000, (user + system) / 1e6];
  return [String(topics[0]?.records), ...seconds.map((value) => value.toFixed(2))];
}
