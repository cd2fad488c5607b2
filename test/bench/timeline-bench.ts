/** `npm run bench -- timeline`: what the timeline costs a request, and how long a key's last 100 entries take among many. */

import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { defineHandler } from '../../core/hooks/index.ts';
import { type Runtime, start } from '../../runtime/app/index.ts';
import type { BenchOptions } from './options.ts';

const PER_KEY = 100;
const LOOKUPS = 300;
const KEEP_MS = 3_600_000;

const counter = defineHandler({
  name: 'counter',
  state: true,
  concurrency: 100,
  create: () => ({ handle: (_, { state = 0 }) => ({ state: Number(state) + 1, reply: state }) }),
});

/** `--keys` is the larger number of entries. */
export async function timelineBench({ directory, seconds, repeats, keys: entries }: BenchOptions): Promise<void> {
  for (const callers of [1, 100]) {
    const rateWith = (keepMs: number): Promise<number> =>
      withDirectory(directory, (dataDir) =>
        withRuntime(dataDir, keepMs, (runtime) => requestRate(runtime, callers, seconds)),
      );
    const [off, on]: [number[], number[]] = [[], []];
    for (let run = 0; run < repeats; run += 1) {
      off.push(await rateWith(0));
      on.push(await rateWith(KEEP_MS));
    }
    console.log(`requests per second, ${callers} at once: ${median(off).toFixed(0)} off, ${median(on).toFixed(0)} on`);
  }
  for (const count of [entries / 10, entries]) {
    const keys = Math.ceil(count / PER_KEY);
    const [cold, warm] = await withDirectory(directory, async (dataDir) => {
      await withRuntime(dataDir, KEEP_MS, (runtime) => fill(runtime, keys));
      // The restart empties the cache. Otherwise the smaller size would come from memory, and the larger one from disk.
      return await withRuntime(dataDir, KEEP_MS, (runtime) => lookupMs(runtime, keys));
    });
    console.log(
      `the last ${PER_KEY} entries of a key among ${count}: ${cold} ms from disk, ${warm} ms again (medians)`,
    );
  }
}

async function withDirectory<Result>(parent: string, use: (dataDir: string) => Promise<Result>): Promise<Result> {
  mkdirSync(parent, { recursive: true });
  const dataDir = mkdtempSync(join(parent, 'timeline-'));
  return await use(dataDir).finally(() => rmSync(dataDir, { recursive: true }));
}

async function withRuntime<Result>(
  dataDir: string,
  keepMs: number,
  use: (runtime: Runtime) => Promise<Result>,
): Promise<Result> {
  const runtime = await start({
    config: {
      ensemble: { replicas: 1, clientPort: 0, dataDir },
      propagator: 'log',
      timeline: { keepMs },
      pipelines: [{ name: 'counter', topic: 'counts', handler: counter }],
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
        await runtime.request('counts', { type: 'add', partitionkey: `k${sent++ % 10_000}` });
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

/** @returns the median times of each key's first lookup, and of its second */
async function lookupMs(runtime: Runtime, keys: number): Promise<string[]> {
  const passes: number[][] = [[], []];
  for (let lookup = 0; lookup < Math.min(LOOKUPS, keys); lookup += 1) {
    for (const times of passes) {
      const startMs = performance.now();
      const { length } = await runtime.timeline(`k${(lookup * 7919) % keys}`, { limit: PER_KEY });
      times.push(performance.now() - startMs);
      if (length !== PER_KEY) throw new Error(`expected ${PER_KEY} entries, found ${length}`);
    }
  }
  return passes.map((times) => median(times).toFixed(2));
}

function median(values: readonly number[]): number {
  return [...values].sort((a, b) => a - b)[values.length >> 1] ?? Number.NaN;
}
