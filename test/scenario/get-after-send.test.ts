/** `get` after `send` on real runtimes, in each role. `workflow/fresh-run` has the cases in which it must not wait. */

import { defineWorkflow, type RunsRuntime, runsOf } from '../../plugins/workflow/index.ts';
import { type App, defineApp } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { joinRuntime } from '../support/join-runtime.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/get after send', { timeoutMs: 240_000 });

/** A `get` that took this long may have used up its wait, as on a busy machine. */
const GIVES_UP_MS = 800;

const board = defineWorkflow({
  name: 'board',
  version: 1,
  async run(_event, { waitFor, show }) {
    for (;;) show((await waitFor('note')).data);
  },
});

const closers: (() => unknown)[] = [];
t.after.each(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

function temporaryPath(): string {
  const directory = makeTemporaryDirectory('get-after-send');
  closers.push(directory.remove);
  return directory.path;
}

async function startApp(options: object): Promise<App> {
  const app = defineApp({ handlers: [board], cwd: temporaryPath(), env: {}, signals: false, log() {}, ...options });
  closers.push(() => app.stop());
  await app.start();
  return app;
}

/** Sends notes until three reads have shown theirs. Each other read must have waited. */
async function assertFresh(runtime: RunsRuntime, key: string): Promise<void> {
  const boards = runsOf(runtime, board);
  await boards.start(null, { key });
  await eventually(async () => (await boards.get(key))?.phase === 'suspended');
  for (let note = 0, fresh = 0; fresh < 3; note += 1) {
    await boards.send(key, 'note', note);
    const sinceMs = performance.now();
    if ((await boards.get(key))?.shown === note) fresh += 1;
    else assert.ok(performance.now() - sinceMs > GIVES_UP_MS, `${key}: get did not wait for note ${note}`);
  }
}

t('an owner, a guest and a remote app see what their event has done', async () => {
  const [port = 0] = await findFreePorts(1);
  const config = {
    ensemble: { dataDir: temporaryPath(), replicas: 1, clientPort: null, ui: { port, password: 'a long secret' } },
  };
  await assertFresh(await startApp({ config }), 'owner');
  const guest = await joinRuntime({ config, env: {}, pipelines: false, log() {} });
  closers.push(() => guest.close());
  await assertFresh(guest, 'guest');
  await assertFresh(
    await startApp({ remote: { url: `http://127.0.0.1:${port}`, password: 'a long secret' } }),
    'remote',
  );
});

t("on Kafka, workers with and without the key's partition see it, and so does a web process", async () => {
  const [kafkaPort = 0] = await findFreePorts(1);
  const server = await start({
    config: { ensemble: { inMemory: true, clientPort: 0, replicas: 1, kafkaPort } },
    log() {},
  });
  closers.push(() => server.close());
  const propagator = { use: 'kafka', options: { brokers: `127.0.0.1:${kafkaPort}`, partitions: 1 } };
  const configOf = (name: string) => ({ ensemble: { connect: server.connectString, name }, propagator });
  for (const name of ['first', 'second']) await assertFresh(await startApp({ config: configOf(name) }), name);
  await assertFresh(await startApp({ config: configOf('web'), pipelines: false }), 'web');
});

t.run();
