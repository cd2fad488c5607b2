/**
 * A service that runs in a replica's thread beside the replica, such as the owners of event partitions, and has links
 * of its own. The first link names the module that is then loaded: the replica knows nothing about the service, and
 * pays nothing before it is used.
 */

import type { MessagePort } from 'node:worker_threads';
import type { Log } from '../../kit/logger.ts';
import type { KafkaPort } from '../security/kafka-port.ts';

export interface ServedLink {
  readonly port: MessagePort;
  /** Where the service keeps its files. */
  readonly directory: string;
  /** The Kafka port to open for this link, or null if the link is for the event log. */
  readonly kafka: KafkaPort | null;
}

/** A file that a backup copies. */
export interface PinnedFile {
  readonly name: string;
  /** The path of a hard link to it. */
  readonly link: string;
  /** How many bytes to copy, or null for all. */
  readonly bytes: number | null;
}

export interface PinnedPartition {
  readonly topic: string;
  readonly partition: number;
  /** The epoch of its owner. */
  readonly epoch: number;
  /** The offset after its last batch. */
  readonly endOffset: number;
  readonly files: readonly PinnedFile[];
  /** Why its files could not be pinned. */
  readonly problem: string | null;
}

export interface LinkService {
  /** Serves another link. Messages that arrived earlier wait in its port. */
  serve(link: ServedLink): void;
  /** For a backup: notes the state of its partitions. @returns a function that pins their files; call it in the same turn, or never */
  notePartitions(): (linkPrefix: string) => Promise<readonly PinnedPartition[]>;
  /** Idempotent. */
  close(): Promise<void>;
}

/** The exports of the module. */
export interface LinkServiceModule {
  openService(log: Log, replica: number): LinkService;
}
