/** What examples/analytics and its tables cost, how well `mapAsync` fills its slots, and what it costs. */

import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { diskOf, seededHits } from '../programs/analytics-hits.ts';
import { ALL_BRANCHES, type Branch } from '../programs/dashboard.ts';
import { conditions, showConditions } from './conditions.ts';
import type { Figures, Load } from './live-tables-side.ts';
import type { BenchOptions } from './options.ts';
import { recordSection } from './record.ts';
import { markdownTable, showSpread, spreadOf } from './spread.ts';

const THIS_CHECKOUT = resolve(import.meta.dirname, '../../..');
const SIZES = { import: 100_000, backlog: 30_000, live: 10, calls: 8000, instant: 100_000, year: 365 * 24 };
const QUICK_SIZES = { import: 2000, backlog: 2000, live: 1, calls: 500, instant: 2000, year: 24 };
/** 30,000 hits then span 46 days. */
const SLOW_MS = 132_500;
const NODE_FLAGS: Partial<Record<Load['kind'], string[]>> = {
  year: ['--max-old-space-size=256'],
};
const ROWS = {
  import: ['processor time for each imported hit, µs', 'aim: 90'],
  disk: ['disk beyond the input topic after the import, % of that topic', 'floor: at most 100'],
  together: ['a stored hit in four branches together, µs', 'aim: as apart'],
  'together bytes': ['the same, bytes in the state topic', 'floor: no more than the baseline'],
  apart: ['the same in each branch apart, with the cost of reading it counted once, µs', ''],
  dense: ['50 hits for each second of event time, µs', 'aim: no more than the baseline'],
  'dense bytes': ['the same, bytes in the state topic', 'floor: no more than the baseline'],
  sites: ['1,000 sites and one hit for each second, µs', 'aim: no more than the baseline'],
  'sites bytes': ['the same, bytes in the state topic', 'floor: the baseline, plus a tenth for closed windows'],
  sorted: ['46 days of hits in order, µs', 'aim: 1.15 times that of 0.1.4'],
  shuffled: ['the same in a random order, µs. Release 0.1.4 drops most of them', 'aim: 3 times the row above'],
  year: ['a year of hourly history for 1,000 keys in a heap of 256 MiB: its peak use, MiB', 'floor: it fits'],
  live: ['ten hits per second over HTTP, % of a core', 'aim: 5'],
  calls: ['`mapAsync` with calls of 10 ms, % of what its 16 slots allow', 'aim: 90'],
  instant: ['processor time that an instant `mapAsync` adds to each event, µs', 'aim: 10'],
};

/** By row. */
type Measured = Partial<Record<string, number>>;
type Run = (load: Load) => Promise<Figures & { readonly disk: number }>;

/** By the names that `--only` takes. */
function partsOf(sizes: typeof SIZES): Readonly<Record<string, (run: Run) => Promise<Measured>>> {
  const backlog = (sites: number, everyMs: number, branches: readonly Branch[] = ALL_BRANCHES) => ({
    kind: 'backlog' as const,
    hits: sizes.backlog,
    sites,
    everyMs,
    branches,
  });
  const withBytes = (row: string, load: Load) => async (run: Run) => {
    const { figure, bytes } = await run(load);
    return { [row]: figure, [`${row} bytes`]: bytes };
  };
  return {
    async import(run) {
      const { figure, disk } = await run({ kind: 'import', size: sizes.import });
      return { import: figure, disk };
    },
    together: withBytes('together', backlog(1, 20_000)),
    async apart(run) {
      const costOf = async (branches: readonly Branch[]) => (await run(backlog(1, 20_000, branches))).figure;
      const reading = await costOf([]);
      let apart = reading;
      for (const branch of ALL_BRANCHES) apart += (await costOf([branch])) - reading;
      return { apart };
    },
    dense: withBytes('dense', backlog(1, 20)),
    sites: withBytes('sites', backlog(1000, 1000)),
    async order(run) {
      const load = backlog(1, SLOW_MS);
      return { sorted: (await run(load)).figure, shuffled: (await run({ ...load, kind: 'shuffled' })).figure };
    },
    year: async (run) => ({ year: (await run({ kind: 'year', size: sizes.year })).figure }),
    live: async (run) => ({ live: (await run({ kind: 'live', size: sizes.live })).figure }),
    calls: async (run) => ({ calls: (await run({ kind: 'calls', size: sizes.calls })).figure }),
    instant: async (run) => ({ instant: (await run({ kind: 'instant', size: sizes.instant })).figure }),
  };
}

export async function liveTablesBench(options: BenchOptions): Promise<void> {
  const { directory, baseline, isQuick } = options;
  const taken = conditions(directory);
  const sizes = isQuick ? QUICK_SIZES : SIZES;
  const wanted = options.only.split('|');
  const parts = Object.entries(partsOf(sizes)).filter(([name]) =>
    // It takes long.
    name === 'year' ? wanted.includes(name) : wanted.some((text) => name.includes(text)),
  );
  const roots = baseline === undefined ? [THIS_CHECKOUT] : [THIS_CHECKOUT, resolve(baseline)];
  const sides = roots.map((root) => ({ root, all: [] as Measured[] }));
  for (let round = 0; round < options.repeats; round += 1)
    for (const [name, part] of parts)
      for (const { root, all } of name === 'year' ? sides.slice(0, 1) : sides)
        all.push(await part((load) => measure(root, load, directory)));
  const spreadsOf = (row: string) => sides.map(({ all }) => spreadOf(all.flatMap((measured) => measured[row] ?? [])));
  const rows = Object.entries(ROWS).flatMap(([row, [title = '', target = '']]) =>
    spreadsOf(row)[0] === undefined ? [] : [[title, ...spreadsOf(row).map((one) => showSpread(one)), target]],
  );
  const has = (...names: string[]): boolean => parts.some(([name]) => names.includes(name));
  const method = [
    has('import') &&
      `examples/analytics imports an access log of ${sizes.import.toLocaleString('en')} hits in a new process. Its country service responds from memory.`,
    has('together', 'apart', 'dense', 'sites', 'order') &&
      `The tables of examples/analytics, without its country service, catch up on ${sizes.backlog.toLocaleString('en')} stored hits.`,
    'Processor time covers all threads.',
  ]
    .filter(Boolean)
    .join(' ');
  const head = ['', ...['measured', 'baseline'].slice(0, sides.length), 'aim'];
  const text = ['## Dashboards', showConditions(taken), method, markdownTable([head, ...rows])].join('\n\n');
  process.stdout.write(`${text}\n`);
  if (options.record) recordSection('live-tables', text);
  const writesMore = (row: string): boolean => {
    const [ours, theirs] = spreadsOf(row);
    const allowed = row === 'sites bytes' ? (theirs?.median ?? 0) / 10 : 0;
    return row.endsWith('bytes') && (ours?.median ?? 0) > (theirs?.median ?? Infinity) + allowed;
  };
  if (!isQuick && ((spreadsOf('disk')[0]?.median ?? 0) > 100 || Object.keys(ROWS).some(writesMore)))
    process.exitCode = 1;
}

async function measure(root: string, load: Load, directory: string): ReturnType<Run> {
  mkdirSync(directory, { recursive: true });
  const cwd = mkdtempSync(join(directory, 'live-tables-'));
  const side = join(import.meta.dirname, 'live-tables-side.js');
  const child = fork(side, [root, JSON.stringify(load)], {
    cwd,
    silent: true,
    execArgv: NODE_FLAGS[load.kind] ?? process.execArgv,
  });
  try {
    if (load.kind === 'live') child.on('message', (port) => void sendHits(child, Number(port), 100 * load.size));
    const [printed, errors, [code]] = await Promise.all([
      child.stdout?.toArray(),
      child.stderr?.toArray(),
      once(child, 'exit'),
    ]);
    if (code !== 0) throw new Error(`${load.kind} has failed: ${errors?.join('')}`);
    const figures: Figures = JSON.parse(printed?.join('').trim().split('\n').at(-1) ?? '');
    const { input, others } = load.kind === 'import' ? diskOf(cwd) : { input: 1, others: 0 };
    return { ...figures, disk: (100 * others) / input };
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
