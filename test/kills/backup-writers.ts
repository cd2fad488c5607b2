/**
 * Two Kafka clients that write while backups are taken, and what a restored backup must show of them.
 *
 * - The ledger writes each number to both partitions of a topic and commits it as a group's offset, in one transaction. Every third
 *   transaction is aborted. So partitions and offset must end at the same number.
 * - The chain writes one number at a time, to two partitions in turn. So one moment has every number up to its highest.
 */

import { setTimeout as delay } from 'node:timers/promises';
import { Kafka, logLevel, Partitioners, type Producer } from 'kafkajs';
import type { Runtime } from '../../runtime/app/index.ts';
import { readVisible } from '../support/topic-progress.ts';

export const LEDGER = 'ledger';
export const CHAIN = 'chain';
const PARTITIONS = [0, 1];
const GROUP = 'accountant';
const RETRY_MS = 50;

/** The last number of each writer. */
export interface Written {
  readonly ledger: number;
  readonly chain: number;
}

export class BackupWriters {
  readonly #kafka: Kafka;
  readonly #acknowledged = { ledger: 0, chain: 0 };
  #loops: Promise<unknown> = Promise.resolve();
  #isRunning = false;
  #longestWriteMs = 0;

  constructor(ports: readonly number[]) {
    this.#kafka = kafkaAt(ports);
  }

  get acknowledged(): Written {
    return { ...this.#acknowledged };
  }

  /** The longest that the chain has waited for an acknowledgement since the last call. */
  takeLongestWriteMs(): number {
    const longest = this.#longestWriteMs;
    this.#longestWriteMs = 0;
    return longest;
  }

  start(): void {
    this.#isRunning = true;
    const plain = () => this.#kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
    this.#loops = Promise.all([
      this.#persist(plain, (producer) => this.#writeChain(producer)),
      this.#persist(
        () => ledgerProducer(this.#kafka),
        (producer) => this.#writeLedger(producer),
      ),
    ]);
  }

  async stop(): Promise<void> {
    this.#isRunning = false;
    await this.#loops;
  }

  /** A killed replica fails a producer: the next one continues. */
  async #persist(make: () => Producer, write: (producer: Producer) => Promise<void>): Promise<void> {
    while (this.#isRunning) {
      const producer = make();
      try {
        await producer.connect();
        await write(producer);
      } catch {
        await delay(RETRY_MS);
      } finally {
        await producer.disconnect();
      }
    }
  }

  async #writeChain(producer: Producer): Promise<void> {
    while (this.#isRunning) {
      const n = this.#acknowledged.chain + 1;
      const startMs = performance.now();
      await producer.send({ topic: CHAIN, messages: [{ partition: n % 2, value: JSON.stringify({ n }) }] });
      this.#longestWriteMs = Math.max(this.#longestWriteMs, performance.now() - startMs);
      this.#acknowledged.chain = n;
    }
  }

  async #writeLedger(producer: Producer): Promise<void> {
    this.#acknowledged.ledger = await settledLedger(this.#kafka, producer);
    for (let attempt = 1; this.#isRunning; attempt += 1) {
      const isAborted = attempt % 3 === 0;
      const n = this.#acknowledged.ledger + 1;
      const value = JSON.stringify({ n: isAborted ? -n : n });
      const transaction = await producer.transaction();
      for (const partition of PARTITIONS) await transaction.send({ topic: LEDGER, messages: [{ partition, value }] });
      const partitions = [{ partition: 0, offset: String(n) }];
      await transaction.sendOffsets({ consumerGroupId: GROUP, topics: [{ topic: LEDGER, partitions }] });
      await (isAborted ? transaction.abort() : transaction.commit());
      if (!isAborted) this.#acknowledged.ledger = n;
    }
  }
}

function kafkaAt(ports: readonly number[]): Kafka {
  const brokers = ports.map((port) => `127.0.0.1:${port}`);
  return new Kafka({ brokers, logLevel: logLevel.NOTHING, retry: { initialRetryTime: RETRY_MS, retries: 8 } });
}

function ledgerProducer(kafka: Kafka): Producer {
  const createPartitioner = Partitioners.DefaultPartitioner;
  return kafka.producer({ transactionalId: LEDGER, idempotent: true, maxInFlightRequests: 1, createPartitioner });
}

/** A new producer has ended the open transaction of the one before, so the offset is final. */
async function settledLedger(kafka: Kafka, producer: Producer): Promise<number> {
  await producer.connect();
  const admin = kafka.admin();
  try {
    await admin.connect();
    const [topic] = await admin.fetchOffsets({ groupId: GROUP, topics: [LEDGER] });
    return Math.max(0, Number(topic?.partitions.find(({ partition }) => partition === 0)?.offset));
  } finally {
    await admin.disconnect();
  }
}

/** @param least  what was acknowledged before the backup began */
export async function writerFaults(runtime: Runtime, ports: readonly number[], least: Written): Promise<string[]> {
  const kafka = kafkaAt(ports);
  const producer = ledgerProducer(kafka);
  const committed = await settledLedger(kafka, producer).finally(() => producer.disconnect());
  const faults = committed < least.ledger ? [`the ledger ends at ${committed}, before ${least.ledger}`] : [];
  for (const [partition, numbers] of (await numbersIn(runtime, LEDGER)).entries()) {
    if (numbers.length === committed && numbers.every((n, index) => n === index + 1)) continue;
    faults.push(
      `${LEDGER}/${partition} has ${numbers.length} records, up to ${numbers.slice(-5)}; offset ${committed}`,
    );
  }
  // Its producer is not idempotent, so a number may be there twice.
  const chain = [...new Set((await numbersIn(runtime, CHAIN)).flat())];
  const highest = chain.reduce((most, n) => Math.max(most, n), least.chain);
  return chain.length === highest ? faults : [...faults, `the chain has ${chain.length} of ${highest} numbers`];
}

async function numbersIn(runtime: Runtime, topic: string): Promise<readonly number[][]> {
  const numbers = PARTITIONS.map((): number[] => []);
  await readVisible(runtime, topic, ({ partition, event: { data } }) => {
    numbers[partition]?.push(typeof data === 'object' && data !== null && 'n' in data ? Number(data.n) : Number.NaN);
  });
  return numbers;
}
