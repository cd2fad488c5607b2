/** The state of operators: millions of keys in a small heap, what a restart reads, and the cost of an event in and beyond the cache. */

import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { THIS_CHECKOUT } from '../support/releases.ts';
import { conditions, showConditions } from './conditions.ts';
import type { Costs, Job, Kind } from './operator-state/side.ts';
import type { BenchOptions } from './options.ts';
import { recordSection } from './record.ts';
import { markdownTable } from './spread.ts';

const SIDE = join(import.meta.dirname, 'operator-state/side.js');
const MIB = 1 << 20;
const FULL = { keys: 5_000_000, heapMiB: 256, events: 1_000_000, restartKeys: 500_000, costKeys: 200_000 };
const QUICK = { keys: 300_000, heapMiB: 96, events: 300_000, restartKeys: 50_000, costKeys: 30_000 };

type Sizes = typeof FULL;
type Row = readonly [name: string, result: string];
/** Runs one process on the data directory of this name. */
type Run = (name: string, job: Partial<Job> & Pick<Job, 'kind' | 'keys'>, more?: Limits) => Costs;

interface Limits {
  readonly heapMiB?: number;
  readonly cacheBytes?: number;
}

export async function operatorStateBench({ directory, isQuick, only, baseline, record }: BenchOptions): Promise<void> {
  const sizes = isQuick ? QUICK : FULL;
  const parts: Readonly<Record<string, (run: Run) => readonly Row[]>> = {
    reads: (run) => restartReads(run, sizes),
    restart: (run) => restartTimes(run, sizes),
    cost: (run) => eventCosts(run, sizes, baseline),
    lookup: (run) => manyKeys(run, sizes, 'lookup'),
    window: (run) => manyKeys(run, sizes, 'window'),
    dedupe: (run) => manyKeys(run, sizes, 'dedupe'),
    'scan-steps': (run) => manyKeys(run, sizes, 'scan-steps'),
    'window-steps': (run) => manyKeys(run, sizes, 'window-steps'),
  };
  const blocks: string[] = [];
  const show = (block: string): void => {
    blocks.push(block);
    process.stdout.write(`${block}\n\n`);
  };
  show(`## The state of operators\n\n${showConditions(conditions(directory))}`);
  for (const [name, part] of Object.entries(parts)) {
    if (only && !only.split('|').includes(name)) continue;
    const folder = mkdtempSync(join(directory, 'threadkeeper-operator-state-'));
    try {
      show(markdownTable([[name, 'result'], ...part(runnerIn(folder))]));
    } finally {
      rmSync(folder, { recursive: true });
    }
  }
  if (record) recordSection('operator-state', blocks.join('\n\n'));
}

function runnerIn(folder: string): Run {
  return (name, given, { heapMiB, cacheBytes } = {}) => {
    const job: Job = { root: THIS_CHECKOUT, dataDir: join(folder, name), earlier: 0, end: 'stop', ...given };
    const flags = [
      ...(heapMiB === undefined ? [] : [`--max-old-space-size=${heapMiB}`]),
      ...(job.countsReads ? ['--conditions=threadkeeper-unpacked'] : []),
    ];
    const env = { ...process.env, TK_TEST_OPERATOR_CACHE_BYTES: String(cacheBytes ?? '') };
    const args = [...flags, SIDE, JSON.stringify(job)];
    const { stdout } = spawnSync(process.execPath, args, {
      env,
      encoding: 'utf8',
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    if (stdout === '') throw new Error(`the process for ${name} has failed`);
    return JSON.parse(stdout);
  };
}

function manyKeys(run: Run, { keys, heapMiB }: Sizes, kind: Kind): readonly Row[] {
  const { keysMs, totalMs, peakMiB } = run(kind, { kind, keys, inLists: true, end: 'check' }, { heapMiB });
  return [
    [
      `${keys} keys with a heap of ${heapMiB} MiB`,
      kind.startsWith('window') ? 'all windows close' : 'a sample is found',
    ],
    ['processor time for each key, µs', ((1000 * keysMs) / keys).toFixed(0)],
    ['processor time in all, s', (totalMs / 1000).toFixed(0)],
    ['peak memory of the process, MiB', peakMiB.toFixed(0)],
  ];
}

/** A `dedupe` with 10,000 live keys. It is killed at full speed, and later stopped. */
function restartReads(run: Run, { events }: Sizes): readonly Row[] {
  const job = { kind: 'recent', keys: 1, countsReads: true } as const;
  run('recent', { kind: 'recent', keys: events, end: 'kill' });
  const killed = run('recent', { ...job, earlier: events, keys: 20_000 });
  const stopped = run('recent', { ...job, earlier: events + 20_000 });
  const show = ({ readBytes, readSpanMs }: Costs): string =>
    `${(readBytes / MIB).toFixed(3)} MiB, written in ${(readSpanMs / 1000).toFixed(1)} s`;
  return [
    [`change log that a start reads after ${events} events and a kill`, show(killed)],
    ['the same after a clean stop', show(stopped)],
  ];
}

function restartTimes(run: Run, { restartKeys }: Sizes): readonly Row[] {
  return [1, restartKeys].map((keys) => {
    const job = { kind: 'window', inLists: true } as const;
    run(`${keys}`, { ...job, keys });
    const times = [0, 1, 2].map((round) => run(`${keys}`, { ...job, keys: 1, earlier: keys + round }).startMs);
    return [`processor time of a restart with ${keys} open windows, ms`, Math.min(...times).toFixed(0)];
  });
}

/** Each event has a new key, in no order. The stop counts too, because it saves the copy. */
function eventCosts(run: Run, { costKeys: keys }: Sizes, baseline: BenchOptions['baseline']): readonly Row[] {
  return (['window', 'lookup'] as const).flatMap((kind) => {
    const job = { kind, keys, isScattered: true };
    const row = (name: string, { keysMs }: Costs): Row => [`${kind}, ${name}: µs`, ((1000 * keysMs) / keys).toFixed(1)];
    return [
      ...(baseline ? [row('the baseline', run(`${kind}-old`, { ...job, root: resolve(baseline) }))] : []),
      row('in the cache', run(`${kind}-in`, job)),
      row('with a cache for a tenth of the keys', run(`${kind}-beyond`, job, { cacheBytes: 30 * keys })),
    ];
  });
}
