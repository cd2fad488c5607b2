/** What an event of a backlog costs in a stream, in counts. They hardly depend on the machine, so each has a floor. */

import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { THIS_CHECKOUT } from '../support/releases.ts';
import { conditions, showConditions } from './conditions.ts';
import type { BenchOptions } from './options.ts';
import { recordSection } from './record.ts';
import { markdownTable, showNumber } from './spread.ts';
import type { Count } from './streams/counts.ts';

const EVENTS = { usual: 60_000, quick: 20_000 };

const ROWS = [
  { stream: 'dashboard', meter: 'calls', title: 'a dashboard of four tables: calls of functions', floor: 300 },
  { stream: 'dashboard', meter: 'heap', title: 'a dashboard of four tables: KB allocated', floor: 4 },
  { stream: 'count', meter: 'calls', title: 'a kept count: calls of functions', floor: 80 },
  { stream: 'count', meter: 'heap', title: 'a kept count: KB allocated', floor: 1.2 },
  { stream: 'lone', meter: 'calls', title: 'a lone hit of the dashboard, with its publish: calls', floor: 3000 },
] as const;

export async function streamCostBench({ directory, baseline, only, isQuick, record }: BenchOptions): Promise<void> {
  const taken = conditions(directory);
  const events = isQuick ? EVENTS.quick : EVENTS.usual;
  const checkouts = baseline === undefined ? [THIS_CHECKOUT] : [THIS_CHECKOUT, resolve(baseline)];
  const table = [['for each event', ...['ours', 'baseline'].slice(0, checkouts.length), 'floor']];
  for (const { stream, meter, title, floor } of ROWS) {
    if (!only.split('|').some((part) => `${stream} ${meter}`.includes(part))) continue;
    const figures: number[] = [];
    for (const checkout of checkouts) figures.push(await take({ checkout, directory, stream, meter, events }));
    process.stderr.write(`${title}: ${figures.map(showNumber).join(', ')}\n`);
    table.push([title, ...figures.map(showNumber), String(floor)]);
    if (!isQuick && (figures[0] ?? 0) > floor) process.exitCode = 1;
  }
  const method = `Each stream works off ${events.toLocaleString('en')} stored events, after as many that warm it up. Lone hits come at 20 per second. The counts are of the app's thread, and include the commits. Allocations are from V8's sampling heap profiler, with collected objects.`;
  const text = ['## The cost of a stream', showConditions(taken), method, markdownTable(table)].join('\n\n');
  process.stdout.write(`${text}\n`);
  if (record) recordSection('stream-cost', text);
}

/** In a process of its own, because each way of counting distorts the other. @param count  its directory is the parent of that process's */
async function take(count: Count): Promise<number> {
  const directory = mkdtempSync(join(count.directory, 'threadkeeper-stream-cost-'));
  const program = join(import.meta.dirname, 'streams/counts.js');
  try {
    const args = ['--conditions=threadkeeper-unpacked', program, JSON.stringify({ ...count, directory })];
    const { stdout } = await promisify(execFile)(process.execPath, args);
    return Number(stdout.trim().split('\n').at(-1));
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}
