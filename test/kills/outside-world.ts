/** What does not go back when the bank is restored: two SQL tables, a payment service, a remote observer and a Kafka consumer. */

import { once } from 'node:events';
import { createServer } from 'node:http';
import { type Consumer, Kafka, logLevel } from 'kafkajs';
import type { SqlDatabase } from '../../plugins/handlers/sql/connection.ts';
import { connectRuntime, type RemoteRuntime } from '../../runtime/app/client.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePortRun, findFreePorts } from '../support/free-ports.ts';
import openDatabase from './bank-database.ts';

const TABLES = ['transfers', 'charges'];

interface Addresses {
  readonly file: string;
  readonly paymentsPort: number;
  readonly pagePort: number;
  readonly kafkaPort: number;
}

export class OutsideWorld {
  readonly addresses: Addresses;
  /** Calls whose idempotency key the payment service had seen before. */
  repeatedCalls = 0;
  readonly observed: string[] = [];
  readonly consumed: string[] = [];
  readonly #database: SqlDatabase;
  /** Transfers by idempotency key. */
  readonly #charged = new Map<string, string>();
  readonly #payments = createServer(({ headers }, response) => {
    const key = String(headers['idempotency-key']);
    if (this.#charged.has(key)) this.repeatedCalls += 1;
    else this.#charged.set(key, String(headers.transfer));
    response.end();
  });
  /** The consumer keeps its own offsets: those of a group would go back with the restore. */
  readonly #offsets = [0, 0];
  readonly #byPartition: string[][] = [[], []];
  #consumer: Consumer | null = null;
  #remote: RemoteRuntime | null = null;

  static async open(file: string, replicas: number): Promise<OutsideWorld> {
    const [paymentsPort = 0, pagePort = 0] = await findFreePorts(2);
    const world = new OutsideWorld({ file, paymentsPort, pagePort, kafkaPort: await findFreePortRun(replicas) });
    await once(world.#payments.listen(paymentsPort, '127.0.0.1'), 'listening');
    await world.#database.transaction(TABLES.map((name) => ({ sql: `CREATE TABLE ${name} (id TEXT)`, params: [] })));
    return world;
  }

  private constructor(addresses: Addresses) {
    this.addresses = addresses;
    this.#database = openDatabase(addresses);
  }

  /** Call it for each process of the bank. The observer reconnects by itself. */
  async connect(): Promise<void> {
    const { pagePort, kafkaPort } = this.addresses;
    if (this.#remote === null) {
      this.#remote = await connectRuntime(`http://127.0.0.1:${pagePort}`, { log() {} });
      this.#remote.events('transfers').subscribe(({ id }) => this.observed.push(id));
    }
    const retry = { retries: 2, initialRetryTime: 50, restartOnFailure: async () => false };
    const kafka = new Kafka({ brokers: [`127.0.0.1:${kafkaPort}`], logLevel: logLevel.NOTHING, retry });
    const consumer = kafka.consumer({ groupId: `auditor-${this.consumed.length}`, maxWaitTimeInMs: 100, retry });
    this.#consumer = consumer;
    await consumer.connect();
    await consumer.subscribe({ topic: 'transfers' });
    consumer.on(consumer.events.GROUP_JOIN, () => {
      for (const [partition, offset] of this.#offsets.entries())
        consumer.seek({ topic: 'transfers', partition, offset: String(offset) });
    });
    await consumer.run({
      autoCommit: false,
      eachMessage: async ({ partition, message }) => {
        for (const ids of [this.consumed, this.#byPartition[partition]]) ids?.push(String(message.headers?.ce_id));
        this.#offsets[partition] = Number(message.offset) + 1;
      },
    });
  }

  async disconnect(): Promise<void> {
    await this.#consumer?.disconnect();
  }

  /** Waits until each reader has these transfers. @throws if one does not get them, or has any twice */
  async untilWhole(transfers: readonly string[]): Promise<void> {
    const isWhole = async (): Promise<boolean> => (await this.#faults(transfers)).length === 0;
    await eventually(isWhole, { withinMs: 60_000, everyMs: 250 }).catch(async () => {
      throw new Error((await this.#faults(transfers)).join('\n'));
    });
  }

  async #faults(transfers: readonly string[]): Promise<readonly string[]> {
    // An observer begins at the end of each partition.
    const observed = new Set(this.observed);
    const earlier = this.#byPartition.flatMap((ids) =>
      ids.slice(
        0,
        Math.max(
          0,
          ids.findIndex((id) => observed.has(id)),
        ),
      ),
    );
    const seen = new Map([
      ['the payment service', [...this.#charged.values()]],
      ['the observer', [...earlier, ...this.observed]],
      ['the Kafka consumer', this.consumed],
    ]);
    for (const table of TABLES) {
      const rows = await this.#database.query({ sql: `SELECT id FROM ${table}`, params: [] });
      seen.set(
        `table ${table}`,
        rows.map(({ id }) => String(id)),
      );
    }
    return [...seen].flatMap(([reader, ids]) => {
      const distinct = new Set(ids);
      const [missing, twice] = [transfers.filter((id) => !distinct.has(id)).length, ids.length - distinct.size];
      return missing + twice === 0 ? [] : [`${reader} lacks ${missing} transfers, and has ${twice} twice`];
    });
  }

  async close(): Promise<void> {
    await this.disconnect();
    await this.#remote?.close();
    this.#payments.close().closeAllConnections();
    await this.#database.close();
  }
}
