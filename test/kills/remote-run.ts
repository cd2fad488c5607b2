/**
 * Kills a runtime, and a program that consumes from it, while another program publishes, requests and observes over `connectRuntime`.
 * Orders are published plainly, and their copies in transactions.
 */

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { connectRuntime, type RemoteRuntime, RuntimeConnectionError } from 'threadkeeper/client';
import { eventually } from '../support/eventually.ts';
import { findFreePortRun } from '../support/free-ports.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { startThreadkeeper, ThreadkeeperProcess } from '../support/threadkeeper-process.ts';

const PATIENCE_MS = 120_000;
const PATIENCE = { withinMs: PATIENCE_MS };
const beside = (path: string): string => fileURLToPath(new URL(path, import.meta.url));

export interface RemoteRunOptions {
  readonly propagator: object;
  readonly kills: number;
}

/** @returns what went wrong; empty if nothing did */
export async function remoteRun({ propagator, kills }: RemoteRunOptions): Promise<readonly string[]> {
  const directory = makeTemporaryDirectory('remote-kill');
  const port = await findFreePortRun(1);
  const [address, config, file] = [
    `http://127.0.0.1:${port}`,
    join(directory.path, 'rc.json'),
    join(directory.path, 'saved'),
  ];
  writeFileSync(config, JSON.stringify(configOf(propagator, port)));
  writeFileSync(file, '');
  const startRuntime = () => startThreadkeeper([config], { cwd: directory.path });
  const startSaver = () => new ThreadkeeperProcess([address, 'copies', file], { main: beside('./remote-consumer.js') });
  const saved = (): number[] => readFileSync(file, 'utf8').split('\n').slice(0, -1).map(Number);
  let runtime = await startRuntime();
  let saver = startSaver();
  const remote = await connectRuntime(address, { connectTimeoutMs: PATIENCE_MS, log: () => {} });
  const traffic = new Traffic(remote);
  const untilAllMove = async (): Promise<void> => {
    const counts = (): number[] => [saved().length, traffic.replies.length, traffic.seen.copies.length];
    const before = counts();
    await eventually(
      () => traffic.faults.length > 0 || counts().every((count, at) => count > Number(before[at]) + 5),
      PATIENCE,
    );
  };
  try {
    for (let kill = 0; kill < kills; kill += 1) {
      await untilAllMove();
      await runtime.kill9();
      runtime = await startRuntime();
      await untilAllMove();
      await saver.kill9();
      saver = startSaver();
    }
    await untilAllMove();
    return await traffic.finish(saved);
  } finally {
    await Promise.all([traffic.stop(), remote.close(), saver.kill9()]);
    await runtime.kill9();
    directory.remove();
  }
}

function configOf(propagator: object, port: number): object {
  const forward = { use: 'forward', options: { topic: 'copies' }, threads: 0 };
  const counting = { use: beside('../support/plugins/counting-handler.js'), threads: 0 };
  return {
    ensemble: { replicas: 1, clientPort: 0, dataDir: './data', ui: { port } },
    pipelines: [
      { name: 'orders', topic: 'orders', propagator, handler: forward },
      { name: 'copies', topic: 'copies', propagator },
      { name: 'visits', topic: 'visits', propagator, handler: counting },
    ],
  };
}

/** Publishes numbers, and asks for a count that each request raises. A call that a kill cuts off is not repeated. */
class Traffic {
  readonly faults: string[] = [];
  readonly replies: number[] = [];
  readonly seen = { orders: [] as number[], copies: [] as number[] };
  readonly #acknowledged: number[] = [];
  readonly #remote: RemoteRuntime;
  readonly #loops: Promise<unknown>;
  #next = 0;
  #isStopped = false;

  constructor(remote: RemoteRuntime) {
    this.#remote = remote;
    for (const [topic, seen] of Object.entries(this.seen)) {
      const events$ = remote.events(topic, { onGap: ({ reason }) => this.faults.push(`a gap in ${topic}: ${reason}`) });
      events$.subscribe({
        next: ({ data }) => seen.push(Number(data)),
        error: (error) => this.faults.push(String(error)),
      });
    }
    const request = async (): Promise<void> => {
      const visit = { type: 'visit', partitionkey: 'ada' };
      this.replies.push(Number(await remote.request('visits', visit, { timeoutMs: PATIENCE_MS })));
    };
    this.#loops = Promise.all([this.#repeat(request), this.#repeat(() => this.#publish())]);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#loops;
  }

  async finish(saved: () => readonly number[]): Promise<readonly string[]> {
    await this.stop();
    // They follow all others in their partitions, also those of calls that were cut off.
    await this.#publish();
    const readers = { orders: () => this.seen.orders, copies: () => this.seen.copies, saved };
    const missedBy = (read: () => readonly number[]): number[] => {
      const found = new Set(read());
      return [...this.#acknowledged, ...this.seen.orders].filter((number) => !found.has(number));
    };
    const isComplete = () =>
      this.faults.length > 0 || Object.values(readers).every((read) => missedBy(read).length === 0);
    await eventually(isComplete, PATIENCE).catch(() => {}); // named below
    for (const [name, read] of Object.entries(readers))
      if (missedBy(read).length > 0) this.faults.push(`${name} misses ${missedBy(read).slice(0, 20)}`);
    for (const [name, seen] of Object.entries(this.seen))
      if (new Set(seen).size < seen.length)
        this.faults.push(`${name} has ${seen.length - new Set(seen).size} duplicates`);
    if (this.replies.some((count, at) => count <= (this.replies[at - 1] ?? 0)))
      this.faults.push('a reply was not committed');
    return this.faults;
  }

  async #publish(): Promise<void> {
    const numbers = Array.from({ length: 7 }, () => this.#next++);
    const events = numbers.map((data) => ({ type: 'order', partitionkey: `key-${data % 7}`, data }));
    await this.#remote.publish('orders', events);
    this.#acknowledged.push(...numbers);
  }

  async #repeat(call: () => Promise<void>): Promise<void> {
    while (!this.#isStopped && this.faults.length === 0) {
      await call().catch((error: unknown) => {
        if (!(error instanceof RuntimeConnectionError && error.applied === 'unknown')) this.faults.push(String(error));
      });
    }
  }
}
