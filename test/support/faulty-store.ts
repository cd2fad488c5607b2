/** An HTTP proxy in front of a test's S3 store, with the faults of networks and of other stores. It counts what passes. */

import { once } from 'node:events';
import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';

/**
 * - `down`: connections are reset.
 * - `busy`: 503.
 * - `slow`: each request waits first.
 * - `cut`: the store gets half of the body.
 * - `unanswered`: the store applies the request, and its response is lost.
 * - `unconditional`: it reports success for a write whose condition has failed.
 */
export type StoreFault = 'down' | 'busy' | 'slow' | 'cut' | 'unanswered' | 'unconditional';

export interface FaultyStore {
  readonly endpoint: string;
  /** As `PUT /bucket/name`. */
  readonly requests: string[];
  /** Decides for each request. */
  faultOf: (request: string) => StoreFault | null;
  close(): Promise<void>;
}

const SLOW_MS = 300;

export async function startFaultyStore(port: number): Promise<FaultyStore> {
  const pass = async (incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> => {
    const { method, url: path, headers } = incoming;
    const fault = store.faultOf(`${method} ${path}`);
    store.requests.push(`${method} ${path}`);
    if (fault === 'down') throw new Error(fault);
    const body = await buffer(incoming);
    if (fault === 'busy') return void outgoing.writeHead(503).end('<Error><Code>SlowDown</Code></Error>');
    if (fault === 'slow') await delay(SLOW_MS);
    const upstream = request({ host: '127.0.0.1', port, method, path, headers, agent: false });
    if (fault === 'cut') upstream.write(body.subarray(0, body.length >> 1), () => upstream.destroy());
    else upstream.end(body);
    const [response]: IncomingMessage[] = await once(upstream, 'response');
    if (response === undefined) throw new Error('no response');
    const answer = await buffer(response);
    if (fault === 'unanswered') throw new Error(fault);
    if (fault === 'unconditional' && response.statusCode === 412) outgoing.writeHead(200, { etag: '"any"' }).end();
    else outgoing.writeHead(response.statusCode ?? 502, response.headers).end(answer);
  };
  const server = createServer((incoming, outgoing) => pass(incoming, outgoing).catch(() => incoming.socket.destroy()));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const store: FaultyStore = {
    endpoint: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    requests: [],
    faultOf: () => null,
    async close() {
      server.closeAllConnections();
      await once(server.close(), 'close');
    },
  };
  return store;
}
