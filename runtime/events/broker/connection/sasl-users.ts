/**
 * The users of a Kafka port, and the exchanges that prove who a client is. An unknown user looks the same as a wrong
 * password, in the answers and in the time that they take.
 */

import { createHash, createHmac, pbkdf2, randomBytes } from 'node:crypto';
import { promisify } from 'node:util';
import { SaslError } from '../../../../core/ensemble/auth/digest-md5.ts';
import { equalSecrets } from '../../../../core/ensemble/auth/hash.ts';
import {
  readPlainLogin,
  type ScramDigest,
  ScramExchange,
  type ScramKeys,
  scramKeys,
} from '../../../../core/events/kafka/connection/sasl.ts';
import type { KafkaMechanism } from '../../../ensemble/security/kafka-settings.ts';

interface SaslStep {
  readonly token: Buffer;
  /** The authenticated user; null until the exchange has ended. */
  readonly user: string | null;
}

/** @throws SaslError if the client is refused; its message holds no secrets */
export type SaslExchange = (token: Buffer) => Promise<SaslStep>;

/** Kafka's least number, and its default (ScramMechanism). */
const ITERATIONS = 4096;
const NONCE_BYTES = 24;
const ALGORITHMS = { 'SCRAM-SHA-256': 'sha256', 'SCRAM-SHA-512': 'sha512' } as const;
type ScramAlgorithm = (typeof ALGORITHMS)[keyof typeof ALGORITHMS];

const deriveKey = promisify(pbkdf2);

export class SaslUsers {
  readonly #passwords: ReadonlyMap<string, string>;
  /** By algorithm and user, derived at the first login. */
  readonly #keys = new Map<string, Promise<ScramKeys>>();
  readonly #secret = randomBytes(32);

  constructor(passwords: ReadonlyMap<string, string>) {
    this.#passwords = passwords;
  }

  begin(mechanism: KafkaMechanism): SaslExchange {
    return mechanism === 'PLAIN' ? async (token) => this.#checkPlain(token) : this.#scram(ALGORITHMS[mechanism]);
  }

  #checkPlain(token: Buffer): SaslStep {
    const { user, password } = readPlainLogin(token);
    const known = this.#passwords.get(user);
    if (!equalSecrets(password, known ?? '') || known === undefined) throw new SaslError('wrong user or password');
    return { token: Buffer.alloc(0), user };
  }

  #scram(algorithm: ScramAlgorithm): SaslExchange {
    const digest = digestOf(algorithm);
    let exchange: ScramExchange | null = null;
    return async (token) => {
      if (exchange !== null) return { token: exchange.finish(token, digest), user: exchange.user };
      exchange = new ScramExchange(token);
      const keys = await this.#keysOf(exchange.user, algorithm);
      return { token: exchange.challenge(keys, randomBytes(NONCE_BYTES).toString('base64')), user: null };
    };
  }

  #keysOf(user: string, algorithm: ScramAlgorithm): Promise<ScramKeys> {
    const place = `${algorithm} ${user}`;
    const known = this.#keys.get(place);
    if (known !== undefined) return known;
    const digest = digestOf(algorithm);
    // The same each time, also for users that do not exist.
    const salt = digest.hmac(this.#secret, Buffer.from(place));
    const password = this.#passwords.get(user);
    if (password === undefined) {
      const unknown = randomBytes(salt.length);
      return Promise.resolve({ salt, iterations: ITERATIONS, storedKey: unknown, serverKey: unknown });
    }
    const keys = deriveKey(password, salt, ITERATIONS, salt.length, algorithm).then((salted) => {
      return scramKeys(salted, { salt, iterations: ITERATIONS }, digest);
    });
    this.#keys.set(place, keys);
    return keys;
  }
}

function digestOf(algorithm: ScramAlgorithm): ScramDigest {
  return {
    hash: (bytes) => createHash(algorithm).update(bytes).digest(),
    hmac: (key, bytes) => createHmac(algorithm, key).update(bytes).digest(),
  };
}
