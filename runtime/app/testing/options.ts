/** The options of test ensembles and their clients, and the links that can be cut. */

import type { PlainRecordInit } from '../../../core/events/envelope/plain-record.ts';
import type { ApiName } from '../../../core/events/kafka/apis.ts';
import type { KafkaErrorCode } from '../../../core/events/kafka/error-code.ts';
import type { ObservableClient } from '../../client/index.ts';
import type { EnsembleConfig } from '../../ensemble/replica/ensemble-config.ts';
import type { MemoryHistory } from '../../ensemble/storage/memory-storage.ts';
import type { Log } from '../../kit/logger.ts';
import type { RuntimeClientOptions } from '../runtime.ts';
import type { VirtualClock } from './virtual-clock.ts';

/** All settings of the configuration's `ensemble`, with the same defaults except for these. */
export interface TestEnsembleOptions extends Partial<EnsembleConfig> {
  /** Default 3. */
  readonly replicas?: number;
  /** Default true. False: on disk, in `dataDir` or a temporary directory that `close` removes. */
  readonly inMemory?: boolean;
  /** Port of the first replica. Default 0: a free port for each. */
  readonly clientPort?: number;
  /** Whether the replicas are Kafka brokers too, each on a free port or as `kafkaPort` says: see `TestEnsemble.kafka`. Default false. */
  readonly kafka?: boolean;
  /** Whether it has a schema registry too, on a free port or on `registryPort`: see `TestEnsemble.registry`. Implies `kafka`. Default false. */
  readonly registry?: boolean;
  /** Kafka topics that exist from the start, by name; those that `from` has stay as they are. Implies `kafka`. */
  readonly topics?: Readonly<Record<string, TestTopic>>;
  /** The initial tree, from another ensemble. Its sessions and their ephemerals exist until they expire. */
  readonly from?: TestSnapshot;
  /**
   * The clock for sessions and znodes, which test topologies can share. Time then passes only with this clock, also for clients that
   * decide whether their session has expired. Sockets, retries of clients and elections use real time. Default: real time, which
   * `TestEnsemble.clock` can advance.
   */
  readonly clock?: VirtualClock;
  /** Receives messages about replicas that go down. Default: none are logged. */
  readonly log?: Log;
}

export interface TestClientOptions extends RuntimeClientOptions {
  /** Connect only to this replica. Default: to any, in a random order. */
  readonly replica?: number;
  /** `bus` connects within the process, without a socket. Clients with local reads always do. Default `tcp`. */
  readonly carrier?: 'tcp' | 'bus';
  /** Path of the znode that the client sees as the root. Default: none. */
  readonly chroot?: string;
}

/** The whole tree at one zxid, with all Stats and sessions. */
export interface TestSnapshot extends MemoryHistory {
  /** The files of Kafka's topics, by path. Only an ensemble in memory with brokers has them. */
  readonly kafkaFiles?: Readonly<Record<string, Uint8Array>>;
}

/** A Kafka topic that a test ensemble starts with. */
export interface TestTopic {
  /** Default: the setting `kafkaPartitions`. */
  readonly partitions?: number;
  /** By their names in Kafka, such as `cleanup.policy`. */
  readonly configs?: Readonly<Record<string, string | number>>;
  readonly records?: readonly PlainRecordInit[];
}

/** The name of a Kafka API, with a small first letter: `produce`, `fetch`, `offsetCommit`, `joinGroup` and so on. */
export type KafkaRequestKind = ApiName;

export interface KafkaFailure {
  /** Kafka's error code, or a name such as `notLeaderOrFollower`. Default: the broker closes the connection. */
  readonly error?: number | keyof typeof KafkaErrorCode;
  /** How many requests fail. Default 1. */
  readonly times?: number;
}

export interface HeldRequest {
  /** Resolves once a request waits. */
  readonly arrived: Promise<void>;
  /** Lets the broker serve it. */
  release(): void;
}

/** The link between two replicas, or the connections of one client to all replicas or to one. */
export type TestLink =
  | { readonly replicas: readonly [number, number] }
  | { readonly client: ObservableClient; readonly replica?: number };
