/** A step that has only waited through a clean stop or a rebalance has no undo. One that may have begun has (E197). */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Subject } from 'rxjs';
import { defineApp } from 'threadkeeper';
import { defineWorkflow, runsOf } from 'threadkeeper/workflow';
import { loadConfig } from '../../runtime/app/config/load.ts';
import { openBrokerGroups } from '../../runtime/events/topics/groups/broker-member.ts';
import { type Pipelines, startPipelines } from '../../runtime/pipelines/pipelines.ts';
import { MapZnodes } from '../../runtime/testing/map-znodes.ts';
import { seededChance } from '../../runtime/testing/seeded-chance.ts';
import { VirtualClock } from '../../runtime/testing/virtual-clock.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { withChildren } from '../support/map-tree.ts';
import { ModelBroker } from '../support/model-broker.ts';
import { assert, suite } from '../support/suite.ts';
import { typeCommand } from '../support/typed-commands.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('scenario/unbegun steps through restarts', { timeoutMs: 300_000 });
const cleanups: (() => unknown)[] = [];
let charged: Set<string>;
let refunded: string[];

t.before.each(() => {
  charged = new Set();
  refunded = [];
});
t.after.each(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

/** Its charge ends only when it is aborted, so that other runs wait for the slot. */
const order = defineWorkflow({
  name: 'order',
  version: 1,
  concurrency: 1,
  async run(_, { key, step }) {
    const undo = () => void refunded.push(key);
    const charge = ({ signal }: { readonly signal: AbortSignal }) => {
      charged.add(key);
      return new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));
    };
    return await step('charge', charge, { undo, abortOnCancel: true, timeoutMs: 3_600_000 });
  },
});

t('two clean restarts undo no waiting step, but a restore does', async () => {
  const cwd = mkdtempSync(join(tmpdir(), 'unbegun-'));
  cleanups.push(() => rmSync(cwd, { recursive: true }));
  const [clientPort = 0] = await findFreePorts(1);
  const open = (dataDir: string) => {
    const app = defineApp({ handlers: [order], cwd, config: { ensemble: { dataDir, clientPort } }, log() {} });
    cleanups.push(() => app.stop());
    return { app, orders: runsOf(app, order) };
  };
  const cancelAllIn = async (dataDir: string) => {
    const { app, orders } = open(dataDir);
    for (const key of ['a', 'b']) await orders.cancel(key);
    await orders.resume();
    for (const key of ['a', 'b']) await assert.rejects(orders.result(key), /cancelled/);
    await app.stop();
    return refunded.splice(0).sort();
  };

  const first = open('data');
  await first.orders.pause();
  for (const key of ['a', 'b']) await first.orders.start(null, { key });
  await eventually(async () => {
    const { pipelines } = (await first.app.status()).pipelines;
    return pipelines.some(({ tasks }) => tasks?.waiting === 2);
  });
  await first.app.stop();
  const second = open('data');
  await second.orders.get('a');
  const { exitCode, stderr } = await typeCommand(['backup', 'nightly', '--client-port', `${clientPort}`], { cwd });
  assert.is(exitCode, 0, stderr);
  await second.app.stop();

  assert.equal(await cancelAllIn('data'), []);
  assert.equal(await cancelAllIn('nightly'), ['a', 'b']);
  assert.is(charged.size, 0);
});

/** Processes that share a broker, on a virtual clock. */
function cluster() {
  const [clock, znodes] = [new VirtualClock(), new MapZnodes()];
  const broker = new ModelBroker(clock, seededChance(1));
  const notices = new Subject<unknown>();
  const alive = new Map<string, Pipelines>();
  const pipelines = [{ name: 'order', topic: 'order', propagator: { use: broker.plugin }, handler: order }];
  const keys = [...'abcdefghijkl'];
  const start = async (ownId: string): Promise<void> => {
    const { config, directory } = await loadConfig({ inline: { pipelines }, env: {}, cwd: process.cwd() });
    const processes = { ownId, readIds: async () => [...alive.keys()] };
    const log = { info() {}, warn() {} };
    const started = await startPipelines({
      config,
      directory,
      znodes,
      brokerGroups: async (seams, signal) => openBrokerGroups(withChildren(znodes), seams, signal, processes),
      sharing: { process: ownId, machine: 'one', neighbours: { ownId, onGone: () => () => {} } },
      watch: () => unchecked(notices),
      seams: { clock, random: seededChance(ownId.length), log, startTimer: (ms, ring) => clock.startTimer(ms, ring) },
    });
    alive.set(ownId, started);
    cleanups.push(() => started.close());
    await clock.advance(30_000);
  };
  const kill = async (id: string): Promise<void> => {
    await alive.get(id)?.close();
    alive.delete(id);
  };
  const sendToAll = async (type: string, data: unknown = null): Promise<void> => {
    const eventOf = (key: string) =>
      ({ specversion: '1.0', source: '/shop', id: type + key, type, partitionkey: key, data }) as const;
    broker.topic('order').append(keys.map(eventOf));
    await clock.advance(120_000);
  };
  znodes.interfere((ops) => {
    if (ops.some(({ path }) => path.endsWith('/redriven')))
      clock.startTimer(10, () => notices.next({ type: 'present' }));
    return 'none';
  });
  broker.topic('order').grow(4);
  return { keys, start, kill, sendToAll };
}

for (const killed of [null, 'first', 'second'])
  t(
    `after a rebalance${killed ? `, and a kill of the ${killed} process` : ''}, each begun step is undone`,
    async () => {
      const { keys, start, kill, sendToAll } = cluster();
      await start('first');
      await sendToAll('start');
      await start('second');
      assert.is(charged.size, 2);
      if (killed !== null) await kill(killed);
      await sendToAll('threadkeeper.run.cancel', { to: { pipeline: 'order' } });
      // The first process has left no note for the partitions that it has kept.
      if (killed === 'first')
        assert.ok(
          [...charged].every((key) => refunded.includes(key)),
          refunded.join(),
        );
      else assert.equal(refunded.sort(), [...charged].sort());
      assert.ok(refunded.length < keys.length);
    },
  );

t.run();
