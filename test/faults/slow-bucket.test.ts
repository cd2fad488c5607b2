/** A bucket that is slow, or hangs, and fails no request. */

import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { type App, defineApp } from 'threadkeeper';
import { defineHandler } from 'threadkeeper/plugin';
import { eventually } from '../support/eventually.ts';
import { MOCK_ENV, MockBucket } from '../support/mock-bucket.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('faults/slow bucket');
const ADD = { type: 'add', partitionkey: 'ada' };
const apps: App[] = [];
let directory: TemporaryDirectory;
let store: MockBucket;
let logged: string;

const count = defineHandler<undefined, number>({
  name: 'count',
  state: true,
  create: () => ({ handle: (_, { state = 0 }) => ({ state: state + 1, reply: state + 1 }) }),
});

function appOn(machine: string, leaseMs: number): App {
  const backup = { to: 's3://bucket/shop', endpoint: store.endpoint, acknowledge: true, leaseMs };
  const app = defineApp({
    handlers: [count],
    cwd: join(directory.path, machine),
    config: { ensemble: { backup } },
    env: MOCK_ENV,
    signals: false,
    log: (_, text) => {
      logged += `${machine}: ${text}\n`;
    },
  });
  apps.push(app);
  return app;
}

t.before.each(async () => {
  directory = makeTemporaryDirectory('slow-bucket');
  store = await MockBucket.start();
  logged = '';
});

t.after.each(async () => {
  for (const app of apps.splice(0).reverse()) await app.stop();
  await store.close();
  directory.remove();
});

t('after a crash, a new machine takes over although each request takes 700 ms', async () => {
  const first = appOn('first', 2000);
  await first.request('count', ADD);
  const atCrash = new Map(store.objects);
  await first.stop();
  store.objects.clear();
  for (const [key, object] of atCrash) store.objects.set(key, object);
  store.delay = () => pause(logged.includes('next: restoring') ? 0 : 700);
  const next = appOn('next', 2000);
  await next.start();
  assert.is(await next.request('count', ADD), 2);
});

t('a worker and a standby both log a bucket that hangs', async () => {
  const worker = appOn('worker', 30_000);
  await worker.request('count', ADD);
  await appOn('standby', 30_000).start({ standby: true });
  const hasLogged = (machine: string): boolean => new RegExp(`${machine}: .*shop has not responded`).test(logged);
  const bothHaveLogged = eventually(() => hasLogged('worker') && hasLogged('standby'));
  store.delay = async () => void (await Promise.allSettled([bothHaveLogged]));
  const [reply] = await Promise.all([worker.request('count', ADD), bothHaveLogged]);
  assert.is(reply, 2);
});

t.run();
