/** Plays story.ts against a real process on the event log, through a remote client. `SEEDS=20` plays more, and `SEED=7` one. */

import fs from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { connectRuntime } from 'threadkeeper/client';
import { moduleUrl } from '../../../runtime/kit/own-files.ts';
import { findFreePorts } from '../../support/free-ports.ts';
import { seedsToPlay } from '../../support/seeds.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { runThreadkeeper, startThreadkeeper, type ThreadkeeperProcess } from '../../support/threadkeeper-process.ts';
import { type Site, Story, type Tables, tablesOf } from './story.ts';

const t = suite('faults/sql-tables/model', { timeoutMs: 600_000 });
const HANDLER = fileURLToPath(moduleUrl('./copy-handler.ts', import.meta.url));
/** A longer log may have had a checkpoint, which syncs it. */
const UNSYNCED_BYTES_MAX = 4000 * 4096;

class Machine {
  readonly directory = makeTemporaryDirectory('table-model');
  readonly file = this.path('stores', '@tables', '0', 'tables.sqlite');
  readonly ports: Record<'clientPort' | 'kafkaPort' | 'port', number>;
  worker: ThreadkeeperProcess | undefined;

  constructor([clientPort = 0, kafkaPort = 0, port = 0]: readonly number[]) {
    this.ports = { clientPort, kafkaPort, port };
  }

  path(...names: string[]): string {
    return join(this.directory.path, ...names);
  }

  configure(tables: Tables): void {
    const { port, ...ports } = this.ports;
    const config = {
      // The stores lie outside of the data directory, so they outlive a restore.
      ensemble: { replicas: 1, dataDir: 'data', storeDir: 'stores', ...ports, ui: { port } },
      propagator: { use: 'log', options: { segmentBytes: 4096 } },
      topics: { recent: { partitions: 2, retentionBytes: 10_000 }, compacted: { cleanup: 'compact' } },
      pipelines: [{ name: 'copy', topic: 'items', handler: { use: HANDLER, threads: 0 } }],
      tables,
    };
    fs.writeFileSync(this.path('.threadkeeperrc.json'), JSON.stringify(config));
  }

  async restart(signal: 'SIGTERM' | 'SIGKILL', meanwhile = (): void => {}): Promise<void> {
    await this.worker?.signal(signal);
    meanwhile();
    this.worker = await startThreadkeeper([], { cwd: this.directory.path, nodeArgs: process.execArgv });
  }

  async command(...args: string[]): Promise<void> {
    const { exitCode, stderr } = await runThreadkeeper(args, { cwd: this.directory.path, nodeArgs: process.execArgv });
    assert.is(exitCode, 0, stderr);
  }
}

function movesOn(machine: Machine, catchUp: () => Promise<unknown>): Site['moves'] {
  const { file } = machine;
  return {
    kill: () => machine.restart('SIGKILL'),
    'power cut': ({ random }) =>
      machine.restart('SIGKILL', () => {
        const { size } = fs.statSync(`${file}-wal`);
        if (size < UNSYNCED_BYTES_MAX) fs.truncateSync(`${file}-wal`, random.below(size));
        fs.rmSync(`${file}-shm`);
      }),
    delete: () => machine.restart('SIGTERM', () => fs.rmSync(file)),
    damage: ({ random }) =>
      machine.restart('SIGTERM', () => {
        const bytes = fs.readFileSync(file);
        fs.writeFileSync(file, bytes.fill(0xee, 4096 * random.below(bytes.length / 8192)));
      }),
    async grow(story) {
      for (const partitions of ['2', '5']) {
        await catchUp();
        await machine.command('events', 'grow', 'items', '--partitions', partitions);
        await story.write();
      }
      await machine.restart('SIGTERM', () => fs.rmSync(file));
    },
    async restore(story) {
      await machine.command('backup', 'nightly');
      const folder = dirname(file);
      const backedUp = new Map(story.items);
      await story.write();
      await catchUp();
      await machine.restart('SIGTERM', () => {
        fs.rmSync(machine.path('data'), { recursive: true });
        fs.renameSync(machine.path('nightly'), machine.path('data'));
        fs.renameSync(folder, machine.path('old-tables'));
      });
      story.items = backedUp;
      // The old tables come back only after new events, so no topic ends before their positions and gives the restore away.
      await story.write();
      await machine.restart('SIGTERM', () => {
        fs.rmSync(folder, { recursive: true });
        fs.renameSync(machine.path('old-tables'), folder);
      });
    },
  };
}

for (const seed of seedsToPlay(1))
  t(`seed ${seed}: every table, summary and live result equals the model`, async () => {
    const machine = new Machine(await findFreePorts(3));
    machine.configure(tablesOf('a'));
    await machine.restart('SIGTERM');
    const app = await connectRuntime(`http://127.0.0.1:${machine.ports.port}`, { log() {} });
    try {
      await new Story(seed, {
        callers: () => [app],
        brokers: `127.0.0.1:${machine.ports.kafkaPort}`,
        erasedFrom: machine.directory.path,
        async define(tables) {
          machine.configure(tables);
          await machine.worker?.reload();
        },
        moves: movesOn(machine, () => app.catchUp('copy')),
      }).play();
    } finally {
      await app.close();
      await machine.worker?.kill9();
      machine.directory.remove();
    }
  });

t.run();
