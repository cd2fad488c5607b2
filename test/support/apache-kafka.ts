/**
 * Apache Kafka for tests: one broker that is its own controller (KRaft), a Java process of ours on free ports of 127.0.0.1.
 * Maven fetches its jars once, as test/interop/apache-kafka/pom.xml says; it needs a Java runtime of 17 or newer.
 */

import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import {
  closeSync,
  cpSync,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { packageUrl } from '../../runtime/kit/own-files.ts';
import { classArchive } from './class-archive.ts';
import { eventually } from './eventually.ts';
import { findFreePorts } from './free-ports.ts';
import { SHORT_LIVED } from './java-flags.ts';
import { makeOnce } from './made-once.ts';
import { makeTemporaryDirectory } from './temporary-directory.ts';

const root = fileURLToPath(packageUrl(''));
const JARS = join(root, 'dist/apache-kafka');
/** An empty data directory, made once: a Java process for each server would double its start. */
const FORMATTED = join(JARS, 'formatted');
const CLUSTER_ID = 'MkU3OEVBNTcwNTJENDM2Qg';
const FETCHED_WITHIN_MS = 300_000;
const READY_WITHIN_MS = 120_000;
const STOP_WITHIN_MS = 20_000;
const START_ATTEMPTS = 3;
const JVM_FLAGS = ['-Xmx256m', ...SHORT_LIVED, '-Xshare:auto'];
const LOG_FLAGS = [
  '-Dorg.slf4j.simpleLogger.defaultLogLevel=warn',
  '-Dorg.slf4j.simpleLogger.log.kafka.server.KafkaRaftServer=info',
  '-Dorg.slf4j.simpleLogger.showDateTime=true',
];

/**
 * `config` of a broker that is killed. It serves again once the session of its life before has ended: after nine seconds by default, in
 * which it looks for the leaders of open transactions without a pause.
 */
export const SHORT_SESSION = { 'broker.session.timeout.ms': 2000, 'broker.heartbeat.interval.ms': 200 };

export interface ApacheKafkaOptions {
  /** Further lines of server.properties; they win over the ones written here. */
  readonly config?: Readonly<Record<string, string | number>>;
  /** Users by name with their passwords: clients then have to authenticate, with SASL/PLAIN. Default: nobody has to. */
  readonly users?: Readonly<Record<string, string>>;
  /** Flags for the server's Java. Default: those of a process that lives for seconds. */
  readonly java?: readonly string[];
}

export interface ApacheKafka {
  /** `127.0.0.1:port`, the same after a restart. */
  readonly address: string;
  /** The server's own output, for a test that must look into it. */
  readonly logFile: string;
  /** Process id; undefined while it is not running. */
  readonly pid: number | undefined;
  /** Sends SIGKILL and waits until the process is gone. Its data stays. */
  kill(): Promise<void>;
  /**
   * Starts it again, after `kill` or as it runs, on the same port and data, and waits until it serves.
   * @param meanwhile  gets its data directory while it is down
   */
  restart(meanwhile?: (dataDir: string) => void): Promise<void>;
  /** Runs one of Kafka's tools by its class, such as `org.apache.kafka.tools.consumer.group.ConsumerGroupCommand`. */
  tool(mainClass: string, options: readonly string[]): Promise<string>;
  /** Kills it and removes its data. Idempotent. */
  stop(): Promise<void>;
}

/** Starts a broker with empty data and waits until it serves clients. Topics are not created by themselves. */
export async function startApacheKafka(options: ApacheKafkaOptions = {}): Promise<Broker> {
  fetchKafkaJars();
  await makeOnce(FORMATTED, () => existsSync(FORMATTED), format);
  const java = options.java ?? [...JVM_FLAGS, ...(await brokerArchive())];
  for (let attempt = 1; ; attempt += 1) {
    const [port = 0, controllerPort = 0] = await findFreePorts(2);
    const broker = new Broker(port, controllerPort, { ...options, java });
    try {
      await broker.start();
      return broker;
    } catch (error) {
      // Someone else may have taken a port between finding and binding it.
      const portTaken = /Address already in use|BindException/.test(readIfThere(broker.logFile));
      await broker.stop();
      if (!portTaken || attempt === START_ATTEMPTS) throw error;
    }
  }
}

/**
 * Starts brokers that are also the controllers of their cluster. Their ids count from 1.
 * @param configs  further lines of server.properties, for each broker; its own `listeners` are added to the usual two
 */
export async function startApacheCluster(configs: readonly Properties[]): Promise<readonly ApacheKafka[]> {
  fetchKafkaJars();
  await makeOnce(FORMATTED, () => existsSync(FORMATTED), format);
  const java = [...JVM_FLAGS, ...(await brokerArchive())];
  const ports = await findFreePorts(2 * configs.length);
  const voters = configs.map((_, index) => `${index + 1}@127.0.0.1:${ports[2 * index + 1]}`).join(',');
  const brokers = configs.map((own, index) => {
    const [port = 0, controllerPort = 0] = ports.slice(2 * index);
    const listeners = `CLIENTS://127.0.0.1:${port},CONTROLLER://127.0.0.1:${controllerPort},${own.listeners}`;
    const config = { ...own, listeners, 'node.id': index + 1, 'controller.quorum.voters': voters };
    return new Broker(port, controllerPort, { config, java });
  });
  try {
    await Promise.all(brokers.map((broker) => broker.start()));
  } catch (error) {
    await Promise.all(brokers.map((broker) => broker.stop()));
    throw error;
  }
  return brokers;
}

/** Tests write records with old timestamps. By default, retention would delete them 30 seconds after the broker's start. */
const NO_RETENTION = { 'log.initial.task.delay.ms': 3_600_000 };

let shared: Promise<Broker> | undefined;

/** One broker for all files of this process that leave it running (`ONE_SERVER` in test-files.ts). It ends with the process. */
export async function sharedApacheKafka(): Promise<Pick<ApacheKafka, 'address' | 'tool'>> {
  shared ??= startApacheKafka({ config: NO_RETENTION }).then((broker) => broker.endWithProcess());
  return await shared;
}

/** The tools load much of what a broker loads. */
function brokerArchive(): Promise<readonly string[]> {
  return classArchive(join(JARS, '*'), async (recording) => {
    const broker = await startApacheKafka({ java: [...JVM_FLAGS, recording] });
    await broker.stop('SIGTERM');
  });
}

/** Runs a Java program of one source file on Kafka's classes. @returns its output, line by line */
export function runOnKafkaClasses(sourceFile: string, options: readonly string[]): string[] {
  fetchKafkaJars();
  const program = spawnSync('java', [...JVM_FLAGS, '-cp', join(JARS, '*'), join(root, sourceFile), ...options], {
    encoding: 'utf8',
    timeout: READY_WITHIN_MS,
    maxBuffer: 1 << 30,
  });
  if (program.status !== 0) throw new Error(`${sourceFile}: ${program.error?.message ?? program.stderr}`);
  return program.stdout.trimEnd().split('\n');
}

class Broker implements ApacheKafka {
  readonly address: string;
  readonly logFile: string;
  readonly #directory = makeTemporaryDirectory('kafka');
  readonly #configFile: string;
  readonly #java: readonly string[];
  #child: ChildProcess | undefined;
  readonly #killOnExit = (): void => void this.#child?.kill('SIGKILL');

  constructor(port: number, controllerPort: number, { config = {}, users, java = [] }: ApacheKafkaOptions) {
    this.#java = java;
    this.address = `127.0.0.1:${port}`;
    this.logFile = join(this.#directory.path, 'server.log');
    this.#configFile = join(this.#directory.path, 'server.properties');
    const dataDir = join(this.#directory.path, 'data');
    cpSync(FORMATTED, dataDir, { recursive: true });
    // Without `directory.id`, each broker chooses its own.
    const { 'node.id': id } = config;
    if (id !== undefined)
      writeProperties(join(dataDir, 'meta.properties'), { version: 1, 'cluster.id': CLUSTER_ID, 'node.id': id });
    writeProperties(this.#configFile, {
      ...brokerProperties(dataDir, this.address, `127.0.0.1:${controllerPort}`),
      ...(users === undefined ? {} : authentication(users)),
      ...config,
    });
  }

  get pid(): number | undefined {
    return this.#child?.pid;
  }

  async start(): Promise<void> {
    const before = readIfThere(this.logFile).length;
    // Straight to a file: a pipe that nobody empties in time would stall the server.
    const log = openSync(this.logFile, 'a');
    const child = spawn(
      'java',
      [...this.#java, ...LOG_FLAGS, '-cp', join(JARS, '*'), 'kafka.Kafka', this.#configFile],
      {
        stdio: ['ignore', log, log],
      },
    );
    closeSync(log);
    this.#child = child;
    process.once('exit', this.#killOnExit);
    child.once('exit', () => this.#forget(child));
    // A Java that cannot be started is reported by the wait for readiness, as every other early end.
    child.once('error', () => this.#forget(child));
    const said = (): string => readIfThere(this.logFile).slice(before);
    const isUp = () => this.#child === undefined || said().includes('Kafka Server started');
    await eventually(isUp, { withinMs: READY_WITHIN_MS, everyMs: 50 }).catch((cause: unknown) => {
      throw new Error(`Apache Kafka does not serve:\n${said().slice(-4000)}`, { cause });
    });
    if (this.#child === undefined) throw new Error(`Apache Kafka ended while starting:\n${said().slice(-4000)}`);
  }

  async kill(): Promise<void> {
    await this.#end('SIGKILL');
  }

  async restart(meanwhile?: (dataDir: string) => void): Promise<void> {
    await this.#end('SIGTERM');
    meanwhile?.(join(this.#directory.path, 'data'));
    await this.start();
  }

  async tool(mainClass: string, options: readonly string[]): Promise<string> {
    const flags = [
      ...JVM_FLAGS,
      ...(await brokerArchive()),
      '-Dorg.slf4j.simpleLogger.defaultLogLevel=error',
      '-cp',
      join(JARS, '*'),
    ];
    const child = spawn('java', [...flags, mainClass, '--bootstrap-server', this.address, ...options], {
      stdio: ['ignore', 'pipe', 'pipe'],
      timeout: READY_WITHIN_MS,
    });
    let output = '';
    for (const stream of [child.stdout, child.stderr]) {
      stream.setEncoding('utf8').on('data', (text: string) => (output += text));
    }
    const [exitCode] = (await once(child, 'close')) as [number | null];
    if (exitCode !== 0) throw new Error(`${mainClass} ended with ${exitCode}:\n${output}`);
    return output;
  }

  async stop(signal: 'SIGTERM' | 'SIGKILL' = 'SIGKILL'): Promise<void> {
    await this.#end(signal);
    this.#directory.remove();
  }

  /** Keeps no process alive, and leaves nothing behind when this one ends. */
  endWithProcess(): this {
    this.#child?.unref();
    process.once('exit', this.#directory.remove);
    return this;
  }

  #forget(child: ChildProcess): void {
    if (this.#child !== child) return;
    this.#child = undefined;
    process.removeListener('exit', this.#killOnExit);
  }

  async #end(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    const child = this.#child;
    if (child === undefined) return;
    const exited = once(child, 'exit');
    child.kill(signal);
    const timer = setTimeout(() => child.kill('SIGKILL'), STOP_WITHIN_MS);
    await exited;
    clearTimeout(timer);
  }
}

type Properties = Readonly<Record<string, string | number>>;

function brokerProperties(dataDir: string, address: string, controller: string): Properties {
  return {
    'process.roles': 'broker,controller',
    'node.id': 1,
    'controller.quorum.voters': `1@${controller}`,
    listeners: `CLIENTS://${address},CONTROLLER://${controller}`,
    'controller.listener.names': 'CONTROLLER',
    'inter.broker.listener.name': 'CLIENTS',
    'listener.security.protocol.map': 'CLIENTS:PLAINTEXT,CONTROLLER:PLAINTEXT',
    'log.dirs': dataDir,
    'auto.create.topics.enable': 'false',
    // One broker, few partitions, and no pause for members that may still come.
    'offsets.topic.replication.factor': 1,
    'offsets.topic.num.partitions': 1,
    'transaction.state.log.replication.factor': 1,
    'transaction.state.log.min.isr': 1,
    'transaction.state.log.num.partitions': 1,
    'share.coordinator.state.topic.replication.factor': 1,
    'share.coordinator.state.topic.min.isr': 1,
    'group.initial.rebalance.delay.ms': 0,
    'num.network.threads': 1,
    'num.io.threads': 2,
    'log.cleaner.dedupe.buffer.size': 2_097_152,
  };
}

/** SASL/PLAIN for everybody; the broker itself is the user `broker`. */
function authentication(users: Readonly<Record<string, string>>): Properties {
  const known = Object.entries({ broker: 'broker', ...users }).map(([name, password]) => `user_${name}="${password}"`);
  const module = 'org.apache.kafka.common.security.plain.PlainLoginModule';
  return {
    'listener.security.protocol.map': 'CLIENTS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT',
    'sasl.enabled.mechanisms': 'PLAIN',
    'sasl.mechanism.inter.broker.protocol': 'PLAIN',
    'listener.name.clients.plain.sasl.jaas.config': `${module} required username="broker" password="broker" ${known.join(' ')};`,
  };
}

function writeProperties(file: string, properties: Properties): void {
  const lines = Object.entries(properties).map(([name, value]) => `${name}=${value}\n`);
  writeFileSync(file, lines.join(''));
}

/** Returns their directory. */
export function fetchKafkaJars(): string {
  return fetchJars(JARS, 'test/interop/apache-kafka/pom.xml', ['slf4j-simple', 'kafka-streams-test-utils']);
}

/** Returns their directory. */
export function fetchMirrorMakerJars(): string {
  return fetchJars(join(root, 'dist/mirror-maker'), 'test/soak/mirror-maker/pom.xml', ['slf4j-simple']);
}

/** By Maven, unless the directory has these jars. */
function fetchJars(directory: string, pomFile: string, jars: readonly string[]): string {
  if (hasJars(directory, jars)) return directory;
  const pom = join(root, pomFile);
  const options = { encoding: 'utf8', timeout: FETCHED_WITHIN_MS } as const;
  const maven = spawnSync('mvn', ['-B', '-q', '-f', pom, 'package'], options);
  if (!hasJars(directory, jars)) throw new Error(`mvn -f ${pom} package: ${maven.error?.message ?? maven.stdout}`);
  return directory;
}

function hasJars(directory: string, jars: readonly string[]): boolean {
  const names = existsSync(directory) ? readdirSync(directory) : [];
  return jars.every((jar) => names.some((name) => name.startsWith(jar)));
}

function format(): void {
  const draft = `${FORMATTED}-${process.pid}`;
  const configFile = `${draft}.properties`;
  mkdirSync(draft, { recursive: true });
  writeProperties(configFile, brokerProperties(draft, '127.0.0.1:1', '127.0.0.1:2'));
  const command = ['-cp', join(JARS, '*'), 'kafka.tools.StorageTool', 'format', '-t', CLUSTER_ID, '-c', configFile];
  const tool = spawnSync('java', [...JVM_FLAGS, ...command], { encoding: 'utf8', timeout: READY_WITHIN_MS });
  rmSync(configFile);
  if (tool.status !== 0) {
    rmSync(draft, { recursive: true });
    throw new Error(`Kafka's StorageTool: ${tool.error?.message ?? tool.stderr}`);
  }
  renameSync(draft, FORMATTED);
}

function readIfThere(path: string): string {
  return existsSync(path) ? readFileSync(path, 'utf8') : '';
}
