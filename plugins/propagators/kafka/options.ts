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
  /** Addresses of brokers, `host:port`. A few are enough: they know the others. */
  brokers: checked(textOrList(), (brokers) => (brokers.length === 0 ? 'expected at least one broker' : null)),
  /** TLS, if the brokers want it: `{}`, or files in PEM with authorities to trust (`ca`), a certificate (`cert`) and its `key`. */
  tls: optional(
    object({
      ca: optional(text()),
      cert: optional(text()),
      key: optional(text()),
    }),
  ),
  /** If the brokers ask who you are: `mechanism` (default `SCRAM-SHA-512`), `username`, and `password` or `passwordFile`. `OAUTHBEARER` takes a `tokenFile` instead, which is read for each login. */
  sasl: optional(
    object({
      mechanism: oneOf(['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512', 'OAUTHBEARER'], 'SCRAM-SHA-512'),
      username: optional(text()),
      password: optional(secret(text())),
      passwordFile: optional(text()),
      tokenFile: optional(text()),
    }),
  ),
  /** Create the topic if it does not exist. */
  create: flag(true),
  /** Partitions of a new topic; without it, as many as the brokers' `num.partitions` says. */
  partitions: optional(number({ ...count, max: 65_536 })),
  /** Copies of each partition of a new topic; without it, as many as the brokers' `default.replication.factor` says. */
  replicas: optional(number({ ...count, max: 1000 })),
  /** Settings of a new topic by Kafka's names, such as `{ "retention.ms": "604800000" }`. */
  settings: record(text()),
  /** Of what is written here. Before Node.js 22.15, `zstd` writes `gzip`. All are read. */
  compression: oneOf(['none', 'gzip', 'snappy', 'lz4', 'zstd'], 'none'),
  /** Largest event in bytes: what the topic's `max.message.bytes` allows. */
  eventBytesMax: number({ ...count, min: 1024, otherwise: 1_000_000 }),
  /** Where a new consumer group begins. */
  from: oneOf(['start', 'end'], 'start'),
  /** Bytes to read at once for each member of a group. */
  prefetchBytes: number({ ...count, min: 64 << 10, max: 64 << 20, otherwise: 1 << 20 }),
  /** Unpacked bytes of the events that a pipeline has read and not finished, at which it stops reading. */
  unsettledBytesMax: number({ ...count, min: 64 << 10, otherwise: 16 << 20 }),
  /** Milliseconds after which the partitions of a process that is gone go to others. */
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
  readonly password?: string;
  readonly token?: () => string;
}

export function saslOptions(
  { mechanism, username, password, passwordFile, tokenFile }: Sasl,
  directory: string,
): Login {
  if (mechanism === 'OAUTHBEARER') {
    if (tokenFile === null) throw new Error('sasl: OAUTHBEARER needs a token: set tokenFile');
    // Tokens expire, and another program renews the file.
    const token = (): string => secretIn(resolve(directory, tokenFile), 'token');
    token();
    return { mechanism, token };
  }
  if (username === null) throw new Error(`sasl: ${mechanism} needs a user: set username`);
  if (password !== null) return { mechanism, username, password };
  if (passwordFile === null) throw new Error(`sasl: user ${username} has no password: set password or passwordFile`);
  return { mechanism, username, password: secretIn(resolve(directory, passwordFile), 'password') };
}

function secretIn(path: string, kind: 'password' | 'token'): string {
  let password: string;
  try {
    password = decodeText(readFileSync(path)).trim();
  } catch (error) {
    throw new Error(`sasl.${kind}File: ${path}: ${error instanceof Error ? error.message : String(error)}`, {
      cause: error,
    });
  }
  if (password === '') throw new Error(`sasl.${kind}File: expected a ${kind}, found an empty file: ${path}`);
  return password;
}
