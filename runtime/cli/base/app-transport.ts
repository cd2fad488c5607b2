/** Lets `threadkeeper cli` reach a process that has no client port, through the socket that other commands use. */

import {
  CARRIED_SERVER,
  type CarrierApi,
  type ConnectionPiece,
  carriedTransport,
} from '../../app/calls/coordination/carrier.ts';
import { errorOf, type StreamPiece } from '../../app/calls/link/messages.ts';
import { HostAddresses } from '../../client/connection/host-addresses.ts';
import { socketTransport } from '../../client/connection/socket-transport.ts';
import type { OpenTransport } from '../../client/connection/transport.ts';
import { AdminClient } from '../../kit/admin/admin-client.ts';
import type { ProcessName } from '../../kit/admin/admin-protocol.ts';

/** The shell's `connect` may name another server later. */
export function appTransport(name: ProcessName): OpenTransport {
  const overTcp = socketTransport(new HostAddresses());
  return (server, listener) =>
    (server.host === CARRIED_SERVER ? carriedTransport(apiOf(name)) : overTcp)(server, listener);
}

/** A client sends one request at a time, so each direction has its own. */
function apiOf(name: ProcessName): CarrierApi {
  let sender: AdminClient | undefined;
  const open = async (signal: AbortSignal): Promise<AdminClient> => {
    const client = await AdminClient.connect(name);
    if (signal.aborted) client.close();
    signal.addEventListener('abort', () => client.close());
    return client;
  };
  return {
    async connect(onPiece, signal) {
      sender = await open(signal);
      for await (const line of (await open(signal)).stream('runtime.connect')) {
        // Both ends have the same version, or the process refuses the request.
        const message = line as StreamPiece<ConnectionPiece>;
        if ('failure' in message) throw errorOf(message.failure);
        if (message.piece !== undefined) onPiece(message.piece);
      }
    },
    send: async (params) => await sender?.ask('runtime.send', params),
  };
}
