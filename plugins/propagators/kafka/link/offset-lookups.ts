/**
 * Joins the lookups of one edge of partitions, such as their ends, at one broker. Each pipeline asks for its ends every few seconds,
 * also at rest. With a request for each, an idle app would keep many connections to a distant broker.
 *
 * A lookup never joins a request that is already sent, so its offsets are at least as new as its call.
 */

import { type listOffsetsV9, ProtocolError } from '@platformatic/kafka';

const REQUESTS_MAX = 2;
const CONSUMER = -1;

/** A negative timestamp stands for an edge. */
export interface OffsetQuery {
  readonly timestamp: bigint;
  readonly isolation: number;
}

export interface TopicPartitions {
  readonly topic: string;
  readonly partitions: readonly number[];
}

export type FoundOffsets = readonly listOffsetsV9.ListOffsetsResponse['topics'][number]['partitions'][number][];

interface Lookup extends TopicPartitions {
  readonly resolve: (response: Promise<listOffsetsV9.ListOffsetsResponse>) => void;
}

/** The errors of single partitions are part of the response. */
type Send = (request: listOffsetsV9.ListOffsetsRequest) => Promise<listOffsetsV9.ListOffsetsResponse>;

export class OffsetLookups {
  readonly #query: OffsetQuery;
  readonly #send: Send;
  readonly #waiting: Lookup[] = [];
  #requests = 0;

  constructor(query: OffsetQuery, send: Send) {
    this.#query = query;
    this.#send = send;
  }

  /** @throws the error of one of these partitions, or of the whole request */
  async find({ topic, partitions }: TopicPartitions): Promise<FoundOffsets> {
    const { topics } = await new Promise<listOffsetsV9.ListOffsetsResponse>((resolve) => {
      this.#waiting.push({ topic, partitions, resolve });
      this.#sendWaiting();
    });
    const wanted = new Set(partitions);
    const found = topics
      .flatMap((one) => (one.name === topic ? one.partitions : []))
      .filter(({ partitionIndex }) => wanted.has(partitionIndex));
    const failed = found.find(({ errorCode }) => errorCode !== 0);
    if (failed !== undefined) throw new ProtocolError(failed.errorCode);
    return found;
  }

  #sendWaiting(): void {
    if (this.#waiting.length === 0 || this.#requests === REQUESTS_MAX) return;
    this.#requests += 1;
    const lookups = this.#waiting.splice(0);
    const response = this.#send(requestFor(lookups, this.#query)).finally(() => {
      this.#requests -= 1;
      this.#sendWaiting();
    });
    for (const { resolve } of lookups) resolve(response);
  }
}

/** Kafka refuses a partition that a request names twice. */
function requestFor(
  lookups: readonly TopicPartitions[],
  { timestamp, isolation }: OffsetQuery,
): listOffsetsV9.ListOffsetsRequest {
  const wanted = new Map<string, ReadonlySet<number>>();
  for (const { topic, partitions } of lookups)
    wanted.set(topic, new Set([...(wanted.get(topic) ?? []), ...partitions]));
  const topics = Array.from(wanted, ([name, indexes]) => ({
    name,
    partitions: Array.from(indexes, (partitionIndex) => ({ partitionIndex, currentLeaderEpoch: -1, timestamp })),
  }));
  return [CONSUMER, isolation, topics];
}
