/**
 * Authenticates the client of one connection, before it may send other requests (SaslServerAuthenticator).
 *
 *     mechanism ──SaslHandshake 1──▶ exchange ──SaslAuthenticate, once or twice──▶ done
 *               ──SaslHandshake 0──▶ bare ──the same tokens as frames without headers──▶ done
 *
 * A client that fails gets its answer after a pause, and is then disconnected.
 */

import { setTimeout as pause } from 'node:timers/promises';
import { SaslError } from '../../../../core/ensemble/auth/digest-md5.ts';
import { apis } from '../../../../core/events/kafka/apis.ts';
import { KafkaErrorCode } from '../../../../core/events/kafka/error-code.ts';
import { decodeRequest, encodeResponse } from '../../../../core/events/kafka/frames.ts';
import type { KafkaMechanism } from '../../../ensemble/security/kafka-settings.ts';
import { type KafkaRequest, RefusedRequestError } from '../../shared/api-handlers.ts';
import type { SaslExchange, SaslUsers } from './sasl-users.ts';

export interface SaslOptions {
  /** At least one. */
  readonly mechanisms: readonly KafkaMechanism[];
  readonly users: SaslUsers;
}

/** Slows down clients that guess passwords. */
const REFUSAL_PAUSE_MS = 200;

export class Login {
  /** The authenticated user. */
  user: string | null = null;
  /** The client was refused: the connection ends after the answer. */
  refusal: string | null = null;
  readonly #options: SaslOptions;
  #exchange: SaslExchange | null = null;
  #isBare = false;

  constructor(options: SaslOptions) {
    this.#options = options;
  }

  /** Whether the next frames are tokens without a header. */
  get isBare(): boolean {
    return this.#isBare;
  }

  /** @throws RefusedRequestError for a request that has to wait until the client is known */
  answer(request: KafkaRequest): Buffer | Promise<Buffer> {
    const { key } = request.header;
    if (key === apis.saslHandshake.key && this.#exchange === null) return this.#chooseMechanism(request);
    if (key === apis.saslAuthenticate.key && this.#exchange !== null)
      return this.#authenticate(request, this.#exchange);
    throw new RefusedRequestError(`it sent a request (API key ${key}) before it has authenticated`);
  }

  /** @throws RefusedRequestError for a client that failed: these answers have no field for an error */
  async answerBare(token: Buffer): Promise<Buffer> {
    try {
      return await this.#step(token);
    } catch (error) {
      if (!(error instanceof SaslError)) throw error;
      await pause(REFUSAL_PAUSE_MS, undefined, { ref: false });
      throw new RefusedRequestError(`authentication failed: ${error.message}`);
    }
  }

  #chooseMechanism({ header, bytes, end }: KafkaRequest): Buffer {
    const { version, bodyAt } = header;
    const { mechanism } = decodeRequest(apis.saslHandshake, version, bytes, bodyAt, end);
    const { mechanisms, users } = this.#options;
    const chosen = mechanisms.find((offered) => offered === mechanism);
    if (chosen === undefined) this.refusal = `it wants the SASL mechanism ${JSON.stringify(mechanism.slice(0, 40))}`;
    else this.#exchange = users.begin(chosen);
    this.#isBare = version === 0;
    const errorCode = chosen === undefined ? KafkaErrorCode.unsupportedSaslMechanism : KafkaErrorCode.none;
    return encodeResponse(apis.saslHandshake, header, { errorCode, mechanisms });
  }

  async #authenticate({ header, bytes, end }: KafkaRequest, exchange: SaslExchange): Promise<Buffer> {
    const { authBytes } = decodeRequest(apis.saslAuthenticate, header.version, bytes, header.bodyAt, end);
    try {
      return encodeResponse(apis.saslAuthenticate, header, { authBytes: await this.#step(authBytes, exchange) });
    } catch (error) {
      if (!(error instanceof SaslError)) throw error;
      await pause(REFUSAL_PAUSE_MS, undefined, { ref: false });
      this.refusal = `authentication failed: ${error.message}`;
      const { saslAuthenticationFailed: errorCode } = KafkaErrorCode;
      return encodeResponse(apis.saslAuthenticate, header, {
        errorCode,
        errorMessage: 'Authentication failed: invalid credentials',
        authBytes: Buffer.alloc(0),
      });
    }
  }

  async #step(token: Buffer, exchange = this.#exchange): Promise<Buffer> {
    if (exchange === null) throw new SaslError('no mechanism was chosen');
    const step = await exchange(token);
    this.user = step.user;
    return step.token;
  }
}
