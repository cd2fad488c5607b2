/** However a consumer is read, and however its work ends, each event that was not saved comes again. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { defineApp, type Runtime, start } from 'threadkeeper';
import { connectRuntime } from 'threadkeeper/client';
import { definePlugin } from 'threadkeeper/plugin';
import { testTopology } from 'threadkeeper/testing';
import { ORDERS, troubleAt, WAYS } from '../kills/consumer-ways.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('scenario/consumer-ways');

const PROGRAM = fileURLToPath(import.meta.url.replace('scenario/consumer-ways.test', 'kills/consumer-ways-program'));
const ALL = Array.from({ length: ORDERS }, (_, at) => at);
const log = (): void => {};
const order = (data: unknown) => ({ type: 'order', partitionkey: 'ada', data });

let folder: TemporaryDirectory;
let runtime: Runtime;

const configOf = (more = {}) => ({
  ensemble: { dataDir: folder.path, replicas: 1, clientPort: null, ...more },
  topics: { orders: { propagator: { use: 'log', options: { partitions: 1 } } } },
});

t.before.each(async () => {
  folder = makeTemporaryDirectory('consumer-ways');
  runtime = await start({ config: configOf(), log });
  await runtime.publish('orders', ALL.map(order));
});

t.after.each(async () => {
  await runtime.close();
  folder.remove();
});

/** The orders that the group gets, up to a marker. */
async function restOf(group: string): Promise<readonly unknown[]> {
  await runtime.publish('orders', order(group));
  await using consumer = await runtime.consumer('orders', { group, ack: 'manual' });
  const rest: unknown[] = [];
  for await (const { event } of consumer) {
    if (event.data === group) break;
    if (typeof event.data === 'number') rest.push(event.data);
  }
  return rest;
}

for (const seed of seedsToPlay(2)) {
  t(`if the work fails, exactly the unacknowledged events come again (seed ${seed})`, async () => {
    for (const [way, read] of Object.entries(WAYS)) {
      const saved = new Set<unknown>();
      {
        await using consumer = await runtime.consumer('orders', { group: way, ack: 'manual' });
        let isDown = false;
        const reading = read(consumer, async ({ event, ack }) => {
          await nextTurn();
          isDown ||= event.data === troubleAt(way, seed);
          if (isDown) throw new Error('the database is down');
          saved.add(event.data);
          void ack();
        });
        await assert.rejects(reading, /the database is down/);
      }
      const unsaved = ALL.filter((one) => !saved.has(one));
      assert.equal(await restOf(way), unsaved, way);
    }
  });

  t(`if the process is killed, each event that was not saved comes again (seed ${seed})`, async () => {
    await runtime.close();
    const child = spawn(process.execPath, [...process.execArgv, PROGRAM, JSON.stringify(configOf()), `${seed}`], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const [output, [, signal]] = await Promise.all([text(child.stdout), once(child, 'exit')]);
    runtime = await start({ config: configOf(), log });
    assert.is(signal, 'SIGKILL');
    const saved = new Set(output.split('\n'));
    for (const way of Object.keys(WAYS)) {
      const rest = await restOf(way);
      const lost = ALL.filter((one) => !saved.has(`${way} ${one}`) && !rest.includes(one));
      assert.equal([lost, rest.includes(troubleAt(way, seed))], [[], true], way);
    }
  });
}

t("in each role, a consumer without ack: 'manual' is refused, and the error names consume", async () => {
  await runtime.close();
  const [port] = await findFreePorts(1);
  runtime = await start({ config: configOf({ clientPort: 0, ui: { port } }), log });
  const url = `http://127.0.0.1:${port}`;
  const [remote, web] = [await connectRuntime(url, { log }), defineApp({ remote: { url }, log, signals: false })];
  const apps: Pick<Runtime, 'consumer'>[] = [runtime, remote, web];
  const plugin = definePlugin({ name: 'reader', apply: ({ app }) => void apps.push(app) });
  const topology = await testTopology({ topics: { orders: {} }, plugins: [plugin] });
  try {
    assert.is(apps.length, 4);
    for (const app of apps)
      for (const ack of [undefined, 'auto', 'manually'])
        await assert.rejects(app.consumer('orders', unchecked({ group: 'g', ack })), /ack: 'manual'.*consume\(\)/);
  } finally {
    await Promise.all([remote.close(), web.stop(), topology.close()]);
  }
});

t.run();
