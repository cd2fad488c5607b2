/**
 * The HTTP port of the schema registry. It has the users and the TLS settings of the Kafka port.
 *
 * The number of connections, the size of a request, the memory of all bodies and the time to send one are limited. Requests of web pages are refused:
 * without a password, any site that you visit could otherwise change the schemas on your machine.
 */

import http from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { equalSecrets } from '../../../core/ensemble/auth/hash.ts';
import { RegistryError } from '../../../core/events/registry/registry-error.ts';
import { ConfigError, messageOf } from '../../../core/kit/errors.ts';
import { EvictingBudget } from '../../../core/kit/evicting-budget.ts';
import { parseJson } from '../../../core/kit/json-text.ts';
import { decodeText } from '../../../core/kit/saved-text.ts';
import { listen } from '../../ensemble/net/sockets.ts';
import type { EnsembleConfig } from '../../ensemble/replica/ensemble-config.ts';
import { readSecurity } from '../../ensemble/security/read-security.ts';
import type { TlsSettings } from '../../ensemble/security/tls-settings.ts';
import type { Log } from '../../kit/logger.ts';
import { UnreadResponses } from '../../kit/unread-responses.ts';
import type { Znodes } from '../shared/znodes.ts';
import { apiOf, PlainText, type RegistryApi } from './registry-api.ts';
import { registryIn } from './schema-registry.ts';

const CONNECTIONS_MAX = 1024;
export const BODY_BYTES_MAX = 1 << 20;
/** The total size limit for the bodies of all requests in progress. */
const BODIES_BYTES_MAX = 32 << 20;
const CHUNKS_MAX = 16_384;
/** What a chunk takes in memory beside its bytes. */
const CHUNK_BYTES = 256;
const BOUNDS = {
  maxHeaderSize: 16 << 10,
  headersTimeout: 5000,
  requestTimeout: 30_000,
  connectionsCheckingInterval: 1000,
  keepAliveTimeout: 30_000,
};
const SILENCE_MS_MAX = 60_000;
/** Slows down clients that guess passwords. */
const WRONG_PASSWORD_MS = 200;
const CONTENT_TYPE = 'application/vnd.schemaregistry.v1+json';

interface ServerOptions {
  readonly znodes: Znodes;
  readonly config: EnsembleConfig;
  /** 0: any free port. */
  readonly port: number;
  readonly log: Log;
}

export interface RegistryServer {
  readonly port: number;
  /** As in `schema.registry.url`. */
  readonly url: string;
  close(): Promise<void>;
}

interface Service {
  readonly api: RegistryApi;
  /** Passwords by user; null: none is needed. */
  readonly users: ReadonlyMap<string, string> | null;
  readonly log: Log;
  readonly bodies: EvictingBudget<http.IncomingMessage>;
}

/** @throws ConfigError if the port is not available */
export async function openRegistryServer({ znodes, config, port, log }: ServerOptions): Promise<RegistryServer> {
  const { auth, tls } = await readSecurity(config);
  const users = config.kafkaSasl.length === 0 ? null : (auth.saslUsers ?? new Map());
  const bodies = new EvictingBudget<http.IncomingMessage>(BODIES_BYTES_MAX, ({ socket }) => {
    const reason = `unfinished requests take more than ${BODIES_BYTES_MAX} bytes`;
    log('warn', `schema registry: closing the connection from ${socket.remoteAddress}: ${reason}`);
    socket.destroy();
  });
  const service: Service = { api: apiOf(registryIn(znodes)), users, log, bodies };
  const secure = config.kafkaTls ? tls : null;
  const server = await createServer(secure);
  const unread = new UnreadResponses((text) => log('warn', `schema registry: ${text}`));
  server.on(
    'request',
    (request, response) => void serve(service, request, response).then(() => unread.count(response)),
  );
  server.maxConnections = CONNECTIONS_MAX;
  server.setTimeout(SILENCE_MS_MAX);
  const { host } = config;
  await listen(server, { host, port }).catch((error: unknown) => {
    const problem = { key: 'ensemble.registryPort', expected: 'a free port', found: messageOf(error) };
    throw new ConfigError([{ origin: 'configuration', ...problem }]);
  });
  const bound = (server.address() as AddressInfo).port;
  const name = host === '0.0.0.0' || host === '::' ? 'localhost' : host.includes(':') ? `[${host}]` : host;
  return {
    port: bound,
    url: `${secure === null ? 'http' : 'https'}://${name}:${bound}`,
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
}

async function createServer(tls: TlsSettings | null): Promise<http.Server> {
  if (tls === null) return http.createServer(BOUNDS);
  const { context, clientAuth } = tls;
  const clients = { requestCert: clientAuth !== 'none', rejectUnauthorized: clientAuth === 'need' };
  const handshakeTimeout = BOUNDS.headersTimeout;
  return (await import('node:https')).createServer({ ...BOUNDS, ...context, ...clients, handshakeTimeout });
}

/** Never rejects. */
async function serve(service: Service, request: http.IncomingMessage, response: http.ServerResponse): Promise<void> {
  const { method = 'GET', url = '/' } = request;
  response.on('error', () => undefined); // the client has gone
  try {
    const user = await admit(service, request);
    const result = await service.api(method, url, await readBody(service, request));
    if (method === 'PUT' || method === 'DELETE') {
      service.log('info', `schema registry: ${method} ${url} by ${user ?? request.socket.remoteAddress}`);
    }
    send(response, 200, result instanceof PlainText ? result.text : JSON.stringify(result));
  } catch (error) {
    const refusal = error instanceof RegistryError ? error : new RegistryError('storeFailed', messageOf(error));
    const { status, errorCode, message } = refusal;
    if (status === 500 && request.complete) service.log('warn', `schema registry: ${method} ${url} failed: ${message}`);
    if (status === 401) response.setHeader('www-authenticate', 'Basic realm="Schema Registry", charset="UTF-8"');
    send(response, status, JSON.stringify({ error_code: errorCode, message }));
  } finally {
    service.bodies.release(request);
  }
}

/** @returns the user; null if none is needed */
async function admit({ users }: Service, { headers }: http.IncomingMessage): Promise<string | null> {
  if (headers.origin !== undefined) throw new RegistryError('forbidden', 'Requests of web pages are refused');
  if (users === null) return null;
  const [, credentials] = /^basic +(\S+)$/i.exec(headers.authorization ?? '') ?? [];
  if (credentials !== undefined) {
    const [user = '', password = ''] = Buffer.from(credentials, 'base64').toString().split(/:(.*)/s);
    const known = users.get(user);
    if (equalSecrets(password, known ?? '') && known !== undefined) return user;
    await pause(WRONG_PASSWORD_MS, undefined, { ref: false });
  }
  throw new RegistryError('unauthorized', 'Unauthorized: send a user and a password of the Kafka port');
}

/** The rest of a refused body is discarded, so that its sender gets the response instead of a reset. */
async function readBody({ bodies }: Service, request: http.IncomingMessage): Promise<unknown> {
  const chunks: Buffer[] = [];
  let size = 0;
  try {
    for await (const chunk of request.iterator({ destroyOnReturn: false })) {
      size += chunk.length;
      if (size > BODY_BYTES_MAX || chunks.push(chunk) > CHUNKS_MAX) {
        throw new RegistryError(
          'tooLarge',
          `A request may have at most ${BODY_BYTES_MAX} bytes, in ${CHUNKS_MAX} pieces`,
        );
      }
      bodies.hold(request, size + chunks.length * CHUNK_BYTES);
    }
  } finally {
    request.resume();
  }
  try {
    return size === 0 ? undefined : parseJson(decodeText(Buffer.concat(chunks)));
  } catch (error) {
    throw new RegistryError('badRequest', `The body is not valid JSON: ${messageOf(error)}`);
  }
}

function send(response: http.ServerResponse, status: number, text: string): void {
  const headers = { 'content-type': CONTENT_TYPE, 'x-content-type-options': 'nosniff' };
  response.writeHead(status, { ...headers, 'content-length': Buffer.byteLength(text) }).end(text);
}
