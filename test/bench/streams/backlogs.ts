/** The loads of the `streams` benchmark that work off stored events. */

import { setTimeout as pause } from 'node:timers/promises';
import type { App, EventInit } from 'threadkeeper';
import { eventsOf, pipelinesOf, QUERIES } from '../../support/nexmark.ts';
import type { Figures, Task } from './contracts.ts';

export type StartApp = (config: object) => Promise<App>;

const START_MS = Date.UTC(2020, 0, 1);
const AT_ONCE = 1000;
export const MERGE = {
  name: 'merge',
  topic: 'merged',
  generator: { use: 'merge', options: { inputs: [{ topic: 'a' }, { topic: 'b' }] } },
};

export const timeAt = (ms: number): string => new Date(START_MS + ms).toISOString();

export async function publish(
  app: App,
  topic: string,
  count: number,
  eventAt: (at: number) => EventInit,
): Promise<void> {
  for (let from = 0; from < count; from += AT_ONCE) {
    const events = Array.from({ length: Math.min(AT_ONCE, count - from) }, (_, at) => eventAt(from + at));
    await app.publish(topic, events);
  }
}

/** The processor time of all threads. */
export async function microsOf(work: () => Promise<unknown>): Promise<number> {
  const before = process.cpuUsage();
  await work();
  const { user, system } = process.cpuUsage(before);
  return user + system;
}

/** @returns the microseconds of all threads */
export async function workOff(app: App, pipelines: readonly string[]): Promise<number> {
  const micros = await microsOf(async () => {
    for (const name of pipelines) await app.resume(name);
    for (const name of pipelines) await app.catchUp(name);
  });
  for (const name of pipelines) await app.pause(name);
  return micros;
}

/** The queries take turns on the same stored events. */
export async function nexmark(startApp: StartApp, { bids, rounds }: Task): Promise<Figures> {
  const queries = QUERIES.map((name) => ({ name, own: pipelinesOf(name).slice(1, -1), micros: [] as number[] }));
  const pipelines = queries.flatMap(({ own }) => own);
  const app = await startApp({ topics: { persons: {}, auctions: {}, bids: {} }, pipelines });
  for (const { name } of pipelines) await app.pause(name);
  const length = Math.ceil(bids / 200);
  for (let round = 0; round <= rounds; round += 1) {
    const events = Array.from({ length }, (_, at) => eventsOf(1, round * length + at)).flat();
    for (const type of ['person', 'auction', 'bid']) {
      const left = events.filter((event) => event.type === type);
      while (left.length > 0) await app.publish(`${type}s`, left.splice(0, AT_ONCE));
    }
    for (const { own, micros } of queries) {
      const names = own.map(({ name }) => name);
      micros.push((await workOff(app, names)) / events.length);
    }
  }
  return Object.fromEntries(
    queries.map(({ name, micros }) => [
      `Nexmark ${name}: processor time for each event of the site, µs`,
      micros.slice(1),
    ]),
  );
}

/** The memory at the end of each fifth of a backlog. */
export async function mergeMemory(startApp: StartApp, { bids }: Task): Promise<Figures> {
  const total = 50 * bids;
  const app = await startApp({ topics: { a: {}, b: {} }, pipelines: [MERGE] });
  await app.pause('merge');
  for (const topic of ['a', 'b']) await publish(app, topic, total / 2, (at) => ({ type: 't', time: timeAt(at) }));
  await app.resume('merge');
  const figures: Record<string, number[]> = {};
  for (let goal = total / 5; goal <= total; goal += total / 5) {
    while ((await app.statusOf('merge')).generated < goal) await pause(500);
    globalThis.gc?.();
    const { heapUsed, rss } = process.memoryUsage();
    const title = `merge, after ${goal.toLocaleString('en')} events`;
    figures[`${title}: live heap of the main thread, MiB`] = [heapUsed / 2 ** 20];
    figures[`${title}: resident MiB`] = [rss / 2 ** 20];
  }
  return figures;
}
