/** Tests the generator against a `mosquitto` of its own. */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { defineApp } from 'threadkeeper';
import { generatorChecks } from 'threadkeeper/testing';
import { LocalBroker } from './local-broker.js';

const folder = mkdtempSync(join(tmpdir(), 'mqtt-'));
const probe = createServer().listen(0, '127.0.0.1');
await once(probe, 'listening');
const broker = new LocalBroker(folder, probe.address().port);
await once(probe.close(), 'close');
await broker.start();
after(async () => {
  await broker.stop();
  rmSync(folder, { recursive: true });
});

const use = 'threadkeeper-plugin-mqtt';
const options = { url: broker.url, clientId: 'checks', filter: 'orders' };
const send = (ids) => broker.publish(ids.map((body) => ({ topic: 'orders', body })));
for (const { name, run } of generatorChecks({ use, options, send, broker })) test(name, run);

test('bodies arrive unchanged, a retained one comes once, and QoS 0 gets a warning', {
  timeout: 120_000,
}, async (t) => {
  const [bodies, lines] = [[], []];
  const generator = { use, options: { url: broker.url, clientId: 'bodies', filter: 'bodies', batchMax: 1 } };
  const handler = ({ data, data_base64 }) => void bodies.push(data_base64 ?? data);
  const pipelines = [{ name: 'bodies', topic: 'bodies', generator, handler }];
  const config = { ensemble: { dataDir: join(folder, 'data') }, pipelines };
  const app = defineApp({ config, log: (_, text) => lines.push(text) });
  t.after(() => app.stop());
  const deliver = async (message) => {
    const { length } = bodies;
    await broker.publish([{ topic: 'bodies', ...message }]);
    await app.start();
    while (bodies.length === length) await sleep(10, null, { signal: t.signal });
  };
  const latin1 = Buffer.from('"Zürich"', 'latin1');

  await deliver({ body: '{"id":9007199254740993}', retain: true });
  await app.stop();
  await deliver({ body: latin1 });
  await deliver({ body: '7', qos: 0 });
  assert.deepEqual(bodies, [{ id: '9007199254740993' }, latin1.toString('base64'), 7]);
  assert.match(lines.join('\n'), /bodies is published with QoS 0/);
});
