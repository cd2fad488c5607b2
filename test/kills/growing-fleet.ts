/** Processes of an app on one Kafka and one ZooKeeper: Apache's, or an ensemble of ours for both. */

import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { startApacheKafka } from '../support/apache-kafka.ts';
import { startApacheZooKeeper } from '../support/apache-zookeeper.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { start } from '../support/start-runtime.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { unchecked } from '../support/unchecked.ts';
import type { Tick } from './growing-app.ts';

/** The programs, with the name of their pipeline. */
const APPS = { growing: 'count', deploy: 'work' } as const;

export interface FleetOptions {
  /** Default: growing-app.ts. */
  readonly app?: keyof typeof APPS;
  readonly servers: 'apache' | 'ours';
  readonly partitions: number;
  readonly sessionTimeoutMs?: number;
  readonly handler: Readonly<Record<string, unknown>>;
}

export function tickOf(partitionkey: string, data: Tick) {
  return { type: data.number === 0 ? 'start' : 'tick', partitionkey, data };
}

export class FleetProcess {
  readonly directory: string;
  output = '';
  endedBy: NodeJS.Signals | null = null;
  readonly #child: ChildProcess;
  readonly #exited: Promise<unknown>;
  readonly #calls: ((response: { value?: unknown; error?: string }) => void)[] = [];

  constructor(directory: string, app: string, config: unknown) {
    mkdirSync(directory);
    writeFileSync(join(directory, '.threadkeeperrc.json'), JSON.stringify(config));
    writeFileSync(join(directory, 'steps'), '');
    this.directory = directory;
    this.#child = fork(new URL(`./${app}-app.js`, import.meta.url), { cwd: directory, silent: true, execArgv: [] });
    this.#child.on('message', (message) => this.#calls[unchecked<{ id: number }>(message).id]?.(unchecked(message)));
    for (const stream of [this.#child.stdout, this.#child.stderr]) stream?.on('data', (text) => (this.output += text));
    this.#exited = once(this.#child, 'exit').then(() => {
      for (const respond of this.#calls) respond({ error: `the process has ended:\n${this.output}` });
    });
  }

  get pid(): number | undefined {
    return this.#child.pid;
  }

  /** A line for each start of a step or a job. */
  get steps(): readonly string[] {
    return readFileSync(join(this.directory, 'steps'), 'utf8').split('\n').slice(0, -1);
  }

  call<Result>(method: string, ...args: readonly unknown[]): Promise<Result> {
    return new Promise((resolve, reject) => {
      const id = this.#calls.length;
      this.#calls.push(({ value, error }) =>
        error === undefined ? resolve(unchecked(value)) : reject(new Error(error)),
      );
      this.#child.send({ id, method, args }, (error) => error && reject(error));
    });
  }

  async end(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    this.endedBy ??= signal;
    this.#child.kill(signal);
    await this.#exited;
  }
}

export class GrowingFleet {
  /** Also those that have ended. */
  readonly all: FleetProcess[] = [];
  brokers = '';
  #app: keyof typeof APPS = 'growing';
  #config: unknown;
  readonly #directory = makeTemporaryDirectory('growing');
  readonly #stops: (() => Promise<unknown>)[] = [];

  static async use<Result>(options: FleetOptions, act: (fleet: GrowingFleet) => Promise<Result>): Promise<Result> {
    const fleet = new GrowingFleet();
    try {
      const connect = `${await fleet.#startServers(options)}/growing`;
      const { partitions, sessionTimeoutMs } = options;
      const propagator = { use: 'kafka', options: { brokers: fleet.brokers, partitions, sessionTimeoutMs } };
      fleet.#app = options.app ?? 'growing';
      const pipelines = [{ name: APPS[fleet.#app], handler: options.handler }];
      fleet.#config = { ensemble: { connect }, propagator, pipelines };
      return await act(fleet);
    } finally {
      await Promise.all(fleet.all.map((one) => one.end('SIGKILL')));
      await Promise.all(fleet.#stops.map((stop) => stop()));
      fleet.#directory.remove();
    }
  }

  get running(): readonly FleetProcess[] {
    return this.all.filter(({ endedBy }) => endedBy === null);
  }

  get oldest(): FleetProcess {
    return unchecked(this.running[0]);
  }

  async add(): Promise<FleetProcess> {
    const added = new FleetProcess(join(this.#directory.path, `process-${this.all.length}`), this.#app, this.#config);
    this.all.push(added);
    await added.call('start');
    return added;
  }

  async countDone(prefix: string): Promise<number> {
    return (await this.oldest.call<{ done?: number }>('countStates', 'count', { prefix, by: 'status' })).done ?? 0;
  }

  /** @returns the address of ZooKeeper */
  async #startServers({ servers }: FleetOptions): Promise<string> {
    if (servers === 'ours') {
      const [kafkaPort = 0] = await findFreePorts(1);
      const ensemble = { inMemory: true, clientPort: 0, replicas: 1, kafkaPort, kafkaInitialRebalanceDelayMs: 0 };
      const server = await start({ config: { ensemble }, log: () => {} });
      this.#stops.push(() => server.close());
      this.brokers = `127.0.0.1:${kafkaPort}`;
      return server.connectString;
    }
    const kafka = await startApacheKafka();
    this.#stops.push(() => kafka.stop());
    this.brokers = kafka.address;
    const zookeeper = await startApacheZooKeeper();
    this.#stops.push(() => zookeeper.stop());
    return zookeeper.connectString;
  }
}
