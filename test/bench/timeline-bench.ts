/** `npm run bench -- timeline`: what the timeline costs a request, and how long a key's last 100 entries take among many. */

import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { defineHandler } from '../../core/hooks/index.ts';
import { type Runtime, start } from '../../runtime/app/index.ts';
import { conditions, showConditions } from './conditions.ts';
import type { BenchOptions } from './options.ts';
import { recordSection } from './record.ts';
import { markdownTable, showSpread, spreadOf } from './spread.ts';

const PER_KEY = 100;
const LOOKUPS = 300;
const KEEP_MS = 3_600_000;
const TURN_MS = 250;
const WARM_UP_SECONDS = 8;

const counter = defineHandler({
  name: 'counter',
  state: true,
  concurrency: 100,
  create: () => ({ handle: (_, { state = 0 }) => ({ state: Number(state) + 1, reply: state }) }),
});

/** The defaults, and the cheapest request, in which the timeline has its largest share. */
const LOADS = [
  { title: 'defaults, one caller', isCheapest: false, callers: 1 },
  { title: 'defaults, 64 callers', isCheapest: false, callers: 64 },
  { title: 'one replica, inline handler, 100 callers', isCheapest: true, callers: 100 },
];

interface Setup {
  readonly dataDir: string;
  readonly isCheapest: boolean;
  readonly keepMs: number;
}

export type Side = Setup & { readonly callers: number };

/** `--keys` is the larger number of entries. An entry costs more once timelines are long, so use 30 or more for `--seconds`. */
export async function timelineBench(options: BenchOptions): Promise<void> {
  const { directory, seconds, repeats, only, keys: entries } = options;
  const taken = conditions(directory);
  const table = [['requests per second', 'timeline off', 'on', 'loss in %']];
  for (const { title, ...load } of LOADS.filter((one) => one.title.includes(only))) {
    const runs: { off: number; on: number; loss: number }[] = [];
    for (let run = 0; run < repeats; run += 1) {
      const [off = 0, on = 0] = await withDirectory(directory, (parent) => {
        const sides = [0, KEEP_MS].map((keepMs) => ({ ...load, keepMs, dataDir: join(parent, String(keepMs)) }));
        return requestRates(sides, seconds);
      });
      runs.push({ off, on, loss: 100 * (1 - on / off) });
    }
    const show = (name: 'off' | 'on' | 'loss'): string => showSpread(spreadOf(runs.map((run) => run[name])));
    table.push([title, show('off'), show('on'), show('loss')]);
  }
  const text = ['## The timeline', showConditions(taken), markdownTable(table)].join('\n\n');
  console.log(text);
  if (options.record) recordSection('timeline', text);
  if (only !== '') return;
  await withEntries(directory, entries / 10, (few) =>
    withEntries(directory, entries, (many) => printLookups([few, many])),
  );
}

interface Filled {
  readonly runtime: Runtime;
  readonly keys: number;
}

function withEntries(directory: string, count: number, use: (filled: Filled) => Promise<void>): Promise<void> {
  const keys = Math.ceil(count / PER_KEY);
  return withDirectory(directory, async (dataDir) => {
    await withRuntime(dataDir, (runtime) => fill(runtime, keys));
    // The restart empties the cache. Otherwise the smaller size would come from memory, and the larger one from disk.
    await withRuntime(dataDir, (runtime) => use({ runtime, keys }));
  });
}

async function withDirectory<Result>(parent: string, use: (dataDir: string) => Promise<Result>): Promise<Result> {
  mkdirSync(parent, { recursive: true });
  const dataDir = mkdtempSync(join(parent, 'timeline-'));
  return await use(dataDir).finally(() => rmSync(dataDir, { recursive: true }));
}

async function withRuntime(dataDir: string, use: (runtime: Runtime) => Promise<void>): Promise<void> {
  const runtime = await startCounter({ dataDir, isCheapest: true, keepMs: KEEP_MS });
  await use(runtime).finally(() => runtime.close());
}

export function startCounter({ dataDir, isCheapest, keepMs }: Setup): Promise<Runtime> {
  const handler = isCheapest ? counter : fileURLToPath(new URL('./keys/counter.js', import.meta.url));
  return start({
    config: {
      ensemble: { replicas: isCheapest ? 1 : 3, clientPort: 0, dataDir },
      propagator: 'log',
      timeline: { keepMs },
      pipelines: [{ name: 'counter', topic: 'counts', handler }],
    },
    log: () => undefined,
  });
}

/** A shared machine's speed drifts by more than the timeline costs. So the sides take short turns, and are frozen in between. */
async function requestRates(sides: readonly Side[], seconds: number): Promise<readonly number[]> {
  const children = sides.map((side) => fork(new URL('./timeline-side.js', import.meta.url), [JSON.stringify(side)]));
  const exits = children.map((child) => once(child, 'exit'));
  const counts = children.map(() => 0);
  for (const [index, child] of children.entries()) child.on('message', (sent) => (counts[index] = Number(sent)));
  const runFor = async (ms: number): Promise<readonly number[]> => {
    for (let ranMs = 0; ranMs < ms; ranMs += TURN_MS) {
      for (const child of children) {
        if (!child.kill('SIGCONT')) throw new Error(`a side has exited with ${child.exitCode ?? child.signalCode}`);
        await pause(TURN_MS);
        child.kill('SIGSTOP');
      }
    }
    return [...counts];
  };
  try {
    await Promise.all(children.map((child, index) => Promise.race([once(child, 'message'), exits[index]])));
    const before = await runFor(1000 * WARM_UP_SECONDS);
    return (await runFor(1000 * seconds)).map((count, index) => (count - (before[index] ?? 0)) / seconds);
  } finally {
    for (const child of children) child.kill('SIGKILL');
    await Promise.all(exits);
  }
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
