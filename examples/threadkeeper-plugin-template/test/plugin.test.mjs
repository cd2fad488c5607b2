/** The plugin in pipelines, on a clock that only the tests move. Run it: npm test */

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { afterEach, test } from 'node:test';
import { testTopology, VirtualClock } from 'threadkeeper/testing';
import plugin from '../index.js';

const PLUGIN = [new URL('../index.js', import.meta.url).href, { station: 'garden' }];
const RETRY = { attempts: 3, delayMs: 100, maxDelayMs: 1000, jitter: 0 };
const HANDLER = { use: 'alarm', options: { above: 30 }, retry: RETRY, timeoutMs: 30_000 };
const ALARMS = { name: 'alarms', topic: 'alarms' };
/** Propagator `log`: what a handler asks for, its events and its offset are one transaction. */
const LOG = { use: 'log' };

const COLD = { type: 'reading', partitionkey: 'north', data: { celsius: 20 } };
const HOT = { type: 'reading', partitionkey: 'north', data: { celsius: 40 } };

let topology;
afterEach(() => topology?.close());

async function start(...pipelines) {
  topology = await testTopology({ plugins: [PLUGIN], pipelines });
}

test('an alarm is raised as soon as it is too hot', async () => {
  await start({ name: 'readings', topic: 'readings', handler: HANDLER }, ALARMS);
  await topology.play('readings', 'c-h-(ch)|', { c: COLD, h: HOT });
  await topology.expect('alarms', '--h-h|', { h: { type: 'alarm', data: { celsius: 40, above: 30 } } });
  assert.deepEqual(topology.znodes.json('/stations/garden/north'), { celsius: 40, isHot: true });
});

test('a failed reading is retried after 100 ms, and later ones of its key wait', async () => {
  await start(
    { name: 'readings', topic: 'readings', handler: { ...HANDLER, retry: { delayMs: 100, jitter: 0 } } },
    ALARMS,
  );
  topology.fail('readings', { at: 'handler' });
  await topology.play('readings', 'h-h', { h: HOT });
  await topology.expect('alarms', '----------(hh)|', { h: { type: 'alarm' } });
});

test('an alarm is raised once, also when the answer to its transaction is lost', async () => {
  const logged = { propagator: LOG };
  await start({ name: 'readings', topic: 'readings', handler: HANDLER, ...logged }, { ...ALARMS, ...logged });
  const losing = topology.fail('readings', { at: 'commit', lost: 'reply' });
  await topology.publish('readings', [HOT]);
  await topology.advance(60_000);
  assert.equal(losing.hits, 1);
  assert.equal(topology.events('alarms').length, 1);
});

test('an event without a temperature becomes a dead letter at once', async () => {
  await start({ name: 'readings', topic: 'readings', handler: HANDLER }, ALARMS);
  await topology.publish('readings', [{ type: 'reading', data: 'hot' }]);
  const [letter] = topology.deadLetters('readings');
  assert.equal(letter.attempts, 1);
  assert.match(letter.cause.message, /a reading has to say celsius/);
});

test('thermometers are read on schedule, and a window computes the mean of each minute', async () => {
  const minute = {
    tumbling: { sizeMs: 60_000 },
    idleMs: 1000,
    aggregates: { mean: { by: 'mean', of: 'data.celsius' } },
  };
  const readings = {
    name: 'readings',
    topic: 'readings',
    generator: { use: 'thermometer', options: { sensors: ['north'], everyMs: 10_000 } },
    operators: [{ use: 'smooth' }, { use: 'window', options: minute }],
    to: 'means',
  };
  const noon = new VirtualClock(Date.UTC(2024, 0, 1, 12));
  topology = await testTopology({
    clock: noon,
    plugins: [PLUGIN],
    pipelines: [readings, { name: 'means', topic: 'means' }],
  });
  await topology.advance(300_500);
  assert.deepEqual(
    topology.events('means').map(({ event }) => event.data.mean),
    [30, 30, 30, 30, 30],
  );
});

test('a test of the alarm every night at three', async () => {
  const nightly = { schedule: '0 3 * * *', type: 'reading', data: { celsius: 99 } };
  await start(
    {
      name: 'readings',
      topic: 'readings',
      generator: { use: 'cron', options: nightly },
      handler: HANDLER,
    },
    ALARMS,
  );
  await topology.advance(48 * 3_600_000);
  assert.deepEqual(
    topology.events('alarms').map(({ atMs }) => atMs / 3_600_000),
    [3, 27],
  );
});

test('a reading that waited too long expires and raises no alarm', async () => {
  await start(
    {
      name: 'readings',
      topic: 'readings',
      generator: { use: 'thermometer', options: { sensors: ['north'], everyMs: 10_000, ttlMs: 15_000 } },
      handler: { ...HANDLER, options: { above: 0 } },
    },
    ALARMS,
  );
  // The handler answers nothing for the first one, and is given up after its timeout of 30 s.
  topology.fail('readings', { at: 'handler', with: 'hang' });
  await topology.advance(40_500);
  const [{ handled, expired }] = topology.status().pipelines;
  assert.deepEqual({ handled, expired }, { handled: 2, expired: 2 });
});

test('an unknown option is refused by name', async () => {
  const handler = { use: 'alarm', options: { abov: 30 } };
  await assert.rejects(
    start({ name: 'readings', topic: 'readings', handler }),
    /handler\.options\.abov: expected a known key/,
  );
});

test('package.json and the plugin agree on name, version and engine', () => {
  const { name, version, peerDependencies } = JSON.parse(
    readFileSync(new URL('../package.json', import.meta.url), 'utf8'),
  );
  assert.deepEqual([plugin.name, plugin.version, plugin.engine], [name, version, peerDependencies.threadkeeper]);
});
