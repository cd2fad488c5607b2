/**
 * An ensemble of replica threads in this process. It checks ports and directories before it changes anything, starts the replicas, and
 * provides links for clients and its state.
 */

import { cpus, loadavg } from 'node:os';
import { join } from 'node:path';
import type { MessagePort } from 'node:worker_threads';
import { ConfigError, hasCode } from '../../../../core/kit/errors.ts';
import { type PeerId, toPeerId } from '../../../../core/kit/ids.ts';
import type { LocalObserver } from '../../../client/local/local-observer.ts';
import type { MemoryHistory } from '../../../ensemble/files.ts';
import type {
  ConnectionReport,
  HeldTime,
  ReplicaControl,
  ReplicaStatus,
  SupervisedReplica,
  SupervisorOptions,
} from '../../../ensemble/replicas.ts';
import {
  describeStart,
  isSessionSecretExposed,
  makeSessionSecret,
  NO_PIPELINES,
  openSessionSecret,
  type PipelinesReport,
  readSessionSecret,
  SESSION_SECRET_FILE,
  type SessionSecret,
  Supervisor,
} from '../../../ensemble/replicas.ts';
import type { EnsembleConfig, KafkaEndpoint, KafkaPort, ServerConfig } from '../../../ensemble/settings.ts';
import {
  ensemblePorts,
  portAt,
  readSecurity,
  type SecuritySettings,
  securePortOf,
} from '../../../ensemble/settings.ts';
import type { StandbyThreads } from '../../../ensemble/standby.ts';
import type { ControlLink } from '../../../kit/bus/control.ts';
import { monotonicMs, wallMs } from '../../../kit/clock.ts';
import { listenError } from '../../../kit/listen-error.ts';
import { isHostLog, type Log } from '../../../kit/logger.ts';
import { moduleUrl } from '../../../kit/own-files.ts';
import {
  type DataDirectories,
  EVENTS_FOLDER,
  openDirectories,
  useOfDirectories,
} from '../../data/directory/data-directories.ts';

/** A replica's thread loads it when the event log is first used. */
const PARTITION_OWNERS = moduleUrl('../../../events/broker/partition-owners.ts', import.meta.url).href;

/** How long replicas may take to drain and sync when they stop. */
const STOP_GRACE_MS = 10_000;
/** How often a slow start logs its progress. */
const START_NEWS_EVERY_MS = 5000;

/** The replicas of the ensemble, and its current leader. */
export interface EnsembleState {
  readonly replicas: readonly SupervisedReplica[];
  /** The active leader, if there is one. */
  readonly leader: PeerId | null;
  readonly epoch: number | null;
}

export interface ReplicaConnections {
  readonly replica: PeerId;
  readonly connections: readonly ConnectionReport[];
}

export interface EnsembleOptions {
  readonly config: EnsembleConfig;
  readonly log: Log;
  /**
   * Threads that may already be running. Unused ones are terminated. `close` returns the others if this pool reuses
   * threads.
   */
  readonly threads: StandbyThreads;
  /** The initial state of an in-memory ensemble. Default: an empty tree. */
  readonly history?: MemoryHistory | null;
  /** The clock for sessions and znodes, if a test controls it. Default: real time. */
  readonly held?: HeldTime | null;
}

/**
 * Resolves once every replica listens and serves.
 * @throws ConfigError for a port in use, DataDirectoryError or another storage error for an unusable directory: nothing was changed then.
 *   Any other error: a replica failed to start, and all replicas were stopped
 */
export async function startEnsemble(options: EnsembleOptions): Promise<Ensemble> {
  try {
    // First: the process that has the directory usually has the ports too, and they are not the cause.
    const inUse = useOfDirectories(options.config);
    if (inUse !== null) throw inUse;
    return await startWith({ ...options, config: await withFreeKafkaPorts(options) });
  } finally {
    await options.threads.close();
  }
}

async function startWith(options: EnsembleOptions): Promise<Ensemble> {
  const startedAtMs = monotonicMs();
  const { config, log } = options;
  const security = await readSecurity(config);
  for (const warning of security.tls?.warnings ?? []) log('warn', warning);
  await requireFreePorts(config);
  const directories = config.inMemory ? null : openDirectories(config, log);
  const sessionSecret = openSecret(config, directories, log);
  const ensemble = new Ensemble(options, { security, directories, sessionSecret });
  try {
    await ensemble.started(startedAtMs);
    return ensemble;
  } catch (error) {
    await ensemble.close();
    throw error;
  }
}

/** Resources that are opened before the replicas start. */
interface EnsembleParts {
  readonly security: SecuritySettings;
  /** Null for an in-memory ensemble. */
  readonly directories: DataDirectories | null;
  readonly sessionSecret: SessionSecret | null;
}

/** A running ensemble, created by `startEnsemble`. */
export class Ensemble {
  /** For other kinds of fault injection. */
  readonly supervisor: Supervisor;
  readonly #options: EnsembleOptions;
  readonly #directories: DataDirectories | null;
  readonly #security: SecuritySettings;
  readonly #listeners = new Set<(state: EnsembleState) => void>();
  readonly #ready: Promise<void>;
  #clientPorts: readonly number[] = [];
  #secureClientPorts: readonly number[] = [];
  #startMs = 0;
  #describePipelines = (): PipelinesReport => NO_PIPELINES;
  #localReads: Promise<LocalObserver> | null = null;
  #closing: Promise<void> | null = null;

  constructor(options: EnsembleOptions, parts: EnsembleParts) {
    this.#options = options;
    this.#directories = parts.directories;
    this.#security = parts.security;
    const { supervisor, ready } = supervise(options, parts, {
      describePipelines: () => this.#describePipelines(),
      onChange: () => {
        for (const listener of this.#listeners) listener(this.state);
      },
    });
    this.supervisor = supervisor;
    this.#ready = ready;
    this.deleted?.addEventListener('abort', () => void this.close());
  }

  /** @internal Aborted once its data directory is found deleted. The ensemble then closes itself. */
  get deleted(): AbortSignal | undefined {
    return this.#directories?.deleted;
  }

  get config(): EnsembleConfig {
    return this.#options.config;
  }

  /** The client ports, in replica order. Empty with `clientPort: null`. */
  get clientPorts(): readonly number[] {
    return this.#clientPorts;
  }

  /** The TLS client ports, in replica order. Empty without TLS. */
  get secureClientPorts(): readonly number[] {
    return this.#secureClientPorts;
  }

  /** `host:port,…` of all replicas, for any ZooKeeper client. */
  get connectString(): string {
    const servers = this.#options.config.servers.filter(({ clientPort }) => clientPort !== null);
    return this.#clientPorts.map((port, index) => `${reachableHost(servers[index]?.host)}:${port}`).join(',');
  }

  /** Milliseconds from calling `startEnsemble` until every replica was ready. */
  get startMs(): number {
    return this.#startMs;
  }

  get state(): EnsembleState {
    const { replicas } = this.supervisor;
    const leading = replicas.find(({ role }) => role.state === 'leading' && role.active);
    return { replicas, leader: leading?.id ?? null, epoch: leading?.role.epoch ?? null };
  }

  /** Used by `startEnsemble`. Resolves once every replica is ready, or rejects with the error that stopped one. */
  async started(sinceMs: number): Promise<void> {
    await this.#ready;
    const { replicas } = this.supervisor;
    this.#clientPorts = replicas.flatMap(({ clientPort }) => clientPort ?? []);
    this.#secureClientPorts = replicas.flatMap(({ secureClientPort }) => secureClientPort ?? []);
    this.#startMs = monotonicMs() - sinceMs;
  }

  /** Calls the listener after every change of `state`. @returns a function that removes it */
  onChange(listener: (state: EnsembleState) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /**
   * Opens a link to a replica for an in-process client (bus-client.ts). Returns null if the replica's thread is not
   * running.
   */
  openClientPort(replica: PeerId): MessagePort | null {
    return this.supervisor.openPort(replica, { type: 'client' });
  }

  /**
   * Opens a link to the partition owner on a replica's thread. With `kafka`, it opens the replica's Kafka port and
   * links to that. Returns null if the thread is not running, or the ensemble is in memory.
   */
  openOwnerPort(replica: number, kafka: KafkaPort | null = null): MessagePort | null {
    const { inMemory, dataDir } = this.#options.config;
    if (inMemory) return null;
    const directory = join(dataDir, EVENTS_FOLDER);
    return this.supervisor.openPort(toPeerId(replica), { type: 'service', module: PARTITION_OWNERS, directory, kafka });
  }

  /** The replicas' Kafka endpoints, in replica order. Empty if there is no Kafka port. */
  get kafkaEndpoints(): readonly KafkaEndpoint[] {
    const { kafkaPort, kafkaTls, kafkaSasl, servers } = this.#options.config;
    if (kafkaPort === null) return [];
    const { tls, auth } = this.#security;
    const sasl = kafkaSasl.length === 0 ? null : { mechanisms: kafkaSasl, users: auth.saslUsers ?? new Map() };
    return servers.map(({ id, host }, index) => {
      return { broker: id, host, port: portAt(kafkaPort, index) ?? 0, tls: kafkaTls ? tls : null, sasl };
    });
  }

  /**
   * Returns the observer that serves local reads in this thread (local/local-client.ts), once it has the tree. It joins
   * on the first call, and stays until the ensemble is closed or restored.
   */
  async localReads(): Promise<LocalObserver> {
    // Loaded only if it is used.
    this.#localReads ??= import('../../../client/local/local-observer.ts').then(
      ({ LocalObserver }) => new LocalObserver(this.supervisor, this.#options.log),
    );
    const observer = await this.#localReads;
    await observer.ready();
    return observer;
  }

  /** Sets the function that reports the pipelines whenever metrics are read. */
  describePipelines(describe: () => PipelinesReport): void {
    this.#describePipelines = describe;
  }

  /** The status of each replica that is running and responds. */
  async inspect(): Promise<ReplicaStatus[]> {
    return (await this.#askAll((control) => control.call('inspect'))).map(({ answer }) => answer);
  }

  /** The clients of each replica that responds, at most `max` per replica. */
  async connections(max: number): Promise<readonly ReplicaConnections[]> {
    const answers = await this.#askAll((control) => control.call('connections', max));
    return answers.map(({ replica, answer }) => ({ replica, connections: answer }));
  }

  /** The sessions that watch a znode or its children on any replica. */
  async watchers(path: string): Promise<readonly string[]> {
    const answers = await this.#askAll((control) => control.call('watchers', path));
    return [...new Set(answers.flatMap(({ answer }) => answer))];
  }

  /** Fault injection: kills a replica's thread to simulate a crash. A new thread replaces it. */
  kill(replica: PeerId): Promise<void> {
    return this.supervisor.kill(replica);
  }

  /** Fault injection: blocks a replica's thread. Resolves when the thread resumes or is replaced. */
  async freeze(replica: PeerId, ms: number): Promise<void> {
    try {
      await (await this.supervisor.control(replica)).call('freeze', ms);
    } catch (error) {
      const isGone = hasCode(error, 'CONTROL_DOWN');
      if (!isGone) throw error;
    }
  }

  /**
   * Restores an in-memory ensemble to an earlier state. Clients are disconnected, and sessions created since then are
   * lost. Resolves once every replica is ready again, on the same ports.
   */
  async restore(history: MemoryHistory): Promise<void> {
    // The observer would be ahead of the restored history.
    await this.#endLocalReads();
    await this.supervisor.park(STOP_GRACE_MS);
    const served = new Promise<void>((resolve) => {
      const stop = this.onChange(() => {
        if (!this.supervisor.isReady) return;
        stop();
        resolve();
      });
    });
    this.supervisor.begin(history);
    await served;
  }

  /** Stops all replicas cleanly: they disconnect their clients, sync and exit. Idempotent. */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    const { supervisor } = this;
    try {
      await this.#endLocalReads();
      await (this.#options.threads.takesBack ? supervisor.park(STOP_GRACE_MS) : supervisor.stop(STOP_GRACE_MS));
    } finally {
      supervisor.close();
      this.#directories?.release();
    }
  }

  async #askAll<Answer>(
    question: (control: ControlLink<ReplicaControl>) => Promise<Answer>,
  ): Promise<readonly { readonly replica: PeerId; readonly answer: Answer }[]> {
    const alive = this.supervisor.replicas.filter(({ isAlive }) => isAlive);
    const asked = alive.map(async ({ id }) => {
      return { replica: id, answer: await question(await this.supervisor.control(id)) };
    });
    const answers = await Promise.allSettled(asked);
    return answers.flatMap((answer) => (answer.status === 'fulfilled' ? [answer.value] : []));
  }

  async #endLocalReads(): Promise<void> {
    const observer = await this.#localReads;
    this.#localReads = null;
    await observer?.close();
  }
}

type Callbacks = Pick<SupervisorOptions, 'describePipelines' | 'onChange'>;

/** Starts the replicas. `ready` resolves once all of them serve, and rejects if one cannot start. */
function supervise(
  { config, log, threads, history = null, held = null }: EnsembleOptions,
  { security, directories, sessionSecret }: EnsembleParts,
  { describePipelines, onChange }: Callbacks,
): { readonly supervisor: Supervisor; readonly ready: Promise<void> } {
  let resolve: () => void;
  let reject: (error: Error) => void;
  const ready = new Promise<void>((onReady, onFailure) => {
    resolve = onReady;
    reject = onFailure;
  });
  // The settings of a backup may have a function, which cannot go to a thread.
  const plain = { ...config, backup: null };
  const supervisor: Supervisor = new Supervisor({
    threads,
    history,
    sessionSecret,
    replicas: config.servers.map((server, index) => replicaOptions(config, server, { index, directories })),
    settings: {
      ...plain,
      ...security,
      held,
      forwardsLog: isHostLog(log),
      initLimitMs: config.initLimitTicks * config.tickTimeMs,
    },
    storage: plain,
    log,
    describePipelines,
    onChange: () => {
      if (supervisor.isReady) resolve();
      onChange();
    },
    onStartFailure: (error) => reject(error),
  });
  const news = setInterval(async () => {
    const [average = 0] = loadavg();
    if (!supervisor.isReady) log('info', describeStart(supervisor.progress, { average, processors: cpus().length }));
  }, START_NEWS_EVERY_MS);
  const endNews = (): void => clearInterval(news);
  ready.then(endNews, endNews);
  return { supervisor, ready };
}

function replicaOptions(
  config: EnsembleConfig,
  { id, role, host, clientPort, advertised = false }: ServerConfig,
  { index, directories }: { readonly index: number; readonly directories: DataDirectories | null },
): SupervisorOptions['replicas'][number] {
  return {
    id: toPeerId(id),
    isVoter: role === 'participant',
    host,
    isAdvertised: advertised,
    clientPort,
    secureClientPort: securePortOf(config, index),
    // By default the HTTP ports have the same host as the client port.
    admin: {
      host: config.adminHost ?? host,
      adminPort: portAt(config.adminPort, index),
      metricsPort: portAt(config.metricsPort, index),
    },
    place: directories === null ? null : directories.placeOf(toPeerId(id)),
  };
}

/** The address for clients in this process, with IPv6 addresses in brackets. */
function reachableHost(host = '127.0.0.1'): string {
  if (host === '0.0.0.0' || host === '::') return '127.0.0.1';
  return host.includes(':') ? `[${host}]` : host;
}

function openSecret(config: EnsembleConfig, directories: DataDirectories | null, log: Log): SessionSecret | null {
  const isAskedFor = config.sessionPasswords === 'secret';
  if (directories === null) return isAskedFor ? makeSessionSecret(wallMs()) : null;
  try {
    const secret = isAskedFor ? openSessionSecret(config.dataDir, wallMs()) : readSessionSecret(config.dataDir);
    if (isSessionSecretExposed(config.dataDir)) {
      log(
        'warn',
        `other users can read ${config.dataDir}/${SESSION_SECRET_FILE} and take over sessions: set its mode to 600`,
      );
    }
    return secret;
  } catch (error) {
    directories.release();
    throw error;
  }
}

/** Applies `kafkaPortFallback`. All replicas move together, so that none shares a row of ports with another broker. */
async function withFreeKafkaPorts({ config, log }: EnsembleOptions): Promise<EnsembleConfig> {
  if (!config.kafkaPortFallback) return config;
  for (const { key, host, port } of ensemblePorts(config)) {
    if (key !== 'kafkaPort' || (await listenError(host, port))?.code !== 'EADDRINUSE') continue;
    log(
      'warn',
      `Kafka port ${host}:${port} is in use, so this process uses other ports: threadkeeper status lists them`,
    );
    return { ...config, kafkaPort: 0 };
  }
  return config;
}

/** Checks the ports before anything is started or changed. */
export async function requireFreePorts(config: EnsembleConfig, ports = ensemblePorts(config)): Promise<void> {
  const wanted = ports.filter(({ port }) => port !== 0);
  const errors = await Promise.all(wanted.map(({ host, port }) => listenError(host, port)));
  const taken = wanted.flatMap(({ key, host, port }, index) => {
    const error = errors[index] ?? null;
    if (error === null) return [];
    return { key, found: `${host}:${port} ${error.code === 'EADDRINUSE' ? 'in use' : `(${error.message})`}` };
  });
  const expected = config.connect === null ? 'free ports for all replicas' : 'a free port';
  const advice = 'stop the process that uses the port, or choose another port (start --help)';
  const problems = [...new Set(taken.map(({ key }) => key))].map((key) => {
    const found = taken.flatMap((one) => (one.key === key ? one.found : [])).join(', ');
    return { origin: 'this machine', key: `ensemble.${key}`, expected, found: `${found}: ${advice}` };
  });
  if (problems.length > 0) throw new ConfigError(problems);
}
