/** What a replica's thread needs to know to listen for Kafka clients. Plain values, because they are sent to it. */

import type { KafkaMechanism } from './kafka-settings.ts';
import type { TlsSettings } from './tls-settings.ts';

/** Where a replica listens, and how clients authenticate. */
export interface KafkaEndpoint {
  /** The replica's id. */
  readonly broker: number;
  readonly host: string;
  /** 0: any free port. */
  readonly port: number;
  /** Null without TLS. */
  readonly tls: TlsSettings | null;
  /** Null without authentication. */
  readonly sasl: {
    readonly mechanisms: readonly KafkaMechanism[];
    /** Passwords by user. */
    readonly users: ReadonlyMap<string, string>;
  } | null;
}

export interface KafkaPort extends KafkaEndpoint {
  readonly clusterId: string;
  /** The names of the APIs that the main thread serves. */
  readonly relayed: readonly string[];
}
