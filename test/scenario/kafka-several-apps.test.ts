/** Apps with ensembles of their own share one Kafka cluster (E355). Our own Kafka port is the broker. */

import { defineHandler } from '../../core/hooks/index.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { range } from '../support/handler-rig.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/several apps on one kafka');
const PATIENT = { withinMs: 90_000, everyMs: 50 };
const stores = makeTemporaryDirectory('several-apps');
const apps: Runtime[] = [];
const lines: string[] = [];
/** `<app that handles> <topic> <app that has published>`. */
const handled: string[] = [];
let broker: Runtime;

t.before.each(async () => {
  const ensemble = { clientPort: 0, replicas: 1, inMemory: true, kafkaPort: 0, kafkaInitialRebalanceDelayMs: 0 };
  broker = await start({ config: { ensemble }, log: () => {} });
  lines.length = handled.length = 0;
});
t.after.each(async () => {
  await Promise.all(apps.splice(0).map((app) => app.close()));
  await broker.close();
});
t.after(() => stores.remove());

async function startApp(name: string, options: { readonly prefix?: string } = {}, more = {}): Promise<Runtime> {
  const use = defineHandler<undefined, number>({
    name: 'count',
    state: true,
    create: () => ({
      handle({ type }, { state = 0, topic }) {
        handled.push(`${name} ${topic} ${type}`);
        return { state: state + 1, reply: state + 1 };
      },
    }),
  });
  const brokers = `127.0.0.1:${(await broker.status()).replicas[0]?.kafkaPort}`;
  const config = {
    ensemble: { connect: `127.0.0.1:${broker.clientPorts[0]}/${name}`, storeDir: `${stores.path}/${lines.push('')}` },
    propagator: { use: 'kafka', options: { brokers, partitions: 2, sessionTimeoutMs: 6000, ...options } },
    pipelines: [{ name: 'work', topic: 'in', handler: { use, threads: 0 } }],
    ...more,
  };
  const app = await start({ config, log: (_, text) => void lines.push(`${name}: ${text}`) });
  apps.push(app);
  return app;
}

const ask = (app: Runtime, type: string, key = 'ada') =>
  app.request('in', { type, partitionkey: key }, { timeoutMs: PATIENT.withinMs });
const logOf = (name: string): string => lines.filter((line) => line.startsWith(`${name}: `)).join('\n');

t('with prefixes, each app has its own topics, groups and state, under the names in its code', async () => {
  const production = await startApp('production');
  const staging = await startApp('staging', { prefix: 'staging.' });
  const replies = await Promise.all(
    range(8, (n) => `key ${n}`).flatMap((key) => [ask(production, 'production', key), ask(staging, 'staging', key)]),
  );
  assert.equal(new Set(replies), new Set([1]));
  assert.equal([...new Set(handled)].sort(), ['production in production', 'staging in staging']);
  const own = ['in', 'work.replies', 'work.state'];
  assert.equal(
    (await broker.topics()).map(({ topic }) => topic).sort(),
    [...own, ...own.map((name) => `staging.${name}`)].sort(),
  );
  assert.not.match(lines.join('\n'), /another/);
});

t('an app refuses to start beside a live one with the same names, and names the option', async () => {
  const production = await startApp('production');
  await ask(production, 'production');
  await assert.rejects(() => startApp('staging'), /another ensemble reads it in group work .* its own prefix/);
  assert.is(await ask(production, 'production'), 2);
});

t('of two apps that start together, at most one runs', async () => {
  const started = await Promise.allSettled([startApp('one'), startApp('other')]);
  const isRefused = (app: Runtime) => /its own prefix/.test(app.pipelines.status().pipelines[0]?.stall?.detail ?? '');
  await eventually(() => started.some((one) => one.status === 'rejected' || isRefused(one.value)), PATIENT);
});

t('a new ensemble continues with the state of one that has stopped, and warns', async () => {
  const old = await startApp('old');
  await ask(old, 'old');
  await old.stop();
  assert.is(await ask(await startApp('new'), 'new'), 2);
  assert.not.match(logOf('old'), /another/);
  assert.match(logOf('new'), /another ensemble has read topic in in group work.* its own prefix/);
});

t('a drain right after the start waits for the partitions, and handles their backlog', async () => {
  const first = await startApp('app');
  await first.pause('work');
  await first.publish('in', { type: 'stored', partitionkey: 'ada' });
  await first.stop();
  const second = await startApp('app');
  await second.resume('work');
  assert.is(await second.pipelines.drain(), true);
  assert.equal(handled, ['app in stored']);
});

t('a changed prefix is refused, unless you choose to leave the old events and state behind', async () => {
  const before = await startApp('app');
  await ask(before, 'app');
  await before.stop();
  await assert.rejects(
    startApp('app', { prefix: 'v2.' }),
    /empty topics under the prefix "v2\.", and leave its events/,
  );
  const loose = await startApp('app', { prefix: 'v2.' }, { strict: false });
  assert.is(await ask(loose, 'app'), 1);
  await loose.stop();
  assert.is(await ask(await startApp('app', { prefix: 'v2.' }), 'app'), 2);
});

t.run();
