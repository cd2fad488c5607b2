/** A client of an ensemble in this process, over the bus: any of the client's classes, with the replicas for its servers. */

import type { MessagePort } from 'node:worker_threads';
import { type PeerId, toPeerId } from '../../core/kit/ids.ts';
import { openPortLink } from '../kit/bus/port-link.ts';
import type { Client } from './client.ts';
import { formatServer, type ServerAddress } from './connection/connect-string.ts';
import type { OpenTransport } from './connection/transport.ts';
import type { ClientOptions } from './options.ts';

/** What the client sees of the ensemble. */
interface BusReach {
  /** The one replica that it may use. Default: all. */
  readonly replica?: PeerId | undefined;
  /** Path that it takes for the root, as in a connect string. Default: none. */
  readonly chroot?: string | undefined;
}

/** What the client needs of an ensemble. */
export interface BusEnsemble {
  readonly state: { readonly replicas: readonly { readonly id: PeerId }[] };
  /** A new link to a replica; null while the replica has no thread. */
  openClientPort(replica: PeerId): MessagePort | null;
}

export interface BusClientOptions<Made extends Client> {
  readonly ensemble: BusEnsemble;
  /** The constructor of the client that you want. */
  readonly make: new (
    connectString: string,
    options: ClientOptions,
  ) => Made;
  readonly options?: ClientOptions;
  readonly reach?: BusReach;
  /** Comes between the client and its transports: for faults. */
  readonly wrap?: (open: OpenTransport) => OpenTransport;
}

/** Stands for replica 0, since a connect string has no port 0: the others' numbers end before it. */
const PORT_OF_ZERO = 255;

export function busAddressOf(replica: PeerId): ServerAddress {
  return { host: 'replica', port: replica === 0 ? PORT_OF_ZERO : replica };
}

export function connectByBus<Made extends Client>({
  ensemble,
  make,
  options = {},
  reach: { replica, chroot = '' } = {},
  wrap = (open) => open,
}: BusClientOptions<Made>): Made {
  const ids = replica === undefined ? ensemble.state.replicas.map(({ id }) => id) : [replica];
  const openTransport = wrap(busTransport((port) => ensemble.openClientPort(toPeerId(port % PORT_OF_ZERO))));
  // All replicas are known, by their numbers: there is nothing to follow.
  const own = { openTransport, followsConfig: false };
  return new make(ids.map((id) => formatServer(busAddressOf(id))).join(',') + chroot, {
    ...options,
    ...own,
  });
}

/**
 * The client protocol over a link to a replica, without a socket.
 * @param openPort  gives a port that ends at the replica of this number, or null while it has no thread. Replicas are
 *   addressed as `replica:<number>`, so that the client's list of servers is the list of replicas.
 */
export function busTransport(openPort: (replica: number) => MessagePort | null): OpenTransport {
  return (server, listener) => {
    let isClosed = false;
    const port = openPort(server.port);
    if (port === null) {
      // The listener may be called only after this has returned.
      setImmediate(() => {
        if (!isClosed) listener.onClose(new Error(`replica ${server.port} has no thread at the moment`));
      });
      return {
        write: () => undefined,
        close: () => {
          isClosed = true;
        },
      };
    }
    const link = openPortLink(port);
    setImmediate(() => {
      if (!isClosed) listener.onOpen();
    });
    link.onFrames((bytes, start, end) => listener.onChunk(bytes.subarray(start, end)));
    link.onDown((reason) => {
      if (!isClosed) listener.onClose(new Error(`the link to replica ${server.port} is down (${reason})`));
    });
    return {
      // However long this thread was kept from listening: as long as the link is up, the replica is there.
      tellsEnd: true,
      write: (bytes) => {
        if (isClosed || !link.isUp) return;
        link.send(bytes);
        link.flush();
      },
      close: () => {
        isClosed = true;
        link.close();
      },
    };
  };
}
