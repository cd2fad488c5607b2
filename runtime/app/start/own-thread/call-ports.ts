/** Connects the main thread to each runtime that the app's thread starts. One channel passes the ports of those connections. */

import { type MessagePort, receiveMessageOnPort } from 'node:worker_threads';
import { makeLinkPorts } from '../../../kit/bus/link-ports.ts';
import { inEmptyContext } from '../../../kit/empty-context.ts';
import { adminRequests } from '../../api/requests/all-requests.ts';
import { PortServer } from '../../api/sockets/port-server.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { PortClient } from '../../calls/link/port-client.ts';
import { type CallPort, makeSlots } from '../../calls/link/port-frames.ts';

/** On the app's thread. The connection closes with the runtime. */
export function offerCallPort(host: Runtime, offers: MessagePort): void {
  const { port1, port2 } = makeLinkPorts();
  const unclaimed = makeSlots();
  const requests = adminRequests();
  const server = new PortServer({ port: port1, unclaimed }, (name, params, { signal, onStored }) =>
    // The main thread's sessions are a guest's, because they outlast this thread.
    requests.answer(name, params, { host, signal, onStored, isOwnCall: name !== 'runtime.connect' }),
  );
  host.parts.ports.add(server);
  offers.postMessage({ port: port2, unclaimed } satisfies CallPort, [port2]);
}

/** On the main thread. @returns a function that gives the connection, or null while that thread is not the owner */
export function acceptCallPorts(offers: MessagePort): () => PortClient | null {
  let client: PortClient | null = null;
  const accept = (end: CallPort | undefined): void => {
    if (end !== undefined) client = new PortClient(end);
  };
  offers.on('message', accept).unref();
  return () => {
    // Ports keep no order among each other, so the news of a start may overtake its offer.
    if (!client?.isOpen) inEmptyContext(() => accept(receiveMessageOnPort(offers)?.message));
    return client?.isOpen ? client : null;
  };
}
