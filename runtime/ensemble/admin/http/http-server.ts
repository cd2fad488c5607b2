/**
 * The HTTP server for the AdminServer and the metrics port. It runs in the replica's own thread, or in the main thread
 * of a process without replicas, so clients are limited: their connections, the size of the request head, the time to
 * send it, and the time to read the answer.
 */

import { createReadStream } from 'node:fs';
import http from 'node:http';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { messageOf } from '../../../../core/kit/errors.ts';
import { listen } from '../../net/sockets.ts';
import type { Page, PageRequest } from './pages.ts';

const CONNECTIONS_MAX = 64;
/** The request line and the headers together. */
const HEAD_BYTES_MAX = 8 << 10;
const HEAD_WITHIN_MS = 5000;
const REQUEST_WITHIN_MS = 10_000;
/** As ZooKeeper's admin.idleTimeout. */
const IDLE_MS = 30_000;
const KEEP_ALIVE_MS = 5000;
const REQUESTS_PER_CONNECTION = 1000;
const CHECK_EVERY_MS = 1000;
/** Characters per write. */
const CHUNK_LENGTH = 16 << 10;

/** @returns null when there is no such page */
type FindPage = (request: PageRequest) => Promise<Page | null>;

interface HttpServerOptions {
  readonly host: string;
  /** 0: a free port, see `port`. */
  readonly port: number;
  readonly findPage: FindPage;
}

export interface HttpServer {
  readonly port: number;
  close(): Promise<void>;
}

/** @throws the system's error (EADDRINUSE, EACCES …) when the port cannot be had */
export async function openHttpServer({ host, port, findPage }: HttpServerOptions): Promise<HttpServer> {
  const server = http.createServer(
    {
      maxHeaderSize: HEAD_BYTES_MAX,
      headersTimeout: HEAD_WITHIN_MS,
      requestTimeout: REQUEST_WITHIN_MS,
      keepAliveTimeout: KEEP_ALIVE_MS,
      connectionsCheckingInterval: CHECK_EVERY_MS,
    },
    (request, response) => void serve(request, response, findPage),
  );
  server.maxConnections = CONNECTIONS_MAX;
  server.maxRequestsPerSocket = REQUESTS_PER_CONNECTION;
  server.timeout = IDLE_MS;
  await listen(server, { host, port });
  const address = server.address();
  return {
    port: address !== null && typeof address === 'object' ? address.port : 0,
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
}

async function serve(request: http.IncomingMessage, response: http.ServerResponse, findPage: FindPage): Promise<void> {
  // Discard the body: an unread one would block the connection.
  request.resume();
  try {
    const pageRequest = readRequest(request);
    if (typeof pageRequest === 'number') return refuse(response, pageRequest);
    const page = await findPage(pageRequest);
    if (page === null) return refuse(response, 404);
    response.writeHead(page.status, { 'cache-control': 'no-store', ...page.headers });
    if (request.method === 'HEAD') response.end();
    else await pipeline(bodyOf(page), response);
  } catch (error) {
    // The client has gone, or part of the answer is already sent: it is too late for an error page.
    if (response.headersSent || response.destroyed) response.destroy();
    else refuse(response, 500, messageOf(error));
  }
}

/** @returns the HTTP status of the error for a bad request */
function readRequest({ method, url = '', headers }: http.IncomingMessage): PageRequest | number {
  if (method !== 'GET' && method !== 'HEAD' && method !== 'POST') return 405;
  const [encoded = '', query = ''] = url.split('?', 2);
  try {
    const path = decodeURIComponent(encoded);
    const authorization = headers.authorization ?? null;
    return { method: method === 'POST' ? 'POST' : 'GET', path, query: new URLSearchParams(query), authorization };
  } catch {
    return 400;
  }
}

function bodyOf({ body }: Page): Readable {
  if (!('content' in body)) return Readable.from(chunks(body));
  return typeof body.content === 'string' ? createReadStream(body.content) : Readable.from(body.content);
}

/** Joins small pieces, because each write costs a system call. */
function* chunks(pieces: Iterable<string>): Generator<string, void, undefined> {
  let text = '';
  for (const piece of pieces) {
    text += piece;
    if (text.length < CHUNK_LENGTH) continue;
    yield text;
    text = '';
  }
  if (text !== '') yield text;
}

function refuse(response: http.ServerResponse, status: number, detail = ''): void {
  const reason = http.STATUS_CODES[status] ?? '';
  response.writeHead(status, { 'content-type': 'text/plain; charset=utf-8', connection: 'close' });
  response.end(`${status} ${reason}${detail === '' ? '' : `: ${detail}`}\n`);
}
