/** The settings of the port for Kafka clients. Its keys, certificates and users are those of the ensemble. */

import { flag, list, number, oneOf, optional, textLike, type ValuesOf } from '../../../core/kit/fields.ts';

export const KAFKA_MECHANISMS = ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512'] as const;
export type KafkaMechanism = (typeof KAFKA_MECHANISMS)[number];

export const KAFKA_SETTINGS = {
  /** Port for Kafka clients, numbered like `clientPort`. `null`: off. */
  kafkaPort: optional(number({ min: 0, max: 65_535, whole: true })),
  /** If `kafkaPort` is in use, warn and listen on free ports. For development. */
  kafkaPortFallback: flag(false),
  /**
   * Address at which Kafka clients reach replica 1, if it differs from `host` and `kafkaPort`: `HOST` or `HOST:PORT`. Replica i is at
   * that port + i - 1.
   */
  kafkaAdvertised: optional(
    textLike({
      expected: 'a host name or an address, with or without :port',
      pattern: /^([^\s:,/]+|\[[\da-f:.]+\])(:\d{1,5})?$/i,
    }),
  ),
  /** Serve TLS on `kafkaPort`, with the TLS settings. */
  kafkaTls: flag(false),
  /**
   * Require Kafka clients to log in with one of these SASL mechanisms, as a user from `saslUsers` or `jaasFile`. Empty: no login.
   */
  kafkaSasl: list(oneOf(KAFKA_MECHANISMS)),
  /** Create a topic when a Kafka client reads or writes one that does not exist. */
  kafkaAutoCreate: flag(true),
  /** Default number of partitions for topics that Kafka clients create. Kafka's `num.partitions`. */
  kafkaPartitions: number({ min: 1, max: 1024, whole: true, otherwise: 1 }),
  /**
   * Milliseconds that an empty group waits for more Kafka clients before its first rebalance. Kafka's
   * `group.initial.rebalance.delay.ms`. In a test ensemble the default is 0.
   */
  kafkaInitialRebalanceDelayMs: number({ min: 0, max: 300_000, whole: true, otherwise: 3000 }),
  /**
   * HTTP port of the schema registry, for Confluent's clients. It uses `kafkaTls`, and asks for a password if `kafkaSasl` is
   * set. 0: any free port. `null`: off.
   */
  registryPort: optional(number({ min: 0, max: 65_535, whole: true })),
};

export interface KafkaConfig extends ValuesOf<typeof KAFKA_SETTINGS> {}
