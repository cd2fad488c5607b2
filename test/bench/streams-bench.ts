/** `definePipeline` beside Kafka Streams, the windows of an rc file, Nexmark's queries, and what a single event and `merge` cost. */

import { mkdtempSync, rmSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { conditions, showConditions } from './conditions.ts';
import { type BenchOptions, UsageError } from './options.ts';
import { recordSection, writeSamples } from './record.ts';
import { measureKafkaStreams } from './rivals/kafka-streams.ts';
import { markdownTable, showSpread, spreadOf } from './spread.ts';
import { type Figures, LOADS, type Task, WINDOW_MS } from './streams/contracts.ts';
import { inTurns, type NextTurn, runSide } from './streams/turns.ts';

interface Side {
  readonly name: string;
  readonly measure: (task: Task, nextTurn: NextTurn) => Promise<Figures>;
  readonly figures: Figures;
}

const AIMS = `Aims: 0.5× the time of Kafka Streams for scan, tumbling, rekeyed and early, and 1× for lookup, filter, process and join;
100 µs with large totals; a peak of 400 MiB; 3 syncs and 100 KB in a trickle; at most 50 ms in a merge.
Floors, as shares of the bytes that release 0.1.2 writes: scan 1/3, rekeyed and early 1/5, lookup 2/3, process and join 1/2, tumbling and filter 1.`;

export async function streamsBench(options: BenchOptions): Promise<void> {
  const taken = conditions(options.directory);
  const { only, isQuick, sizes, repeats: rounds } = options;
  const loads = LOADS.filter((load) => (only === '' ? load !== 'backlog' : only.split('|').includes(load)));
  if (loads.length === 0) throw new UsageError(`--only expects some of ${LOADS.join('|')}, not "${only}"`);
  const bids = Math.ceil(Math.max(...sizes) / WINDOW_MS) * WINDOW_MS;
  const sides = sidesOf(options);
  // A query from an rc file takes turns with the same from `definePipeline`, too.
  for (const query of new Set(loads.map(queryOf))) {
    const tasks = loads.flatMap((load) =>
      queryOf(load) === query ? { load, bids, rounds, countsBytes: !isQuick } : [],
    );
    await inTurns(tasks.flatMap((task) => sides.map((side) => measuring(side, task, options.directory))));
  }
  const title = only === '' ? 'Streams' : `Streams: ${loads.join(', ')}`;
  const text = [`## ${title}`, showConditions(taken), tableOf(sides)].join('\n\n');
  process.stdout.write(`${text}\n\n${AIMS}\n`);
  writeSamples('streams', { taken, sides });
  if (options.record) recordSection(title.toLowerCase().replace(/\W+/g, '-'), text);
}

function queryOf(load: string): string {
  return load.replace(/-rc$/, '');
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
  return [
    ...(baseline?.split(',') ?? []).map((checkout) => own(basename(checkout), checkout)),
    ...(sides === 'theirs' ? [] : [own('ours', join(import.meta.dirname, '../../..'))]),
    ...(sides === 'ours' ? [] : [{ name: 'Kafka Streams', measure: measureKafkaStreams, figures: {} }]),
  ];
}

async function measureCheckout(checkout: string, task: Task, nextTurn: NextTurn): Promise<Figures> {
  const flags = ['--expose-gc', '--import', new URL('./commits/counters.js', import.meta.url).href];
  const args = [...flags, join(import.meta.dirname, 'streams/side.js'), checkout, JSON.stringify(task)];
  return JSON.parse(await runSide(process.execPath, args, nextTurn));
}

function tableOf(sides: readonly Side[]): string {
  const titles = new Set(sides.flatMap(({ figures }) => Object.keys(figures)));
  const rowOf = (title: string) => [title, ...sides.map(({ figures }) => showSpread(spreadOf(figures[title] ?? [])))];
  return markdownTable([['', ...sides.map(({ name }) => name)], ...Array.from(titles, rowOf)]);
}
