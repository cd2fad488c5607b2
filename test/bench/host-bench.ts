/** What a queue costs the server that it runs in, beside BullMQ: five counts with their floors, and times with their aims. */

import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { resolve } from 'node:path';
import { conditions, showConditions } from './conditions.ts';
import {
  AIMS,
  type Figure,
  FLOORS,
  type HostMessage,
  type HostRequest,
  PARTS,
  type Part,
  RATES,
  REQUEST_VARIABLE,
} from './host/contracts.ts';
import { keepRequesting } from './host/requests.ts';
import { sidesFor } from './jobs-bench.ts';
import { type BenchOptions, UsageError } from './options.ts';
import { recordSection } from './record.ts';
import { markdownTable, showNumber, showSpread, spreadOf } from './spread.ts';

/** These don't depend on the backlog, so they run only with the first size. */
const SIZELESS: readonly Part[] = ['flowing', 'awaited', 'single', 'large'];

/** One side at one size. */
interface Column extends Omit<HostRequest, 'directory'> {
  readonly title: string;
  readonly figures: Map<string, readonly number[]>;
}

export async function hostBench(options: BenchOptions): Promise<void> {
  const taken = conditions(options.directory);
  const columns = [...columnsFor(options)];
  for (let round = 0; round < options.repeats; round += 1) {
    for (const column of columns) {
      const { parts, checkout, ownThread } = column;
      if (parts.some((part) => part !== 'types')) await run('server', column, options);
      if (parts.includes('types') && checkout !== null && !ownThread) await run('types', column, options);
    }
  }
  const reportOf = (...tables: string[][][]): string =>
    [showConditions(taken), ...tables.filter((rows) => rows.length > 1).map(markdownTable)].join('\n\n');
  const times = tableOf(AIMS, columns, 'aim');
  process.stdout.write(`${reportOf(tableOf(FLOORS, columns, 'floor'), times, tableOf(RATES, columns, 'aim'))}\n`);
  if (options.record) recordSection('host', reportOf(times));
}

function* columnsFor(options: BenchOptions): Generator<Column> {
  const wanted = partsFor(options.only);
  const threads = { both: [false, true], main: [false], own: [true] }[options.thread];
  for (const [at, size] of options.sizes.entries()) {
    const parts = wanted.filter((part) => at === 0 || !SIZELESS.includes(part));
    for (const [name, { kind, path }] of sidesFor(options)) {
      for (const ownThread of name === 'ours' ? threads : [false]) {
        const title = `${ownThread ? '`ownThread`' : name}, ${size.toLocaleString('en')}`;
        const checkout = kind === 'checkout' ? path : null;
        yield { title, checkout, ownThread, parts, size, warmJobs: options.warmJobs, figures: new Map() };
      }
    }
  }
}

/** Adds the parts that fill or end the backlog for the named ones. */
function partsFor(only: string): readonly Part[] {
  const names = new Set<string>(only === '' ? PARTS : only.split('|'));
  const unknown = [...names].find((name) => !PARTS.some((part) => part === name));
  if (unknown !== undefined) throw new UsageError(`--only expects some of ${PARTS.join('|')}, not "${unknown}"`);
  if (['poll', 'drain', 'empty', 'expiry'].some((name) => names.has(name))) names.add('add');
  if (names.has('add') && ['large', 'awaited', 'single', 'expiry'].some((name) => names.has(name))) names.add('empty');
  return PARTS.filter((part) => names.has(part));
}

async function run(program: 'server' | 'types', column: Column, options: BenchOptions): Promise<void> {
  const { title, figures, ...request } = column;
  const directory = mkdtempSync(resolve(options.directory, 'threadkeeper-host-'));
  const env = { ...process.env, [REQUEST_VARIABLE]: JSON.stringify({ ...request, directory }) };
  const child = fork(new URL(`./host/${program}.js`, import.meta.url), {
    cwd: directory,
    env,
    stdio: ['ignore', 2, 2, 'ipc'],
  });
  const add = (name: Figure, value: number): void => {
    figures.set(name, [...(figures.get(name) ?? []), value]);
    // A full run takes long, so show each figure as it comes.
    process.stderr.write(`${title}: ${name} ${showNumber(value)}\n`);
  };
  let endRequests = async (): Promise<number> => Number.NaN;
  child.on('message', async (message: HostMessage) => {
    if (message.type === 'begin requests') endRequests = await keepRequesting(message.port);
    else add(message.name, message.type === 'figure' ? message.value : await endRequests());
    child.send('done');
  });
  const [code, signal] = await once(child, 'exit');
  rmSync(directory, { recursive: true, force: true });
  if (code !== 0) throw new Error(`the process of ${title} has ended with ${signal ?? code}`);
}

/** Leaves out the rows and columns that have no figure. */
function tableOf(
  rows: typeof FLOORS | typeof AIMS | typeof RATES,
  all: readonly Column[],
  goalTitle: string,
): string[][] {
  const columns = all.filter(({ figures }) => Object.keys(rows).some((name) => figures.has(name)));
  const table = [['side, backlog', ...columns.map(({ title }) => title), goalTitle]];
  for (const [name, [title, goal]] of Object.entries(rows)) {
    const spreads = columns.map(({ figures }) => spreadOf(figures.get(name) ?? []));
    if (spreads.some(Boolean)) table.push([title, ...spreads.map((spread) => showSpread(spread)), goal]);
  }
  return table;
}
