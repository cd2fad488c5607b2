/**
 * The event log's service on a replica's thread (runtime/ensemble/replica/link-service.ts): the owners of partitions, one for each link
 * to the event log.
 */

import { randomUUID } from 'node:crypto';
import type { LinkService, ServedLink } from '../../ensemble/replica/link-service.ts';
import { openPortLink } from '../../kit/bus/port-link.ts';
import { monotonicMs, wallMs } from '../../kit/clock.ts';
import { watchGarbage } from '../../kit/container-garbage.ts';
import { throttled } from '../../kit/log-throttle.ts';
import type { Log } from '../../kit/logger.ts';
import { collectAtRest } from '../../kit/resting-garbage.ts';
import type { Broker } from './broker.ts';
import type { KafkaService } from './kafka-service.ts';
import { openListener } from './open-listener.ts';
import { OwnerService } from './owner-service.ts';
import { PartitionPins } from './partition-pins.ts';

class PartitionOwners implements LinkService {
  readonly #log: Log;
  readonly #replica: number;
  readonly #services: OwnerService[] = [];
  readonly #pins = new PartitionPins();
  readonly #closing = new AbortController();
  #listener: Promise<KafkaService | null> | null = null;

  constructor(log: Log, replica: number) {
    this.#replica = replica;
    this.#log = log;
    watchGarbage(this.#closing.signal);
    collectAtRest(this.#closing.signal);
  }

  serve({ port, directory, kafka }: ServedLink): void {
    const log = this.#log;
    if (kafka !== null) {
      const owner = (): Broker | null => this.#services.at(-1)?.broker ?? null;
      this.#listener = openListener(port, { port: kafka, owner, log });
      return;
    }
    // Each round of cleaning, and each attempt to open a partition, finds the same damage again.
    const warn = throttled((text) => log('warn', text), { elapsedMs: monotonicMs, signal: this.#closing.signal });
    const link = openPortLink(port);
    const journal = `${this.#replica}.${randomUUID()}`;
    this.#services.push(new OwnerService({ link, directory, files: this.#pins.files, nowMs: wallMs, warn, journal }));
  }

  notePartitions(): ReturnType<LinkService['notePartitions']> {
    return this.#pins.note(this.#services.flatMap(({ broker }) => broker.homes));
  }

  /** Disconnects Kafka clients, and closes all partitions with their files synced. */
  async close(): Promise<void> {
    this.#closing.abort();
    await (await this.#listener)?.close();
    await Promise.all(this.#services.map((service) => service.close()));
  }
}

export function openService(log: Log, replica: number): LinkService {
  return new PartitionOwners(log, replica);
}
