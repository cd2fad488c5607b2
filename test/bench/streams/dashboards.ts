/** The loads of the `streams` benchmark with the four tables of examples/analytics. They have no rival, so the last release is their measure. */

import { setTimeout as pause } from 'node:timers/promises';
import type { App } from 'threadkeeper';
import type { definePipeline } from 'threadkeeper/streams';
import { dashboardOf, type Traffic } from '../../programs/dashboard.ts';
import { Prng } from '../../simulation/prng.ts';
import { microsOf, publish, type StartApp, timeAt, workOff } from './backlogs.ts';
import { DASHBOARDS, type DashboardLoad, type Figures, microsTitleOf, PARTITIONS, type Task } from './contracts.ts';
import { waitForTurn } from './turns.ts';

const LIVE_SECONDS = 3;
/** V8 has then compiled the path of a lone event. */
const WARM_UP_EVENTS = 4000;
const TICK_MS_MIN = 5;

/** @returns the microseconds for each hit. Round 0 warms up */
type Round = (round: number) => Promise<number>;
type Prepare = (app: App, task: Task) => Promise<Round>;

const LOADS: Record<DashboardLoad, Prepare> = {
  dashboard: (app, task) => backlog(app, task, { hits: task.bids / 2, sites: 1, everyMs: 20_000 }),
  sites: (app, task) => backlog(app, task, { hits: task.bids / 10, sites: 1000, everyMs: 1000 }),
  backfill,
  'live-20': (app) => live(app, 20),
  'live-2000': (app) => live(app, 2000),
};

/** A new visitor comes with every fourth hit, and stays for about two dozen hits of all visitors. */
export function steadyHits({ hits, sites, everyMs }: Traffic) {
  const dice = new Prng(1);
  return Array.from({ length: hits }, (_, at) => {
    const visitor = Math.floor(at / 4) + dice.below(6);
    const [site, path] = [`site-${visitor % sites}`, `/articles/${dice.below(1 + dice.below(500))}`];
    const data = { site, ip: `10.0.${visitor >> 8}.${visitor & 255}`, path, country: `C${visitor % 40}` };
    return { type: 'hit', partitionkey: site, time: timeAt(at * everyMs), data };
  });
}

export async function measureDashboard(
  load: DashboardLoad,
  define: typeof definePipeline,
  startApp: StartApp,
  task: Task,
): Promise<Figures> {
  const app = await startApp({ topics: { hits: { partitions: PARTITIONS } }, pipelines: [dashboardOf(define)] });
  const measure = await LOADS[load](app, task);
  const micros = [await measure(0)];
  for (let round = 1; round <= task.rounds; round += 1) {
    await waitForTurn();
    micros.push(await measure(round));
  }
  if ((await app.deadLetters('site')).length > 0) throw new Error(`${load} has dead letters`);
  return { [microsTitleOf(DASHBOARDS[load])]: micros.slice(Math.min(1, task.rounds)) };
}

async function backlog(app: App, { rounds }: Task, traffic: Traffic): Promise<Round> {
  const { hits } = traffic;
  const events = steadyHits({ ...traffic, hits: (rounds + 1) * hits });
  await app.pause('site');
  return async (round) => {
    await publish(app, 'hits', hits, (at) => events[round * hits + at] ?? { type: 'hit' });
    return (await workOff(app, ['site'])) / hits;
  };
}

async function backfill(app: App, { bids }: Task): Promise<Round> {
  const events = steadyHits({ hits: bids / 20, sites: 1, everyMs: 20_000 });
  await publish(app, 'hits', events.length, (at) => events[at] ?? { type: 'hit' });
  await app.catchUp('site');
  const fill = async (): Promise<void> => {
    for (const table of ['days', 'hours', 'visits']) await app.backfill(`site/${table}`);
  };
  return async () => (await microsOf(fill)) / events.length;
}

/** Each figure includes the `publish`. */
async function live(app: App, perSecond: number): Promise<Round> {
  const hits = steadyHits({ hits: WARM_UP_EVENTS, sites: 1, everyMs: 1000 });
  const tickMs = Math.max(TICK_MS_MIN, 1000 / perSecond);
  let sent = 0;
  const send = (length: number) => {
    const time = new Date().toISOString();
    return app.publish(
      'hits',
      Array.from({ length }, () => ({ type: 'hit', ...hits[sent++ % hits.length], time })),
    );
  };
  const paced = async (): Promise<void> => {
    const [startMs, sending] = [performance.now(), [] as Promise<unknown>[]];
    for (let atMs = 0; atMs < 1000 * LIVE_SECONDS; atMs += tickMs) {
      await pause(Math.max(0, startMs + atMs - performance.now()));
      sending.push(send((perSecond * tickMs) / 1000));
    }
    await Promise.all(sending);
    await app.catchUp('site');
  };
  while (sent < WARM_UP_EVENTS) await send(1);
  await app.catchUp('site');
  return async () => (await microsOf(paced)) / (perSecond * LIVE_SECONDS);
}
