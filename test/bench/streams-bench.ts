/** Windows beside Kafka Streams, Nexmark's queries, and what a single event and `merge` cost. */

import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { conditions, showConditions } from './conditions.ts';
import { type BenchOptions, UsageError } from './options.ts';
import { recordSection, writeSamples } from './record.ts';
import { measureKafkaStreams } from './rivals/kafka-streams.ts';
import { markdownTable, showSpread, spreadOf } from './spread.ts';
import { type Figures, LOADS, type Task } from './streams/contracts.ts';

interface Side {
  readonly name: string;
  readonly measure: (task: Task) => Promise<Figures>;
  readonly figures: Figures;
}

const AIMS = 'Aims: 0.7× the time of Kafka Streams; 3 syncs and 100 KB in a trickle; at most 50 ms in a merge.';

export async function streamsBench(options: BenchOptions): Promise<void> {
  const taken = conditions(options.directory);
  const { only, isQuick, sizes, repeats: rounds } = options;
  const loads = LOADS.filter((load) => (only === '' ? load !== 'backlog' : only.split('|').includes(load)));
  if (loads.length === 0) throw new UsageError(`--only expects some of ${LOADS.join('|')}, not "${only}"`);
  const bids = isQuick ? 10_000 : Math.max(...sizes);
  const sides = sidesOf(options);
  for (const load of loads) {
    for (const { measure, figures } of sides) {
      const directory = mkdtempSync(join(options.directory, 'threadkeeper-streams-'));
      const remove = (): void => rmSync(directory, { recursive: true, force: true });
      Object.assign(figures, await measure({ load, directory, bids, rounds }).finally(remove));
    }
  }
  const title = only === '' ? 'Streams' : `Streams: ${loads.join(', ')}`;
  const text = [`## ${title}`, showConditions(taken), tableOf(sides)].join('\n\n');
  process.stdout.write(`${text}\n\n${AIMS}\n`);
  writeSamples('streams', { taken, sides });
  if (options.record) recordSection(title.toLowerCase().replace(/\W+/g, '-'), text);
}

function sidesOf({ sides, baseline }: BenchOptions): readonly Side[] {
  const own = (name: string, checkout: string): Side => ({
    name,
    measure: (task) => measureCheckout(resolve(checkout), task),
    figures: {},
  });
  return [
    ...(baseline?.split(',') ?? []).map((checkout) => own(basename(checkout), checkout)),
    ...(sides === 'theirs' ? [] : [own('ours', join(import.meta.dirname, '../../..'))]),
    ...(sides === 'ours' ? [] : [{ name: 'Kafka Streams', measure: measureKafkaStreams, figures: {} }]),
  ];
}

async function measureCheckout(checkout: string, task: Task): Promise<Figures> {
  const flags = ['--expose-gc', '--import', new URL('./commits/counters.js', import.meta.url).href];
  const args = [...flags, join(import.meta.dirname, 'streams/side.js'), checkout, JSON.stringify(task)];
  const { stdout } = await promisify(execFile)(process.execPath, args);
  return JSON.parse(stdout.trim().split('\n').at(-1) ?? '');
}

function tableOf(sides: readonly Side[]): string {
  const titles = new Set(sides.flatMap(({ figures }) => Object.keys(figures)));
  const rowOf = (title: string) => [title, ...sides.map(({ figures }) => showSpread(spreadOf(figures[title] ?? [])))];
  return markdownTable([['', ...sides.map(({ name }) => name)], ...Array.from(titles, rowOf)]);
}
