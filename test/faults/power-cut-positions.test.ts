/** The power fails after a commit's batch, and before its offsets are saved. Whatever you do next, no event counts twice (E391). */

import { mkdirSync, mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Kafka, logLevel } from 'kafkajs';
import { parseOffset } from '../../core/events/groups/group-state.ts';
import { groupRootPath, offsetPath } from '../../core/events/topics/names.ts';
import type { Configuration } from '../../runtime/app/config/configuration.ts';
import { loadConfig } from '../../runtime/app/config/load.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { historyOf } from '../../runtime/ensemble/storage/replica-place.ts';
import { verifyReplica } from '../../runtime/ensemble/storage/verify-replica.ts';
import { nodeFileSystem } from '../../runtime/kit/files/file-system.ts';
import { depositConfig, KEYS, requestAll } from '../kills/deposits.ts';
import { placeArchive } from '../support/archive-places.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { type PowerCut, powerCutsOf, restoreDisk } from '../support/sync-record.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';
import { typeCommand } from '../support/typed-commands.ts';
import { unpackFixture } from '../support/unpack-fixture.ts';

const t = suite('faults/power cut before a save');
const directory = makeTemporaryDirectory('power-cut-positions');
const open: Pick<Runtime, 'close'>[] = [];
let cuts: readonly PowerCut[] = [];
let dataDir = '';
/** The deposits of each key before the cut. */
let rounds = 0;

t.before(async () => {
  const [root, record] = [join(directory.path, 'disk'), join(directory.path, 'record')];
  mkdirSync(root);
  const { stdout, stderr } = await runThreadkeeper([join(root, 'data')], {
    main: fileURLToPath(new URL('../kills/deposits-program.js', import.meta.url)),
    nodeArgs: ['--import', new URL('../support/recorded-syncs.js', import.meta.url).href],
    env: { SYNC_RECORD: record },
  });
  assert.match(stdout, /^done$/m, stderr);
  const all = powerCutsOf(record, root);
  cuts = all.filter((cut, at) => cut.acknowledged.length > (all[at - 1]?.acknowledged.length ?? 0));
});
t.before.each(() => {
  const isUnsaved = (cut: PowerCut): boolean => {
    const root = mkdtempSync(join(directory.path, 'after'));
    restoreDisk(cut, root);
    [dataDir, rounds] = [join(root, 'data'), cut.acknowledged.length];
    return offsetsOnDisk() < rounds * KEYS.length;
  };
  assert.ok(cuts.findLast(isUnsaved), 'no cut lies between a batch and its save');
});
t.after.each(async () => {
  for (const runtime of open.splice(0).reverse()) await runtime.close();
});
t.after(() => directory.remove());

function offsetsOnDisk(): number {
  const tree = verifyReplica(nodeFileSystem, historyOf({ replicaPath: dataDir, logPath: dataDir })).state?.tree;
  const paths = [0, 1].map((partition) => offsetPath('account', 'deposits', partition));
  return paths.reduce((sum, path) => sum + parseOffset(path, tree?.data(tree.find(path)) ?? Buffer.of()).offset, 0);
}

async function run(config: Configuration = depositConfig(dataDir), pipelines = true): Promise<Runtime> {
  const runtime = await start({ config, pipelines, log: () => undefined });
  open.push(runtime);
  return runtime;
}

/** In a process without pipelines, so that none of them saves its offsets first. */
async function command(...words: readonly string[]): Promise<void> {
  const runtime = await run(undefined, false);
  const { exitCode, stderr } = await typeCommand([...words, '--client-port', String(runtime.clientPorts[0])]);
  assert.is(exitCode, 0, stderr);
  await runtime.stop();
}

async function expectBalance(runtime: Runtime, balance: number): Promise<void> {
  assert.equal(await requestAll(runtime, 'read'), Array(KEYS.length).fill(balance));
}

t('a start and a reload repeat nothing', async () => {
  const runtime = await run();
  const inline = depositConfig(dataDir, { concurrency: 1 });
  await runtime.pipelines.reload({ wanted: (await loadConfig({ inline, env: {}, cwd: process.cwd() })).config });
  await expectBalance(runtime, rounds);
});

t('a seek to the start repeats its own partition once, and no other', async () => {
  const runtime = await run(undefined, false);
  await (await runtime.eventLog()).seek('deposits', 'account', 'start', 1);
  await runtime.stop();
  assert.equal(await requestAll(await run(), 'read'), [rounds, rounds, rounds, 2 * rounds]);
});

t('a deleted group repeats every event once', async () => {
  const runtime = await run(undefined, false);
  await (await runtime.eventLog()).znodes.removeTree(groupRootPath('account'));
  await runtime.stop();
  await expectBalance(await run(), 2 * rounds);
});

t('a rename repeats nothing', async () => {
  await expectBalance(await run(depositConfig(dataDir, { name: 'wallet', formerly: 'account' })), rounds);
});

t('an erase leaves the other keys exact', async () => {
  const runtime = await run();
  await runtime.erase('a');
  await runtime.close();
  assert.equal(await requestAll(await run(), 'read'), [0, rounds, rounds, rounds]);
});

t('a growth finds that the pipeline has read everything, and repeats nothing', async () => {
  await command('events', 'grow', 'deposits', '--partitions', '5');
  await expectBalance(await run(), rounds);
});

t('a backup and its restore repeat nothing', async () => {
  await command('backup', `${dataDir}-backup`);
  await expectBalance(await run(depositConfig(`${dataDir}-backup`)), rounds);
});

t('a move to Kafka repeats nothing', async () => {
  const [kafkaPort = 0] = await findFreePorts(1);
  await run({ ensemble: { replicas: 1, clientPort: 0, inMemory: true, kafkaPort, registryPort: 0 } });
  const brokers = `127.0.0.1:${kafkaPort}`;
  await command('events', 'move', '--all', '--to', `kafka://${brokers}`);
  await expectBalance(
    await run({ ...depositConfig(dataDir), propagator: { use: 'kafka', options: { brokers } } }),
    rounds,
  );
});

for (const place of ['log', 'kafka'] as const) {
  t(`data of format 9, which has no notes, continues exactly after a kill, on ${place}`, async () => {
    // Three rounds were handled, and a fourth was published.
    unpackFixture('killed-version-9', `${dataDir}-old`);
    const placed = await placeArchive(`${dataDir}-old`, place);
    open.push(placed);
    for (const balance of [5, 6]) {
      const runtime = await run({ ...depositConfig(`${dataDir}-old`), propagator: placed.propagator });
      await requestAll(runtime, 'deposit');
      await expectBalance(runtime, balance);
      await runtime.stop();
    }
  });
}

t('a Kafka client sees the exact offsets of a running pipeline, and a drain and a stop save them', async () => {
  const [kafkaPort = 0] = await findFreePorts(1);
  const config = depositConfig(dataDir);
  const runtime = await run({ ...config, ensemble: { ...config.ensemble, kafkaPort, registryPort: 0 } });
  const admin = new Kafka({ brokers: [`127.0.0.1:${kafkaPort}`], logLevel: logLevel.NOTHING }).admin();
  try {
    for (const more of [1, 2, 3]) {
      await requestAll(runtime, 'deposit');
      const [{ partitions = [] } = {}] = await admin.fetchOffsets({ groupId: 'account', topics: ['deposits'] });
      assert.is(
        partitions.reduce((sum, { offset }) => sum + Number(offset), 0),
        (rounds + more) * KEYS.length,
      );
    }
  } finally {
    await admin.disconnect();
  }
  await requestAll(runtime, 'deposit');
  await runtime.pipelines.drain();
  assert.is(offsetsOnDisk(), (rounds + 4) * KEYS.length);
  await runtime.close();
  const again = await run();
  await requestAll(again, 'deposit');
  await again.stop();
  assert.is(offsetsOnDisk(), (rounds + 5) * KEYS.length);
});

t.run();
