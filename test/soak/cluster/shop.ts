/**
 * The program under test. It publishes numbered orders all the time. One pipeline counts them in its state and emits an invoice for each,
 * and another counts the invoices into a znode. Its user has only the rights that docs/apache-kafka.md lists.
 */

import assert from 'node:assert/strict';
import { setTimeout as delay } from 'node:timers/promises';
import { defineHandler } from 'threadkeeper/plugin';
import { type Runtime, start } from '../../../runtime/app/index.ts';
import { formatStatus } from '../../../runtime/cli/status.ts';
import { connect } from '../../../runtime/client/index.ts';
import { eventually } from '../../support/eventually.ts';
import { right, SASL, type SecureCluster } from './secure-cluster.ts';

const KEYS = Array.from({ length: 12 }, (_, index) => `k${index}`);
const PUBLISH_EVERY_MS = 500;
const SHOWN_WITHIN_MS = 30_000;
const LOOK = { everyMs: 250 };

export function propagatorOf(cluster: SecureCluster, more: object = {}) {
  return { use: 'kafka', options: { brokers: cluster.addresses, tls: { ca: cluster.caFile }, sasl: SASL, ...more } };
}

export const ENSEMBLE = { inMemory: true, clientPort: 0, replicas: 1 } as const;

export class Shop {
  readonly orders: string;
  readonly invoices: string;
  /** The first pipeline, and so its group. */
  readonly billing: string;
  readonly #cluster: SecureCluster;
  readonly #runtimes: Runtime[] = [];
  readonly #failures: unknown[] = [];
  #connectString = '';
  #timer: NodeJS.Timeout | undefined;
  /** When each round of orders, one for each key, was published. */
  readonly #roundsMs: number[] = [];
  /** By key: how many invoices the second pipeline has seen. */
  readonly #seen = new Map(KEYS.map((key) => [key, 0]));
  /** When `status` last showed a problem. */
  #shownMs = Number.NEGATIVE_INFINITY;
  longestWaitMs = 0;

  constructor(cluster: SecureCluster, name: string) {
    this.#cluster = cluster;
    [this.orders, this.invoices, this.billing] = [`${name}-orders`, `${name}-invoices`, `${name}-billing`];
  }

  async open(): Promise<void> {
    const { orders, invoices, billing } = this;
    const topics = [orders, invoices, `${billing}.state`];
    await this.#cluster.grant(
      ...topics.flatMap((topic) => (['read', 'write', 'create'] as const).map((to) => right(to, 'topic', topic))),
      right('read', 'group', billing),
      right('read', 'group', invoices),
      right('write', 'transactionalId', 'threadkeeper-*'),
    );
    const runtime = await this.#start(ENSEMBLE);
    this.#connectString = `127.0.0.1:${(await runtime.status()).replicas[0]?.clientPort}`;
    this.#timer = setInterval(() => this.#tick(runtime), PUBLISH_EVERY_MS);
    await this.moves();
    // The first start may be slow for reasons of its own.
    this.longestWaitMs = 0;
  }

  /** Starts a second runtime with the same pipelines. @returns it, once it has handled orders */
  async addMember(): Promise<Runtime> {
    const runtime = await this.#start({ connect: this.#connectString });
    await eventually(() => runtime.pipelines.status().pipelines.every(({ handled }) => handled > 0), LOOK);
    return runtime;
  }

  /** Resolves once the orders that are published next have their invoices. */
  async moves(): Promise<void> {
    const rounds = this.#roundsMs.length + 2;
    await eventually(() => this.#roundsSeen >= rounds, LOOK);
  }

  /** Resolves to the line of `threadkeeper status` that matches. Rejects after 30 s. */
  shows(pattern: RegExp): Promise<string> {
    const look = async () => (await this.#status()).split('\n').find((line) => pattern.test(line)) ?? '';
    return eventually(look, { ...LOOK, withinMs: SHOWN_WITHIN_MS });
  }

  /** Stops publishing, and checks that each order has had each of its effects once, in the order of its key. */
  async check(): Promise<number> {
    await this.moves();
    clearInterval(this.#timer);
    const rounds = this.#roundsMs.length;
    const expected = Object.fromEntries(KEYS.map((key) => [key, rounds]));
    const client = connect(this.#connectString);
    const counted = async () => JSON.parse(String((await client.getData('/invoiced')).data));
    try {
      await eventually(async () => Object.values<number>(await counted()).every((count) => count >= rounds), LOOK);
      const values = await this.#cluster.values(this.invoices);
      for (const key of KEYS) {
        const invoices = Array.from({ length: rounds }, (_, round) => JSON.stringify([key, round, round]));
        assert.deepEqual(
          values.filter((value) => value.includes(`"${key}"`)),
          invoices,
        );
      }
      assert.deepEqual(await counted(), expected);
    } finally {
      await client.close();
    }
    await eventually(() => !this.#hasProblem, LOOK);
    assert.deepEqual(this.#failures, []);
    return rounds * KEYS.length;
  }

  async close(): Promise<void> {
    clearInterval(this.#timer);
    for (const runtime of this.#runtimes.toReversed()) await Promise.race([runtime.close(), failAfter(60_000)]);
  }

  async #status(): Promise<string> {
    const [runtime] = this.#runtimes;
    return runtime === undefined ? '' : formatStatus(await runtime.status());
  }

  get #roundsSeen(): number {
    return Math.min(...this.#seen.values());
  }

  get #hasProblem(): boolean {
    return this.#runtimes.some((runtime) => {
      const { pipelines, topics } = runtime.pipelines.status();
      return pipelines.some(({ stall }) => stall !== null) || topics.some((topic) => 'writeProblem' in topic);
    });
  }

  #tick(runtime: Runtime): void {
    const nowMs = performance.now();
    if (this.#hasProblem) this.#shownMs = nowMs;
    const waitsSinceMs = this.#roundsMs[this.#roundsSeen] ?? nowMs;
    this.longestWaitMs = Math.max(this.longestWaitMs, nowMs - waitsSinceMs);
    if (nowMs - Math.max(waitsSinceMs, this.#shownMs) > SHOWN_WITHIN_MS && this.#failures.length === 0) {
      this.#failures.push('an order has waited for 30 s, and status showed no problem');
    }
    const data = this.#roundsMs.push(nowMs) - 1;
    const events = KEYS.map((partitionkey) => ({ type: 'order', partitionkey, data }));
    runtime.publish(this.orders, events).catch((error: unknown) => this.#failures.push(error));
  }

  async #start(ensemble: object): Promise<Runtime> {
    const { orders, invoices, billing } = this;
    const bill = defineHandler({
      name: 'bill',
      state: true,
      create: () => ({
        handle: ({ partitionkey = '', data }, { state = 0 }) => ({
          state: Number(state) + 1,
          events: [{ topic: invoices, event: { type: 'invoice', partitionkey, data: [partitionkey, data, state] } }],
        }),
      }),
    });
    const count = defineHandler({
      name: 'count',
      create: () => ({
        handle: ({ partitionkey = '', data }) => {
          const [, round] = data as readonly number[];
          this.#seen.set(partitionkey, Math.max(this.#seen.get(partitionkey) ?? 0, Number(round) + 1));
          return {
            znodes: [{ type: 'combine', path: '/invoiced', fields: { [partitionkey]: { by: 'sum', value: 1 } } }],
          };
        },
      }),
    });
    const propagator = propagatorOf(this.#cluster, { partitions: 3 });
    const pipelines = [
      { name: billing, topic: orders, propagator, handler: { use: bill } },
      { name: invoices, topic: invoices, propagator, handler: { use: count } },
    ];
    const runtime = await start({ config: { ensemble, pipelines } });
    this.#runtimes.push(runtime);
    return runtime;
  }
}

async function failAfter(ms: number): Promise<never> {
  await delay(ms, undefined, { ref: false });
  throw new Error(`the runtime did not close within ${ms} ms`);
}
