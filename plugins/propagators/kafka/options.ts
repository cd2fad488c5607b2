/**
 * What the configuration says of a Kafka topic: where its brokers are, how to get in, and how a new topic is made. Files that cannot be
 * used are named before anything connects.
 */

import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import {
  checked,
  decodeText,
  fields,
  flag,
  messageOf,
  number,
  object,
  oneOf,
  optional,
  pemText,
  record,
  secret,
  text,
  textOrList,
} from 'threadkeeper/plugin';

const count = { min: 1, whole: true };

export const options = fields({
  /** Bootstrap brokers, as `host:port`. The client discovers the others. */
  brokers: checked(textOrList(), (brokers) => (brokers.length === 0 ? 'expected at least one broker' : null)),
  /** Connect with TLS: `{}`, or PEM files with the certificate authorities to trust (`ca`), a client certificate (`cert`) and its `key`. */
  tls: optional(
    object({
      ca: optional(text()),
      cert: optional(text()),
      key: optional(text()),
    }),
  ),
  /** Log in with SASL: `mechanism` (default `SCRAM-SHA-512`), `username`, and `password` or `passwordFile`. `OAUTHBEARER` takes a `tokenFile` instead. Both files are read for each login. */
  sasl: optional(
    object({
      mechanism: oneOf(['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512', 'OAUTHBEARER'], 'SCRAM-SHA-512'),
      username: optional(text()),
      password: optional(secret(text())),
      passwordFile: optional(text()),
      tokenFile: optional(text()),
    }),
  ),
  /** Put before the names of all topics, groups and transactional ids, so that [several apps](apache-kafka.md#several-apps-on-one-cluster) can share a cluster. For example, `staging.`. */
  prefix: optional(
    checked(text(), (prefix) =>
      /^[\w.-]{1,100}$/.test(prefix) ? null : 'expected up to 100 letters, digits and . _ -',
    ),
  ),
  /** Create the topic if it does not exist. */
  create: flag(true),
  /** Partitions of a new topic. By default, the brokers' `num.partitions`. */
  partitions: optional(number({ ...count, max: 65_536 })),
  /** Replication factor of a new topic. By default, the brokers' `default.replication.factor`. */
  replicas: optional(number({ ...count, max: 1000 })),
  /** Kafka configs for a new topic, such as `{ "retention.ms": "604800000" }`. */
  settings: record(text()),
  /** Compression for writing. All formats can be read. */
  compression: oneOf(['none', 'gzip', 'snappy', 'lz4', 'zstd'], 'none'),
  /** Maximum event size in bytes. Set it to what the topic's `max.message.bytes` allows. */
  eventBytesMax: number({ ...count, min: 1024, otherwise: 1_000_000 }),
  /** Where a new consumer group starts. */
  from: oneOf(['start', 'end'], 'start'),
  /** After [a restore](backups.md#state-on-kafka): `undo` takes a pipeline's state back to the backup, like its offsets. `keep` leaves it, so events count twice. */
  afterRestore: oneOf(['undo', 'keep'], 'undo'),
  /** Bytes to fetch at once for each member of a group. */
  prefetchBytes: number({ ...count, min: 64 << 10, max: 64 << 20, otherwise: 1 << 20 }),
  /** The largest batch that is read, in decompressed bytes. A larger one stops its partition. */
  batchBytesMax: number({ ...count, min: 64 << 10, otherwise: 64 << 20 }),
  /** A pipeline stops reading when its unfinished events reach this many bytes, decompressed. */
  unsettledBytesMax: number({ ...count, min: 64 << 10, otherwise: 16 << 20 }),
  /** Milliseconds without a heartbeat after which a process's partitions are reassigned. */
  sessionTimeoutMs: number({ ...count, min: 6000, max: 1_800_000, otherwise: 15_000 }),
});

export type KafkaOptions = NonNullable<(typeof options)['~standard']['types']>['output'];

/** Certificates and keys in PEM, by the names of Node.js. TLS would silently ignore an authority of another kind. */
export function tlsOptions(
  files: NonNullable<KafkaOptions['tls']>,
  directory: string,
): Readonly<Record<string, string>> {
  const found = Object.entries(files).filter((entry): entry is [string, string] => entry[1] !== null);
  return Object.fromEntries(
    found.map(([name, file]) => {
      const pem = pemText(readFileSync(resolve(directory, file)));
      if (pem === null) throw new Error(`tls.${name}: expected a file in PEM, found another kind: ${file}`);
      return [name, pem];
    }),
  );
}

type Sasl = NonNullable<KafkaOptions['sasl']>;

interface Login {
  readonly mechanism: Sasl['mechanism'];
  readonly username?: string;
  readonly password?: string | (() => string);
  readonly token?: () => string;
}

export function saslOptions(
  { mechanism, username, password, passwordFile, tokenFile }: Sasl,
  directory: string,
): Login {
  if (mechanism === 'OAUTHBEARER') {
    if (tokenFile === null) throw new Error('sasl: OAUTHBEARER needs a token: set tokenFile');
    return { mechanism, token: readerOf(resolve(directory, tokenFile), 'token') };
  }
  if (username === null) throw new Error(`sasl: ${mechanism} needs a user: set username`);
  if (password !== null) return { mechanism, username, password };
  if (passwordFile === null) throw new Error(`sasl: user ${username} has no password: set password or passwordFile`);
  return { mechanism, username, password: readerOf(resolve(directory, passwordFile), 'password') };
}

/** Each login reads the file, because another program may rotate it. @throws Error if it cannot be used now */
function readerOf(path: string, kind: 'password' | 'token'): () => string {
  secretIn(path, kind);
  return () => secretIn(path, kind);
}

function secretIn(path: string, kind: 'password' | 'token'): string {
  let password: string;
  try {
    password = decodeText(readFileSync(path)).trim();
  } catch (error) {
    throw new Error(`sasl.${kind}File: ${path}: ${messageOf(error)}`, {
      cause: error,
    });
  }
  if (password === '') throw new Error(`sasl.${kind}File: expected a ${kind}, found an empty file: ${path}`);
  return password;
}
