/**
 * Authenticates a new connection with SASL DIGEST-MD5, before anything else is sent.
 *
 *     empty token ──▶ challenge ──▶ response ──▶ the server's proof
 */

import { DigestMd5Client, SaslError } from '../../../core/ensemble/auth/digest-md5.ts';
import { OpCode } from '../../../core/ensemble/jute/op-code.ts';
import type { JuteReader } from '../../../core/kit/jute-reader.ts';
import { JuteWriter } from '../../../core/kit/jute-writer.ts';
import { hash, randomBytes } from '../../ensemble/security/auth-policy.ts';
import { writeFrame } from '../connection/frame-writer.ts';

/** The user and the password for a SASL login. */
export interface SaslCredentials {
  readonly user: string;
  readonly password: string;
}

/** The xid that other clients use for a connection's first request. Nothing else is in flight. */
const XID = 1;
const NOTHING = new Uint8Array(0);

export class SaslLogin {
  readonly #side: DigestMd5Client;

  constructor(credentials: SaslCredentials) {
    this.#side = new DigestMd5Client({ ...credentials, hash, randomBytes });
  }

  /** The first frame. */
  begin(): Uint8Array {
    return frameOf(NOTHING);
  }

  /**
   * @param reader  at the body of an answer
   * @returns the next frame; null when both sides know each other
   * @throws SaslError when the server refuses, or cannot prove that it knows the password
   */
  onReply(error: number, reader: JuteReader): Uint8Array | null {
    if (error !== 0) throw new SaslError('the server has refused the user or the password');
    const token = reader.readBuffer();
    if (token === null) throw new SaslError('the server does not support SASL');
    const answer = this.#side.answer(token);
    return answer === null ? null : frameOf(answer);
  }
}

function frameOf(token: Uint8Array): Uint8Array {
  const writer = new JuteWriter();
  const writeBody = (body: JuteWriter): void => body.writeBuffer(token);
  writeFrame(writer, { xid: XID, op: OpCode.sasl, writeBody, body: null });
  return writer.copy();
}
