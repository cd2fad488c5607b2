/** An old web process keeps starting a job that was removed and forgotten. */

import { defineJob, runsOf } from '../../plugins/workflow/index.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { formatStatus } from '../../runtime/cli/status.ts';
import { eventually } from '../support/eventually.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/forgotten job');
const directory = makeTemporaryDirectory('forgotten-job');
const old = defineJob({ name: 'old', run: () => 1 });
const kept = defineJob({ name: 'kept', run: () => 1 });
let app: Runtime;
let lines: string[];

async function deploy(jobs: readonly (typeof old)[], more: object = {}): Promise<void> {
  await app?.close();
  lines = [];
  const ensemble = { clientPort: 0, replicas: 1, dataDir: directory.path };
  const pipelines = jobs.map((handler) => ({ name: handler.name, topic: handler.name, handler }));
  app = await start({
    config: { ensemble, propagator: 'log', pipelines, ...more },
    log: (_, text) => void (text.includes('nothing reads') && lines.push(text)),
  });
}

const untilLogged = () => eventually(() => lines.length > 0);
const assertQuiet = async () => assert.equal([(await app.status()).leftBehind, lines], [undefined, []]);

t.after(async () => {
  await app.close();
  await directory.remove();
});

t('the log and the status report its starts, also after a restart, until its topic is used or deleted', async () => {
  await deploy([old, kept]);
  await runsOf(app, old).result((await runsOf(app, old).start()).key);
  await deploy([kept]);
  await app.forget('old');
  await assertQuiet();
  for (const _ of [1, 2]) await runsOf(app, old).start();
  await untilLogged();
  // The status has the last findings if a check is slow.
  const finding = /nothing reads topic old.* 2 events since pipeline old was forgotten/;
  await eventually(async () => finding.test(formatStatus(await app.status())));
  assert.is(lines.length, 1);

  await deploy([kept], { topics: { old: {} } });
  await assertQuiet();
  await deploy([kept]);
  await untilLogged();
  assert.is((await app.status()).leftBehind?.length, 1);
  await (await app.eventLog()).deleteTopic('old');
  await eventually(async () => (await app.status()).leftBehind === undefined);
  await runsOf(app, old).start();
  await eventually(async () => /work waits for old, .*: 1 unhandled event/.test(formatStatus(await app.status())));
});

t('a topic that a consumer group reads is not reported', async () => {
  await deploy([old, kept]);
  await deploy([kept]);
  await app.forget('old');
  await (await app.eventLog()).seek('old', 'audit', 'start');
  await runsOf(app, old).start();
  await assertQuiet();
});

t('on Kafka, starts that another process writes are reported, until a group reads them', async () => {
  const own = { clientPort: 0, replicas: 1, inMemory: true };
  const ensemble = { ...own, kafkaPort: 0, kafkaInitialRebalanceDelayMs: 0 };
  const broker = await start({ config: { ensemble }, log: () => {} });
  const brokers = `127.0.0.1:${(await broker.status()).replicas[0]?.kafkaPort}`;
  const propagator = { use: 'kafka', options: { brokers, partitions: 1, prefix: 'app.' } };
  const shared = { propagator, ensemble: { connect: `127.0.0.1:${broker.clientPorts[0]}/app` } };
  const web = await start({ config: { ensemble: own, propagator, topics: { old: {} } }, log: () => {} });
  const untilFound = (count: number) =>
    eventually(async () => ((await app.status()).leftBehind ?? []).length === count, {
      withinMs: 60_000,
      everyMs: 200,
    });
  try {
    await deploy([old, kept], shared);
    await runsOf(app, old).result((await runsOf(app, old).start()).key);
    await deploy([kept], shared);
    await app.forget('old');
    await assertQuiet();
    for (const _ of [1, 2]) await runsOf(web, old).start();
    await untilFound(1);
    assert.is(lines.length, 1);

    await deploy([kept], shared);
    await untilLogged();
    assert.match(formatStatus(await app.status()), /nothing reads topic old.* up to 2 events since pipeline old/);
    await (await broker.eventLog()).seek('app.old', 'audit', 'end');
    await untilFound(0);
  } finally {
    for (const runtime of [app, web, broker]) await runtime.close();
  }
});

t.run();
