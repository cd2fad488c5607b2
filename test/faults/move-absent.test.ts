/** `events move`, an erase, and the work that waits for a job which no process runs. A second ensemble of ours is Kafka. */

import { type App, defineApp, type Runtime } from 'threadkeeper';
import type { Plugin } from 'threadkeeper/plugin';
import { defineJob, runsOf } from 'threadkeeper/workflow';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('faults/move absent');

type Side = 'log' | 'kafka';

const echo = (name: string) => defineJob({ name, run: ({ data }) => data });
const [mail, report] = [echo('mail'), echo('report')];

let place: TemporaryDirectory;
let cluster: Runtime;
let app: App;
let broker = '';
let clientPort = 0;

t.before.each(async () => {
  const [kafkaPort = 0, own = 0] = await findFreePorts(2);
  const ensemble = { replicas: 1, clientPort: 0, inMemory: true, kafkaPort, kafkaInitialRebalanceDelayMs: 0 };
  cluster = await start({ config: { ensemble }, log: () => {} });
  [broker, clientPort, place] = [`127.0.0.1:${kafkaPort}`, own, makeTemporaryDirectory('move-absent')];
});
t.after.each(async () => {
  await app?.stop();
  await cluster.close();
  place.remove();
});

async function deploy(side: Side, handlers: readonly Plugin[]): Promise<void> {
  await app?.stop();
  const propagator = side === 'log' ? 'log' : { use: 'kafka', options: { brokers: broker } };
  const config = { ensemble: { dataDir: place.path, clientPort }, propagator };
  app = defineApp({ handlers, config, log: () => {}, signals: false });
  await app.start();
}

async function moveAll(side: Side): Promise<void> {
  const words = ['--all', side === 'kafka' ? '--to' : '--from', `kafka://${broker}`, '--client-port', `${clientPort}`];
  const { exitCode, stderr } = await typeCommand(['events', 'move', ...words]);
  assert.is(exitCode, 0, stderr);
}

async function untilReported(wanted: RegExp): Promise<void> {
  await eventually(async () => {
    assert.match(((await app.status()).leftBehind ?? []).map(({ problem }) => problem).join('\n'), wanted);
    return true;
  });
}

for (const [from, to] of [['log', 'kafka'] as const, ['kafka', 'log'] as const]) {
  for (const hasRun of [false, true]) {
    t(`the starts of a job that ${hasRun ? 'was removed' : 'has never run'} move from ${from} to ${to}`, async () => {
      const startReport = (key: string) => runsOf(app, report).start(key, { key });
      const resultOf = (key: string) => runsOf(app, report).result(key, { timeoutMs: 60_000 });
      if (hasRun) {
        await deploy(from, [mail, report]);
        await resultOf((await startReport('ended')).key);
      }
      await deploy(from, [mail]);
      await startReport('before');
      await moveAll(to);
      await assert.rejects(startReport('refused'), /move/);
      await deploy(to, [mail]);
      await startReport('after');
      await untilReported(hasRun ? /work waits for report/ : /work waits for report.* 2 unhandled/);
      await deploy(to, [mail, report]);
      for (const key of ['before', 'after', ...(hasRun ? ['ended'] : [])]) assert.is(await resultOf(key), key);
      await untilReported(/^$/);
    });
  }
}

t('a move refuses the first start of an unknown job, whose topic would stay behind', async () => {
  await deploy('log', [mail]);
  await moveAll('kafka');
  await assert.rejects(runsOf(app, report).start('refused'), /events move has taken/);
});

t('an erase says that it has not covered the topic of a missing job on Kafka', async () => {
  await deploy('kafka', [mail]);
  await runsOf(app, report).start('private', { key: 'ada' });
  const { left } = await app.erase('ada');
  assert.is(left.find(({ kind }) => kind === 'topics')?.detail, 'these topics are not covered: report');
});

t.run();
