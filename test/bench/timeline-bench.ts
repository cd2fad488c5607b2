/** `npm run bench -- timeline`: what the timeline costs a request, and how long a key's last 100 entries take among many. */

import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { defineHandler } from '../../core/hooks/index.ts';
import { type Runtime, start } from '../../runtime/app/index.ts';
import type { BenchOptions } from './options.ts';
import { showSpread, spreadOf } from './spread.ts';

const PER_KEY = 100;
const LOOKUPS = 300;
const KEEP_MS = 3_600_000;

const counter = defineHandler({
  name: 'counter',
  state: true,
  concurrency: 100,
  create: () => ({ handle: (_, { state = 0 }) => ({ state: Number(state) + 1, reply: state }) }),
});

/** The defaults, and the cheapest request, in which the timeline has its largest share. */
const DEFAULTS = { replicas: 3, handler: fileURLToPath(new URL('./keys/counter.js', import.meta.url)) };
const CHEAPEST = { replicas: 1, handler: counter };
const LOADS = [
  { title: 'defaults, one caller', setup: DEFAULTS, callers: 1 },
  { title: 'defaults, 64 callers', setup: DEFAULTS, callers: 64 },
  { title: 'one replica, inline handler, 100 callers', setup: CHEAPEST, callers: 100 },
];

type Setup = (typeof DEFAULTS | typeof CHEAPEST) & { readonly keepMs: number };

/** `--keys` is the larger number of entries. The store is saved every 5 seconds, so use a multiple of that for `--seconds`. */
export async function timelineBench({ directory, seconds, repeats, keys: entries }: BenchOptions): Promise<void> {
  for (const { title, setup, callers } of LOADS) {
    const rateWith = (keepMs: number): Promise<number> =>
      withDirectory(directory, (dataDir) =>
        withRuntime(dataDir, { ...setup, keepMs }, (runtime) => requestRate(runtime, callers, seconds)),
      );
    const [off, on]: [number[], number[]] = [[], []];
    for (let run = 0; run < repeats; run += 1) {
      off.push(await rateWith(0));
      on.push(await rateWith(KEEP_MS));
    }
    console.log(`requests per second, ${title}: ${showSpread(spreadOf(off))} off, ${showSpread(spreadOf(on))} on`);
  }
  await withEntries(directory, entries / 10, (few) =>
    withEntries(directory, entries, (many) => printLookups([few, many])),
  );
}

interface Filled {
  readonly runtime: Runtime;
  readonly keys: number;
}

function withEntries(directory: string, count: number, use: (filled: Filled) => Promise<void>): Promise<void> {
  const setup = { ...CHEAPEST, keepMs: KEEP_MS };
  const keys = Math.ceil(count / PER_KEY);
  return withDirectory(directory, async (dataDir) => {
    await withRuntime(dataDir, setup, (runtime) => fill(runtime, keys));
    // The restart empties the cache. Otherwise the smaller size would come from memory, and the larger one from disk.
    await withRuntime(dataDir, setup, (runtime) => use({ runtime, keys }));
  });
}

async function withDirectory<Result>(parent: string, use: (dataDir: string) => Promise<Result>): Promise<Result> {
  mkdirSync(parent, { recursive: true });
  const dataDir = mkdtempSync(join(parent, 'timeline-'));
  return await use(dataDir).finally(() => rmSync(dataDir, { recursive: true }));
}

async function withRuntime<Result>(
  dataDir: string,
  { replicas, handler, keepMs }: Setup,
  use: (runtime: Runtime) => Promise<Result>,
): Promise<Result> {
  const runtime = await start({
    config: {
      ensemble: { replicas, clientPort: 0, dataDir },
      propagator: 'log',
      timeline: { keepMs },
      pipelines: [{ name: 'counter', topic: 'counts', handler }],
    },
    log: () => undefined,
  });
  return await use(runtime).finally(() => runtime.close());
}

async function requestRate(runtime: Runtime, callers: number, seconds: number): Promise<number> {
  let sent = 0;
  const callFor = async (ms: number): Promise<void> => {
    const endMs = performance.now() + ms;
    const call = async (): Promise<void> => {
      while (performance.now() < endMs)
        await runtime.request('counts', { type: 'add', partitionkey: `k${sent++ % 10_000}`, data: { add: 1 } });
    };
    await Promise.all(Array.from({ length: callers }, call));
  };
  await callFor(500 * seconds);
  const before = sent;
  await callFor(1000 * seconds);
  return (sent - before) / seconds;
}

async function fill(runtime: Runtime, keys: number): Promise<void> {
  const round = Array.from({ length: keys }, (_, index) => ({ type: 'add', partitionkey: `k${index}` }));
  for (let count = 0; count < PER_KEY; count += 1) await runtime.publish('counts', round);
  await runtime.pipelines.drain('counter', { withinMs: 3_600_000 });
}

/** Looks each key up twice. The sizes take turns, because the machine's speed drifts. */
async function printLookups(sizes: readonly Filled[]): Promise<void> {
  const sides = sizes.map((size) => ({ ...size, passes: [[], []] as number[][] }));
  for (let lookup = 0; lookup < Math.min(LOOKUPS, ...sizes.map(({ keys }) => keys)); lookup += 1) {
    for (const { runtime, keys, passes } of sides) {
      for (const times of passes) times.push(await lookupMs(runtime, `k${(lookup * 7919) % keys}`));
    }
  }
  for (const { keys, passes } of sides) {
    const [cold, warm] = passes.map((times) => median(times).toFixed(2));
    console.log(`a key's last ${PER_KEY} entries among ${keys * PER_KEY}: ${cold} ms from disk, ${warm} ms again`);
  }
}

async function lookupMs(runtime: Runtime, key: string): Promise<number> {
  const startMs = performance.now();
  const { length } = await runtime.timeline(key, { limit: PER_KEY });
  if (length !== PER_KEY) throw new Error(`expected ${PER_KEY} entries, found ${length}`);
  return performance.now() - startMs;
}

function median(values: readonly number[]): number {
  return [...values].sort((a, b) => a - b)[values.length >> 1] ?? Number.NaN;
}
