/** What the hold costs: the windows that a backlog keeps open, and the time that it adds to a live result. */

import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { firstValueFrom, Subject } from 'rxjs';
import { type App, type CloudEvent, defineApp } from 'threadkeeper';
import { defineOperator } from 'threadkeeper/plugin';
import { openKafkaSite } from '../support/kafka-site.ts';
import { conditions, showConditions } from './conditions.ts';
import type { BenchOptions } from './options.ts';
import { markdownTable, showSpread, spreadOf } from './spread.ts';

const AIMS = 'Floor: 500 open windows. Aims: the hold adds at most 50 ms in one process, and 1000 ms across processes.';
const ORIGIN_MS = Date.UTC(2020, 0, 1);
const WINDOW_EVENTS = 20;

type Row = readonly [name: string, result: string];

const at = (second: number, partitionkey = 'k') => ({
  type: 't',
  partitionkey,
  time: new Date(ORIGIN_MS + second * 1000).toISOString(),
});
const windowOf = (hold: boolean) => ({
  use: 'window',
  options: { tumbling: { sizeMs: WINDOW_EVENTS * 1000 }, by: 'type', hold },
});
const CONVERT = {
  name: 'convert',
  topic: 'raw',
  handler: (event: CloudEvent) => ({ events: [{ topic: 'a', event }] }),
};
const WINDOWS = [
  { name: 'held', topic: 'a', operators: [windowOf(true)], to: 'held' },
  { name: 'free', topic: 'a', operators: [windowOf(false)], to: 'free' },
];

export async function holdBench({ directory, isQuick, only }: BenchOptions): Promise<void> {
  const [windows, rounds] = isQuick ? [1000, 10] : [10_000, 40];
  const parts: Readonly<Record<string, (dataDir: string) => Promise<readonly Row[]>>> = {
    backlog: (dataDir) => openWindows(dataDir, windows),
    live: (dataDir) => inOneProcess(dataDir, rounds),
    pools: () => acrossPools(rounds),
  };
  const rows: Row[] = [];
  for (const [name, part] of Object.entries(parts)) {
    if (only && !only.split('|').includes(name)) continue;
    const folder = mkdtempSync(join(directory, 'threadkeeper-hold-'));
    rows.push(...(await part(folder).finally(() => rmSync(folder, { recursive: true }))));
  }
  const table = markdownTable([['', 'result'], ...rows]);
  process.stdout.write(`## The hold\n\n${showConditions(conditions(directory))}\n\n${table}\n\n${AIMS}\n`);
}

async function startApp(dataDir: string, pipelines: readonly object[]): Promise<App> {
  const config: object = { ensemble: { dataDir }, topics: { a: {} }, pipelines };
  const app = defineApp({ config, signals: false, log() {} });
  await app.start();
  return app;
}

function watching(name: string, see: (event: CloudEvent) => void) {
  const apply = (event: CloudEvent) => {
    see(event);
    return [{ event, topic: null }];
  };
  return { use: defineOperator({ name, stateless: true, create: () => ({ apply }) }) };
}

/** The handler's keys take turns, so it reorders the backlog. */
async function openWindows(dataDir: string, windows: number): Promise<readonly Row[]> {
  const seen = { opened: new Set<number>(), closed: 0, counted: 0, mostOpen: 0 };
  const before = watching('opening', ({ time = '' }) => {
    seen.opened.add(Math.floor((Date.parse(time) - ORIGIN_MS) / 1000 / WINDOW_EVENTS));
    seen.mostOpen = Math.max(seen.mostOpen, seen.opened.size - seen.closed);
  });
  const after = watching('closing', ({ data }) => {
    seen.closed += 1;
    seen.counted += (data as { count: number }).count;
  });
  const app = await startApp(dataDir, [CONVERT, { ...WINDOWS[0], operators: [before, windowOf(true), after] }]);
  const count = windows * WINDOW_EVENTS;
  await app.pause('convert');
  const backlog = Array.from({ length: count + 1 }, (_, n) => at(n, n % 2 === 0 ? 'busy' : `quiet-${n % 40}`));
  while (backlog.length > 0) await app.publish('raw', backlog.splice(0, 10_000));
  await app.resume('convert');
  for (const name of ['convert', 'held']) await app.catchUp(name);
  await app.stop();
  return [
    [`most open windows, on a backlog of ${windows}`, String(seen.mostOpen)],
    ['events that they have counted', `${seen.counted} of ${count}`],
  ];
}

async function inOneProcess(dataDir: string, rounds: number): Promise<readonly Row[]> {
  const app = await startApp(dataDir, [CONVERT, ...WINDOWS]);
  return [['time added to a live result in one process, ms', await addedMs(app, rounds).finally(() => app.stop())]];
}

/** Two apps in this process, which ask each other through the ensemble. */
async function acrossPools(rounds: number): Promise<readonly Row[]> {
  const site = await openKafkaSite(1);
  const startPool = (name: string, pipelines: readonly object[]) => {
    const flow: object = { topics: { raw: {}, a: {} }, pipelines };
    return site.startApp(name, { config: { ...site.optionsOf(name).config, ...flow } });
  };
  try {
    await startPool('feeding', [{ name: 'convert', topic: 'raw', operators: [{ use: 'map' }], to: 'a' }]);
    return [['the same across processes, ms', await addedMs(await startPool('counting', WINDOWS), rounds)]];
  } finally {
    await site.close();
  }
}

/** Each event closes a window in two pipelines, of which only one is held. */
async function addedMs(app: App, rounds: number): Promise<string> {
  const results = ['held', 'free'].map((topic) => {
    const events = new Subject<unknown>();
    app.events(topic).subscribe(events);
    return events;
  });
  await app.publish('raw', at(0));
  for (const name of ['held', 'free']) await app.catchUp(name);
  const delays: number[] = [];
  for (let round = 1; round <= rounds + 2; round += 1) {
    await pause(100);
    const arrivals = Promise.all(results.map((events) => firstValueFrom(events).then(() => performance.now())));
    await app.publish('raw', at(round * WINDOW_EVENTS));
    const [heldMs = 0, freeMs = 0] = await arrivals;
    delays.push(heldMs - freeMs);
  }
  return showSpread(spreadOf(delays.slice(-rounds)));
}
