/** `check()` of an app that has not started, and `threadkeeper events runs check`: neither starts the new code. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { type App, type AppOptions, defineApp } from 'threadkeeper';
import { defineWorkflow, runsOf } from 'threadkeeper/workflow';
import { eventually } from '../support/eventually.ts';
import { type KafkaSite, openKafkaSite } from '../support/kafka-site.ts';
import { assert, suite } from '../support/suite.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';

const t = suite('scenario/check runs', { timeoutMs: 180_000 });
const MODULE = join(import.meta.dirname, '../support/checked-app.js');

const flowOf = (name: string, firstStep: string) =>
  defineWorkflow({
    name,
    version: 1,
    run: (_, { step, waitFor }) => step(firstStep, () => {}).then(() => waitFor('approved')),
  });
const order = flowOf('order', 'charge');
const inFolder = (name: string) => ({ config: { ensemble: { dataDir: join(site.path, name) } } });

let site: KafkaSite;
let owner: App;

async function startWorker(name: string, options: AppOptions = {}): Promise<App> {
  const worker = await site.startApp(name, { handlers: [order], ...options });
  const orders = runsOf(worker, order);
  for (const key of ['cup', 'tea']) await orders.start(null, { key });
  await eventually(async () => (await orders.counts({ by: 'phase' })).suspended === 2);
  return worker;
}

function command(flags: readonly string[], env: Record<string, string> = {}) {
  const options = { cwd: site.path, env: { APP: JSON.stringify(inFolder('data')), ...env } };
  return runThreadkeeper(['events', 'runs', 'check', MODULE, ...flags], options);
}

t.before(async () => {
  site = await openKafkaSite(1);
  owner = await startWorker('owner', inFolder('data'));
});

t.after(() => site.close());

t('the command names the misfits and exits with 1, while the module starts nothing', async () => {
  await owner.set('/suspect', 'tea');
  const { exitCode, stdout, stderr } = await command([]);
  assert.is(exitCode, 1, stderr);
  assert.match(
    stdout,
    /^order: checked 2 runs, of which 1 would be held\n {2}misfit, 1 run: .*fraud.*\n {4}tea\nrefund: checked 0/,
  );
  assert.match(stderr, 'checking order: 1 run so far');
  assert.not.match(stdout + stderr, 'EFFECT');
});

t('it exits with 0 if all runs fit, and prints nothing but JSON with --json', async () => {
  await owner.set('/suspect', 'nobody');
  const { exitCode, stdout, stderr } = await command(['--json']);
  assert.is(exitCode, 0, stderr);
  assert.equal(JSON.parse(stdout)[0], {
    pipeline: 'order',
    checked: 2,
    misfits: [],
    changedMatches: [],
    unchecked: [],
  });
});

t('a module whose top level awaits a write is refused', async () => {
  const { exitCode, stderr } = await command([], { PUBLISHES: 'yes' });
  assert.match(stderr, /top level of .*checked-app.* awaits a call/);
  assert.equal([exitCode, await runsOf(owner, order).get('new')], [2, undefined]);
});

t('data that cannot be reached is an error, and is not created', async () => {
  const { exitCode, stderr } = await command([], { APP: JSON.stringify(inFolder('typo')) });
  assert.is(exitCode, 3, stderr);
  const app = defineApp({ handlers: [order], ...inFolder('typo') });
  await assert.rejects(runsOf(app, order).check(), /no threadkeeper running/);
  assert.not.ok(existsSync(join(site.path, 'typo')));
});

t(
  'on Kafka, an app is checked without a start: through a rename, from another machine, and without a worker',
  async () => {
    const worker = await startWorker('worker');
    const edited = flowOf('purchase', 'pay');
    const added = flowOf('refund', 'pay');
    const { config, ...options } = site.optionsOf('next');
    const checkAt = async (connect: string, flow = edited) => {
      const next = { ...config, ensemble: { connect }, pipelines: [{ name: 'purchase', formerly: 'order' }] };
      const app = defineApp({
        ...options,
        config: next,
        handlers: [edited, added],
        onReady: () => assert.unreachable(),
      });
      return (await runsOf(app, flow).check()).misfits.flatMap(({ keys }) => keys);
    };
    const { connect } = config.ensemble;
    // No process on this machine has that connect string.
    const elsewhere = `${site.server.connectString},${connect}`;
    assert.equal(await checkAt(connect), ['cup', 'tea']);
    assert.equal(await checkAt(elsewhere), ['cup', 'tea']);
    assert.equal(await checkAt(elsewhere, added), []);
    await worker.stop();
    assert.equal(await checkAt(connect), ['cup', 'tea']);
  },
);

t.run();
