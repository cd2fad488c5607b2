/** `npm run bench -- timeline`: what the timeline costs a request, and how long a key's last 100 entries take among many. */

import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { defineHandler } from '../../core/hooks/index.ts';
import { type Runtime, start } from '../../runtime/app/index.ts';
import type { BenchOptions } from './options.ts';

const PER_KEY = 100;
const LOOKUPS = 300;

const counter = defineHandler({
  name: 'counter',
  state: true,
  concurrency: 100,
  create: () => ({ handle: (_, { state = 0 }) => ({ state: Number(state) + 1, reply: state }) }),
});

/** `--keys` is the larger number of entries. */
export async function timelineBench({ directory, seconds, repeats, keys: entries }: BenchOptions): Promise<void> {
  for (const callers of [1, 100]) {
    const [off, on]: [number[], number[]] = [[], []];
    for (let run = 0; run < repeats; run += 1) {
      off.push(await withRuntime(directory, 0, (runtime) => requestRate(runtime, callers, seconds)));
      on.push(await withRuntime(directory, 3_600_000, (runtime) => requestRate(runtime, callers, seconds)));
    }
    console.log(`requests per second, ${callers} at once: ${median(off).toFixed(0)} off, ${median(on).toFixed(0)} on`);
  }
  for (const count of [entries / 10, entries]) {
    const ms = await withRuntime(directory, 3_600_000, (runtime) => lookupMs(runtime, Math.ceil(count / PER_KEY)));
    console.log(`the last ${PER_KEY} entries of a key among ${count}: ${ms.toFixed(2)} ms (median)`);
  }
}

async function withRuntime(
  parent: string,
  keepMs: number,
  use: (runtime: Runtime) => Promise<number>,
): Promise<number> {
  mkdirSync(parent, { recursive: true });
  const dataDir = mkdtempSync(join(parent, 'timeline-'));
  const runtime = await start({
    config: {
      ensemble: { replicas: 1, clientPort: 0, dataDir },
      propagator: 'log',
      timeline: { keepMs },
      pipelines: [{ name: 'counter', topic: 'counts', handler: counter }],
    },
    log: () => undefined,
  });
  try {
    return await use(runtime);
  } finally {
    await runtime.close();
    rmSync(dataDir, { recursive: true });
  }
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

async function lookupMs(runtime: Runtime, keys: number): Promise<number> {
  const round = Array.from({ length: keys }, (_, index) => ({ type: 'add', partitionkey: `k${index}` }));
  for (let count = 0; count < PER_KEY; count += 1) await runtime.publish('counts', round);
  await runtime.pipelines.drain('counter', { withinMs: 3_600_000 });
  const times: number[] = [];
  for (let lookup = 0; lookup < LOOKUPS; lookup += 1) {
    const startMs = performance.now();
    const { length } = await runtime.timeline(`k${(lookup * 7919) % keys}`, { limit: PER_KEY });
    times.push(performance.now() - startMs);
    if (length !== PER_KEY) throw new Error(`expected ${PER_KEY} entries, found ${length}`);
  }
  return median(times);
}

function median(values: readonly number[]): number {
  return [...values].sort((a, b) => a - b)[values.length >> 1] ?? Number.NaN;
}
