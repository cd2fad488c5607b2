/**
 * The port of the web page: its files, and the HTTP API. While nobody uses the page, it only samples the history of the charts.
 * The number of connections and the time to send a request are limited.
 */

// It lists the page's files, which a deploy may have removed by the first visit.
import './page-files.ts';
import http from 'node:http';
import https from 'node:https';
import { listen } from '../../../ensemble/monitoring.ts';
import type { EnsembleConfig, UiSettings } from '../../../ensemble/settings.ts';
import type { Log } from '../../../kit/logger.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { FlowSampler } from '../../services/health/flow-sampler.ts';
import { ApiServer, refuse, WAITING_MAX } from '../http/api-server.ts';
import { PAGE_HEADERS, pageFile } from './page-files.ts';

const CONNECTIONS_MAX = 1024;
const HEAD_BYTES_MAX = 32 << 10;
const HEAD_WITHIN_MS = 5000;
const REQUEST_WITHIN_MS = 30_000;

interface PageOptions {
  readonly ui: UiSettings;
  /** For the certificate. */
  readonly ensemble: EnsembleConfig;
  /** Resolves once the process can answer requests. */
  readonly runtime: () => Promise<Runtime>;
  readonly log: Log;
}

interface PageServer {
  /** The address for a browser. */
  readonly address: string;
  close(): Promise<void>;
}

/** @throws the system's error if the port is not available; ConfigError for an unusable certificate */
export async function openPage(options: PageOptions): Promise<PageServer> {
  const { ui, ensemble } = options;
  const bounds = {
    maxHeaderSize: HEAD_BYTES_MAX,
    headersTimeout: HEAD_WITHIN_MS,
    requestTimeout: REQUEST_WITHIN_MS,
  };
  const sampler = new FlowSampler(options.log);
  const api = new ApiServer({
    ...options,
    isTrusted: false,
    sendFile,
    async loadRequests() {
      const [{ adminRequests }, { dashboardRequests }] = await Promise.all([
        import('../requests/all-requests.ts'),
        import('./dashboard.ts'),
      ]);
      return adminRequests(dashboardRequests(sampler, ui));
    },
    onWaiting(count) {
      server.maxConnections = CONNECTIONS_MAX + Math.min(count, WAITING_MAX);
    },
  });
  const answer: http.RequestListener = (request, response) => {
    for (const [name, value] of Object.entries(PAGE_HEADERS)) response.setHeader(name, value);
    void api.answer(request, response);
  };
  const server = ui.tls
    ? https.createServer({ ...bounds, ...(await certificateOf(ensemble)) }, answer)
    : http.createServer(bounds, answer);
  server.maxConnections = CONNECTIONS_MAX;
  await listen(server, { host: ui.host, port: ui.port });
  void options.runtime().then((runtime) => sampler.start(runtime));
  const bound = server.address();
  const port = bound !== null && typeof bound === 'object' ? bound.port : ui.port;
  const host = ui.host === '0.0.0.0' || ui.host === '::' ? 'localhost' : ui.host;
  return {
    address: `${ui.tls ? 'https' : 'http'}://${host.includes(':') ? `[${host}]` : host}:${port}/`,
    async close() {
      sampler.close();
      await api.close(server);
    },
  };
}

async function certificateOf(ensemble: EnsembleConfig) {
  const { readTlsSettings } = await import('../../../ensemble/files.ts');
  return readTlsSettings({ ...ensemble, tlsClientAuth: 'none' }).context;
}

function sendFile(request: http.IncomingMessage, response: http.ServerResponse, path: string): void {
  const file = pageFile(path);
  if (file === null) return refuse(response, { status: 404, text: 'not found' });
  const { type, bytes, gzip, tag } = file;
  const headers = { 'content-type': type, 'cache-control': 'no-cache', etag: tag, vary: 'accept-encoding' };
  if (request.headers['if-none-match'] === tag) {
    response.writeHead(304, headers).end();
    return;
  }
  const isPacked = /\bgzip\b/.test(String(request.headers['accept-encoding'] ?? ''));
  const body = isPacked ? gzip : bytes;
  const encoding = isPacked ? { 'content-encoding': 'gzip' } : {};
  response.writeHead(200, { ...headers, ...encoding, 'content-length': body.length });
  response.end(request.method === 'HEAD' ? undefined : body);
}
