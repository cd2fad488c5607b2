/** Processes that share pipelines on Apache Kafka, and count the bytes that they read from it. For tests and a benchmark. */

import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readdirSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { type CloudEvent, type EventInit, start } from 'threadkeeper';
import { startTestEnsemble } from 'threadkeeper/testing';
import { moduleUrl } from '../../runtime/kit/own-files.ts';
import type { ApacheKafka } from './apache-kafka.ts';
import { eventually } from './eventually.ts';
import { THIS_CHECKOUT } from './releases.ts';
import type { WorkerCalls } from './stream-worker.ts';
import { makeTemporaryDirectory } from './temporary-directory.ts';
import { typeCommand } from './typed-commands.ts';
import { unchecked } from './unchecked.ts';

export const PARTITIONS = 8;
export const PATIENCE = { withinMs: 120_000, everyMs: 100 };

export class StreamWorker {
  output = '';
  readonly #child: ChildProcess;
  readonly #exited: Promise<unknown>;

  constructor(args: readonly string[], cwd: string) {
    this.#child = fork(moduleUrl('./stream-worker.ts', import.meta.url), args, { cwd, silent: true });
    this.#exited = once(this.#child, 'close');
    for (const stream of [this.#child.stdout, this.#child.stderr]) stream?.on('data', (text) => (this.output += text));
  }

  /** One at a time. */
  async ask<Call extends keyof WorkerCalls>(
    call: Call,
    pipeline = '',
  ): Promise<Awaited<ReturnType<WorkerCalls[Call]>>> {
    this.#child.send({ call, pipeline });
    return await unchecked<Promise<never>>(this.response());
  }

  /** @throws Error with its output if it ends instead */
  async response(): Promise<unknown> {
    const response = await Promise.race([once(this.#child, 'message'), this.#exited.then(() => null)]);
    if (response === null) throw new Error(`the worker has ended:\n${this.output}`);
    return response[0].result;
  }

  /** @returns what the command line has printed */
  async command(...words: readonly string[]): Promise<string> {
    const { stdout, stderr } = await typeCommand([...words, '--pid', String(this.#child.pid)]);
    return stdout + stderr;
  }

  /** @returns all that it has cost */
  stop(): Promise<ReturnType<WorkerCalls['cost']>> {
    return this.ask('stop').finally(() => this.kill());
  }

  async kill(): Promise<void> {
    this.#child.kill('SIGKILL');
    await this.#exited;
  }
}

export type StreamSite = Awaited<ReturnType<typeof openStreamSite>>;

let sites = 0;

/** How long Kafka and the ensemble wait for a silent worker, before the others take its partitions. */
const SESSIONS = {
  short: { kafkaMs: 6000, ensemble: {} },
  /** For a count of bytes. A busy machine may stall a worker, and the others would then read its state too. */
  long: { kafkaMs: 300_000, ensemble: { minSessionTimeoutMs: 300_000, maxSessionTimeoutMs: 300_000 } },
};

/** The pipelines read the topic `in`, and write to `out`. Each site has its own ensemble, and its own topics on the broker. */
export async function openStreamSite(
  broker: ApacheKafka,
  pipelines: readonly object[],
  sessions: keyof typeof SESSIONS = 'short',
) {
  const { kafkaMs, ensemble: timeouts } = SESSIONS[sessions];
  const ensemble = await startTestEnsemble({ replicas: 1, ...timeouts });
  const folder = makeTemporaryDirectory('stream-site');
  const prefix = `site${++sites}.`;
  const options = { brokers: broker.address, prefix, partitions: PARTITIONS, sessionTimeoutMs: kafkaMs };
  const common = { propagator: { use: 'kafka', options }, topics: { in: {}, out: {} } };
  const clientEnsemble = { connect: `${ensemble.connectString}/client`, ...timeouts };
  const client = await start({ config: { ...common, ensemble: clientEnsemble }, cwd: folder.path, log() {} });
  const workers: StreamWorker[] = [];
  return {
    /** Workers of the same name have the same disk. */
    async startWorker(name: string, root = THIS_CHECKOUT): Promise<StreamWorker> {
      const cwd = join(folder.path, name);
      mkdirSync(cwd, { recursive: true });
      const own = { connect: `${ensemble.connectString}/app`, name, storeDir: 'stores', ...timeouts };
      const config = JSON.stringify({ ...common, ensemble: own, pipelines });
      const worker = new StreamWorker([root, config, broker.address.split(':')[1] ?? ''], cwd);
      workers.push(worker);
      await worker.response();
      return worker;
    },
    async publish(events: readonly EventInit[]): Promise<void> {
      for (let at = 0; at < events.length; at += 5000) await client.publish('in', events.slice(at, at + 5000));
    },
    /** The list gets what the pipelines emit from now on. */
    results(): readonly CloudEvent[] {
      const results: CloudEvent[] = [];
      client.events('out').subscribe((event) => results.push(event));
      return results;
    },
    /** What the broker stores for each partition of a topic, which is also what a reader gets. */
    bytesOf(topic: string): readonly number[] {
      const data = join(dirname(broker.logFile), 'data');
      const partitions = readdirSync(data).filter((name) => name.replace(/-\d+$/, '') === prefix + topic);
      const segmentsIn = (path: string) =>
        readdirSync(path).flatMap((name) => (name.endsWith('.log') ? join(path, name) : []));
      return partitions.map((name) => sum(segmentsIn(join(data, name)).map((file) => statSync(file).size)));
    },
    async close(): Promise<void> {
      await Promise.all(workers.map((worker) => worker.kill()));
      await client.close();
      await ensemble.close();
      folder.remove();
    },
  };
}

export async function untilShared(workers: readonly StreamWorker[], pipeline: string): Promise<void> {
  const shares = () => Promise.all(workers.map((worker) => worker.ask('share', pipeline)));
  await eventually(async () => (await shares()).every((share) => share === PARTITIONS / workers.length), PATIENCE);
}

export function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, one) => total + one, 0);
}
