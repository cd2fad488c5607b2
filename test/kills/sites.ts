/**
 * Where the soaks of keyed state and tasks run, and what a kill means there: one process over the event log, or several that share the
 * partitions of Apache Kafka.
 */

import { cpSync, existsSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { Kafka, logLevel } from 'kafkajs';
import type { Configuration } from '../../runtime/app/config/configuration.ts';
import { startTestEnsemble } from '../../runtime/app/testing.ts';
import type { ObservableClient } from '../../runtime/client/index.ts';
import { startApacheKafka } from '../support/apache-kafka.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePortRun } from '../support/free-ports.ts';
import { KilledService } from '../support/killed-service.ts';
import { runThreadkeeper, startThreadkeeper, type ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import { carryOut } from './carry-out.ts';
import type { KillKind, PlannedKill } from './kill-plan.ts';
import { type StalledProcess, stallError } from './stall-report.ts';
import { copyStores, deleteStores, findStores, flipBitsInStores } from './store-mishaps.ts';

const PARTITIONS = 6;
const PARTITIONS_MAX = 64;
export const LOOK_EVERY_MS = 100;
/** A run in which nothing is committed for so long is stuck. */
export const STUCK_MS = 90_000;
/** Requests keep coming, so this much time adds commits. */
const SOME_COMMITS_MS = 700;

/** `restore` puts a backup beside a newer store. Over Kafka, the backup is a copy of the stopped broker and ensemble. */
export type Mishap = KillKind | 'grow' | 'deleteStore' | 'flipBits' | 'restore' | 'reload';

type Propagator = { readonly use: string; readonly options: Readonly<Record<string, unknown>> };

export type Place = Pick<Site, 'ensemble' | 'propagator'>;

interface Program {
  configAt(place: Place): Configuration;
  /** The names of the processes over Kafka. */
  readonly names: readonly string[];
}

export interface Site {
  /** For one more runtime on the same data, once the processes are gone. */
  readonly ensemble: NonNullable<Configuration['ensemble']>;
  readonly propagator: Propagator;
  readonly client: ObservableClient;
  /** The path below which the client sees the pipelines' znodes. */
  readonly root: string;
  readonly processes: readonly StalledProcess[];
  start(): Promise<void>;
  /** Resolves once it is done, and what was ended is started again. */
  kill(kill: PlannedKill<Mishap>): Promise<void>;
  killProcesses(): Promise<void>;
  close(): Promise<void>;
}

/** Jobs that are committed, and timers or tasks that have not ended. */
interface Progress {
  jobs: number;
  pending: number;
}

export async function untilProgress(site: Site, isReached: (progress: Progress) => boolean): Promise<Progress> {
  const paths = Array.from({ length: PARTITIONS_MAX }, (_, partition) => `${site.root}/progress/${partition}`);
  let [last, movedMs] = ['', performance.now()];
  for (;;) {
    const progress = { jobs: 0, pending: 0 };
    // A read fails while its replica is killed.
    const results = await site.client.multiRead(paths.map((path) => ({ type: 'getData', path }))).catch(() => null);
    for (const result of results ?? []) {
      const { jobs = 0, pending = 0 } = result.type === 'getData' ? JSON.parse(String(result.data)) : {};
      progress.jobs += jobs;
      progress.pending += pending;
    }
    if (results !== null && isReached(progress)) return progress;
    if (results !== null && JSON.stringify(progress) !== last)
      [last, movedMs] = [JSON.stringify(progress), performance.now()];
    if (performance.now() - movedMs > STUCK_MS) throw await stallError(`it is stuck at ${last}`, site);
    await delay(LOOK_EVERY_MS);
  }
}

/** A kill waits for the processes too, so it may be the first to meet a stall. */
export async function killOrReport(site: Site, kill: PlannedKill<Mishap>): Promise<void> {
  await site.kill(kill).catch(async (cause: unknown) => {
    throw Object.assign(await stallError(`${kill.kind} failed: ${String(cause)}`, site), { cause });
  });
}

/** Adds a partition to the jobs' topic, as an operator would. */
async function grow(broker: string): Promise<void> {
  const admin = new Kafka({ brokers: [broker], logLevel: logLevel.NOTHING }).admin();
  await admin.connect();
  try {
    const { topics } = await admin.fetchTopicMetadata({ topics: ['jobs'] });
    const count = (topics[0]?.partitions.length ?? 0) + 1;
    if (count <= PARTITIONS_MAX)
      await admin.createPartitions({ topicPartitions: [{ topic: 'jobs', count }], timeout: 30_000 });
  } finally {
    await admin.disconnect();
  }
}

/** Changes a setting of each handler, so that the reload replaces them. */
async function reload(directory: string, process: { reload(): Promise<void> } | undefined): Promise<void> {
  const file = join(directory, 'threadkeeper.json');
  const config = JSON.parse(readFileSync(file, 'utf8'));
  for (const { handler } of config.pipelines) if (handler) handler.timeoutMs = (handler.timeoutMs ?? 30_000) + 1;
  writeFileSync(file, JSON.stringify(config));
  await process?.reload();
}

/** For 4 to 12 s. A process doubts its session after 6.7 s without a reply, and loses it after 10. */
async function freeze(frozen: ThreadkeeperProcess | undefined, draw: number): Promise<void> {
  if (frozen === undefined) return;
  frozen.freeze();
  await delay(4000 + 8000 * draw);
  process.kill(frozen.pid, 'SIGCONT');
}

/** @param reusesOffsets  whether the restored data first gets other commits, so that the topic reaches the store's offset again */
async function restoreBesideNewerStore(
  service: KilledService,
  directory: string,
  reusesOffsets: boolean,
): Promise<void> {
  const [data = '', backup = '', newer = ''] = ['data', 'backup', 'newer'].map((name) => join(directory, name));
  const { exitCode, stderr } = await runThreadkeeper(['backup', backup, '--client-port', String(service.clientPort)]);
  if (exitCode !== 0) throw new Error(`the backup failed: ${stderr}`);
  if (findStores(backup).length > 0) throw new Error('the backup contains a store of keys');
  await delay(SOME_COMMITS_MS);
  await service.stop();
  copyStores(data, newer);
  rmSync(data, { recursive: true });
  renameSync(backup, data);
  if (reusesOffsets) {
    await service.start();
    await delay(4 * SOME_COMMITS_MS);
    await service.kill9();
  }
  copyStores(newer, data);
  await service.start();
}

export async function overLog(directory: string, { configAt }: Program): Promise<Site> {
  const dataDir = join(directory, 'data');
  const kafkaPort = await findFreePortRun(3);
  const ensemble = { clientPort: 0, replicas: 3, dataDir, snapCount: 2000 };
  const propagator = { use: 'log', options: { partitions: PARTITIONS, segmentBytes: 1 << 20 } };
  const service = new KilledService({
    directory,
    config: configAt({ ensemble: { ...ensemble, kafkaPort }, propagator }),
  });
  const kill = async ({ kind, ...rest }: PlannedKill<Mishap>): Promise<void> => {
    // A topic refuses to grow while its pipelines are far behind.
    if (kind === 'grow') return service.until('growth', () => grow(`127.0.0.1:${kafkaPort}`).then(() => true));
    if (kind === 'reload') return reload(directory, service);
    if (kind === 'restore') return restoreBesideNewerStore(service, directory, rest.draw < 0.5);
    if (kind !== 'deleteStore' && kind !== 'flipBits') return carryOut({ kind, ...rest }, service, directory);
    // A stop saves the store, so that there is something to lose.
    await service.stop();
    if (kind === 'deleteStore') deleteStores(dataDir);
    else flipBitsInStores(dataDir, rest.draw);
    await service.start();
  };
  return {
    ensemble,
    propagator,
    root: '',
    get client() {
      return service.client;
    },
    get processes() {
      return [{ name: 'service', flags: ['--client-port', String(service.clientPort)], log: service.output }];
    },
    start: () => service.start(),
    kill,
    killProcesses: () => service.kill9(),
    close: () => service.kill9(),
  };
}

/** `process` is SIGKILL and `start` is SIGTERM, each for one of the processes: its partitions move away, and some come back. */
export async function overKafka(directory: string, { configAt, names }: Program): Promise<Site> {
  const [kafka, clientPort] = await Promise.all([startApacheKafka(), findFreePortRun(3)]);
  const dataDir = join(directory, 'ensemble');
  const startServers = () => startTestEnsemble({ replicas: 3, inMemory: false, dataDir, clientPort });
  let servers = await startServers();
  let client = servers.client();
  const ensemble = { connect: `${servers.connectString}/shared` };
  const propagator = { use: 'kafka', options: { brokers: kafka.address, partitions: PARTITIONS } };
  const file = join(directory, 'threadkeeper.json');
  writeFileSync(file, JSON.stringify(configAt({ ensemble, propagator })));
  const running = new Map<string, ThreadkeeperProcess>();
  const start = async (name: string): Promise<void> => {
    running.set(
      name,
      await startThreadkeeper([file], {
        cwd: directory,
        env: { THREADKEEPER_NAME: name, THREADKEEPER_STORE_DIR: join(directory, name) },
      }),
    );
  };
  const killProcesses = async (): Promise<void> => {
    await Promise.all([...running.values()].map((one) => one.kill9()));
  };
  const whileStopped = async (name: string, change: (folder: string) => void): Promise<void> => {
    await running.get(name)?.signal('SIGTERM');
    change(join(directory, name));
    await start(name);
  };
  const stopAll = () =>
    Promise.all([...running.values()].map((one) => one.signal('SIGTERM'))).then(() => running.clear());
  const startAll = () => Promise.all(names.filter((name) => !running.has(name)).map(start)).then(() => {});
  const copyCluster = async (way: 'save' | 'restore'): Promise<void> => {
    const copy = (live: string, name: string): void => {
      const [from, to] = way === 'save' ? [live, join(directory, name)] : [join(directory, name), live];
      rmSync(to, { recursive: true, force: true });
      cpSync(from, to, { recursive: true });
    };
    await stopAll();
    await servers.close();
    copy(dataDir, 'ensemble-backup');
    await kafka.restart((brokerDir) => copy(brokerDir, 'kafka-backup'));
    servers = await startServers();
    client = servers.client();
    await startAll();
  };
  const kill = async ({ kind, draw }: PlannedKill<Mishap>): Promise<void> => {
    const name = names[Math.floor(draw * names.length)] ?? '';
    await startAll();
    if (kind === 'grow') return grow(kafka.address);
    if (kind === 'reload') return reload(directory, running.get(name));
    if (kind === 'freeze') return freeze(running.get(name), (draw * names.length) % 1);
    if (kind === 'deleteStore') return whileStopped(name, deleteStores);
    if (kind === 'flipBits') return whileStopped(name, (folder) => flipBitsInStores(folder, draw));
    if (kind === 'restore') {
      await copyCluster('save');
      await delay(10 * SOME_COMMITS_MS);
      return copyCluster('restore');
    }
    if (kind === 'process' || kind === 'start') {
      await running.get(name)?.signal(kind === 'process' ? 'SIGKILL' : 'SIGTERM');
      return await start(name);
    }
    if (kind === 'handler') {
      writeFileSync(join(directory, 'die'), '');
      return void (await eventually(() => !existsSync(join(directory, 'die')), { withinMs: 120_000 }));
    }
    await servers.settled();
    await servers.kill(kind === 'leader' ? 'leader' : 1 + Math.floor(draw * 3));
  };
  return {
    ensemble,
    propagator,
    root: '/shared',
    get client() {
      return client;
    },
    get processes() {
      return Array.from(running, ([name, { pid, stderr }]) => ({ name, flags: ['--pid', String(pid)], log: stderr }));
    },
    start: startAll,
    kill,
    killProcesses,
    close: async () => {
      await killProcesses();
      await Promise.all([kafka.stop(), servers.close()]);
    },
  };
}
