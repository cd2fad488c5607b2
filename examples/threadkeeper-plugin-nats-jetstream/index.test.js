/** Tests the generator against a `nats-server` of its own. */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { generatorChecks } from 'threadkeeper/testing';
import { LocalServer } from './local-server.js';

const folder = mkdtempSync(join(tmpdir(), 'nats-jetstream-'));
const broker = new LocalServer(folder);
await broker.start();
const options = await broker.addStream('orders', 10_000);
after(async () => {
  await broker.stop();
  rmSync(folder, { recursive: true });
});

const use = 'threadkeeper-plugin-nats-jetstream';
const send = (ids) => broker.publish('orders', ids);
for (const { name, run } of generatorChecks({ use, options, send, broker })) test(name, run);
