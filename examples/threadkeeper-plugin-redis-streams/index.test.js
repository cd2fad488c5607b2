/** Tests the propagator against a `redis-server` of its own, which it kills and starts again. */

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { EventEmitter, once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { defineApp } from 'threadkeeper';
import { defineHandler } from 'threadkeeper/plugin';
import { propagatorChecks } from 'threadkeeper/testing';

const folder = mkdtempSync(join(tmpdir(), 'redis-streams-'));
const probe = createServer().listen(0, '127.0.0.1');
await once(probe, 'listening');
const { port } = probe.address();
await once(probe.close(), 'close');

let server;
const broker = {
  start: () =>
    new Promise((resolve, reject) => {
      const flags = `--bind 127.0.0.1 --port ${port} --appendonly yes --appendfsync always`;
      let output = '';
      server = spawn('redis-server', flags.split(' '), { cwd: folder });
      server.on('error', reject).on('exit', () => reject(new Error(output)));
      server.stdout.on('data', (text) => {
        output += text;
        if (output.includes('Ready to accept connections')) resolve();
      });
    }),
  stop: () => server.kill('SIGKILL') && once(server, 'exit'),
};
await broker.start();
after(async () => {
  await broker.stop();
  rmSync(folder, { recursive: true });
});

const propagator = { use: 'threadkeeper-plugin-redis-streams', options: { url: `redis://127.0.0.1:${port}` } };

for (const { name, run } of propagatorChecks({ ...propagator, broker })) test(name, run);

test('all emitted events arrive, though the app restarts while Redis is down', { timeout: 120_000 }, async (t) => {
  const [receipts, facts] = [new Set(), new EventEmitter()];
  const sell = ({ data }, { state = 0 }) => ({
    state: state + 1,
    events: [{ topic: 'receipts', event: { type: 'receipt', data } }],
  });
  const file = ({ data }) => void facts.emit(`${receipts.add(data).size} receipts`);
  const app = defineApp({
    handlers: [
      defineHandler({ name: 'sales', state: true, create: () => ({ handle: sell }) }),
      defineHandler({ name: 'receipts', create: () => ({ handle: file }) }),
    ],
    config: {
      ensemble: { dataDir: join(folder, 'data') },
      topics: { receipts: { propagator } },
      pipelines: [{ name: 'sales', handler: { stopTimeoutMs: 100 } }],
    },
    log: (_, text) => text.includes('publishing to topic receipts fails') && facts.emit('refused'),
  });
  t.after(() => app.stop());
  const sales = Array.from({ length: 300 }, (_, data) => ({ type: 'sale', partitionkey: `till ${data % 10}`, data }));

  await broker.stop();
  await Promise.all([once(facts, 'refused'), app.publish('sales', sales)]);
  await app.stop();
  assert.equal(receipts.size, 0);
  await broker.start();
  await Promise.all([once(facts, '300 receipts'), app.start()]);
});

test('a trimmed entry and a foreign one become dead letters, and later events arrive', {
  timeout: 120_000,
}, async (t) => {
  const [redis, key] = [new Redis(propagator.options.url), 'threadkeeper:orders'];
  t.after(() => redis.disconnect());
  // An earlier process has read an entry without acknowledging it.
  await redis.xadd(key, '0-*', 'event', '{}');
  await redis.xgroup('CREATE', key, 'orders', '0');
  await redis.xreadgroup('GROUP', 'orders', 'only', 'STREAMS', key, '>');
  await redis.xtrim(key, 'MAXLEN', 0);
  await redis.xadd(key, '*', 'colour', 'red');
  const event = { specversion: '1.0', id: '1', source: '/other', type: 'theirs' };
  await redis.xadd(key, '*', 'sender', 'other', 'event', JSON.stringify(event));

  const [handled, letters] = [[], []];
  const app = defineApp({
    handlers: [defineHandler({ name: 'orders', create: () => ({ handle: ({ type }) => void handled.push(type) }) })],
    plugins: [{ name: 'letters', apply: ({ hooks }) => hooks.deadLettered.tap((letter) => letters.push(letter)) }],
    config: { ensemble: { inMemory: true }, topics: { orders: { propagator } } },
    log: () => {},
  });
  t.after(() => app.stop());
  await app.publish('orders', { type: 'ours' });
  const isDone = async () => handled.length + letters.length >= 4 && (await redis.xpending(key, 'orders'))[0] === 0;
  while (!(await isDone())) await sleep(10, null, { signal: t.signal });
  assert.deepEqual(handled, ['theirs', 'ours']);
  assert.match(JSON.stringify(letters), /entry 0-1 .* deleted before it was handled/);
  assert.match(JSON.stringify(letters), /"colour":"red"/);
});
