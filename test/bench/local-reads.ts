/**
 * Reads in the caller's thread: `peek` and awaited reads from the observer beside the program, against the same reads over
 * the bus. `npm run bench -- local-reads`; `localReadRows` are the rows, for other tables to take in.
 */

import { startTestEnsemble, type TestEnsemble } from '../../runtime/app/testing.ts';
import type { ObservableClient } from '../../runtime/client/index.ts';
import type { LocalClient } from '../../runtime/client/local/local-client.ts';
import { conditions, showConditions } from './conditions.ts';
import type { BenchOptions } from './options.ts';
import { recordSection, writeSamples } from './record.ts';
import { markdownTable, type Spread, showSpread, spreadOf } from './spread.ts';

export interface LocalReadRow {
  readonly name: string;
  /** Reads per second, one figure for each repeat. */
  readonly perSecond: readonly number[];
}

type Measure = (seconds: number) => number | Promise<number>;

const HOT_COUNT = 1000;
const DATA = 'x'.repeat(100);
const PARENT_SIZE = 1000;
const CREATED_AT_ONCE = 500;
/** Reads between two looks at the clock. */
const BATCH = 1000;
const OUTSTANDING = 100;

export async function localReadsBench(options: BenchOptions): Promise<void> {
  const taken = conditions(options.directory);
  const rows = await localReadRows(options);
  const show = (perSecond: readonly number[]): string =>
    showSpread(spreadOf(perSecond) satisfies Spread | undefined, 1000);
  const text = [
    "## Reads in the caller's thread",
    showConditions(taken),
    `- ${options.repeats} repeats of ${options.seconds} s in one process, three replicas in memory, values of ${DATA.length} bytes, ${options.znodes} znodes`,
    markdownTable([['work', 'thousand per second'], ...rows.map(({ name, perSecond }) => [name, show(perSecond)])]),
  ].join('\n\n');
  process.stdout.write(`${text}\n`);
  writeSamples('local-reads', { conditions: taken, rows });
  if (options.record) recordSection('local-reads', text);
}

export async function localReadRows(options: BenchOptions): Promise<readonly LocalReadRow[]> {
  const ensemble = await startTestEnsemble();
  try {
    return await measureAll(ensemble, options);
  } finally {
    await ensemble.close();
  }
}

async function measureAll(ensemble: TestEnsemble, options: BenchOptions): Promise<readonly LocalReadRow[]> {
  const { seconds, warmup, repeats, only, znodes } = options;
  const local = await ensemble.client({ reads: 'local' });
  const bus = ensemble.client({ carrier: 'bus' });
  const paths = await fill(bus, Math.max(znodes, HOT_COUNT));
  await local.sync('/');
  const rows: LocalReadRow[] = [];
  for (const [name, measure] of Object.entries(measures({ local, bus, paths }))) {
    if (!name.includes(only)) continue;
    await measure(warmup);
    const perSecond: number[] = [];
    for (let repeat = 0; repeat < repeats; repeat++) perSecond.push(await measure(seconds));
    rows.push({ name, perSecond });
  }
  return rows;
}

interface Readers {
  readonly local: LocalClient;
  readonly bus: ObservableClient;
  readonly paths: readonly string[];
}

function measures({ local, bus, paths }: Readers): Readonly<Record<string, Measure>> {
  const hot = paths.slice(0, HOT_COUNT);
  return {
    'peek, 1,000 hot paths': peeks(hot, (path) => local.peek(path)),
    [`peek, at random among ${paths.length}`]: peeks(shuffled(paths), (path) => local.peek(path)),
    'peekStat, 1,000 hot paths': peeks(hot, (path) => local.peekStat(path)),
    [`peekChildren of ${PARENT_SIZE}`]: peeks(['/bench/0'], (path) => local.peekChildren(path)),
    'getData, local, one at a time': awaits(hot, 1, (path) => local.getData(path)),
    'getData over the bus, one at a time': awaits(hot, 1, (path) => bus.getData(path)),
    [`getData, local, ${OUTSTANDING} at a time`]: awaits(hot, OUTSTANDING, (path) => local.getData(path)),
    [`getData over the bus, ${OUTSTANDING} at a time`]: awaits(hot, OUTSTANDING, (path) => bus.getData(path)),
  };
}

function peeks(paths: readonly string[], peek: (path: string) => unknown): Measure {
  return (seconds) => {
    const start = performance.now();
    const endMs = start + seconds * 1000;
    let count = 0;
    let found = 0;
    for (let at = 0; performance.now() < endMs; count += BATCH) {
      for (let step = 0; step < BATCH; step++) {
        if (peek(paths[at] ?? '') !== undefined) found += 1;
        at = at + 1 === paths.length ? 0 : at + 1;
      }
    }
    if (found !== count) throw new Error(`${count - found} of ${count} reads found nothing`);
    return perSecond(count, start);
  };
}

function awaits(paths: readonly string[], outstanding: number, read: (path: string) => Promise<unknown>): Measure {
  return async (seconds) => {
    const start = performance.now();
    const endMs = start + seconds * 1000;
    let count = 0;
    const line = async (): Promise<void> => {
      while (performance.now() < endMs) {
        await read(paths[count % paths.length] ?? '');
        count += 1;
      }
    };
    await Promise.all(Array.from({ length: outstanding }, line));
    return perSecond(count, start);
  };
}

function perSecond(count: number, startMs: number): number {
  return (count * 1000) / (performance.now() - startMs);
}

async function fill(client: ObservableClient, count: number): Promise<readonly string[]> {
  await client.create('/bench');
  const parents = Array.from({ length: Math.ceil(count / PARENT_SIZE) }, (_, index) => `/bench/${index}`);
  const paths = Array.from({ length: count }, (_, index) => `/bench/${Math.floor(index / PARENT_SIZE)}/znode-${index}`);
  await createAll(client, parents);
  await createAll(client, paths);
  return paths;
}

async function createAll(client: ObservableClient, paths: readonly string[]): Promise<void> {
  for (let from = 0; from < paths.length; from += CREATED_AT_ONCE) {
    const ops = paths
      .slice(from, from + CREATED_AT_ONCE)
      .map((path) => ({ type: 'create', path, data: DATA }) as const);
    await client.multi(ops);
  }
}

/** The same order in every run: a fixed stride that meets every index once. */
function shuffled(paths: readonly string[]): readonly string[] {
  const stride = 7919;
  return paths.map((_, index) => paths[(index * stride) % paths.length] ?? '');
}
