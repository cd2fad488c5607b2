/** The memory of waiting tasks: it fills one runtime in steps, while a task that never ends has the only slot. */

import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { start } from 'threadkeeper';
import { defineHandler } from 'threadkeeper/plugin';
import { collectGarbage } from '../support/garbage.ts';
import { conditions, showConditions } from './conditions.ts';
import type { BenchOptions } from './options.ts';
import { recordSection } from './record.ts';
import { markdownTable, showNumber } from './spread.ts';

const TENANTS = 10_000;
const AT_ONCE = 100;
/** The store has saved its changes by then. */
const REST_MS = 8000;
const MIB = 1024 * 1024;

const use = defineHandler({
  name: 'bench',
  tasks: true,
  create: () => ({
    handle({ data }) {
      const { from, to } = data as Record<'from' | 'to', number>;
      return {
        tasks: Object.fromEntries(Array.from({ length: to - from }, (_, n) => [from + n, { timeoutMs: 3_600_000 }])),
      };
    },
    runTask: (_, { signal }) => new Promise((resolve) => signal.addEventListener('abort', resolve)),
  }),
});

export async function tasksBench({ directory, isQuick, record }: BenchOptions): Promise<void> {
  const taken = conditions(directory);
  const dataDir = mkdtempSync(join(directory, 'threadkeeper-tasks-'));
  const pipelines = [{ name: 'jobs', topic: 'jobs', handler: { use, stopTimeoutMs: 0 } }];
  const runtime = await start({
    config: { ensemble: { clientPort: 0, replicas: 1, dataDir }, propagator: 'log', pipelines },
  });
  const rows: string[][] = [];
  try {
    let from = 0;
    for (const to of isQuick ? [1, 10] : [1, 10, 100]) {
      const add = (tenant: number) =>
        runtime.request('jobs', { type: 'add', partitionkey: `${tenant}/job`, data: { from, to } });
      for (let first = 0; first < TENANTS; first += AT_ONCE)
        await Promise.all(Array.from({ length: AT_ONCE }, (_, n) => add(first + n)));
      from = to;
      const { tasks } = await runtime.statusOf('jobs');
      const filling = process.memoryUsage.rss();
      await pause(REST_MS);
      collectGarbage();
      await pause(REST_MS / 8);
      const { rss, heapUsed } = process.memoryUsage();
      rows.push([String(tasks?.waiting), showNumber(filling / MIB), showNumber(rss / MIB), showNumber(heapUsed / MIB)]);
    }
    const table = markdownTable([['waiting tasks', 'RSS while filling, MiB', 'RSS at rest', 'live heap'], ...rows]);
    const text = ['## Waiting tasks', showConditions(taken), table].join('\n\n');
    process.stdout.write(`${text}\n`);
    if (record) recordSection('tasks', text);
  } finally {
    await runtime.close();
    rmSync(dataDir, { recursive: true });
  }
}
