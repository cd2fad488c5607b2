/** Tests the generator against a `nats-server` of its own. */

import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { defineApp } from 'threadkeeper';
import { generatorChecks } from 'threadkeeper/testing';
import { LocalServer } from './local-server.js';

const folder = mkdtempSync(join(tmpdir(), 'nats-jetstream-'));
const broker = new LocalServer(folder);
await broker.start();
const options = { ...(await broker.addStream('orders', 10_000)), batchMax: 20 };
after(async () => {
  await broker.stop();
  rmSync(folder, { recursive: true });
});

const use = 'threadkeeper-plugin-nats-jetstream';
const send = (ids) => broker.publish('orders', ids);
for (const { name, run } of generatorChecks({ use, options, send, broker })) test(name, run);

test('a large integer keeps its digits, and a body that is not UTF-8 its bytes', { timeout: 120_000 }, async (t) => {
  const generator = { use, options: await broker.addStream('bodies', 3_600_000) };
  const latin1 = Buffer.from('"Zürich"', 'latin1');
  await broker.publish('bodies', ['{"id":9007199254740993}', latin1]);
  const bodies = [];
  const handler = ({ data, data_base64 }) => void bodies.push(data_base64 ?? data);
  const pipelines = [{ name: 'bodies', topic: 'bodies', generator, handler }];
  const app = defineApp({ config: { ensemble: { dataDir: join(folder, 'data') }, pipelines } });
  t.after(() => app.stop());
  await app.start();
  while (bodies.length < 2) await sleep(10, null, { signal: t.signal });
  assert.deepEqual(bodies, [{ id: '9007199254740993' }, latin1.toString('base64')]);
});
