/** What the `keys` benchmark does with one side. Each scenario starts its own servers, and returns figures by name. */

import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { SerialQueue } from '../../../core/kit/serial-queue.ts';
import type { BenchOptions } from '../options.ts';
import { cpuSeconds, memoryMib, SETTLE_MS, writtenBytes } from '../process-cost.ts';
import { type LoadSample, runCallers } from './callers.ts';
import type { KeysServer, KeysSide } from './sides.ts';
import type { Command, Progress } from './work.ts';

export type Figures = Readonly<Record<string, number>>;

export interface Scenario {
  /** By the name of its figure, the title of each row. */
  readonly rows: Readonly<Record<string, string>>;
  /** It takes too long to repeat, or repeats its own last step. */
  readonly runsOnce?: boolean;
  /** All sides run at once, and each works only in its turn. */
  readonly takesTurns?: boolean;
  run(side: KeysSide, options: BenchOptions, wanted: ReadonlySet<string>): Promise<readonly Figures[]>;
}

const FORWARDED_AT_ONCE = 500;
const BACKLOG_MAX = 4000;
/** A prime, so that steps of this size reach every key. */
const STRIDE = 15_485_863;
const LENGTHS = [10, 100, 1000];
const FIRST: Command = { key: 'first', add: 1 };
const MANY_RUNS = { prefix: '', callers: 64, keys: Number.POSITIVE_INFINITY, warmup: 0 };
/** For each second of `--warmup`. V8 needs about 4,000. */
const WARM_UP_RUNS = 2000;

const turns = new SerialQueue();

export function scenariosFor({ keys }: BenchOptions): readonly Scenario[] {
  const count = (number: number): string => number.toLocaleString('en-US');
  return [
    {
      rows: {
        start: 'start on an empty directory, to the first reply, ms',
        many: '64 callers, 10,000 keys, per second',
        manyCpu: '64 callers, 10,000 keys, CPU ms per request',
        hot: '64 callers, one key, per second',
        lone: 'one caller, p50 ms',
        loneCpu: 'one caller, CPU ms per request',
        inside: 'one caller by `runtime.request`, p50 ms',
        insideCpu: 'one caller by `runtime.request`, CPU ms per request',
      },
      run: (side, options, wanted) =>
        onEmptyDirectory(side, options, (...started) => requests(...started, options, wanted)),
    },
    {
      rows: {
        scattered: `64 callers, ${count(keys)} scattered keys, per second`,
        scatteredCpu: `64 callers, ${count(keys)} scattered keys, CPU ms per request`,
      },
      runsOnce: true,
      run: async (side, options) =>
        side.keptIn ? [] : await onEmptyDirectory(side, options, (server) => scatteredRequests(server, options)),
    },
    {
      rows: { idle: 'idle, % of a core' },
      runsOnce: true,
      run: (side, options) => onEmptyDirectory(side, options, (server) => idle(server, options)),
    },
    {
      rows: {
        lateCold: `${count(timersFor(keys))} timers due in one second, the first of the process, p99 late, ms`,
        late: `${count(timersFor(keys))} more timers due in one second, p99 late, ms`,
      },
      run: (side, options) => onEmptyDirectory(side, options, (server) => timers(server, timersFor(keys))),
    },
    {
      rows: { restart: `restart with ${count(keys)} keys of 1 KB, ms`, memory: 'memory after that restart, MiB (PSS)' },
      runsOnce: true,
      run: restarts,
    },
    {
      rows: {
        three: 'workflow of three steps, 64 callers, per second',
        threeCpu: 'workflow of three steps, 64 callers, CPU ms per run',
      },
      takesTurns: true,
      run: (side, options) => withWorkflows(side, options, (start) => shortWorkflows(start, options)),
    },
    {
      rows: {
        large: 'one workflow of 200 steps with results of 1 KB, ms',
        largeBytes: 'one workflow of 200 steps with results of 1 KB, MB written',
        ...Object.fromEntries(LENGTHS.map((steps) => [`steps${steps}`, `one workflow of ${count(steps)} steps, ms`])),
      },
      takesTurns: true,
      run: (side, options, wanted) => withWorkflows(side, options, (start) => longWorkflows(start, options, wanted)),
    },
    {
      rows: {
        noRunsRestart: 'restart without waiting workflows, ms',
        runsRestart: `restart with ${count(runsFor(keys))} waiting workflows, ms`,
        noRunsMemory: 'memory without waiting workflows, MiB (PSS)',
        runsMemory: `memory with ${count(runsFor(keys))} waiting workflows, MiB (PSS)`,
      },
      runsOnce: true,
      run: async (side, options) =>
        side.name === 'ours' ? await withWorkflows(side, options, (start) => waitingRuns(start, options)) : [],
    },
  ];
}

const timersFor = (keys: number): number => Math.ceil(keys / 10);
const runsFor = (keys: number): number => Math.ceil(keys / 2);

async function onEmptyDirectory(
  side: KeysSide,
  { directory }: BenchOptions,
  measure: (server: KeysServer, startMs: number) => Promise<Figures>,
): Promise<readonly Figures[]> {
  const dataDir = mkdtempSync(join(directory, 'tk-bench-keys-'));
  const beganMs = performance.now();
  const [server] = await side.start(dataDir, FIRST);
  try {
    return [await measure(server, performance.now() - beganMs)];
  } finally {
    await server.stop();
    rmSync(dataDir, { recursive: true, force: true });
  }
}

/** The heavy loads come first, so that the code of a lone request is compiled by the time it is measured. */
async function requests(
  server: KeysServer,
  start: number,
  { warmup, seconds }: BenchOptions,
  wanted: ReadonlySet<string>,
): Promise<Figures> {
  const figures: Record<string, number> = { start };
  const loads = { many: [64, 10_000], hot: [64, 1], lone: [1, 10_000], inside: [1, 10_000] } as const;
  for (const [prefix, [callers, keys]] of Object.entries(loads)) {
    if (!wanted.has(prefix) && !wanted.has(`${prefix}Cpu`)) continue;
    const load = { prefix, callers, keys, seconds, warmup: Object.keys(figures).length === 1 ? warmup : warmup / 4 };
    const sample = await (prefix === 'inside' ? server.callInside?.(load) : runCallers(load, server.pids, server.call));
    if (sample === undefined) continue;
    figures[prefix] = callers === 1 ? sample.p50Ms : sample.perSecond;
    figures[`${prefix}Cpu`] = sample.cpuMs;
  }
  return figures;
}

/** Each request goes to a stored key far from the last one, so caches help little. It measures long enough to include several saves. */
async function scatteredRequests(server: KeysServer, { keys, warmup, seconds }: BenchOptions): Promise<Figures> {
  await forward(server, keys, (at) => ({ key: `k${at}`, padding: 100 }));
  const load = { prefix: '', callers: 64, keys, warmup, seconds: 2 * seconds };
  const sample = await runCallers(load, server.pids, (command) =>
    server.call({ ...command, key: `k${(Number(command.key) * STRIDE) % keys}` }),
  );
  return { scattered: sample.perSecond, scatteredCpu: sample.cpuMs };
}

async function idle({ pids }: KeysServer, { warmup, seconds }: BenchOptions): Promise<Figures> {
  await delay(warmup * 1000);
  const before = cpuSeconds(pids);
  await delay(2 * seconds * 1000);
  return { idle: ((cpuSeconds(pids) - before) / (2 * seconds)) * 100 };
}

/** The timers are due once the side has had time to set them all. A trial with plain commands shows how long that takes. */
async function timers(server: KeysServer, count: number): Promise<Figures> {
  const trialMs = performance.now();
  await forward(server, count / 5, (at) => ({ key: `trial${at}`, add: 1 }));
  const setUpMs = Math.ceil((performance.now() - trialMs) * 7) + 2000;
  const burst = async (skip: number): Promise<number> => {
    const firstDueMs = Date.now() + setUpMs;
    const dueMsAt = (at: number): number => firstDueMs + Math.floor((at * 1000) / count);
    await forward(server, count, (at) => ({ key: `k${skip + at}`, dueMs: dueMsAt(at) }));
    if (Date.now() > firstDueMs) throw new Error('the first timers were due before the last were set');
    await delay(firstDueMs + 1500 - Date.now());
    return (await progressUntil(server, ({ fired }) => fired >= skip + count, skip)).lateP99Ms;
  };
  return { lateCold: await burst(0), late: await burst(count) };
}

async function restarts(side: KeysSide, { directory, keys, repeats }: BenchOptions): Promise<readonly Figures[]> {
  const dataDir = side.keptIn ? join(side.keptIn, `keys-${keys}`) : mkdtempSync(join(directory, 'tk-bench-keys-'));
  const filled = `${dataDir}.filled`;
  if (!existsSync(filled)) {
    rmSync(dataDir, { recursive: true, force: true });
    mkdirSync(dataDir);
    const [server] = await side.start(dataDir, FIRST);
    await forward(server, keys, (at) => ({ key: `k${at}`, add: 1, padding: 1000 }));
    await server.stop();
    if (side.keptIn) writeFileSync(filled, '');
  }
  const samples: Figures[] = [];
  for (let run = 0; run < repeats; run += 1) {
    const beganMs = performance.now();
    const [server, sum] = await side.start(dataDir, { key: `k${run}`, add: 0 });
    samples.push({ restart: performance.now() - beganMs, memory: memoryMib(server.pids) });
    await server.stop();
    if (sum !== 1) throw new Error(`after a restart of ${side.name}, a key has the sum ${sum} instead of 1`);
  }
  if (!side.keptIn) rmSync(dataDir, { recursive: true, force: true });
  return samples;
}

/** Each run needs a key of its own, so the servers that `start` returns ignore the keys of commands. */
async function withWorkflows(
  side: KeysSide,
  { directory }: BenchOptions,
  measure: (start: () => Promise<KeysServer>) => Promise<readonly Figures[]>,
): Promise<readonly Figures[]> {
  if (side.lacksWorkflows) return [];
  const dataDir = mkdtempSync(join(directory, 'tk-bench-keys-'));
  let runs = 0;
  const start = async (): Promise<KeysServer> => {
    const [server] = await side.start(dataDir, { key: `run${runs++}`, steps: 1 }, 'flow');
    return { ...server, call: (command) => server.call({ ...command, key: `run${runs++}` }) };
  };
  try {
    return await measure(start);
  } finally {
    rmSync(dataDir, { recursive: true, force: true });
  }
}

function secondOfShortRuns({ pids, call }: KeysServer): Promise<LoadSample> {
  return runCallers(
    { ...MANY_RUNS, seconds: 1 },
    pids,
    async () => Number(await call({ key: '', add: 1, steps: 3 })) / 3,
  );
}

async function warmUp(server: KeysServer, seconds: number): Promise<void> {
  for (let runs = 0; runs < WARM_UP_RUNS * seconds;) runs += (await secondOfShortRuns(server)).perSecond;
}

/** The sides are close, and a shared machine's speed can halve within seconds. So they alternate every second. */
async function shortWorkflows(start: () => Promise<KeysServer>, { warmup, seconds }: BenchOptions): Promise<Figures[]> {
  const server = await turns.run(start);
  await turns.run(() => warmUp(server, warmup));
  const samples: LoadSample[] = [];
  while (samples.length < 3 * seconds) samples.push(await turns.run(() => secondOfShortRuns(server)));
  await turns.run(() => server.stop());
  const mean = (figure: keyof LoadSample) => samples.reduce((sum, one) => sum + one[figure], 0) / samples.length;
  return [{ three: mean('perSecond'), threeCpu: mean('cpuMs') }];
}

/** The sides alternate after each run. */
async function longWorkflows(
  start: () => Promise<KeysServer>,
  { warmup, seconds }: BenchOptions,
  wanted: ReadonlySet<string>,
): Promise<readonly Figures[]> {
  const server = await turns.run(start);
  await turns.run(() => warmUp(server, warmup));
  const time = (steps: number, more?: Partial<Command>): Promise<number> =>
    turns.run(async () => {
      const beganMs = performance.now();
      const sum = Number(await server.call({ key: '', add: 1, steps, ...more }));
      if (sum !== steps) throw new Error(`a workflow of ${steps} steps has the wrong result`);
      return performance.now() - beganMs;
    });
  const large = (): Promise<number> => time(200, { padding: 1000 });
  // Short runs of many callers leave the code for one long run cold.
  for (let steps = 0; steps < WARM_UP_RUNS * warmup; steps += 200) await large();
  const samples: Figures[] = [];
  while (wanted.has('large') && samples.length < 3 * seconds) samples.push({ large: await large() });
  for (const steps of LENGTHS) if (wanted.has(`steps${steps}`)) samples.push({ [`steps${steps}`]: await time(steps) });
  if (wanted.has('largeBytes')) samples.push({ largeBytes: (await meanBytes(server, 3 * seconds, large)) / 1e6 });
  await turns.run(() => server.stop());
  return samples;
}

/** One run says little: every few runs, a log reserves 1 MiB, or SQLite copies 4 MB out of its write-ahead log. */
async function meanBytes({ pids }: KeysServer, count: number, run: () => Promise<unknown>): Promise<number> {
  // Otherwise the last writes for earlier runs would count.
  await delay(SETTLE_MS);
  const before = writtenBytes(pids);
  let runs = 0;
  for (; runs < count; runs += 1) {
    await run();
    await delay(SETTLE_MS);
  }
  return (writtenBytes(pids) - before) / runs;
}

/** Each run has done a step, and waits for an event with a timeout. */
async function waitingRuns(start: () => Promise<KeysServer>, { keys, repeats }: BenchOptions): Promise<Figures[]> {
  const samples: Figures[] = [];
  for (const [name, count] of Object.entries({ noRuns: 0, runs: runsFor(keys) })) {
    const filling = await start();
    await forward(filling, count, (at) => ({ key: `k${at}`, steps: 1, waits: true }));
    await filling.stop();
    for (let run = 0; run < repeats; run += 1) {
      const beganMs = performance.now();
      const server = await start();
      samples.push({ [`${name}Restart`]: performance.now() - beganMs, [`${name}Memory`]: memoryMib(server.pids) });
      await server.stop();
    }
  }
  return samples;
}

/** Resolves once the handler has run all commands. */
async function forward(server: KeysServer, count: number, commandAt: (at: number) => Command): Promise<void> {
  const before = (await progressUntil(server, () => true)).added;
  for (let sent = 0; sent < count; sent += FORWARDED_AT_ONCE) {
    const length = Math.min(FORWARDED_AT_ONCE, Math.ceil(count - sent));
    await server.call({ key: 'forward', forward: Array.from({ length }, (_, at) => commandAt(sent + at)) });
    await progressUntil(server, ({ added }) => added - before >= sent - BACKLOG_MAX);
  }
  await progressUntil(server, ({ added }) => added - before >= count);
}

async function progressUntil(
  server: KeysServer,
  isReached: (progress: Progress) => boolean,
  skip = 0,
): Promise<Progress> {
  for (; ; await delay(100)) {
    const progress = (await server.call({ key: 'report', report: true, skip })) as Progress;
    if (isReached(progress)) return progress;
  }
}
