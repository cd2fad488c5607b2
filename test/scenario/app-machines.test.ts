/** An app on several machines without Kafka: web processes with `remote`, and a new container as a `standby`. A folder is a machine. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { firstValueFrom } from 'rxjs';
import { defineHandler } from '../../core/hooks/define.ts';
import { FolderLocation } from '../../runtime/app/data/continuous-backup/folder-location.ts';
import { isReleased, readHead } from '../../runtime/app/data/continuous-backup/lease.ts';
import { type App, type AppOptions, defineApp } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('scenario/app machines');

const ADD = { type: 'add', partitionkey: 'ada' };
const apps: App[] = [];
let directory: TemporaryDirectory;
let logged = '';

t.before.each(() => {
  directory = makeTemporaryDirectory('app-machines');
  logged = '';
});
t.after.each(async () => {
  for (const app of apps.splice(0).reverse()) await app.stop();
  directory.remove();
});

function appOn(machine: string, options: AppOptions): App {
  const count = defineHandler<undefined, number>({
    name: 'count',
    state: true,
    create: () => ({ handle: (_, { state = 0 }) => ({ state: state + 1, reply: `${machine} ${state + 1}` }) }),
  });
  const log = (level: string, text: string): void => {
    logged += `${machine} ${level} ${text}\n`;
  };
  const app = defineApp({ handlers: [count], cwd: join(directory.path, machine), log, ...options });
  apps.push(app);
  return app;
}

const failureOf = (call: Promise<unknown>) =>
  call.then(String, ({ code, reason, message }) => `${reason ?? code} ${message}`);
const backedUp = () => ({ config: { ensemble: { backup: { to: join(directory.path, 'backup'), leaseMs: 600_000 } } } });

async function webAndWorker(password = 'secret') {
  const [port = 0] = await findFreePorts(1);
  const config = { ensemble: { ui: { port, password: 'secret' } } };
  const worker = appOn('worker', { config, remote: { url: undefined, password } });
  return { worker, web: appOn('web', { config, remote: { url: `http://127.0.0.1:${port}`, password } }) };
}

t(
  'a web process starts before its worker, has no data, and outlasts a restart with its calls and observables',
  async () => {
    const { web, worker } = await webAndWorker();
    await web.start();
    assert.match(logged, /web warn the worker at .* does not respond yet/);
    const seen: unknown[] = [];
    web.stateOf$('count', 'ada').subscribe((state) => seen.push(state));
    await worker.start();
    assert.is(await web.request('count', { ...ADD, id: 'once' }), 'worker 1');
    await worker.stop();
    const [again] = await Promise.all([
      web.request('count', { ...ADD, id: 'once' }),
      web.publish('count', ADD),
      worker.start(),
    ]);
    await eventually(() => seen.at(-1) === 2);
    assert.equal([again, existsSync(join(directory.path, 'web'))], ['worker 1', false]);

    assert.equal(await Promise.all([web.request('count', ADD), web.stop()]), ['worker 3', true]);
    assert.match(await failureOf(web.status()), /^CLOSED/);
    await web.start();
    assert.is(await web.stateOf('count', 'ada'), 3);
  },
);

t("its page reads and changes the worker, under the application's login alone", async () => {
  const { web, worker } = await webAndWorker();
  await worker.start();
  const page = web.page({ base: '/admin', authorize: ({ headers }) => headers.get('cookie') === 'admin' });
  const pause = async (cookie: string) => {
    const init = {
      method: 'POST',
      headers: { cookie, 'content-type': 'application/json' },
      body: '{"pipeline":"count"}',
    };
    const response = await page(new Request('http://shop.test/admin/api/pipelines.pause', init));
    await response.text();
    return `${response.status} ${(await worker.statusOf('count')).state}`;
  };
  assert.equal([await pause('guest'), await pause('admin')], ['403 running', '200 paused']);
});

t('a wrong password or address fails the start', async () => {
  const { web, worker } = await webAndWorker('wrong');
  await worker.start();
  await eventually(async () => /^REFUSED .*password/.test(await failureOf(web.start())));
  assert.match(await failureOf(appOn('typo', { remote: { url: 'worker:8088' } }).start()), /such as http:/);
  assert.throws(() => defineApp({ remote: unchecked('http://127.0.0.1:1') }), /expected \{ url, password \}/);
});

t('a standby starts beside the old process, and its calls wait for a handover that claims no loss', async () => {
  const [old, next] = [appOn('old', backedUp()), appOn('next', backedUp())];
  await old.start({ standby: true });
  // A call may begin the start.
  const state = firstValueFrom(next.stateOf$('count', 'ada'));
  await eventually(() => logged.includes('use app.start({ standby: true })'));
  await next.start({ standby: true });
  assert.match(await failureOf(next.request('count', ADD, { timeoutMs: 100 })), /^(UNREACHABLE|timeout)/);
  const waiting = next.request('count', ADD);
  assert.is(await old.request('count', ADD), 'old 1');
  assert.ok(await old.stop());
  assert.is(await waiting, 'next 2');
  assert.ok(await state);
  assert.match(logged, /next info continuing where the last process stopped cleanly/);
  assert.not.match(logged, /is lost/);
});

t(
  'a standby that fails its checks or stops leaves the lease alone, and a restart takes its own back first',
  async () => {
    const old = appOn('old', backedUp());
    await old.start();
    await old.stop();
    await old.start();
    const found = await readHead(new FolderLocation(join(directory.path, 'backup')));
    assert.ok(found !== null && !isReleased(found.head));
    const broken = appOn('broken', { config: { ...backedUp().config, plugins: ['./missing.mjs'] } });
    assert.match(await failureOf(broken.start({ standby: true })), /missing\.mjs/);
    const next = appOn('next', { ...backedUp(), connectTimeoutMs: 100 });
    await next.start({ standby: true });
    assert.match(await failureOf(next.publish('count', ADD)), /^UNREACHABLE/);
    assert.ok(await next.stop());
    assert.is(await old.request('count', ADD), 'old 1');
  },
);

t.run();
