/** `definePipeline` beside Kafka Streams, the windows of an rc file, Nexmark's queries, and what a single event and `merge` cost. */

import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { builtRelease, RELEASES } from '../support/releases.ts';
import { conditions, showConditions } from './conditions.ts';
import { type BenchOptions, UsageError } from './options.ts';
import { recordSection, writeSamples } from './record.ts';
import { measureKafkaStreams } from './rivals/kafka-streams.ts';
import { markdownTable, showSpread, spreadOf } from './spread.ts';
import { AIMS, AIMS_RELEASE, aimsTable, RIVAL } from './streams/aims.ts';
import { type Figures, LOADS, type Task, WINDOW_MS } from './streams/contracts.ts';
import { inTurns, type NextTurn, runSide } from './streams/turns.ts';

interface Side {
  readonly name: string;
  readonly measure: (task: Task, nextTurn: NextTurn) => Promise<Figures>;
  readonly figures: Figures;
}

const FLOORS = 'Floors: scan, tumbling, rekeyed and filter write no more bytes than the last release.';

type Load = Pick<Task, 'load' | 'tenfold'>;

const MAIN_QUERIES = ['scan', 'tumbling', 'rekeyed', 'lookup', 'early', 'filter', 'process', 'join'] as const;

/** What `--only` takes besides the names of loads. */
const GROUPS: Readonly<Record<string, readonly Load[]>> = {
  aims: AIMS.map(({ load }) => ({ load })),
  queries: [...MAIN_QUERIES, 'large' as const].map((load) => ({ load })),
  tenfold: [
    ...(['scan', 'tumbling', 'rekeyed'] as const).map((load) => ({ load, tenfold: 'events' as const })),
    // Each pair of the join has a key of its own anyway, and the filter has no state.
    ...MAIN_QUERIES.flatMap((load) => (load === 'join' || load === 'filter' ? [] : { load, tenfold: 'keys' as const })),
    { load: 'large', tenfold: 'total' },
  ],
};

function loadsOf(only: string): readonly Load[] {
  const names = only === '' ? LOADS.filter((load) => load !== 'backlog') : only.split('|');
  return names.flatMap((name) => {
    const load = LOADS.find((one) => one === name);
    const loads = load === undefined ? GROUPS[name] : [{ load }];
    if (loads !== undefined) return loads;
    throw new UsageError(`--only expects some of ${[...Object.keys(GROUPS), ...LOADS].join('|')}, not "${name}"`);
  });
}

export async function streamsBench(options: BenchOptions): Promise<void> {
  const taken = conditions(options.directory);
  const { only, isQuick, sizes, repeats } = options;
  const loads = loadsOf(only);
  const bids = Math.ceil(Math.max(...sizes) / WINDOW_MS) * WINDOW_MS;
  const hasAims = only.split('|').includes('aims');
  const baseline = options.baseline ?? (hasAims ? await builtRelease(RELEASES[AIMS_RELEASE]) : undefined);
  const sides = sidesOf({ ...options, baseline });
  const taskOf = (load: Load): Omit<Task, 'directory'> => {
    // A round of that length warms up by itself.
    const size = load.tenfold === 'events' ? { bids: 10 * bids, rounds: 0 } : { bids, rounds: repeats };
    return { ...load, ...size, countsBytes: !isQuick && !hasAims };
  };
  // A query from an rc file takes turns with the same from `definePipeline`, too.
  for (const query of new Set(loads.map(queryOf))) {
    const tasks = loads.filter((load) => queryOf(load) === query).map(taskOf);
    process.stderr.write(`${tasks.map(({ load }) => load).join(', ')}: the sides take turns\n`);
    const known = new Set(sides.flatMap(({ figures }) => Object.keys(figures)));
    await inTurns(tasks.flatMap((task) => sides.map((side) => measuring(side, task, options.directory))));
    // A later query may fail.
    process.stderr.write(`${progressOf(sides, known)}after ${Math.round(process.uptime())} s\n`);
    writeSamples('streams', { taken, sides });
  }
  const title = only === '' ? 'Streams' : `Streams: ${only.split('|').join(', ')}`;
  const text = [`## ${title}`, showConditions(taken), tableOf(sides)].join('\n\n');
  process.stdout.write(`${[text, aimsTable(sides), FLOORS].filter(Boolean).join('\n\n')}\n`);
  if (options.record) recordSection(title.toLowerCase().replace(/\W+/g, '-'), text);
}

/** A line for each figure whose title is not among those. */
function progressOf(sides: readonly Side[], known: ReadonlySet<string>): string {
  const lines = sides.flatMap(({ name, figures }) =>
    Object.entries(figures).map(([title, samples]) =>
      known.has(title) ? '' : `  ${name}: ${title}: ${showSpread(spreadOf(samples))}\n`,
    ),
  );
  return lines.join('');
}

function queryOf({ load, tenfold }: Load): string {
  return `${load.replace(/-rc$/, '')} ${tenfold}`;
}

function measuring({ measure, figures }: Side, task: Omit<Task, 'directory'>, parent: string) {
  return async (nextTurn: NextTurn): Promise<void> => {
    const directory = mkdtempSync(join(parent, 'threadkeeper-streams-'));
    const remove = (): void => rmSync(directory, { recursive: true, force: true });
    Object.assign(figures, await measure({ ...task, directory }, nextTurn).finally(remove));
  };
}

function sidesOf({ sides, baseline }: BenchOptions): readonly Side[] {
  const own = (name: string, checkout: string): Side => ({
    name,
    measure: (task, nextTurn) => measureCheckout(resolve(checkout), task, nextTurn),
    figures: {},
  });
  const baselines = (baseline?.split(',') ?? []).map((checkout) => own(versionOf(checkout), checkout));
  return [
    ...baselines,
    ...(sides === 'theirs' ? [] : [own('ours', join(import.meta.dirname, '../../..'))]),
    ...(sides === 'ours' ? [] : [{ name: RIVAL, measure: measureKafkaStreams, figures: {} }]),
  ];
}

/** It heads a column, and the name of a folder must not reach RESULTS.md. */
function versionOf(checkout: string): string {
  return JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8')).version;
}

async function measureCheckout(checkout: string, task: Task, nextTurn: NextTurn): Promise<Figures> {
  const flags = ['--expose-gc', '--import', new URL('./commits/counters.js', import.meta.url).href];
  const args = [...flags, join(import.meta.dirname, 'streams/side.js'), checkout, JSON.stringify(task)];
  return JSON.parse(await runSide(process.execPath, args, nextTurn));
}

function tableOf(sides: readonly Side[]): string {
  // A baseline may have only some of the rows, so ours give the order.
  const ordered = sides.toSorted((a, b) => Number(b.name === 'ours') - Number(a.name === 'ours'));
  const titles = new Set(ordered.flatMap(({ figures }) => Object.keys(figures)));
  const rowOf = (title: string) => [title, ...sides.map(({ figures }) => showSpread(spreadOf(figures[title] ?? [])))];
  return markdownTable([['', ...sides.map(({ name }) => name)], ...Array.from(titles, rowOf)]);
}
