/** The options of test ensembles and their clients, and the links that can be cut. */

import type { PlainRecordInit } from '../../core/events/envelope/plain-record.ts';
import type { RuntimeClientOptions } from '../app/assembly/runtime.ts';
import type { ObservableClient } from '../client/index.ts';
import type { MemoryHistory } from '../ensemble/files.ts';
import type { EnsembleConfig } from '../ensemble/settings.ts';
import type { ApiName, KafkaErrorCode } from '../events/kafka-port.ts';
import type { Log } from '../kit/logger.ts';
import type { VirtualClock } from './virtual-clock.ts';

/** Accepts every `ensemble` setting. The defaults are the usual ones, except for those listed here. */
export interface TestEnsembleOptions extends Partial<EnsembleConfig> {
  /** Default 3. */
  readonly replicas?: number;
  /** Default true. If false, data is stored in `dataDir`, or in a temporary directory that `close` removes. */
  readonly inMemory?: boolean;
  /** The first replica's port. Default 0: each replica picks a free port. */
  readonly clientPort?: number;
  /**
   * Also runs a Kafka broker in each replica, on a free port unless you set `kafkaPort`. See `TestEnsemble.kafka`.
   * Default false.
   */
  readonly kafka?: boolean;
  /**
   * Also runs a schema registry, on a free port unless you set `registryPort`. See `TestEnsemble.registry`. Implies
   * `kafka`. Default false.
   */
  readonly registry?: boolean;
  /** Kafka topics to create at startup, by name. Topics that already exist in `from` are unchanged. Implies `kafka`. */
  readonly topics?: Readonly<Record<string, TestTopic>>;
  /** A snapshot of another ensemble to start from. Its sessions and ephemeral znodes exist until they expire. */
  readonly from?: TestSnapshot;
  /**
   * A virtual clock for sessions and znodes, which test topologies can share. Time then passes only on this clock,
   * including when clients check for session expiry. Sockets, client retries and elections still use real time.
   * Default: real time, which `TestEnsemble.clock` can advance.
   */
  readonly clock?: VirtualClock;
  /** Receives the log lines of the replicas. Default: no logging. */
  readonly log?: Log;
}

export interface TestClientOptions extends RuntimeClientOptions {
  /** Connect only to this replica. Default: any replica, in random order. */
  readonly replica?: number;
  /** `bus` connects in-process, without a socket. Clients with local reads always use it. Default `tcp`. */
  readonly carrier?: 'tcp' | 'bus';
  /** The path that the client sees as the root. Default: none. */
  readonly chroot?: string;
}

/** The whole tree at one zxid, with all Stats and sessions. */
export interface TestSnapshot extends MemoryHistory {
  /** The files of the Kafka topics, by path. Present only for an in-memory ensemble with brokers. */
  readonly kafkaFiles?: Readonly<Record<string, Uint8Array>>;
}

/** A Kafka topic that a test ensemble starts with. */
export interface TestTopic {
  /** Default: the `kafkaPartitions` setting. */
  readonly partitions?: number;
  /** Topic configs by their Kafka names, such as `cleanup.policy`. */
  readonly configs?: Readonly<Record<string, string | number>>;
  readonly records?: readonly PlainRecordInit[];
}

/** The name of a Kafka API in camel case: `produce`, `fetch`, `offsetCommit`, `joinGroup` and so on. */
export type KafkaRequestKind = ApiName;

/** The error that Kafka requests fail with in a test, and how often. */
export interface KafkaFailure {
  /** Kafka's error code, or a name such as `notLeaderOrFollower`. Default: the broker closes the connection. */
  readonly error?: number | keyof typeof KafkaErrorCode;
  /** How many requests fail. Default 1. */
  readonly times?: number;
}

/** A request that a test ensemble holds back until you release it. */
export interface HeldRequest {
  /** Resolves once a request has arrived and is being held. */
  readonly arrived: Promise<void>;
  /** Lets the broker process the request. */
  release(): void;
}

/** The link between two replicas, or a client's connections to one replica or all of them. */
export type TestLink =
  { readonly replicas: readonly [number, number] } | { readonly client: ObservableClient; readonly replica?: number };
