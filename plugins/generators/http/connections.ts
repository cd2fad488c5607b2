/**
 * Limits the open connections of a server: each takes memory, also before it has sent a token. Over the limit, the connection that was
 * idle for the longest time is closed. Connections whose requests wait for the topic do not count: `waitingMax` limits those.
 */

import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { EvictingBudget, type PluginLog } from 'threadkeeper/plugin';

const CONNECTIONS_MAX = 4096;

export function limitConnections(server: Server, log: PluginLog, max = CONNECTIONS_MAX): void {
  let closedCount = 0;
  const open = new EvictingBudget<Socket>(max, (socket) => {
    socket.destroy();
    closedCount += 1;
    // Log at 1, 10, 100 and so on, so that a flood of connections does not flood the log.
    if (Number.isInteger(Math.log10(closedCount))) {
      log.warn(`http: more than ${max} connections are open; closed the idlest ones, ${closedCount} so far`);
    }
  });
  const count = (socket: Socket): void => open.hold(socket, socket.destroyed ? 0 : 1);
  const follow = (request: IncomingMessage, response: ServerResponse): void => {
    const { socket } = request;
    count(socket);
    request.on('end', () => {
      if (!response.headersSent) open.release(socket);
    });
    response.on('finish', () => count(socket));
  };
  server.on('connection', (socket: Socket) => {
    count(socket);
    socket.on('close', () => open.release(socket));
  });
  server.on('request', follow).on('checkContinue', follow);
}
