/** `npm run screenshots`: takes the pictures for the docs. `ONLY=demo` takes those of one scene. */

import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { Page } from 'playwright-core';
import { start } from '../../runtime/app/index.ts';
import { ANALYTICS } from '../programs/analytics-hits.ts';
import { eventually } from '../support/eventually.ts';
import { failAdasMail, makeShop } from '../support/installed-shop.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import { Looking } from './looking.ts';
import { callsBetween, usage } from './metered-calls.ts';
import { type Course, orderRuns, placeOrders } from './order-runs.ts';

const FOLDER = 'docs/images';
/** Long enough for the charts to have a shape. */
const SECONDS = Number(process.argv[2] ?? 150);
const PICTURES = {
  pipelines: 'pipelines',
  pipeline: 'pipelines?name=regions',
  events: 'topics?topic=earthquakes',
};
/** The orders that don't simply succeed, by their position. */
const COURSES: Readonly<Record<number, Course>> = {
  1: 'approval',
  2: 'carrier',
  4: 'preorder',
  6: 'approval',
  8: 'refused',
  9: 'approval',
  12: 'preorder',
};
const DAY_MS = 86_400_000;
const viewport = { width: 1360, height: 900 };

async function save(page: Page, name: string): Promise<void> {
  await page.screenshot({ path: `${FOLDER}/${name}.png`, animations: 'disabled' });
  console.log(`wrote ${FOLDER}/${name}.png`);
  await page.context().close();
}

async function serve(config: object) {
  let served = '';
  const ensemble = { replicas: 1, clientPort: 0, inMemory: true, ui: { port: 0 } };
  const runtime = await start({
    config: { ensemble, ...config },
    log: () => undefined,
    onReady: ({ page }) => {
      served = page ?? '';
    },
  });
  return { runtime, served };
}

async function saveRuns(): Promise<void> {
  // With a version, as the guides advise. A failed run is then final, and has no button to retry it.
  const { pipeline } = orderRuns();
  const { runtime: orders, served } = await serve({ propagator: 'log', pipelines: [pipeline] });
  try {
    for (let at = 0; at < 48; at += 1)
      await placeOrders(orders, { [`order-${1041 + at}`]: COURSES[at % 30] ?? 'done' });
    await orders.publish('orders', { type: 'cancelled', partitionkey: 'order-1047' });
    const page = await looking.at(`${served}#/runs`, { viewport });
    for (const name of ['Cancelled 1', 'Needs attention', 'order-1041'])
      await page.getByRole('link', { name }).waitFor();
    await save(page, 'runs');
  } finally {
    await orders.close();
  }
}

async function saveStream(): Promise<void> {
  const propagator = { use: 'log', options: { partitions: 3 } };
  const { runtime, served } = await serve({ propagator, pipelines: [usage] });
  try {
    let sentMs = Date.now() - 600_000;
    for (let second = 0; second < 20; second += 1) {
      const nowMs = Date.now();
      await runtime.publish('calls', callsBetween(sentMs, nowMs));
      sentMs = nowMs;
      if (second === 2) await runtime.publish('calls', callsBetween(nowMs - 900_000, nowMs - 899_700));
      await pause(1000);
    }
    const page = await looking.at(`${served}#/pipelines?name=usage`, { viewport: { ...viewport, height: 1500 } });
    await page.getByRole('table', { name: 'Event time' }).waitFor();
    await page.waitForLoadState('networkidle');
    await save(page, 'stream');
  } finally {
    await runtime.close();
  }
}

async function saveAnalytics(): Promise<void> {
  const { path: cwd, remove } = makeTemporaryDirectory('analytics');
  const demo = new ThreadkeeperProcess(['--simulate'], { cwd, main: join(ANALYTICS, 'main.mjs'), env: { PORT: '0' } });
  try {
    await eventually(() => /time is advanced/.test(demo.stdout + demo.stderr), { withinMs: 300_000 });
    const [url = ''] = /http\S+/.exec(demo.stdout) ?? [];
    const dashboard = await looking.at(url, { viewport });
    await dashboard.getByText('United States').waitFor();
    await save(dashboard, 'analytics');
  } finally {
    await demo.kill9();
    remove();
  }
}

async function saveKey(): Promise<void> {
  const shop = makeShop();
  try {
    await shop.install();
    const running = await shop.open(3 * DAY_MS);
    await failAdasMail(running);
    const ada = await looking.at(`${running.page}#/key?key=ada`, { viewport });
    await ada.getByText('Redrive').waitFor();
    await save(ada, 'key');
  } finally {
    await shop.remove();
  }
}

async function saveDemo(): Promise<void> {
  let address = '';
  const runtime = await start({
    flags: { clientPort: 0, kafkaPort: 0, inMemory: true, ui: { port: 0 } },
    log: () => undefined,
    onReady: ({ page }) => {
      address = page ?? '';
    },
  });
  try {
    await pause(1000 * SECONDS);
    const table = await looking.at(`${address}#/pipelines?name=dashboard`, { viewport: { ...viewport, height: 850 } });
    await table.locator('.kept canvas').last().waitFor();
    await save(table, 'kept-table');
    for (const [name, view] of Object.entries(PICTURES)) {
      const page = await looking.at(`${address}#/${view}`, { viewport });
      await page.getByRole('table').first().waitFor();
      await page.waitForLoadState('networkidle');
      await save(page, name);
    }
  } finally {
    await runtime.close();
  }
}

const SCENES = { runs: saveRuns, stream: saveStream, analytics: saveAnalytics, key: saveKey, demo: saveDemo };
const looking = await Looking.begin();
try {
  mkdirSync(FOLDER, { recursive: true });
  for (const [name, saveScene] of Object.entries(SCENES)) if (name.includes(process.env.ONLY ?? '')) await saveScene();
} finally {
  await looking.end();
}
