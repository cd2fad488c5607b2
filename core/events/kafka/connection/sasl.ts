/**
 * The server's side of SASL PLAIN (`readPlainLogin`) and SCRAM (RFC 5802, RFC 7677), as Kafka speaks it: without channel binding.
 *
 *     client   n,,n=<user>,r=<nonce>
 *     server   r=<nonce><own>,s=<salt>,i=<iterations>
 *     client   c=biws,r=<nonce><own>,p=<proof>
 *     server   v=<signature>
 *
 * The server needs no password, only keys derived from it. `hash` and `hmac` are those of the mechanism.
 * Source: org.apache.kafka.common.security.scram.internals.ScramSaslServer.
 */

import { SaslError } from '../../../ensemble/auth/digest-md5.ts';
import { equalSecrets } from '../../../ensemble/auth/hash.ts';

export interface ScramDigest {
  readonly hash: (bytes: Uint8Array) => Buffer;
  readonly hmac: (key: Uint8Array, bytes: Uint8Array) => Buffer;
}

/** What a server keeps of a password. */
export interface ScramKeys {
  readonly salt: Buffer;
  readonly iterations: number;
  readonly storedKey: Buffer;
  readonly serverKey: Buffer;
}

/** @param salted  the password, by PBKDF2 with the salt and the iterations */
export function scramKeys(
  salted: Buffer,
  { salt, iterations }: Pick<ScramKeys, 'salt' | 'iterations'>,
  { hash, hmac }: ScramDigest,
): ScramKeys {
  const storedKey = hash(hmac(salted, Buffer.from('Client Key')));
  return { salt, iterations, storedKey, serverKey: hmac(salted, Buffer.from('Server Key')) };
}

const MESSAGE_BYTES_MAX = 4096;
/** Attributes after the nonce are extensions, which a server ignores. */
const FIRST = /^([ny]),(?:a=([^,]*))?,(n=([^,]+),r=([\x21-\x2b\x2d-\x7e]+)(?:,.*)?)$/s;
const FINAL = /^(c=([^,]+),r=([^,]+)(?:,[^,]*)*?),p=([A-Za-z0-9+/=]+)$/s;

/** One exchange: made from the client's first message, then `challenge`, then `finish`. */
export class ScramExchange {
  readonly user: string;
  readonly #header: string;
  readonly #bare: string;
  readonly #clientNonce: string;
  #challenge = '';
  #nonce = '';
  #keys: ScramKeys | null = null;

  /** @throws SaslError if the message is malformed, or asks for what is not supported */
  constructor(message: Uint8Array) {
    const text = textOf(message);
    if (text.startsWith('p=')) throw new SaslError('channel binding is not supported');
    const [, flag, authorization = '', bare, name, nonce] = FIRST.exec(text) ?? [];
    if (bare === undefined || name === undefined || nonce === undefined) {
      throw new SaslError('the first SCRAM message is malformed');
    }
    this.user = nameIn(name);
    if (authorization !== '' && nameIn(authorization) !== this.user) {
      throw new SaslError('clients act only for themselves');
    }
    this.#header = `${flag},${authorization === '' ? '' : `a=${authorization}`},`;
    this.#bare = bare;
    this.#clientNonce = nonce;
  }

  /** @param nonce  must be unpredictable, and have no comma @returns the answer to the first message */
  challenge(keys: ScramKeys, nonce: string): Buffer {
    this.#keys = keys;
    this.#nonce = `${this.#clientNonce}${nonce}`;
    this.#challenge = `r=${this.#nonce},s=${keys.salt.toString('base64')},i=${keys.iterations}`;
    return Buffer.from(this.#challenge);
  }

  /** @returns the answer that proves to the client that the server knows the keys @throws SaslError for a wrong proof */
  finish(message: Uint8Array, { hash, hmac }: ScramDigest): Buffer {
    const [, withoutProof, binding = '', nonce, proof = ''] = FINAL.exec(textOf(message)) ?? [];
    const keys = this.#keys;
    if (withoutProof === undefined || keys === null) throw new SaslError('the last SCRAM message is malformed');
    // librdkafka before 2.6.1 puts its own nonce in front once more. Kafka 3.9 accepts that, and so do we: what a replay
    // cannot know is our part of it (librdkafka #4895).
    if (Buffer.from(binding, 'base64').toString() !== this.#header || nonce?.endsWith(this.#nonce) !== true) {
      throw new SaslError('the last SCRAM message does not belong to this exchange');
    }
    const exchange = Buffer.from(`${this.#bare},${this.#challenge},${withoutProof}`);
    const clientKey = xor(Buffer.from(proof, 'base64'), hmac(keys.storedKey, exchange));
    if (!equalSecrets(hash(clientKey).toString('hex'), keys.storedKey.toString('hex'))) {
      throw new SaslError('wrong user or password');
    }
    return Buffer.from(`v=${hmac(keys.serverKey, exchange).toString('base64')}`);
  }
}

function textOf(message: Uint8Array): string {
  if (message.length > MESSAGE_BYTES_MAX) throw new SaslError(`a message of ${message.length} bytes is too long`);
  return Buffer.from(message.buffer, message.byteOffset, message.length).toString();
}

/** A comma is written `=2C`, an equals sign `=3D`. */
function nameIn(written: string): string {
  if (/=(?!2C|3D)/.test(written)) throw new SaslError('the name of the user is malformed');
  return written.replaceAll('=2C', ',').replaceAll('=3D', '=');
}

function xor(a: Uint8Array, b: Uint8Array): Buffer {
  if (a.length !== b.length) throw new SaslError('the proof has the wrong length');
  return Buffer.from(a.map((byte, index) => byte ^ (b[index] ?? 0)));
}

/**
 * SASL PLAIN (RFC 4616): name and password in one message. It is for connections with TLS.
 * @throws SaslError for a malformed message, and for a client that wants to act for another user
 */
export function readPlainLogin(message: Buffer): { readonly user: string; readonly password: string } {
  const [authorization, user = '', password, ...more] = textOf(message).split('\0');
  if (user === '' || password === undefined || more.length > 0) throw new SaslError('the PLAIN message is malformed');
  if (authorization !== '' && authorization !== user) throw new SaslError('clients act only for themselves');
  return { user, password };
}
