/** An S3-compatible store on loopback, with the quirks of stores that the tests cannot run. It checks no signature. */

import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';

export const MOCK_ENV = { AWS_ACCESS_KEY_ID: 'mock-id', AWS_SECRET_ACCESS_KEY: 'mock-secret' };

export interface MockRequest {
  readonly method: string;
  readonly key: string;
  readonly query: URLSearchParams;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
}

export interface MockResponse {
  readonly status: number;
  readonly headers?: Record<string, string>;
  readonly body?: string | Buffer;
}

export function failure(status: number, code: string): MockResponse {
  return { status, body: `<Error><Code>${code}</Code></Error>` };
}

export class MockBucket {
  readonly objects = new Map<string, { readonly body: Buffer; readonly tag: string; readonly atMs: number }>();
  /** What `If-Match` must have around a tag. */
  quote = '"';
  isVersioned = false;
  /** Between two writes to one key. */
  gapMsMin = 0;
  /** A request is served once this resolves. */
  delay = async (_request: MockRequest): Promise<void> => {};
  intercept = (_request: MockRequest, serve: () => MockResponse): MockResponse => serve();
  readonly server = createServer(async (incoming, outgoing) => {
    const { pathname, searchParams: query } = new URL(incoming.url ?? '', this.endpoint);
    const { method = '', headers } = incoming;
    const body = await buffer(incoming).catch(() => null);
    if (body === null) return;
    const request = { method, key: pathname.replace('/bucket/', ''), query, headers, body };
    await this.delay(request);
    const response = this.intercept(request, () => (request.key === '' ? this.#describe(query) : this.#serve(request)));
    outgoing.writeHead(response.status, response.headers).end(response.body);
  });

  static async start(): Promise<MockBucket> {
    const bucket = new MockBucket();
    await once(bucket.server.listen(0, '127.0.0.1'), 'listening');
    return bucket;
  }

  get endpoint(): string {
    return `http://127.0.0.1:${(this.server.address() as AddressInfo).port}`;
  }

  async close(): Promise<void> {
    this.server.close().closeAllConnections();
    await once(this.server, 'close');
  }

  #describe(query: URLSearchParams): MockResponse {
    if (query.has('versioning')) return { status: 200, body: this.isVersioned ? '<Status>Enabled</Status>' : '' };
    const keys = [...this.objects.keys()].filter((key) => key.startsWith(query.get('prefix') ?? '')).sort();
    return {
      status: 200,
      body: `<ListBucketResult>${keys.map((key) => `<Key>${key}</Key>`).join('')}</ListBucketResult>`,
    };
  }

  #serve({ method, key, headers, body }: MockRequest): MockResponse {
    const stored = this.objects.get(key);
    if (method === 'DELETE') {
      this.objects.delete(key);
      return { status: 204, headers: { 'x-amz-delete-marker': String(this.isVersioned) } };
    }
    if (method === 'GET') {
      return stored
        ? { status: 200, headers: { etag: `"${stored.tag}"` }, body: stored.body }
        : failure(404, 'NoSuchKey');
    }
    const isStale = 'if-match' in headers && headers['if-match'] !== `${this.quote}${stored?.tag}${this.quote}`;
    if (isStale || (stored && 'if-none-match' in headers)) return failure(412, 'PreconditionFailed');
    if (stored && performance.now() - stored.atMs < this.gapMsMin) return failure(429, 'TooManyRequests');
    const tag = randomUUID();
    this.objects.set(key, { body, tag, atMs: performance.now() });
    return { status: 200, headers: { etag: `"${tag}"` } };
  }
}
