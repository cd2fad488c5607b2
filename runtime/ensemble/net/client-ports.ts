/**
 * A replica's client ports, plain and TLS. They accept TCP connections in the replica's own thread
 * (NIOServerCnxnFactory).
 */

import net from 'node:net';
import type { Log } from '../../kit/logger.ts';
import type { ReplicaThreadData } from '../replica/thread-messages.ts';
import type { AcceptClient, ClientCarrier } from './client-carrier.ts';
import { addressOf, listen, peerOf, plainAddress } from './sockets.ts';
import type { TlsTerminator, TlsTerminatorOptions } from './tls-termination.ts';

export interface ClientPorts {
  /** 0: none. */
  readonly port: number;
  /** For TLS; null: none. */
  readonly securePort: number | null;
  /** Closes both ports, and disconnects all clients. */
  close(): Promise<void>;
}

interface ClientPortsListener {
  readonly log: Log;
  readonly accept: AcceptClient;
  /** A client failed to authenticate during the TLS handshake. */
  readonly onAuthFailed: () => void;
}

/** @throws the system's error (EADDRINUSE, EACCES …) when a port is not available */
export async function openClientPorts(
  { settings, host, clientPort, secureClientPort }: ReplicaThreadData,
  { log, accept, onAuthFailed }: ClientPortsListener,
): Promise<ClientPorts> {
  const { tls, clientPortUnification, secureHost } = settings;
  const { clientTcpKeepAlive: keepAlive, clientPortListenBacklog: backlog } = settings;
  const common = { accept, keepAlive, backlog };
  const tlsOptions = (mode: TlsTerminatorOptions['mode']): TlsTerminatorOptions | null =>
    tls === null ? null : { settings: tls, mode, log, onAuthFailed };
  const plain =
    clientPort === null
      ? null
      : await ClientPort.listen({
          ...common,
          host,
          port: clientPort,
          tls: clientPortUnification ? tlsOptions('detect') : null,
        });
  const secure =
    secureClientPort === null
      ? null
      : await ClientPort.listen({
          host: secureHost ?? host,
          port: secureClientPort,
          ...common,
          tls: tlsOptions('tls'),
        });
  return {
    port: plain?.port ?? 0,
    securePort: secure?.port ?? null,
    async close() {
      await Promise.all([plain?.close(), secure?.close()]);
    },
  };
}

interface ClientPortOptions {
  readonly host: string;
  /** 0: any free port. */
  readonly port: number;
  readonly accept: AcceptClient;
  /** Whether the system probes idle connections. Default false. */
  readonly keepAlive?: boolean;
  /** Connections that may wait to be accepted. Default -1: as many as Node.js asks for. */
  readonly backlog?: number;
  /** null: no TLS. */
  readonly tls: TlsTerminatorOptions | null;
}

export class ClientPort {
  readonly port: number;
  readonly #server: net.Server;
  readonly #sockets: Set<net.Socket>;

  private constructor(server: net.Server, sockets: Set<net.Socket>) {
    this.#server = server;
    this.#sockets = sockets;
    const address = server.address();
    this.port = address !== null && typeof address === 'object' ? address.port : 0;
  }

  /** @throws the system's error (EADDRINUSE, EACCES …) when the port is not available */
  static async listen({
    host,
    port,
    accept,
    tls,
    keepAlive = false,
    backlog = -1,
  }: ClientPortOptions): Promise<ClientPort> {
    const sockets = new Set<net.Socket>();
    const terminator = tls === null ? null : await loadTls(tls, accept);
    // Small replies must not wait for delayed acks, so no Nagle.
    const server = net.createServer({ noDelay: true, keepAlive }, (socket) => {
      sockets.add(socket);
      socket.once('close', () => sockets.delete(socket));
      if (terminator === null) serve(socket, { accept, certificate: null });
      else terminator.accept(socket);
    });
    await listen(server, { host, port, ...(backlog < 0 ? {} : { backlog }) });
    return new ClientPort(server, sockets);
  }

  /** Also disconnects all clients. */
  close(): Promise<void> {
    return new Promise((resolve) => {
      this.#server.close(() => resolve());
      for (const socket of this.#sockets) socket.destroy();
    });
  }
}

/** Most replicas use no TLS, and do not load it. */
async function loadTls(options: TlsTerminatorOptions, accept: AcceptClient): Promise<TlsTerminator> {
  const { TlsTerminator } = await import('./tls-termination.ts');
  return new TlsTerminator(options, (socket, certificate) => serve(socket, { accept, certificate }));
}

interface Service {
  readonly accept: AcceptClient;
  readonly certificate: Uint8Array | null;
}

function serve(socket: net.Socket, { accept, certificate }: Service): void {
  // Some clients close their sending side after a four-letter word, and then read the answer.
  socket.allowHalfOpen = true;
  const session = accept(new SocketCarrier(socket, certificate), addressOf(socket));
  socket.on('data', (chunk: Buffer) => session.onChunk(chunk));
  socket.on('drain', () => session.onDrain());
  socket.once('end', () => session.onEnd());
  // Resets are normal, and 'close' follows.
  socket.on('error', () => undefined);
  socket.once('close', () => session.onClose());
}

class SocketCarrier implements ClientCarrier {
  readonly isRemote = true;
  readonly isSecure: boolean;
  readonly peer: string;
  readonly localAddress: string;
  readonly certificate: Uint8Array | null;
  readonly #socket: net.Socket;

  constructor(socket: net.Socket, certificate: Uint8Array | null) {
    this.#socket = socket;
    this.peer = peerOf(socket);
    this.localAddress = plainAddress(socket.localAddress);
    this.certificate = certificate;
    this.isSecure = 'encrypted' in socket;
  }

  get queuedBytes(): number {
    return this.#socket.writableLength;
  }

  send(...parts: readonly Buffer[]): void {
    if (parts.length > 1) this.#socket.cork();
    for (const bytes of parts) this.#socket.write(bytes);
    if (parts.length > 1) this.#socket.uncork();
  }

  end(): void {
    this.#socket.end();
    // Otherwise a client that never closes its side would keep the socket open forever.
    this.#socket.destroySoon();
  }

  destroy(): void {
    this.#socket.destroy();
  }

  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }
}
