/** Small helpers for servers and sockets. */

import type { ListenOptions, Server, Socket } from 'node:net';
import { ownHandle } from '../../kit/own-handles.ts';

/** @throws the system's error (EADDRINUSE, EACCES …) when the port is not available */
export function listen(server: Server, options: ListenOptions): Promise<void> {
  return new Promise((resolve, reject) => {
    // The listener stays: a failed accept, for example without free descriptors, is also an 'error' of the server, and
    // without a listener it would end the thread.
    server.on('error', reject);
    ownHandle(server).listen(options, resolve);
  });
}

/** The client's address. */
export function addressOf(socket: Socket): string {
  return plainAddress(socket.remoteAddress);
}

/** A port that listens on both IPv4 and IPv6 reports IPv4 addresses with the prefix `::ffff:`. */
export function plainAddress(address = ''): string {
  return address.replace(/^::ffff:/, '');
}

/** `address:port`, for the log. */
export function peerOf(socket: Socket): string {
  return `${addressOf(socket)}:${socket.remotePort}`;
}
