/** A window behind the MQTT generator of examples/devices, while a real `mosquitto` is down. */

import { cpSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { firstValueFrom } from 'rxjs';
import { propertiesOf } from '../../core/kit/properties.ts';
import { start } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { makeShop } from '../support/installed-shop.ts';
import { ADD_COMMANDS } from '../support/packages.ts';
import { THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('interop/mqtt outage', { timeoutMs: 240_000 });
const { project, run, remove } = makeShop('mqtt');
const ends: (() => unknown)[] = [remove];
t.after(async () => {
  for (const end of ends.reverse()) await end();
});

const IDLE_MS = 3000;
const timeOf = (number: number) => new Date(Date.UTC(2020, 0, 1) + number).toISOString();
const readings = (from: number, length: number) =>
  Array.from({ length }, (_, at) => ({ topic: 'boiler', body: JSON.stringify({ at: timeOf(from + at) }) }));

function counting(name: string, idleMs: number) {
  const window = { use: 'window', options: { tumbling: { sizeMs: 1000 }, idleMs } };
  return { name, topic: name, operators: [{ use: 'map', options: { time: 'data.at' } }, window], to: `${name}-counts` };
}

/** Both have the same data, on different ports. */
async function installBrokers() {
  cpSync(join(THIS_CHECKOUT, 'examples/devices/threadkeeper-plugin-mqtt'), project, { recursive: true });
  await run(...ADD_COMMANDS.npm, '--legacy-peer-deps');
  symlinkSync(THIS_CHECKOUT, join(project, 'node_modules/threadkeeper'));
  const { LocalBroker } = await import(pathToFileURL(join(project, 'local-broker.js')).href);
  const brokers = (await findFreePorts(2)).map((port) => new LocalBroker(join(project, 'broker'), port));
  ends.push(...brokers.map((broker) => () => broker.stop()));
  return brokers;
}

t('an outage that is longer than idleMs drops no reading from a window', async () => {
  const [broker, unreachable] = await installBrokers();
  await broker.start();
  const options = { url: broker.url, clientId: 'windows', filter: 'boiler', id: 'data.at' };
  const ingest = { name: 'ingest', topic: 'readings', generator: { use: join(project, 'index.js'), options } };
  const config = {
    ensemble: { replicas: 1, clientPort: 0, inMemory: true },
    propagator: 'log',
    topics: { readings: { dedupeMs: 600_000 } },
    pipelines: [ingest, counting('readings', IDLE_MS), counting('control', IDLE_MS + 2000)],
  };
  const lines: string[] = [];
  const runtime = await start({ config, log: (_, text) => lines.push(text) });
  ends.push(() => runtime.close());
  const [counted, control] = ['readings', 'control'].map((name) => firstValueFrom(runtime.events(`${name}-counts`)));
  await eventually(() => lines.some((line) => line.includes('has begun a new session')));

  // On a slow machine, the window could otherwise close before the outage begins.
  await runtime.pause('readings');
  await broker.publish(readings(0, 10));
  await eventually(() => runtime.pipelines.statusOf('ingest').generated >= 10);
  await broker.stop();
  await eventually(() => runtime.pipelines.statusOf('ingest').generator === 'failing');
  await runtime.resume('readings');
  await runtime.catchUp('readings');

  // A window without a source measures the outage. Meanwhile, the broker gets more readings for the session.
  await runtime.publish('control', { type: 'reading', data: { at: timeOf(0) } });
  await unreachable.start();
  await unreachable.publish(readings(10, 20));
  await unreachable.stop();
  await control;
  await broker.start();

  assert.is(propertiesOf((await counted)?.data).count, 30);
  assert.equal(runtime.pipelines.statusOf('readings').discarded, {});
});

t.run();
