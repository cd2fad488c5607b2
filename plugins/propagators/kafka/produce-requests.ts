/** Joins the batches that go to one broker in one turn of the event loop into one request, and gives each its own outcome. */

import {
  type CompressionAlgorithmValue,
  type MessageRecord,
  type NumericMap,
  ProtocolError,
  type produceV9,
  ResponseError,
} from '@platformatic/kafka';
import type { CallBroker } from './cluster.ts';

export const ALL_REPLICAS = -1;
export const WRITE_TIMEOUT_MS = 25_000;

export interface ProducerIdentity {
  readonly producerId: bigint;
  readonly producerEpoch: number;
  /** Only a transactional producer has this id. */
  readonly transactionalId?: string;
}

/** A producer, with the next sequence number of each partition. */
export interface Sender extends ProducerIdentity {
  readonly sequences: NumericMap;
}

interface Batch {
  readonly partition: number;
  readonly records: readonly MessageRecord[];
  readonly resolve: (offset: number) => void;
  readonly reject: (error: unknown) => void;
}

export class ProduceRequests {
  readonly #call: CallBroker;
  readonly #compression: CompressionAlgorithmValue;
  readonly #gathered = new Map<Sender, Map<number, Batch[]>>();

  constructor(call: CallBroker, compression: CompressionAlgorithmValue) {
    this.#call = call;
    this.#compression = compression;
  }

  /** Sends one batch at a time for each partition. @returns the offset of its first record */
  send(sender: Sender, leader: number, batch: Pick<Batch, 'partition' | 'records'>): Promise<number> {
    if (this.#gathered.size === 0) setImmediate(() => this.#flush());
    const leaders = this.#gathered.get(sender) ?? new Map<number, Batch[]>();
    const batches = leaders.get(leader) ?? [];
    this.#gathered.set(sender, leaders.set(leader, batches));
    return new Promise((resolve, reject) => batches.push({ ...batch, resolve, reject }));
  }

  #flush(): void {
    for (const [sender, leaders] of this.#gathered) {
      for (const [leader, batches] of leaders) {
        this.#request(sender, leader, batches).catch((error: unknown) => {
          for (const { reject } of batches) reject(error);
        });
      }
    }
    this.#gathered.clear();
  }

  async #request(sender: Sender, leader: number, batches: readonly Batch[]): Promise<void> {
    const records = batches.flatMap((batch) => batch.records);
    const options = { compression: this.#compression, ...sender };
    const request: produceV9.ProduceRequest = [ALL_REPLICAS, WRITE_TIMEOUT_MS, records, options];
    const response = await this.#call<typeof request, produceV9.ProduceResponse>('Produce', leader, request).catch(
      (error: unknown): produceV9.ProduceResponse => {
        if (error instanceof ResponseError) return error.response;
        throw error;
      },
    );
    const outcomes = new Map(response.responses[0]?.partitionResponses.map((one) => [one.index, one]));
    for (const { partition, resolve, reject } of batches) {
      const { errorCode = -1, baseOffset } = outcomes.get(partition) ?? {};
      if (errorCode === 0) resolve(Number(baseOffset));
      else reject(new ProtocolError(errorCode));
    }
  }
}
