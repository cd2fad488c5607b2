/**
 * A session's credentials (addauth). Servers keep them per connection, so they are sent first on each new one. They
 * have their own xid and are answered in order, but possibly ahead of other replies, so they bypass the request queue.
 */

import { writeAuthPacket } from '../../../core/ensemble/jute/acl.ts';
import { OpCode, SpecialXid } from '../../../core/ensemble/jute/op-code.ts';
import { EnsembleError } from '../../../core/kit/errors.ts';
import type { JuteWriter } from '../../../core/kit/jute-writer.ts';
import { writeFrame } from '../connection/frame-writer.ts';
import type { Settlement } from './pending-request.ts';

/** An authentication scheme and its secret, as ZooKeeper's `addAuth` takes them. */
export interface Credential {
  /** `digest` (auth is `user:password`), or another scheme that the servers know. */
  readonly scheme: string;
  readonly auth: Uint8Array;
}

type AuthSettlement = Settlement<void>;

interface AddedOn {
  /** The writer of the current connection, or null while disconnected. */
  readonly writer: JuteWriter | null;
  readonly signal: AbortSignal | undefined;
}

interface TrackedCredential extends Credential {
  /** The caller of addAuth, until the first answer. */
  settlement: AuthSettlement | null;
  /** It was sent to a server. */
  wasSent: boolean;
}

export class Credentials {
  #known: TrackedCredential[];
  /** The credentials sent on this connection that have no response yet, in order. */
  #unanswered: TrackedCredential[] = [];

  constructor(initial: readonly Credential[]) {
    this.#known = initial.map(({ scheme, auth }) => ({ scheme, auth, settlement: null, wasSent: false }));
  }

  /**
   * Remembers a credential and writes its frame; without a writer the next `writeAll` does. If the signal aborts, it is
   * forgotten, unless it was sent to a server.
   */
  add(credential: Credential, settlement: AuthSettlement, { writer, signal }: AddedOn): void {
    const release = (): void => signal?.removeEventListener('abort', onAbort);
    const known: TrackedCredential = { ...credential, settlement: releasing(settlement, release), wasSent: false };
    const onAbort = (): void => {
      if (!known.wasSent) this.#known = this.#known.filter((other) => other !== known);
      settle(known, (caller) => caller.reject(signal?.reason));
    };
    signal?.addEventListener('abort', onAbort, { once: true });
    this.#known.push(known);
    if (writer !== null) this.#write(writer, known);
  }

  /** Writes all frames for a new connection. */
  writeAll(writer: JuteWriter): void {
    for (const known of this.#known) this.#write(writer, known);
  }

  /** A refused credential is forgotten: sent again, it would end every later connection as well. */
  onReply(error: number): void {
    const known = this.#unanswered.shift();
    if (known === undefined) return;
    if (error === 0) {
      settle(known, (caller) => caller.resolve());
      return;
    }
    this.#known = this.#known.filter((other) => other !== known);
    settle(known, (caller) => caller.reject(new EnsembleError('AUTH_FAILED', null, `scheme ${known.scheme}`)));
  }

  onDown(): void {
    this.#unanswered = [];
  }

  onEnd(detail: string | null): void {
    for (const known of this.#known) {
      settle(known, (caller) => caller.reject(new EnsembleError('SESSION_EXPIRED', null, detail)));
    }
  }

  #write(writer: JuteWriter, known: TrackedCredential): void {
    writeFrame(writer, { xid: SpecialXid.auth, op: OpCode.auth, writeBody: writeAuthPacket, body: known });
    this.#unanswered.push(known);
    known.wasSent = true;
  }
}

/** Answers the caller, only once. */
function settle(known: TrackedCredential, answer: (caller: AuthSettlement) => void): void {
  const { settlement } = known;
  known.settlement = null;
  if (settlement !== null) answer(settlement);
}

/** Wraps a settlement so that it releases the caller's signal first. */
function releasing({ resolve, reject }: AuthSettlement, release: () => void): AuthSettlement {
  return {
    resolve: () => {
      release();
      resolve();
    },
    reject: (error) => {
      release();
      reject(error);
    },
  };
}
