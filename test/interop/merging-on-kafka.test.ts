// timeout: 900s
/** A definition that merges counts each event once on Apache Kafka, through deploys, moves and repairs (E675, E676). */

import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { startTestEnsemble } from 'threadkeeper/testing';
import { ShopProcess } from '../release/definitions/shop-process.ts';
import { startApacheKafka } from '../support/apache-kafka.ts';
import { eventually } from '../support/eventually.ts';
import { builtRelease, commandFile, RELEASES, THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('interop/merging on kafka', { timeoutMs: 400_000 });
const ROOTS = { new: THIS_CHECKOUT, old: await builtRelease(RELEASES['0.1.3']) };
const PROGRAM = join(import.meta.dirname, 'merging-program.js');
const PATIENCE = { withinMs: 120_000, everyMs: 200 };

// Kafka's default. A short run then stops before it has joined its group.
const broker = await startApacheKafka({ config: { 'group.initial.rebalance.delay.ms': 3000 } });
const ensemble = await startTestEnsemble({ replicas: 1 });
const folder = makeTemporaryDirectory('merging-on-kafka');
const started: ShopProcess[] = [];
let prefix = '';
let tests = 0;
/** What the definition must have counted once it has caught up. */
let total = 0;

t.before.each(() => {
  [prefix, total] = [`test-${++tests}.`, 0];
});
t.after.each(async () => void (await Promise.all(started.splice(0).map((app) => app.kill()))));
t.after(async () => {
  await Promise.all([ensemble.close(), broker.stop()]);
  folder.remove();
});

interface Start {
  readonly age?: keyof typeof ROOTS;
  /** Absent: it has a data directory. */
  readonly chroot?: string;
  readonly isSeparate?: boolean;
  readonly isOnLog?: boolean;
}

async function start(name: string, { age = 'new', chroot, isSeparate, isOnLog }: Start = {}): Promise<ShopProcess> {
  const kafka = { use: 'kafka', options: { brokers: broker.address, prefix, partitions: 3, sessionTimeoutMs: 6000 } };
  const connect = `${ensemble.connectString}/${prefix}${chroot}`;
  const config = {
    ensemble: chroot === undefined ? { dataDir: 'data' } : { connect, name, storeDir: 'stores' },
    propagator: isOnLog ? 'log' : kafka,
  };
  const options = { cwd: join(folder.path, prefix + name), config };
  const app = new ShopProcess(ROOTS[age], options, { program: PROGRAM, env: isSeparate ? { SEPARATE: '1' } : {} });
  started.push(app);
  await app.call('start');
  return app;
}

async function send(app: ShopProcess, count: number, topics = ['calls', 'texts']): Promise<void> {
  const events = Array.from({ length: count }, (_, n) => ({ type: 'use', partitionkey: `user-${n}` }));
  for (const topic of topics) await app.call('publish', topic, events);
  total += count * topics.length;
}

/** After `catchUp`, so that a total cannot just be on its way to a wrong one. */
async function checkExact(app: ShopProcess): Promise<void> {
  await send(app, 5);
  await app.call('catchUp', 'usage');
  assert.is(await app.call('stateOf', 'usage', 'all'), total, started.map(({ output }) => output).join('\n'));
}

async function whileSending(app: ShopProcess, happen: () => Promise<ShopProcess>): Promise<ShopProcess> {
  let isOver = false;
  const keepSending = async (): Promise<void> => {
    for (; !isOver; await pause(200)) await send(app, 3);
  };
  const [result] = await Promise.all([happen().finally(() => (isOver = true)), keepSending()]);
  return result;
}

function command(app: ShopProcess, line: string) {
  return typeCommand([...line.split(' '), '--pid', String(app.pid)]);
}

/** By input, as Kafka's own tool prints it. */
async function lagsInTool(): Promise<Record<string, number>> {
  const tool = 'org.apache.kafka.tools.consumer.group.ConsumerGroupCommand';
  const lags: Record<string, number> = {};
  for (const line of (await broker.tool(tool, ['--describe', '--group', `${prefix}usage`])).split('\n')) {
    const [group, topic = '', , , , lag] = line.split(/\s+/);
    const input = topic.slice(prefix.length);
    if (group === `${prefix}usage`) lags[input] = (lags[input] ?? 0) + Number(lag);
  }
  return lags;
}

t('through an upgrade from 0.1.3, a seek back, a reprocess and a new ensemble', async () => {
  const chroot = 'first';
  const [oldA, oldB] = await Promise.all([start('a', { age: 'old', chroot }), start('b', { age: 'old', chroot })]);
  await checkExact(oldA);
  await send(oldB, 5);
  await Promise.all([oldA.stop(), oldB.stop()]);
  const [a, first] = await Promise.all([start('a', { chroot }), start('b', { chroot })]);
  await checkExact(a);
  const b = await whileSending(a, () => first.stop().then(() => start('b', { chroot })));
  await checkExact(b);

  await a.call('pause', 'usage');
  await send(a, 7);
  await send(a, 4, ['texts']);
  await eventually(async () => assert.equal(await lagsInTool(), { calls: 7, texts: 11 }) ?? true, PATIENCE);
  await assert.rejects(start('staging', { chroot: 'staging' }), /another ensemble reads it in group .* own prefix/);
  await a.call('resume', 'usage');
  await checkExact(a);

  // Only the process that merges takes it.
  const seeks = [await command(a, 'events seek usage usage.merged --to start --keep-state')];
  seeks.push(await command(b, 'events seek usage usage.merged --to start --keep-state'));
  assert.is(seeks.filter(({ exitCode }) => exitCode === 0).length, 1, JSON.stringify(seeks));
  assert.match(seeks.map(({ stderr }) => stderr).join(), 'another process reads the inputs of pipeline usage');
  const repeated = total;
  total += repeated;
  await checkExact(a);

  await b.call('reprocess', 'usage');
  total -= repeated;
  await checkExact(b);

  await Promise.all([a.stop(), b.stop()]);
  for (const next of ['second', 'third']) {
    const app = await start(next, { chroot: next });
    await checkExact(app);
    await app.stop();
  }
  assert.equal(await lagsInTool(), { calls: 0, texts: 0 });
  assert.not.match(started.map(({ output }) => output).join(), 'cannot copy its position');
});

t(
  'the state of 0.1.3, which has left no offsets in Kafka, is blocked on a new ensemble until a reprocess',
  async () => {
    const old = await start('old', { age: 'old' });
    await checkExact(old);
    await old.stop();
    const app = await start('new');
    await assert.rejects(app.call('catchUp', 'usage'), /is blocked: it has state, but neither the ensemble nor Kafka/);
    assert.is(await app.call('stateOf', 'usage', 'all'), total);
    await app.call('reprocess', 'usage');
    await checkExact(app);
  },
);

t('through a move at whose restart it begins to merge, and a restored backup', async () => {
  const old = await start('app', { age: 'old', isSeparate: true, isOnLog: true });
  await send(old, 20, ['calls']);
  await old.call('catchUp', 'usage');
  await old.call('pause', 'usage');
  await send(old, 6, ['calls']);
  const move = ['events', 'move', '--all', '--to', `kafka://${broker.address}?prefix=${prefix}`];
  const moved = await runThreadkeeper([...move, '--pid', String(old.pid)], { main: commandFile(ROOTS.old) });
  assert.is(moved.exitCode, 0, moved.stderr);
  await old.stop();
  const app = await start('app');
  await app.call('resume', 'usage');
  await app.call('catchUp', 'usage');
  assert.is(await app.call('stateOf', 'usage', 'all'), 6);
  // The old release may have erased keys, so the added table waits for the command.
  await app.call('backfill', 'usage');
  await checkExact(app);

  const [backup, data] = [join(folder.path, 'backup'), join(folder.path, `${prefix}app`, 'data')];
  const { exitCode, stderr } = await command(app, `backup ${backup}`);
  assert.is(exitCode, 0, stderr);
  await checkExact(app);
  await app.stop();
  rmSync(data, { recursive: true });
  cpSync(backup, data, { recursive: true });
  const restored = await start('app');
  await checkExact(restored);
  assert.match(restored.output, 'of its records go back to the backup');
});

t.run();
