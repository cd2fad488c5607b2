/**
 * Three processes with one configuration share a topic of Apache Kafka, and one after the other is killed and started again, while
 * numbered events flow. In the end each event counts once in the znodes. Meanwhile the number that a key has reached never goes back, and
 * the longest pause of a partition that has events is measured.
 */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { Partitioner } from '../../core/events/envelope/partitioner.ts';
import { type Runtime, start } from '../../runtime/app/index.ts';
import { startTestEnsemble } from '../../runtime/app/testing.ts';
import type { ObservableClient } from '../../runtime/client/index.ts';
import { startApacheKafka } from '../support/apache-kafka.ts';
import { eventually } from '../support/eventually.ts';
import { testPlugin } from '../support/pipelines.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { startThreadkeeper, type ThreadkeeperProcess } from '../support/threadkeeper-process.ts';

const PARTITIONS = 12;
const KEYS = 48;
const PUBLISH_MAX = 1000;
const LOOK_MS = 50;
/** Events that are published and not handled yet, above which the publisher waits. */
const AHEAD_MAX = 20_000;

export interface SharedRunOptions {
  readonly events: number;
  readonly kills: number;
  /** Pause between two kills, milliseconds. */
  readonly killEveryMs: number;
  readonly onProgress?: (progress: { readonly handled: number; readonly kills: number }) => void;
}

export interface SharedRunReport {
  /** What is wrong; nothing: it is exact. */
  readonly faults: readonly string[];
  /** The longest time for which a partition with events had no progress. */
  readonly longestPauseMs: number;
  readonly kills: number;
  readonly perSecond: number;
}

export async function sharedPartitionsRun(options: SharedRunOptions): Promise<SharedRunReport> {
  const directory = makeTemporaryDirectory('shared-partitions');
  const ended: (() => unknown)[] = [() => directory.remove()];
  try {
    const [kafka, ensemble] = await Promise.all([startApacheKafka(), startTestEnsemble({ replicas: 3 })]);
    ended.push(
      () => kafka.stop(),
      () => ensemble.close(),
    );
    const propagator = { use: 'kafka', options: { brokers: kafka.address, partitions: PARTITIONS } };
    const feeding = await start({
      config: {
        ensemble: { connect: `${ensemble.connectString}/feeding` },
        pipelines: [{ name: 'feeding', topic: 'numbers', propagator }],
      },
      log: () => undefined,
    });
    ended.push(() => feeding.close());
    const file = join(directory.path, 'threadkeeper.json');
    const handler = { use: testPlugin('partition-tallying'), threads: 1 };
    const pipelines = [{ name: 'tallying', topic: 'numbers', propagator, handler }];
    writeFileSync(file, JSON.stringify({ ensemble: { connect: `${ensemble.connectString}/shared` }, pipelines }));
    const processes = new Processes(file);
    ended.push(() => processes.killAll());
    await processes.startAll();
    const run = new SharedRun(options, feeding, ensemble.client());
    return await run.run(processes);
  } finally {
    for (const end of ended.reverse()) await end();
  }
}

class Processes {
  readonly #file: string;
  readonly #running = new Map<string, ThreadkeeperProcess>();
  #next = 0;

  constructor(file: string) {
    this.#file = file;
  }

  async startAll(): Promise<void> {
    await Promise.all(['one', 'two', 'three'].map((name) => this.#start(name)));
  }

  /** Kills them in turn, and starts each again. */
  async killNext(): Promise<void> {
    const names = [...this.#running.keys()].sort();
    const name = names[this.#next % names.length] ?? '';
    this.#next += 1;
    await this.#running.get(name)?.kill9();
    await this.#start(name);
  }

  async killAll(): Promise<void> {
    await Promise.all([...this.#running.values()].map((one) => one.kill9()));
  }

  async #start(name: string): Promise<void> {
    this.#running.set(name, await startThreadkeeper([this.#file], { env: { THREADKEEPER_NAME: name } }));
  }
}

class SharedRun {
  readonly #options: SharedRunOptions;
  readonly #feeding: Runtime;
  readonly #client: ObservableClient;
  readonly #partitioner = new Partitioner(PARTITIONS);
  readonly #faults: string[] = [];
  readonly #published = new Array<number>(PARTITIONS).fill(0);
  readonly #handled = new Array<number>(PARTITIONS).fill(0);
  readonly #movedAtMs = new Array<number>(PARTITIONS).fill(0);
  readonly #last = new Map<string, number>();
  #longestPauseMs = 0;
  #kills = 0;

  constructor(options: SharedRunOptions, feeding: Runtime, client: ObservableClient) {
    this.#options = options;
    this.#feeding = feeding;
    this.#client = client;
  }

  async run(processes: Processes): Promise<SharedRunReport> {
    const startMs = performance.now();
    const { events, kills, killEveryMs } = this.#options;
    const killing = async (): Promise<void> => {
      while (this.#kills < kills) {
        await eventually(() => sum(this.#handled) > this.#shareOf(this.#kills), { withinMs: 300_000 });
        await delay(killEveryMs);
        // More events come from this moment on, whatever becomes of the process.
        this.#kills += 1;
        await processes.killNext();
      }
    };
    let isOver = false;
    const watching = this.#watch(() => isOver);
    await Promise.all([this.#publish(), killing()]);
    await eventually(() => sum(this.#handled) >= events, { withinMs: 300_000 });
    const perSecond = Math.round(events / ((performance.now() - startMs) / 1000));
    isOver = true;
    await watching;
    this.#faults.push(...(await this.#inexact()));
    return { faults: this.#faults, longestPauseMs: Math.round(this.#longestPauseMs), kills: this.#kills, perSecond };
  }

  async #publish(): Promise<void> {
    const { events } = this.#options;
    for (let next = 0; next < events;) {
      const count = Math.min(PUBLISH_MAX, events - next);
      const batch = Array.from({ length: count }, (_, index) => next + index);
      const isDue = () =>
        sum(this.#published) - sum(this.#handled) < AHEAD_MAX && next <= this.#shareOf(this.#kills + 1);
      await eventually(isDue, { withinMs: 300_000 });
      await this.#feeding.publish(
        'numbers',
        batch.map((n) => ({ type: 'number', id: `n${n}`, source: '/run', partitionkey: keyOf(n), data: n })),
      );
      for (const n of batch) {
        const partition = this.#partitioner.partitionOf(keyOf(n));
        if (this.#published[partition] === this.#handled[partition]) this.#movedAtMs[partition] = performance.now();
        this.#published[partition] = (this.#published[partition] ?? 0) + 1;
      }
      next += count;
    }
  }

  /** Events that belong before a kill, so that each comes while events flow. */
  #shareOf(kills: number): number {
    return (this.#options.events * kills) / (this.#options.kills + 1);
  }

  async #watch(isOver: () => boolean): Promise<void> {
    const keys = Array.from({ length: KEYS }, (_, index) => `k${index}`);
    let toldMs = 0;
    while (!isOver()) {
      const nowMs = performance.now();
      const [progress, tallies] = await Promise.all([
        this.#read(this.#handled.map((_, partition) => `/shared/progress/${partition}`)),
        this.#read(keys.map((key) => `/shared/tally/${key}`)),
      ]);
      for (const [partition, { count = 0 }] of progress.entries()) this.#advance(partition, count, nowMs);
      for (const [index, { last = 0 }] of tallies.entries()) {
        const key = `k${index}`;
        const before = this.#last.get(key) ?? 0;
        if (last < before) this.#faults.push(`${key} went back from ${before} to ${last}`);
        this.#last.set(key, last);
      }
      if (nowMs - toldMs > 5000) {
        toldMs = nowMs;
        this.#options.onProgress?.({ handled: sum(this.#handled), kills: this.#kills });
      }
      await delay(LOOK_MS);
    }
  }

  #advance(partition: number, count: number, nowMs: number): void {
    const before = this.#handled[partition] ?? 0;
    const pauseMs = nowMs - (this.#movedAtMs[partition] ?? nowMs);
    if (before > 0 && before < (this.#published[partition] ?? 0)) {
      this.#longestPauseMs = Math.max(this.#longestPauseMs, pauseMs);
    }
    if (count === before) return;
    this.#handled[partition] = count;
    this.#movedAtMs[partition] = nowMs;
  }

  /** Keys of which something is missing, or counted twice. */
  async #inexact(): Promise<readonly string[]> {
    const expected = new Map<string, Tally>();
    for (let n = 0; n < this.#options.events; n += 1) {
      const { count = 0, sum: total = 0 } = expected.get(keyOf(n)) ?? {};
      expected.set(keyOf(n), { count: count + 1, sum: total + n, last: n });
    }
    const keys = [...expected.keys()];
    await this.#client.sync('/');
    const found = await this.#read(keys.map((key) => `/shared/tally/${key}`));
    return keys.flatMap((key, index) => {
      const [has, wants] = [found[index], expected.get(key)].map((tally) => JSON.stringify(tally));
      return has === wants ? [] : `${key} has ${has}, and should have ${wants}`;
    });
  }

  async #read(paths: readonly string[]): Promise<readonly Tally[]> {
    const results = await this.#client.multiRead(paths.map((path) => ({ type: 'getData', path })));
    return results.map((result) => (result.type === 'getData' ? JSON.parse(String(result.data)) : {}));
  }
}

interface Tally {
  readonly count?: number;
  readonly sum?: number;
  readonly last?: number;
}

function keyOf(n: number): string {
  return `k${n % KEYS}`;
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, number) => total + number, 0);
}
