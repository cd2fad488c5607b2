/** A process that measures one side of the benchmark `one-pipeline` in the folder of its second argument, and prints its cost. */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { filter, firstValueFrom, share } from 'rxjs';
import type { Runtime } from 'threadkeeper';
import { TOPICS_PATH } from '../../../core/events/topics/names.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { bytesIn } from '../../support/folder-bytes.ts';
import { importEntry } from '../../support/releases.ts';
import { SETTLE_MS } from '../process-cost.ts';
import { spreadOf } from '../spread.ts';
import type { Cost, Load } from './costs.ts';

const EVERY_MS = 100;
const SITES = 5;
const [json = '', folder = ''] = process.argv.slice(2);
const load: Load = JSON.parse(json);
const { start } = await importEntry<typeof import('threadkeeper')>(load.root, '.');
const { defineHandler } = await importEntry<typeof import('threadkeeper/plugin')>(load.root, './plugin');
const { definePipeline } = await importEntry<typeof import('threadkeeper/streams')>(load.root, './streams');

interface Total {
  readonly count: number;
  readonly filler?: string;
}

const added = (total: Total): Total => ({ ...total, count: total.count + 1 });
const siteOf = (hit: unknown): string => String(propertiesOf(hit).site);
const hitOf = (at: number) => ({ type: 'hit', partitionkey: `s${at % SITES}`, data: { site: `s${at % SITES}` } });

function pipelineOf(seed: Total, keying: 'keyBy' | 'as it comes'): object {
  if (load.side === 'definition')
    return definePipeline('counts', (from) => {
      const hits = from('hits');
      return (keying === 'keyBy' ? hits.keyBy(siteOf) : hits).scan(added, seed).keep();
    });
  const handle = (_: unknown, { state }: { readonly state?: unknown }) => ({ state: added((state ?? seed) as Total) });
  const use = defineHandler({ name: 'counts', state: true, create: () => ({ handle }) });
  return { name: 'counts', topic: 'hits', handler: { use, threads: 0 } };
}

async function withRuntime<Result>(name: string, pipeline: object, use: (runtime: Runtime) => Promise<Result>) {
  const ensemble = { dataDir: join(folder, name), replicas: 1, clientPort: 0 };
  const config: object = { ensemble, propagator: 'log', pipelines: [pipeline] };
  const runtime = await start({ config, cwd: folder, env: {}, log() {} });
  return await use(runtime).finally(() => runtime.stop());
}

/** Every commit of a pipeline, and of a merge, is one call of a `TransactionWriter`. */
function countCommits({ pipelines }: Runtime): () => number {
  const writers = Object.getPrototypeOf(pipelines.services.requests.sinks()[0]?.parts.options.writer);
  const { apply } = writers;
  let count = 0;
  writers.apply = function (this: unknown, effects: readonly unknown[], writes = { publishes: [], settles: [] }) {
    count += Number(effects.length + writes.publishes.length + writes.settles.length > 0);
    return apply.call(this, effects, writes);
  };
  return () => count;
}

/** A disk takes whole pages, so each sync costs at least one. */
function diskBytes(): number {
  return Number(/^write_bytes: (\d+)/m.exec(readFileSync('/proc/self/io', 'latin1'))?.[1]);
}

function cpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

async function singleEvents(runtime: Runtime): Promise<Omit<Cost, 'topicsMiB'>> {
  const commits = countCommits(runtime);
  const changes = runtime.states$('counts').pipe(share());
  changes.subscribe();
  const send = async (at: number) => {
    const [before, beganMs] = [{ commits: commits(), cpuMs: cpuMs() }, performance.now()];
    const isOfEvent = (change: unknown) => JSON.stringify(change).includes(`"count":${Math.floor(at / SITES) + 1}`);
    const arriving = firstValueFrom(changes.pipe(filter(isOfEvent)));
    await Promise.all([runtime.publish('hits', hitOf(at)), arriving]);
    const delayMs = performance.now() - beganMs;
    await pause(Math.max(0, EVERY_MS - delayMs));
    return { delayMs, commits: commits() - before.commits, cpuMs: cpuMs() - before.cpuMs };
  };
  const settledBytes = () => (load.countsBytes ? pause(SETTLE_MS).then(diskBytes) : 0);
  for (let at = 0; at < SITES; at += 1) await send(at);
  // The first save loads code, and V8's cache of that is written later still.
  await settledBytes();
  const before = await settledBytes();
  const all: Awaited<ReturnType<typeof send>>[] = [];
  for (let at = SITES; all.length < load.singles; at += 1) all.push(await send(at));
  const writtenKiB = load.countsBytes ? ((await settledBytes()) - before) / 1024 / load.singles : null;
  const median = (name: keyof (typeof all)[number]): number => spreadOf(all.map((one) => one[name]))?.median ?? 0;
  const ownTopics = (await runtime.client().getChildren(TOPICS_PATH)).children.length - 1;
  return { commits: median('commits'), writtenKiB, ownTopics, delayMs: median('delayMs'), cpuMs: median('cpuMs') };
}

async function backlog(runtime: Runtime): Promise<void> {
  await runtime.pause('counts');
  await runtime.publish(
    'hits',
    Array.from({ length: load.backlog }, (_, at) => hitOf(at)),
  );
  await runtime.resume('counts');
  await runtime.catchUp('counts');
  const { count } = propertiesOf(await runtime.stateOf('counts', 's0'));
  if (count !== load.backlog / SITES) throw new Error(`a total is ${count} after ${load.backlog} events`);
}

const singles = await withRuntime('singles', pipelineOf({ count: 0 }, 'keyBy'), singleEvents);
await withRuntime('backlog', pipelineOf({ count: 0, filler: 'x'.repeat(10_000) }, 'as it comes'), backlog);
console.log(JSON.stringify({ ...singles, topicsMiB: bytesIn(join(folder, 'backlog', 'events')) / 2 ** 20 }));
process.exit(0);
