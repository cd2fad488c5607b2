/**
 * The local socket through which the command line talks to a running process. It opens before the process reports
 * `ready`. The code that answers is loaded with the first connection.
 */

import { chmodSync } from 'node:fs';
import net from 'node:net';
import { hasCode } from '../../../core/kit/errors.ts';
import { ADMIN_CONNECTIONS_MAX, type AdminReply } from '../../kit/admin/admin-protocol.ts';
import {
  type ProcessAddress,
  prepareSocketDirectory,
  removeSocket,
  socketPathOf,
} from '../../kit/admin/admin-sockets.ts';
import { listen } from '../net/sockets.ts';
import type { GetBackend } from './admin-connection.ts';

/** The most sockets with the same address and process id. */
const SERIAL_MAX = 999;

export interface AdminServer {
  readonly path: string;
  /** Disconnects all clients. */
  close(): Promise<void>;
}

/**
 * @param getBackend  called with the name of each request
 * @throws the system's error when the socket cannot be created
 */
export async function openAdminServer<Host>(
  address: ProcessAddress,
  getBackend: GetBackend<Host>,
): Promise<AdminServer> {
  const sockets = new Set<net.Socket>();
  const server = net.createServer((socket) => {
    socket.on('error', () => socket.destroy());
    if (sockets.size >= ADMIN_CONNECTIONS_MAX) return refuse(socket);
    sockets.add(socket);
    socket.once('close', () => sockets.delete(socket));
    // Loading can fail, for example without free descriptors.
    serve(socket, getBackend).catch(() => socket.destroy());
  });
  const path = await listenOnFreeName(server, address);
  if (process.platform !== 'win32') chmodSync(path, 0o600);
  return {
    path,
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        for (const socket of sockets) socket.destroy();
      }),
  };
}

/** Never takes a live socket over: it belongs to another runtime of this process. @returns the path */
async function listenOnFreeName(server: net.Server, address: ProcessAddress): Promise<string> {
  prepareSocketDirectory();
  for (let serial = 0; ; serial += 1) {
    const path = socketPathOf(address, serial);
    // A restarted container may get the same namespaces and process id again.
    if (await isAbandoned(path)) removeSocket(path);
    try {
      await listen(server, { path, exclusive: true });
      return path;
    } catch (error) {
      const isTaken = hasCode(error, 'EADDRINUSE');
      if (!isTaken || serial === SERIAL_MAX) throw error;
      server.removeAllListeners('error').removeAllListeners('listening');
    }
  }
}

function isAbandoned(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const probe = net.connect(path, () => probe.destroy());
    probe.on('error', (error: NodeJS.ErrnoException) => resolve(error.code === 'ECONNREFUSED'));
    probe.on('close', () => resolve(false));
  });
}

/** Data that arrives meanwhile waits in the socket. */
async function serve<Host>(socket: net.Socket, getBackend: GetBackend<Host>): Promise<void> {
  const { serveAdmin } = await loadAdminConnection();
  serveAdmin(socket, getBackend);
}

function refuse(socket: net.Socket): void {
  const error = `the runtime already serves ${ADMIN_CONNECTIONS_MAX} commands: end one of them`;
  socket.end(`${JSON.stringify({ id: null, ok: false, error } satisfies AdminReply)}\n`);
  socket.resume();
}

/** The first connection loads it, unless the process has done so earlier. */
export function loadAdminConnection() {
  return import('./admin-connection.ts');
}
