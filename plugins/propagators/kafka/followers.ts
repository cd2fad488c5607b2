/** The subscribers of one Kafka topic: where they begin, and how they end when the topic closes. */

import type { FollowedPiece, FollowPosition } from 'threadkeeper/plugin';
import { KafkaCluster } from './cluster.ts';
import { endOf, Follower } from './follower.ts';
import type { KafkaOptions } from './options.ts';

/** How long subscribers may hold up publishers at their start, and a closing topic at their end. */
const HOLD_MS = 5000;

export class Followers {
  /** Null: no subscriber waits for its first offsets. Events wait for it, or they could overtake that request and be missed. */
  starting: Promise<unknown> | null = null;
  readonly #cluster: KafkaCluster;
  readonly #options: KafkaOptions;
  readonly #reading = new Map<Follower, { readonly cluster: KafkaCluster; readonly ended: Promise<void> }>();

  constructor(cluster: KafkaCluster, options: KafkaOptions) {
    this.#cluster = cluster;
    this.#options = options;
  }

  /** See `ExternalTopic.end`. */
  end(): Promise<FollowPosition | null> {
    const place = this.#inTime((signal) => endOf(this.#cluster, signal));
    const starting = Promise.all([this.starting, place]).then(() => {
      if (this.starting === starting) this.starting = null;
    });
    this.starting = starting;
    return place;
  }

  /** See `ExternalTopic.follow`. */
  async *follow(from: FollowPosition | null, signal: AbortSignal): AsyncGenerator<FollowedPiece> {
    if (signal.aborted || this.#cluster.signal.aborted) return;
    const cluster = new KafkaCluster(this.#options, this.#cluster.context, this.#cluster.unpacking);
    const follower = new Follower(cluster, this.#options.prefetchBytes);
    let end = (): void => {};
    this.#reading.set(follower, { cluster, ended: new Promise((resolve) => (end = resolve)) });
    const leave = (): void => void disconnect(cluster);
    signal.addEventListener('abort', leave, { once: true });
    let reached = from;
    try {
      for await (const piece of follower.read(from)) {
        reached = piece.place;
        yield piece;
      }
    } catch (error) {
      if (!cluster.signal.aborted) throw error;
      if (!signal.aborted && reached !== null)
        yield { deliveries: [], gaps: ['the topic closed before its last events were read'], place: reached };
    } finally {
      signal.removeEventListener('abort', leave);
      this.#reading.delete(follower);
      await disconnect(cluster);
      end();
    }
  }

  /** Lets the subscribers read what is committed by now. */
  async close(): Promise<void> {
    await this.starting;
    if (this.#reading.size === 0) return;
    await this.#inTime(async (signal) => {
      const last = await endOf(this.#cluster, signal);
      for (const follower of this.#reading.keys()) follower.finishAt(last);
      await Promise.all(Array.from(this.#reading.values(), ({ ended }) => ended));
    });
    await Promise.all(Array.from(this.#reading.values(), ({ cluster }) => disconnect(cluster)));
  }

  /** Null if it fails, or takes longer than `HOLD_MS`. */
  async #inTime<Result>(act: (signal: AbortSignal) => Promise<Result>): Promise<Result | null> {
    const over = new AbortController();
    const late = this.#cluster.context.clock.wait(HOLD_MS, over.signal).then(() => null);
    try {
      return await Promise.race([act(over.signal), late]).catch(() => null);
    } finally {
      over.abort();
    }
  }
}

async function disconnect(cluster: KafkaCluster): Promise<void> {
  await cluster.close().catch(() => {}); // nothing is read any more
}
