/** `side.js ROOT` runs one program at a time in a real app of that build, and answers each round with what it has cost. */

import type { App } from 'threadkeeper';
import { loadBuild } from '../../release/behaviour/scene.ts';
import { answerOrders } from '../../support/build-process.ts';
import { importEntry } from '../../support/releases.ts';
import { unchecked } from '../../support/unchecked.ts';
import { type Input, PROGRAMS, type Prices, type Program, type Running } from './programs.ts';

export type Size = 'small' | 'large';
/** `live` waits for each event before the next one. */
export type Pace = 'live' | 'backlog';

export type Order =
  | { readonly type: 'open'; readonly program: string; readonly size: Size; readonly folder: string }
  | { readonly type: 'round'; readonly pace: Pace; readonly events: number }
  | { readonly type: 'close' };

export interface Cost {
  /** Of all threads. */
  readonly processorMs: number;
  readonly results: number;
}

/** The prices in a list. A price has about 22 bytes. */
const LENGTHS = { small: { event: 2, state: 2, entry: 2 }, large: { event: 2000, state: 2000, entry: 20_000 } };
const FIRST_MS = Date.UTC(2024, 0, 1);
const EVENT_GAP_MS = 100;

const root = process.argv[2] ?? '';
const loading = loadBuild(root);
let open: { readonly app: App; readonly running: Running; readonly data: unknown } | undefined;
let [sent, results] = [0, 0];
/** A program that fails on both builds would look fine. */
const failures: string[] = [];

function pricesOf(length: number): Prices {
  return Object.fromEntries(Array.from({ length }, (_, at) => [`p${at}`, { cents: at + 1 }]));
}

function nextEvent(data: unknown): Input {
  sent += 1;
  const time = new Date(FIRST_MS + sent * EVENT_GAP_MS).toISOString();
  return { type: sent % 2 === 0 ? 'order' : 'payment', partitionkey: 'shop', time, data };
}

async function openApp({ listIn, create }: Program, size: Size, cwd: string): Promise<void> {
  const build = await loading;
  const onResult = (): void => void results++;
  const running = await create({ build, streams: () => importEntry(root, './streams'), onResult });
  const { handlers = [], pipelines = [] } = running;
  const watcher = build.plugin.definePlugin({
    name: 'watcher',
    apply: ({ hooks }) => hooks.deadLettered.tap(({ cause }) => void failures.push(cause.message)),
  });
  const app = build.main.defineApp({
    cwd,
    env: {},
    signals: false,
    log() {},
    handlers,
    config: unchecked({ pipelines, plugins: [watcher] }),
  });
  await app.start();
  const prices = pricesOf(LENGTHS[size][listIn]);
  sent = 0;
  open = { app, running, data: listIn === 'event' ? prices : {} };
  if (listIn !== 'event') await running.work(app, [{ ...nextEvent(prices), type: 'list' }]);
}

async function playRound(pace: Pace, length: number): Promise<void> {
  if (open === undefined) throw new Error('no program is open');
  const { app, running, data } = open;
  const events = Array.from({ length }, () => nextEvent(data));
  for (const part of pace === 'live' ? events.map((event) => [event]) : [events]) await running.work(app, part);
}

async function obey(order: Order): Promise<void> {
  if (order.type === 'round') return await playRound(order.pace, order.events);
  if (order.type === 'close') return void (await open?.app.stop());
  const program = PROGRAMS[order.program];
  if (program === undefined) throw new Error(`there is no program ${order.program}`);
  await openApp(program, order.size, order.folder);
}

answerOrders(async (order: Order): Promise<Cost> => {
  results = 0;
  const before = process.cpuUsage();
  await obey(order);
  const { user, system } = process.cpuUsage(before);
  if (failures.length > 0) throw new Error(`an event has failed: ${failures[0]}`);
  return { processorMs: (user + system) / 1000, results };
});
