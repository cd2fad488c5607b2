/**
 * The runtime's side of carrier.ts: it connects each carried connection to a replica or to a server of the external ensemble, and then
 * only passes bytes on. The session is the client's, so it outlives this process, and expires if the client freezes.
 *
 * It reads just the server's first frames. They name the session, and with an external ensemble the relay logs in with this process's
 * credentials, which never leave it. So a carried client may do what this process's own clients may, and needs `privileged` access.
 */

import { randomUUID } from 'node:crypto';
import type { Subscriber } from 'rxjs';
import { FrameDecoder, readConnectResponse } from '../../../../core/ensemble/index.ts';
import { isNoSession } from '../../../../core/kit/ids.ts';
import { JuteReader } from '../../../../core/kit/jute-reader.ts';
import { JuteWriter } from '../../../../core/kit/jute-writer.ts';
import { busAddressOf, busTransport } from '../../../client/bus-client.ts';
import { parseConnectString } from '../../../client/connection/connect-string.ts';
import type { Transport, TransportListener } from '../../../client/connection/transport.ts';
import { type ClientOptions, resolveOptions } from '../../../client/options.ts';
import { Credentials } from '../../../client/session/credentials.ts';
import { SaslLogin } from '../../../client/session/sasl-login.ts';
import type { SessionTicket } from '../../../client/session/session-link.ts';
import { Observable } from '../../../kit/rxjs.ts';
import type { ConnectedEnsemble } from '../../services/ensemble/connected-ensemble.ts';
import type { Ensemble } from '../../services/ensemble/ensemble.ts';
import type { ConnectionPiece, SessionSettings } from './carrier.ts';
import type { DeadSessions } from './dead-sessions.ts';

export class Relay {
  readonly settings: SessionSettings;
  readonly #open: (listener: TransportListener) => Transport;
  readonly #login: Login;
  readonly #deadSessions: DeadSessions | null;
  readonly #connections = new Map<string, Transport>();

  /** @param deadSessions  null without a data directory */
  constructor(ensemble: Ensemble | ConnectedEnsemble, deadSessions: DeadSessions | null) {
    this.#deadSessions = deadSessions;
    let turn = 0;
    if ('supervisor' in ensemble) {
      this.settings = { chroot: '', frameBytesMax: ensemble.config.maxFrameBytes };
      this.#login = {};
      this.#open = (listener) => openReplica(ensemble, turn++, listener);
    } else {
      const { servers, chroot, frameBytesMax, openTransport } = externalOf(ensemble);
      this.settings = { chroot, frameBytesMax, sessionTimeoutMs: ensemble.sessionTimeoutMs };
      this.#login = ensemble.clientOptions;
      this.#open = (listener) => openTransport(inTurn(servers, turn++), listener);
    }
  }

  /** @param isOwn  whether the client is in this process, and so dies with it */
  connect(isOwn: boolean): Observable<ConnectionPiece> {
    return new Observable((subscriber) => {
      const connection = randomUUID();
      const pass = (bytes: Uint8Array): void => subscriber.next({ data: Buffer.from(bytes).toString('base64') });
      const onSession = (ticket: SessionTicket): void =>
        subscriber.add(isOwn ? this.#deadSessions?.add(ticket) : undefined);
      const greeting = new Greeting(this.#login, { write: (bytes) => transport.write(bytes), pass, onSession });
      const transport = this.#open({
        onOpen: () => subscriber.next({ connection }),
        onChunk: (chunk) => (greeting.isOver ? pass(chunk) : orFail(subscriber, () => greeting.onChunk(chunk))),
        onClose: (cause) => subscriber.error(cause),
      });
      this.#connections.set(connection, transport);
      subscriber.add(() => {
        this.#connections.delete(connection);
        transport.close();
      });
    });
  }

  /** @throws RangeError if the connection has ended */
  send(connection: string, bytes: Uint8Array): void {
    const transport = this.#connections.get(connection);
    if (transport === undefined) throw new RangeError('the connection has ended, or belongs to another process');
    transport.write(bytes);
  }
}

function openReplica(ensemble: Ensemble, turn: number, listener: TransportListener): Transport {
  const { id } = inTurn(ensemble.state.replicas, turn);
  const openPort = () => ensemble.supervisor.openPort(id, { type: 'client', isRelayed: true });
  return busTransport(openPort)(busAddressOf(id), listener);
}

function externalOf({ connectString, clientOptions }: ConnectedEnsemble) {
  return { ...resolveOptions(connectString, clientOptions), chroot: parseConnectString(connectString).chroot };
}

function inTurn<Item>(items: readonly Item[], turn: number): Item {
  const item = items[turn % items.length];
  if (item === undefined) throw new RangeError('an ensemble has at least one server');
  return item;
}

function orFail(subscriber: Subscriber<ConnectionPiece>, act: () => void): void {
  try {
    act();
  } catch (error) {
    subscriber.error(error);
  }
}

type Login = Pick<ClientOptions, 'sasl' | 'credentials'>;

interface GreetingParts {
  /** Sends to the server. */
  readonly write: (bytes: Uint8Array) => void;
  /** Sends to the client. */
  readonly pass: (bytes: Uint8Array) => void;
  readonly onSession: (ticket: SessionTicket) => void;
}

/** Holds the response to the handshake back until the login is done. Until the client has that response, it sends nothing. */
class Greeting {
  isOver = false;
  readonly #decoder = new FrameDecoder();
  readonly #steps: Generator<void, void, Uint8Array>;

  constructor(login: Login, parts: GreetingParts) {
    this.#steps = greet(login, parts);
    this.#steps.next();
  }

  /** @throws if a frame is malformed, or the server refuses the login */
  onChunk(chunk: Uint8Array): void {
    this.#decoder.push(chunk, (bytes, start, end) => {
      this.isOver = this.#steps.next(bytes.subarray(start, end)).done === true;
    });
  }
}

/** Each `yield` gets the server's next frame. */
function* greet(login: Login, { write, pass, onSession }: GreetingParts): Generator<void, void, Uint8Array> {
  const response = yield;
  const { sessionId: id, password, timeoutMs } = readConnectResponse(readerOf(response));
  if (timeoutMs > 0 && !isNoSession(id)) {
    onSession({ id, password });
    yield* logIn(login, write);
  }
  const prefix = Buffer.alloc(4);
  prefix.writeInt32BE(response.length);
  pass(Buffer.concat([prefix, response]));
}

function* logIn({ sasl, credentials = [] }: Login, write: GreetingParts['write']): Generator<void, void, Uint8Array> {
  const saslLogin = sasl === undefined ? null : new SaslLogin(sasl);
  for (let frame = saslLogin?.begin() ?? null; frame !== null && saslLogin !== null;) {
    write(frame);
    const reader = readerOf(yield);
    frame = saslLogin.onReply(errorOfReply(reader), reader);
  }
  for (const credential of credentials) {
    const writer = new JuteWriter();
    new Credentials([credential]).writeAll(writer);
    write(writer.copy());
    if (errorOfReply(readerOf(yield)) !== 0) throw new Error(`the server refuses connectAuth.${credential.scheme}`);
  }
}

function readerOf(frame: Uint8Array): JuteReader {
  return new JuteReader().reset(frame, 0, frame.length);
}

/** Reads a ReplyHeader. */
function errorOfReply(reader: JuteReader): number {
  reader.readInt();
  reader.readLong();
  return reader.readInt();
}
