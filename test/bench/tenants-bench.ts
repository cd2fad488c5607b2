/** A tenant's backlog: how fast it is read into the index, how long a small tenant waits behind it, and its memory. */

import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { conditions, showConditions } from './conditions.ts';
import type { BenchOptions } from './options.ts';
import { recordSection } from './record.ts';
import { markdownTable, showSpread, spreadOf } from './spread.ts';
import type { TenantsResult, TenantsRun } from './tenants-side.ts';

const MEASURES = ['perSecond', 'cpuSeconds', 'peakMiB', 'rssMiB', 'heapMiB', 'passed'] as const;
const HEADS = [
  'work',
  'read per second',
  'CPU seconds',
  'peak RSS, MiB',
  'RSS, MiB',
  'heap, MiB',
  "jobs before a small tenant's",
];

export async function tenantsBench({ directory, isQuick, only, repeats, record }: BenchOptions): Promise<void> {
  const taken = conditions(directory);
  const [backlog, tenants, most] = isQuick ? [5000, 1000, 5000] : [100_000, 10_000, 1_000_000];
  const rows = [
    ...(['instant', 'pooled', 'events'] as const).map((kind) => ({ part: 'read', kind, jobs: backlog, tenants: 1 })),
    ...(['events', 'tasks'] as const).flatMap((kind) =>
      [tenants, most].map((jobs) => ({ part: 'memory', kind, jobs, tenants })),
    ),
  ]
    .map((run) => ({
      run,
      name: `${run.part}, ${run.kind}: ${run.jobs} of ${run.tenants}`,
      results: [] as TenantsResult[],
    }))
    .filter(({ name }) => name.includes(only));
  for (let round = 0; round < repeats; round += 1)
    for (const { run, results } of rows) if (round === 0 || run.part === 'read') results.push(measure(run, directory));
  const cells = rows.map(({ name, results }) => [
    name,
    ...MEASURES.map((what) => showSpread(spreadOf(results.flatMap((result) => result[what] ?? [])))),
  ]);
  const note =
    '- Jobs of so many tenants, with one replica. `instant` handles them without tenants on the main thread, and `pooled` on a pool thread; the others keep them waiting. The rows `memory` take RSS and heap after 45 s of rest.';
  const text = ['## Tenants', showConditions(taken), note, markdownTable([HEADS, ...cells])].join('\n\n');
  process.stdout.write(`${text}\n`);
  if (record) recordSection('tenants', text);
}

function measure(run: Omit<TenantsRun, 'dataDir'>, directory: string): TenantsResult {
  const dataDir = mkdtempSync(join(directory, 'threadkeeper-tenants-'));
  try {
    const args = [join(import.meta.dirname, 'tenants-side.js'), JSON.stringify({ ...run, dataDir })];
    return JSON.parse(execFileSync(process.execPath, args, { encoding: 'utf8' }).split('\n').at(-1) ?? '');
  } finally {
    rmSync(dataDir, { recursive: true });
  }
}
