/**
 * Encrypts what two processes say to each other through znodes. The ensemble's logs keep every znode for a long time, and no erase
 * reaches them. The private keys exist only in memory, for one session, so those logs and their backups never reveal a key or its data.
 * It does not authenticate: the znodes' ACLs do.
 */

import { createCipheriv, createDecipheriv, createECDH, createHash, randomBytes } from 'node:crypto';
import { deflateRawSync, inflateRawSync } from 'node:zlib';

const CIPHER = 'aes-256-gcm';
const [PUBLIC_KEY_BYTES, NONCE_BYTES, TAG_BYTES] = [65, 12, 16];
const OPENED_BYTES_MAX = 32 << 20;
const SECRETS_MAX = 1000;

export class Sealer {
  readonly #pair = createECDH('prime256v1');
  /** By public key. Computing one costs far more than a short message. */
  readonly #secrets = new Map<string, Buffer>();
  /** Base64. */
  readonly publicKey = this.#pair.generateKeys('base64');

  /** @returns the sender's public key, a nonce, the tag, and the compressed JSON */
  seal(message: object, receiver: string): Buffer {
    const nonce = randomBytes(NONCE_BYTES);
    const cipher = createCipheriv(CIPHER, this.#secretWith(receiver), nonce);
    const body = [cipher.update(deflateRawSync(JSON.stringify(message))), cipher.final()];
    return Buffer.concat([this.#pair.getPublicKey(), nonce, cipher.getAuthTag(), ...body]);
  }

  /** @throws Error for data that was not sealed for this receiver */
  open(data: Uint8Array | null): { readonly message: unknown; readonly sender: string } {
    const bytes = Buffer.from(data ?? []);
    const [tagAt, bodyAt] = [PUBLIC_KEY_BYTES + NONCE_BYTES, PUBLIC_KEY_BYTES + NONCE_BYTES + TAG_BYTES];
    const sender = bytes.toString('base64', 0, PUBLIC_KEY_BYTES);
    const nonce = bytes.subarray(PUBLIC_KEY_BYTES, tagAt);
    const cipher = createDecipheriv(CIPHER, this.#secretWith(sender), nonce, { authTagLength: TAG_BYTES });
    cipher.setAuthTag(bytes.subarray(tagAt, bodyAt));
    const packed = Buffer.concat([cipher.update(bytes.subarray(bodyAt)), cipher.final()]);
    return { message: JSON.parse(inflateRawSync(packed, { maxOutputLength: OPENED_BYTES_MAX }).toString()), sender };
  }

  #secretWith(other: string): Buffer {
    const known = this.#secrets.get(other);
    if (known !== undefined) return known;
    const secret = createHash('sha256').update(this.#pair.computeSecret(other, 'base64')).digest();
    if (this.#secrets.size === SECRETS_MAX) this.#secrets.clear();
    this.#secrets.set(other, secret);
    return secret;
  }
}
