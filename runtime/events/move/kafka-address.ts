/**
 * Where a topic is in Kafka, as it is typed: `kafka://[USER:PASSWORD@]HOST:PORT[,HOST:PORT…][/TOPIC][?NAME=VALUE&…]`; `kafkas://`
 * for TLS. The names are `prefix` as in the propagator, `sasl` for the mechanism, and `tokenFile`, `ca`, `cert` and `key` for files.
 */

import { isAbsolute } from 'node:path';

const MECHANISMS = ['SCRAM-SHA-512', 'SCRAM-SHA-256', 'PLAIN', 'OAUTHBEARER'] as const;
const FILES = ['tokenFile', 'ca', 'cert', 'key'];

export interface KafkaAddress {
  /** Null: that of the topic here. */
  readonly topic: string | null;
  /** Options of the `kafka` propagator. */
  readonly options: {
    readonly brokers: readonly string[];
    readonly prefix?: string;
    readonly tls?: { readonly ca?: string; readonly cert?: string; readonly key?: string };
    readonly sasl?: {
      readonly mechanism: (typeof MECHANISMS)[number];
      readonly username?: string;
      readonly password?: string;
      readonly tokenFile?: string;
    };
  };
}

const ADDRESS = /^kafka(s?):\/\/(?:([^:@/]+):([^@/]*)@)?([^@/?#]+)(?:\/([^/?#]*))?(?:\?(\w+=[^&]+(?:&\w+=[^&]+)*))?$/;
const PREFIX = /^[\w.-]{1,100}$/;
const BROKER = /^(?:[\w.-]+|\[[\da-fA-F:.]+\]):\d{1,5}$/;

/** @throws RangeError for anything else */
export function parseKafkaAddress(text: string): KafkaAddress {
  const [, secure, name, password = '', brokers = '', topic = '', query] = ADDRESS.exec(text) ?? [];
  const listed = brokers.split(',');
  if (!listed.every((broker) => BROKER.test(broker))) {
    throw new RangeError('expected kafka://HOST:PORT, or kafka://HOST:PORT/TOPIC if the topic has another name there');
  }
  const { prefix, sasl, tokenFile, ...tls } = parseQuery(query);
  if (prefix !== undefined && !PREFIX.test(prefix))
    throw new RangeError('expected up to 100 letters, digits and . _ - after prefix=');
  const mechanism = MECHANISMS.find((known) => known === (sasl ?? (tokenFile ? 'OAUTHBEARER' : MECHANISMS[0])));
  if (mechanism === undefined) throw new RangeError(`expected ?sasl= with one of ${MECHANISMS.join(', ')}`);
  if ((mechanism === 'OAUTHBEARER') !== (tokenFile !== undefined)) {
    throw new RangeError('expected sasl=OAUTHBEARER and tokenFile=PATH together');
  }
  if (secure === '' && Object.keys(tls).length > 0) throw new RangeError('expected kafkas:// with ca, cert or key');
  const user =
    name === undefined ? null : { username: decodeURIComponent(name), password: decodeURIComponent(password) };
  const login = tokenFile === undefined ? user : { tokenFile };
  return {
    topic: topic === '' ? null : decodeURIComponent(topic),
    options: {
      brokers: listed,
      ...(prefix === undefined ? {} : { prefix }),
      ...(secure === 's' ? { tls } : {}),
      ...(login === null ? {} : { sasl: { mechanism, ...login } }),
    },
  };
}

/** The running process reads the files, and its directory may be another one than the command's. */
function parseQuery(query = ''): Readonly<Record<string, string>> {
  const entries = [...new URLSearchParams(query.replaceAll('+', '%2B'))];
  for (const [name, value] of entries) {
    if (name === 'sasl' || name === 'prefix') continue;
    if (!FILES.includes(name))
      throw new RangeError(`expected prefix, sasl, ${FILES.join(', ')} after the ?, not ${name}`);
    if (!isAbsolute(value)) throw new RangeError(`expected an absolute path after ${name}=`);
  }
  return Object.fromEntries(entries);
}
