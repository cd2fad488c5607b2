// timeout: 1500s
/** Three workers run definitions on Apache Kafka, through an upgrade from release 0.1.2, a kill, a freeze and a growth (E126). */

import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { startTestEnsemble } from 'threadkeeper/testing';
import { messageOf } from '../../core/kit/errors.ts';
import { TABLES, valuesAfter } from '../release/definitions/shop.ts';
import { Sales, ShopProcess } from '../release/definitions/shop-process.ts';
import { startApacheKafka } from '../support/apache-kafka.ts';
import { eventually } from '../support/eventually.ts';
import { builtRelease, commandFile, RELEASES, THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('interop/definitions on kafka', { timeoutMs: 1_400_000 });
const ROOTS = { new: THIS_CHECKOUT, old: await builtRelease(RELEASES['0.1.2']) };
const PATIENCE = { withinMs: 360_000, everyMs: 500 };
const EVERY_MS = 400;
const WORKERS = ['a', 'b', 'c'];
/** Of a definition that merges, of one that does not, and of one whose processes forward their values. All only grow. */
const WATCHED = [
  ['regions', 'north'],
  ['totals', 'customer-1'],
  ['newest', 'north'],
] as const;

const broker = await startApacheKafka({ config: { 'log.initial.task.delay.ms': 3_600_000 } });
const ensemble = await startTestEnsemble({ replicas: 1 });
const folder = makeTemporaryDirectory('definitions-on-kafka');
const sales = new Sales();
const started: ShopProcess[] = [];
/** Those that have to answer. */
const live = new Map<string, ShopProcess>();
const answered = new Set<string>();
const wrongAnswers: string[] = [];

t.after(async () => {
  await Promise.all(started.map((shop) => shop.kill()));
  await Promise.all([ensemble.close(), broker.stop()]);
  folder.remove();
});

/** Processes of the same name have the same disk. */
async function start(name: string, age: keyof typeof ROOTS, { pipelines = true } = {}): Promise<ShopProcess> {
  const propagator = { use: 'kafka', options: { brokers: broker.address, partitions: 3, sessionTimeoutMs: 6000 } };
  const config = { ensemble: { connect: `${ensemble.connectString}/app`, name, storeDir: 'stores' }, propagator };
  const shop = new ShopProcess(ROOTS[age], { cwd: join(folder.path, name), config, pipelines });
  started.push(shop);
  await shop.call('start');
  live.set(name, shop);
  return shop;
}

function leaving(name: string): ShopProcess {
  const shop = live.get(name) as ShopProcess;
  live.delete(name);
  return shop;
}

/** No answer may be below what an earlier call of any process has seen, or above what was sent. */
async function ask(name: string, shop: ShopProcess, least: number[]): Promise<void> {
  for (const [at, [table, key]] of WATCHED.entries()) {
    const before = least[at] ?? 0;
    const answer = await shop.call('stateOf', table, key).catch(messageOf);
    const most = Number(valuesAfter(sales.sent)[table]?.[key]);
    if (typeof answer === 'number' && answer >= before && answer <= most) least[at] = Math.max(least[at] ?? 0, answer);
    else if (live.get(name) === shop) wrongAnswers.push(`${name}: ${table} has ${answer}, after ${before}`);
  }
  answered.add(name);
}

/** Sends sales and asks each process for as long as this lasts. Then all have to read the exact values. */
async function through(web: ShopProcess, happen: () => Promise<unknown>): Promise<void> {
  let isOver = false;
  const repeat = async (act: () => Promise<void>): Promise<void> => {
    for (; !isOver; await pause(EVERY_MS)) await act();
  };
  const least = WATCHED.map(([table, key]) => Number(valuesAfter(sales.sent)[table]?.[key]));
  // Each by itself, because a call to a frozen process waits.
  const asking = [...WORKERS, 'web'].map((name) =>
    repeat(async () => {
      const shop = live.get(name);
      if (shop !== undefined) await ask(name, shop, least);
    }),
  );
  await Promise.all([happen().finally(() => (isOver = true)), repeat(() => sales.send(web, 7)), ...asking]);
  await sales.check(web, ...live.values());
  assert.equal(wrongAnswers, []);
}

/** Waits until this process reads newer values of each definition, and all live ones have answered. */
async function untilWorking(shop: ShopProcess): Promise<void> {
  const values = valuesAfter(sales.sent + 40);
  answered.clear();
  const isWorking = async (): Promise<boolean> => {
    for (const [table, key] of WATCHED)
      assert.ok(Number(await shop.call('stateOf', table, key)) > Number(values[table]?.[key]), shop.output);
    const { notices = [] } = await shop.status();
    assert.not.match(JSON.stringify(notices), /converting/);
    return [...live.keys()].every((name) => answered.has(name));
  };
  await eventually(isWorking, PATIENCE);
}

/** The worker that runs the definition which merges, and another one. Each also has partitions of the other definitions. */
async function findMerging(): Promise<{ readonly name: string; readonly other: ShopProcess }> {
  const handledBy = async (name: string) =>
    (await live.get(name)?.status())?.pipelines.pipelines.find((one) => one.name === 'regions')?.handled;
  const before = await Promise.all(WORKERS.map(handledBy));
  const name = await eventually(async () => {
    const now = await Promise.all(WORKERS.map(handledBy));
    return WORKERS.find((_, at) => now[at] !== before[at]) ?? '';
  }, PATIENCE);
  return { name, other: live.get(name === 'a' ? 'b' : 'a') as ShopProcess };
}

t('an upgrade at the restart of a move continues, also if the broker deletes no topic', async () => {
  const strict = await startApacheKafka({ config: { 'delete.topic.enable': 'false' } });
  const [cwd, ownSales] = [join(folder.path, 'moving'), new Sales()];
  const propagator = { use: 'kafka', options: { brokers: strict.address } };
  const old = new ShopProcess(ROOTS.old, { cwd });
  const upgraded = new ShopProcess(ROOTS.new, { cwd, config: { propagator } });
  try {
    await old.call('start');
    await ownSales.check(old);
    await old.call('setState', 'totals', 'by hand', { state: 1 });
    const move = ['events', 'move', '--all', '--to', `kafka://${strict.address}`, '--pid', String(old.pid)];
    const { exitCode, stderr } = await runThreadkeeper(move, { main: commandFile(ROOTS.old) });
    assert.is(exitCode, 0, stderr);
    await old.stop();
    await upgraded.call('start');
    await ownSales.check(upgraded);
    assert.is(await upgraded.call('stateOf', 'totals', 'by hand'), 1);
    assert.match(upgraded.output, 'cannot delete topic regions.merged');
  } finally {
    await Promise.all([old.kill(), upgraded.kill()]);
    await strict.stop();
  }
});

t('results are exact, and every process answers stateOf all the while', async () => {
  const [first] = await Promise.all(WORKERS.map((name) => start(name, 'old')));
  const oldWeb = await start('web', 'old', { pipelines: false });
  await sales.check(oldWeb, ...live.values());
  await first?.call('setState', 'totals', 'by hand', { state: 1 });
  await first?.call('setState', 'last', 'by hand', { state: 2 });
  // The old workers leave a backlog, and maybe an open transaction.
  await oldWeb.call('pause', 'totals.handler');
  await sales.send(oldWeb);
  for (const name of [...WORKERS, 'web']) await leaving(name).kill();
  await Promise.all(WORKERS.map((name) => start(name, 'new')));
  const web = await start('web', 'new', { pipelines: false });
  await sales.check(web, ...live.values());
  const byHand = ['totals', 'last'].map((table) => web.call('stateOf', table, 'by hand'));
  assert.equal(await Promise.all(byHand), [1, 2]);

  await through(web, async () => {
    const { name, other } = await findMerging();
    await leaving(name).kill();
    await untilWorking(other);
    await untilWorking(await start(name, 'new'));
  });

  await through(web, async () => {
    const { name, other } = await findMerging();
    const frozen = leaving(name);
    frozen.signal('SIGSTOP');
    await untilWorking(other);
    frozen.signal('SIGCONT');
    await untilWorking(frozen);
    live.set(name, frozen);
  });

  const grow = ['events', 'grow', 'sales', '--partitions', '6', '--pid', String(live.get('c')?.pid)];
  await through(web, async () => {
    // On a busy machine, it refuses with "try again".
    await eventually(async () => {
      const { exitCode, stderr } = await typeCommand(grow);
      return assert.is(exitCode, 0, stderr) ?? true;
    }, PATIENCE);
    await untilWorking(live.get('a') as ShopProcess);
  });

  const topics = await broker.tool('org.apache.kafka.tools.TopicCommand', ['--list']);
  assert.equal(topics.match(/^\S+\.(handler|merged)\S*$/gm), null);
  for (const table of TABLES) assert.match(topics, `${table}.state`);
});

t.run();
