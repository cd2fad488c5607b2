/**
 * Starts test ensembles. New ensembles reuse the threads of closed ones, because a warm thread is ready within
 * milliseconds.
 */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Worker } from 'node:worker_threads';
import { ConfigError } from '../../core/kit/errors.ts';
import { checkOptionNames } from '../../core/kit/option-names.ts';
import { loadConfig } from '../app/config/load.ts';
import { startEnsemble } from '../app/services/ensemble/ensemble.ts';
import type { StandbyThreadData } from '../ensemble/replicas.ts';
import { ENSEMBLE_DEFAULTS, type EnsembleConfig } from '../ensemble/settings.ts';
import { StandbyThreads } from '../ensemble/standby.ts';
import { wallMs } from '../kit/clock.ts';
import type { TestEnsembleOptions, TestSnapshot } from './options.ts';
import { TestEnsemble } from './test-ensemble.ts';
import type { TestBrokers } from './test-kafka.ts';

/** The maximum number of spare threads. Extra ones are terminated immediately. */
const SPARE_MAX = 6;
/** After this time unused, spare threads are ended. */
const IDLE_MS = 10_000;

/**
 * Starts an ensemble, and resolves once every replica is ready. A process can run many test ensembles.
 * @throws ConfigError for an unknown option or invalid value, or any other startup error. Nothing is left running.
 *
 * @example
 * const ensemble = await startTestEnsemble({ replicas: 1 });
 * const client = ensemble.client();
 * await client.create('/app', 'v1'); // → '/app'
 * await ensemble.close();
 */
export async function startTestEnsemble(options: TestEnsembleOptions = {}): Promise<TestEnsemble> {
  const {
    log = () => undefined,
    from = null,
    clock = null,
    kafka = false,
    registry = false,
    topics,
    ...keys
  } = options;
  for (const [name, topic] of Object.entries(topics ?? {}))
    checkOptionNames(`the test topic ${name}`, topic, ['partitions', 'configs', 'records']);
  const hasKafka = kafka || registry || topics !== undefined;
  const { inMemory = true } = keys;
  if (from !== null && !inMemory) {
    const found = 'an ensemble on disk';
    throw new ConfigError([{ origin: 'the program', key: 'from', expected: 'inMemory: true', found }]);
  }
  const isTemporary = !inMemory && keys.dataDir === undefined;
  const dataDir = isTemporary ? await mkdtemp(join(tmpdir(), 'threadkeeper-test-')) : (keys.dataDir ?? 'data');
  const removeDataDir = async (): Promise<void> => {
    if (isTemporary) await rm(dataDir, { recursive: true, force: true });
  };
  // The threads start while the configuration is read.
  const count = keys.replicas ?? keys.servers?.length ?? ENSEMBLE_DEFAULTS.replicas;
  const threads = spareThreads.take(count, inMemory ? 'memory' : 'files');
  const heldAtMs = clock === null ? null : Math.floor(clock.now());
  try {
    const ports = {
      ...(hasKafka ? { kafkaPort: 0, kafkaInitialRebalanceDelayMs: 0 } : {}),
      ...(registry ? { registryPort: 0 } : {}),
    };
    const config = await testConfig({ ...ports, ...keys, inMemory, dataDir });
    const ensemble = await startEnsemble({
      config,
      log,
      threads,
      history: from && { zxid: from.zxid, bytes: from.bytes },
      held: heldAtMs === null ? null : { atMs: heldAtMs, sinceMs: wallMs() },
    });
    const fork = (snapshot: TestSnapshot): Promise<TestEnsemble> => {
      return startTestEnsemble({ ...options, clientPort: 0, inMemory: true, from: snapshot });
    };
    const brokers = hasKafka ? await openBrokers({ ensemble, config, log }, options) : null;
    return new TestEnsemble(ensemble, config, { removeDataDir, fork, clock, heldAtMs, brokers });
  } catch (error) {
    await threads.close();
    await removeDataDir();
    throw error;
  }
}

/** An explicit host is listed in /zookeeper/config: nothing forwards ports between a test and its servers. */
async function testConfig(keys: Partial<EnsembleConfig>): Promise<EnsembleConfig> {
  const ensemble = { clientPort: 0, host: ENSEMBLE_DEFAULTS.host, ...keys };
  return (await loadConfig({ inline: { ensemble }, env: {}, cwd: process.cwd() })).config.ensemble;
}

/** Most test ensembles have no brokers, and do not load their code. */
async function openBrokers(
  parts: ConstructorParameters<typeof TestBrokers>[0],
  { from, topics = {} }: TestEnsembleOptions,
): Promise<TestBrokers> {
  const { TestBrokers } = await import('./test-kafka.ts');
  const brokers = new TestBrokers(parts);
  try {
    await brokers.open(from?.kafkaFiles);
    await brokers.seed(topics);
    return brokers;
  } catch (error) {
    await brokers.close();
    await parts.ensemble.close();
    throw error;
  }
}

/** Threads of closed ensembles. They do not keep the process alive. */
export class SpareThreads {
  readonly #spare = new Map<Worker, () => void>();
  #idle: NodeJS.Timeout | null = null;

  get count(): number {
    return this.#spare.size;
  }

  /** Spare threads first, then new ones, which start to load immediately, with the code for this storage. */
  take(count: number, storage: StandbyThreadData['storage']): StandbyThreads {
    const parked = [...this.#spare.keys()].slice(0, count);
    for (const thread of parked) this.#forget(thread);
    this.#restartIdleTimer();
    return new StandbyThreads({
      count: count - parked.length,
      storage,
      parked,
      onReturned: (thread) => this.#keep(thread),
    });
  }

  /** Ends the spare threads. */
  async close(): Promise<void> {
    const threads = [...this.#spare.keys()];
    for (const thread of threads) this.#forget(thread);
    this.#restartIdleTimer();
    await Promise.all(threads.map((thread) => thread.terminate()));
  }

  #keep(thread: Worker): void {
    if (this.#spare.size >= SPARE_MAX) {
      void thread.terminate();
      return;
    }
    const forget = (): void => this.#forget(thread);
    thread.unref();
    thread.once('exit', forget);
    thread.on('error', forget);
    this.#spare.set(thread, forget);
    this.#restartIdleTimer();
  }

  #forget(thread: Worker): void {
    const forget = this.#spare.get(thread);
    if (forget === undefined) return;
    thread.off('exit', forget);
    thread.off('error', forget);
    this.#spare.delete(thread);
  }

  #restartIdleTimer(): void {
    if (this.#idle !== null) clearTimeout(this.#idle);
    this.#idle = this.#spare.size === 0 ? null : setTimeout(() => void this.close(), IDLE_MS).unref();
  }
}

const spareThreads = new SpareThreads();
