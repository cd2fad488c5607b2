/** What examples/analytics costs, how well `mapAsync` fills its slots, and what it costs. */

import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { diskOf, seededHits } from '../programs/analytics-hits.ts';
import { conditions, showConditions } from './conditions.ts';
import type { Side } from './live-tables-side.ts';
import type { BenchOptions } from './options.ts';
import { recordSection } from './record.ts';
import { markdownTable, showSpread, spreadOf } from './spread.ts';

const SIZES = { import: 100_000, live: 10, calls: 8000, instant: 100_000 };
const QUICK_SIZES = { import: 2000, live: 1, calls: 500, instant: 2000 };
const ROWS = {
  import: ['processor time for each imported hit, µs', 'aim: 60'],
  disk: ['disk beyond the input topic after the import, % of that topic', 'floor: at most 100'],
  live: ['ten hits per second over HTTP, % of a core', 'aim: 5'],
  calls: ['`mapAsync` with calls of 10 ms, % of what its 16 slots allow', 'aim: 90'],
  instant: ['processor time that an instant `mapAsync` adds to each event, µs', 'aim: 10'],
};

type Figures = Partial<Record<string, number>>;

export async function liveTablesBench(options: BenchOptions): Promise<void> {
  const taken = conditions(options.directory);
  const sizes = options.isQuick ? QUICK_SIZES : SIZES;
  const sides = (['import', 'live', 'calls', 'instant'] as const).filter((side) => side.includes(options.only));
  const all: Figures[] = [];
  for (let run = 0; run < options.repeats; run += 1)
    for (const side of sides) all.push(await measure(side, sizes[side], options.directory));
  const rows = Object.entries(ROWS).flatMap(([name, [title = '', target = '']]) => {
    const found = all.flatMap((figures) => figures[name] ?? []);
    return found.length === 0 ? [] : [[title, showSpread(spreadOf(found)), target]];
  });
  const method = `examples/analytics imports an access log of ${sizes.import.toLocaleString('en')} hits in a new process. Its country service responds from memory. Processor time covers all threads.`;
  const text = [
    '## Live tables',
    showConditions(taken),
    method,
    markdownTable([['', 'measured', 'aim'], ...rows]),
  ].join('\n\n');
  process.stdout.write(`${text}\n`);
  if (options.record) recordSection('live-tables', text);
  if (!options.isQuick && all.some(({ disk = 0 }) => disk > 100)) process.exitCode = 1;
}

async function measure(side: Side, size: number, directory: string): Promise<Figures> {
  mkdirSync(directory, { recursive: true });
  const cwd = mkdtempSync(join(directory, 'live-tables-'));
  const child = fork(join(import.meta.dirname, 'live-tables-side.js'), [side, String(size)], { cwd, silent: true });
  try {
    child.on('message', (port) => void sendHits(child, Number(port), 100 * size));
    const [printed, errors, [code]] = await Promise.all([
      child.stdout?.toArray(),
      child.stderr?.toArray(),
      once(child, 'exit'),
    ]);
    if (code !== 0) throw new Error(`${side} has failed: ${errors?.join('')}`);
    const figure = Number(printed?.join('').trim().split('\n').at(-1));
    if (side !== 'import') return { [side]: figure };
    const { input, others } = diskOf(cwd);
    return { import: figure, disk: (100 * others) / input };
  } finally {
    rmSync(cwd, { recursive: true, force: true });
  }
}

/** The first hits come at full speed, so that the server's code is compiled. */
async function sendHits(server: ChildProcess, port: number, warmupCount: number): Promise<void> {
  const hits = seededHits(2 * warmupCount).map((hit) => JSON.stringify(hit));
  const send = () => fetch(`http://127.0.0.1:${port}/hits?site=shop`, { method: 'POST', body: hits.pop() ?? '' });
  while (hits.length > warmupCount) {
    const { status } = await send();
    if (status !== 202) throw new Error(`a hit got the status ${status}`);
  }
  // The server ends when it has measured, which may cut off the last hit.
  const timer = setInterval(() => void send().catch(() => {}), 100);
  server.on('exit', () => clearInterval(timer));
  // The first hits wait this long for the sliding window.
  await pause(2500);
  server.send('measure');
}
