/** One process of the bench `operator-state`: runs one pipeline of any build, checks its results, and prints its costs as JSON. */

import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { PipelineSettings, Runtime } from 'threadkeeper';
import type { Stream } from 'threadkeeper/streams';
import type { ScannedChunk } from '../../../runtime/events/shared/scanned-chunk.ts';
import { entryFile, importEntry } from '../../support/releases.ts';

type OperatorKind = 'window' | 'lookup' | 'dedupe' | 'recent';
export type Kind = OperatorKind | 'scan-steps' | 'window-steps';

export interface Job {
  readonly root: string;
  readonly dataDir: string;
  readonly kind: Kind;
  /** How many keys it gets now, and how many it has got before. */
  readonly keys: number;
  readonly earlier: number;
  /** Keys come in lists, which `split` takes apart. That saves time, and leaves the state as it is. */
  readonly inLists?: boolean;
  readonly isScattered?: boolean;
  /** `check` reads the state back, and closes the windows. `kill` ends the process while events flow. */
  readonly end: 'stop' | 'check' | 'kill';
  /** Needs the plain modules of this build. */
  readonly countsReads?: boolean;
}

export interface Costs {
  /** Processor time of all threads: until one event is handled, and for the keys. */
  readonly startMs: number;
  readonly keysMs: number;
  readonly totalMs: number;
  readonly peakMiB: number;
  /** Of the change log, by the start: its bytes as JSON, and the time in which they were written. */
  readonly readBytes: number;
  readonly readSpanMs: number;
}

/** With `recent`, so many keys are live. */
const RECENT_KEYS = 10_000;
const LIST_KEYS = 250;
const PUBLISH_KEYS = 5000;
const SAMPLE_KEYS = 1000;
const PROGRESS_KEYS = 250_000;
const DAY_MS = 86_400_000;
const FIRST_MS = Date.UTC(2024, 0, 1);

const OPERATORS: Readonly<Record<OperatorKind, { use: string; options: Record<string, unknown> }>> = {
  window: { use: 'window', options: { days: {} } },
  lookup: { use: 'lookup', options: { table: { part: 'type', is: 'visit' }, missing: 'drop' } },
  dedupe: { use: 'dedupe', options: { by: ['partitionkey'], withinMs: DAY_MS, keysMax: 10_000_000 } },
  recent: { use: 'dedupe', options: { by: ['partitionkey'], withinMs: RECENT_KEYS } },
};

const job: Job = JSON.parse(process.argv[2] ?? '');
const reads = { bytes: 0, firstMs: Infinity, lastMs: -Infinity };

function processorMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

/** Multiplying by an odd number maps 32 bits to themselves, so no key repeats. */
function keyOf(number: number): string {
  return `visitor-${job.isScattered ? (Math.imul(number, 0x9e3779b1) >>> 0).toString(36) : number}`;
}

function eventsOf(numbers: readonly number[], type = 'visit', timeMs = FIRST_MS + (numbers[0] ?? 0)) {
  const time = new Date(timeMs).toISOString();
  if (job.kind === 'recent')
    return numbers.map((one) => ({ type, partitionkey: keyOf(one), time: new Date(FIRST_MS + one).toISOString() }));
  if (!job.inLists) return numbers.map((one) => ({ type, time, partitionkey: keyOf(one), data: { plan: 'free' } }));
  return Array.from({ length: Math.ceil(numbers.length / LIST_KEYS) }, (_, at) => {
    const visitors = numbers.slice(at * LIST_KEYS, (at + 1) * LIST_KEYS).map((one) => ({ id: keyOf(one) }));
    return { type, time, data: { visitors } };
  });
}

async function countReads(): Promise<void> {
  const url = pathToFileURL(join(job.root, 'dist/runtime/pipelines/base/state/state-topic.js'));
  const { prototype } = (await import(url.href)).StateTopic;
  for (const name of ['scanFrom', 'scanChanges']) {
    const scan = prototype[name];
    prototype[name] = async function* (...args: unknown[]) {
      for await (const chunk of scan.apply(this, args) as AsyncIterable<ScannedChunk>) {
        for (const { event } of chunk.events) {
          reads.bytes += JSON.stringify(event).length;
          if (event.time === undefined) continue;
          reads.firstMs = Math.min(reads.firstMs, Date.parse(event.time));
          reads.lastMs = Math.max(reads.lastMs, Date.parse(event.time));
        }
        yield chunk;
      }
    };
  }
}

async function resultsOf(runtime: Runtime): Promise<number> {
  const { pipelines, topics } = (await runtime.status()).pipelines;
  if (pipelines[0]?.deadLetters !== 0) throw new Error('events have failed');
  return topics.find(({ name }) => name === 'results')?.published ?? 0;
}

async function check(runtime: Runtime, count: number): Promise<void> {
  const sample = Array.from({ length: SAMPLE_KEYS }, (_, at) => Math.floor((at * count) / SAMPLE_KEYS));
  const wanted = job.kind === 'lookup' || job.kind === 'scan-steps' ? SAMPLE_KEYS : count;
  const isWindow = job.kind.startsWith('window');
  const timeMs = FIRST_MS + (isWindow ? 2 * DAY_MS : count);
  await runtime.publish('visits', eventsOf(isWindow ? [0] : sample, 'question', timeMs));
  await runtime.catchUp('state');
  // Ticks close the windows.
  while (isWindow && (await resultsOf(runtime)) < wanted) await new Promise((done) => setTimeout(done, 500));
  const found = await resultsOf(runtime);
  if (found !== wanted) throw new Error(`expected ${wanted} results, found ${found}`);
}

async function pipelineOf(kind: Kind): Promise<PipelineSettings> {
  if (kind !== 'scan-steps' && kind !== 'window-steps') {
    const split = job.inLists ? [{ use: 'split', options: { part: 'data.visitors', key: 'data.id' } }] : [];
    return { name: 'state', topic: 'visits', operators: [...split, OPERATORS[kind]], to: 'results' };
  }
  const { definePipeline } = await importEntry<typeof import('threadkeeper/streams')>(job.root, './streams');
  const definition = definePipeline('state', (from) => {
    const lists = from('visits') as Stream<{ visitors: { id: string }[] }>;
    const visits = lists.flatMap(({ visitors }) => visitors).keyBy(({ id }) => id);
    const count = { count: { by: 'count' } } as const;
    if (kind === 'window-steps') return void visits.window({ days: {} }).aggregate(count).to('results');
    const totals = visits.scan((total) => total + 1, 0);
    totals.keep();
    // Only the sample comes twice.
    totals.filter((total) => total === 2).to('results');
  });
  // Only `defineApp` declares that it takes a definition.
  return definition as unknown as PipelineSettings;
}

if (job.countsReads) await countReads();
const conditions = job.countsReads ? ['threadkeeper-unpacked'] : [];
const { start }: typeof import('threadkeeper') = await import(pathToFileURL(entryFile(job.root, '.', conditions)).href);
const config = {
  ensemble: { dataDir: job.dataDir, clientPort: null, replicas: 1 },
  propagator: 'log',
  topics: { visits: { partitions: 1 }, results: { partitions: 1 } },
  pipelines: [await pipelineOf(job.kind)],
};
const runtime = await start({ config, env: {}, log: (level, text) => level === 'info' || console.error(text) });
await runtime.publish('visits', eventsOf([job.earlier]));
await runtime.catchUp('state');
const [startMs, atStart] = [processorMs(), { ...reads }];
const end = job.earlier + job.keys;
for (let from = job.earlier + 1; from < end; from += PUBLISH_KEYS) {
  const numbers = Array.from({ length: Math.min(PUBLISH_KEYS, end - from) }, (_, at) => from + at);
  await runtime.publish('visits', eventsOf(numbers));
  if (((from - job.earlier - 1) / PUBLISH_KEYS) % 10 === 9) await runtime.catchUp('state');
  if (job.end === 'check' && from % PROGRESS_KEYS === 1)
    console.error(`${from - 1} keys, ${Math.round(processorMs() / 1000)} s`);
}
await runtime.catchUp('state');
if (job.end === 'stop') await runtime.stop();
const keysMs = processorMs() - startMs;
if (job.end === 'check') await check(runtime, end).then(() => runtime.stop());
const costs: Costs = {
  startMs,
  keysMs,
  totalMs: processorMs(),
  peakMiB: process.resourceUsage().maxRSS / 1024,
  readBytes: atStart.bytes,
  readSpanMs: Math.max(0, atStart.lastMs - atStart.firstMs),
};
process.stdout.write(JSON.stringify(costs), () =>
  job.end === 'kill' ? process.kill(process.pid, 'SIGKILL') : process.exit(),
);
