/**
 * Carries the client protocol over a TCP or TLS socket. It finds a server address that responds, then moves bytes until
 * either side closes.
 *
 *     resolving ──▶ connecting to one address after the other ──first that answers──▶ open ──▶ closed (reported once)
 *                                   └──none──▶ closed, with what each of them said
 */

import { connect, isIP, type Socket } from 'node:net';
import type { ConnectionOptions } from 'node:tls';
import { asError } from '../../../core/kit/errors.ts';
import { formatServer, type ServerAddress } from './connect-string.ts';
import type { HostAddresses } from './host-addresses.ts';
import type { OpenTransport, Transport, TransportListener } from './transport.ts';

/** node:tls ignores an unknown option, so a misspelled `ca` or `minVersion` would connect without it. */
export const TLS_OPTIONS = [
  ...(['ca', 'cert', 'key', 'pfx', 'passphrase', 'crl', 'secureContext', 'allowPartialTrustChain'] as const),
  ...(['rejectUnauthorized', 'servername', 'checkServerIdentity', 'minVersion', 'maxVersion', 'ciphers'] as const),
  ...([
    'sigalgs',
    'ecdhCurve',
    'minDHSize',
    'secureOptions',
    'secureProtocol',
    'ALPNProtocols',
    'enableTrace',
  ] as const),
];

/**
 * Options for `tls.connect` from node:tls. With `rejectUnauthorized: false`, the server's certificate is not checked. `servername` is the
 * name in that certificate, by default the host of the connect string.
 */
export type ClientTls = Pick<ConnectionOptions, (typeof TLS_OPTIONS)[number]>;

interface SocketKind {
  /** Starts to connect to an address of the server. */
  readonly connect: (address: string, server: ServerAddress) => Socket | Promise<Socket>;
  /** The event of the socket after which bytes may be written. */
  readonly openEvent: 'connect' | 'secureConnect';
}

export class SocketTransport implements Transport {
  readonly #server: ServerAddress;
  readonly #listener: TransportListener;
  #socket: Socket | null = null;
  #isOpen = false;
  #isClosed = false;

  constructor(server: ServerAddress, listener: TransportListener) {
    this.#server = server;
    this.#listener = listener;
  }

  /** Never rejects: the listener gets the failure. */
  async open(addresses: HostAddresses, kind: SocketKind, onSocket?: (socket: Socket) => void): Promise<void> {
    try {
      const failures: string[] = [];
      for (const address of await addresses.next(this.#server)) {
        if (this.#isClosed) return;
        const socket = await kind.connect(address, this.#server);
        onSocket?.(socket);
        const failure = await this.#try(socket, kind.openEvent);
        if (failure === null) return;
        failures.push(failure.message);
      }
      this.#end(new Error(failures.join('; ')));
    } catch (error) {
      this.#end(asError(error));
    }
  }

  write(bytes: Uint8Array): void {
    if (!this.#isClosed) this.#socket?.write(bytes);
  }

  close(): void {
    this.#isClosed = true;
    this.#socket?.destroy();
  }

  /** Resolves once the socket is open (null) or has failed before that (why). */
  #try(socket: Socket, openEvent: SocketKind['openEvent']): Promise<Error | null> {
    this.#socket = socket;
    // Closed while the socket was made, so it has to be ended here.
    if (this.#isClosed) socket.destroy();
    // Small requests are not held back until the last one is acknowledged.
    socket.setNoDelay(true);
    let cause: Error | null = null;
    socket.on('error', (error) => {
      cause = error;
    });
    return new Promise((resolve) => {
      socket.on(openEvent, () => {
        resolve(null);
        if (this.#isClosed) return;
        this.#isOpen = true;
        socket.on('data', (chunk: Uint8Array) => {
          if (!this.#isClosed) this.#listener.onChunk(chunk);
        });
        this.#listener.onOpen();
      });
      // Servers refuse by hanging up (no quorum yet, a zxid from the future), so an end without an error is common.
      socket.on('close', () => {
        const failure = cause ?? new Error(`${formatServer(this.#server)} closed the connection`);
        if (this.#isOpen) this.#end(failure);
        else resolve(failure);
      });
    });
  }

  #end(cause: Error): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#listener.onClose(cause);
  }
}

const TCP: SocketKind = {
  connect: (address, { port }) => connect({ host: address, port }),
  openEvent: 'connect',
};

/** Node's TLS is loaded with the first connection that needs it. */
function tlsKind(options: ClientTls): SocketKind {
  return {
    connect: async (address, { host, port }) => {
      const tls = await import('node:tls');
      // The certificate is the name's, whichever address answers. An address is in no certificate as a name.
      const servername = isIP(host) === 0 ? { servername: host } : {};
      return tls.connect({ ...servername, ...options, host: address, port });
    },
    openEvent: 'secureConnect',
  };
}

/**
 * @param tls  default: plain TCP
 * @param onSocket  gets each new socket
 */
export function socketTransport(
  addresses: HostAddresses,
  tls?: ClientTls,
  onSocket?: (socket: Socket) => void,
): OpenTransport {
  const kind = tls === undefined ? TCP : tlsKind(tls);
  return (server, listener) => {
    const transport = new SocketTransport(server, listener);
    void transport.open(addresses, kind, onSocket);
    return transport;
  };
}
