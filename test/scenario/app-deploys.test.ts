/** Versions of an app overlap on an external ensemble, and commands run in their folders. */

import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { defineHandler } from '../../core/hooks/define.ts';
import { defineJob } from '../../plugins/workflow/index.ts';
import { type App, defineApp, type Runtime } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { ThreadkeeperProcess } from '../support/threadkeeper-process.ts';

const t = suite('scenario/app deploys');

const directory = makeTemporaryDirectory('app-deploys');
const apps: App[] = [];
const lines: string[] = [];
let server: Runtime;
let brokers: string;
let folders = 0;

t.before.each(async () => {
  const [kafkaPort = 0] = await findFreePorts(1);
  server = await start({ config: { ensemble: { inMemory: true, clientPort: 0, replicas: 1, kafkaPort } }, log() {} });
  brokers = `127.0.0.1:${kafkaPort}`;
  lines.length = 0;
});
t.after.each(async () => {
  await Promise.all(apps.splice(0).map((app) => app.stop()));
  await server.close();
});
t.after(() => directory.remove());

/** A new container of an image. */
function image(concurrency: number, names: readonly string[], settings = {}) {
  const cwd = join(directory.path, String(++folders));
  const rc = {
    ensemble: { connect: server.connectString },
    propagator: { use: 'kafka', options: { brokers } },
    pipelines: [{ name: 'orders', handler: { concurrency } }],
  };
  mkdirSync(cwd);
  writeFileSync(join(cwd, '.threadkeeperrc.json'), JSON.stringify({ ...rc, ...settings }));
  const handlers = names.map((name) =>
    defineHandler({ name, state: true, create: () => ({ handle: () => ({ state: 1 }) }) }),
  );
  const app = defineApp({ handlers, cwd, log: (level, text) => void lines.push(`${level} ${text}`) });
  apps.push(app);
  return {
    app,
    cwd,
    slots: async () => (await app.statusOf('orders')).slots,
    async command(...args: string[]): Promise<string> {
      const child = new ThreadkeeperProcess(args, { cwd });
      return `${await child.ended} ${child.stdout}${child.stderr}`;
    },
  };
}

const sendMail = (app: App) => app.request('mail', { type: 'sent', partitionkey: 'ada' }, { timeoutMs: 90_000 });
const untilNoticed = (number: number) =>
  eventually(() => lines.some((line) => line.includes(`has started with configuration ${number};`)));

t('each version keeps its own settings, without an error, through a new handler and a rollback', async () => {
  const [old, next] = [image(2, ['orders']), image(3, ['orders', 'mail'])];
  await old.app.start();
  await sendMail(next.app);
  await untilNoticed(2);
  assert.equal([await old.slots(), await next.slots()], [2, 3]);
  await old.app.stop();
  const [back, second] = [image(2, ['orders']), image(2, ['orders'])];
  assert.equal([await back.slots(), await second.slots()], [2, 2]);
  await untilNoticed(3);
  assert.is(await next.slots(), 3);
  assert.equal(
    lines.filter((line) => line.startsWith('error')),
    [],
  );
  assert.match(await back.command('events', 'forget', 'mail', '--yes'), /^1 .*is in use by other processes/);

  await next.app.stop();
  const leftBehind = () => Promise.all([back, second].map(async ({ app }) => (await app.status()).leftBehind?.length));
  await eventually(async () => (await leftBehind()).every((count) => count === 1), { everyMs: 200 });
  assert.match(await back.command('events', 'forget', 'mail', '--yes'), /^0 /);
  await eventually(async () => (await leftBehind()).every((count) => count === undefined), { everyMs: 200 });

  // The newer image returns. While it runs, its handler is not missing, not even under `strict`.
  await sendMail(image(3, ['orders', 'mail']).app);
  await image(4, ['orders'], { strict: true }).app.start();
});

t('what you apply holds for processes of the same image that start later', async () => {
  const [first, second] = [image(2, ['orders']), image(2, ['orders'])];
  await first.app.start();
  assert.match(await first.command('config', 'apply', join(image(7, []).cwd, '.threadkeeperrc.json')), /^0 /);
  await eventually(async () => (await second.slots()) === 7);
});

t('what you apply to one pool does not reach another', async () => {
  const [light, heavy] = [image(2, ['orders']), image(2, ['mail'])];
  await light.app.start();
  await heavy.app.start();
  // A command cannot choose between two apps with one pid.
  await heavy.app.stop();
  assert.match(await light.command('config', 'apply', join(image(7, []).cwd, '.threadkeeperrc.json')), /^0 /);
  await image(2, ['mail']).app.start();
  await eventually(() => lines.some((line) => line.includes('is for processes with other handlers')));
});

t(
  'a pool without an rc file follows its own new process without an error, after another pool has started',
  async () => {
    const config = { ensemble: { connect: server.connectString }, propagator: { use: 'kafka', options: { brokers } } };
    for (const name of ['heavy', 'light', 'heavy']) {
      const cwd = join(directory.path, String(++folders));
      const app = defineApp({
        handlers: [defineJob({ name, run() {} })],
        config,
        cwd,
        log: (level, text) => void lines.push(`${level} ${text}`),
      });
      apps.push(app);
      await app.start();
    }
    const errors = () => lines.filter((line) => line.startsWith('error'));
    const followers = async () =>
      (await apps[0]?.status())?.processes?.filter(({ report }) => report?.config.number === 3);
    await eventually(async () => errors().length > 0 || (await followers())?.length === 2);
    assert.equal(errors(), []);
  },
);

t("commands take the app's file, also in a container where it has never started", async () => {
  const [old, next, fresh] = [image(2, ['orders', 'mail']), image(2, ['orders'], { strict: true }), image(2, [])];
  await sendMail(old.app);
  assert.match(await old.command('config', 'lint'), /^0 (?!.*not-compared)/s);
  await old.app.stop();
  assert.match(await next.app.start().then(String, String), /events forget mail/);
  assert.match(await fresh.command('config', 'lint'), /^0 .*only defineApp can run it, with the handlers orders/s);
  assert.match(await fresh.command('events', 'forget', 'orders', '--yes'), /^1 .*remove it there/);
  assert.match(await fresh.command('events', 'forget', 'mail', '--yes'), /^0 /);
  await next.app.start();
});

t("an app's file restores its backup on a new machine, and serves its ensemble alone", async () => {
  const { app, cwd, command } = image(2, ['orders'], { ensemble: { backup: { to: '../backup' } }, propagator: 'log' });
  await app.start();
  await app.stop();
  rmSync(join(cwd, 'data'), { recursive: true });
  assert.match(await command('restore', 'data'), /^0 /);
  const ensemble = new ThreadkeeperProcess(['start', '--no-pipelines', '--client-port', '0'], { cwd });
  await eventually(() => ensemble.stdout.includes('ready')).finally(() => ensemble.signal('SIGTERM'));
});

t.run();
