/**
 * An S3-compatible bucket as the location of a backup. It contacts no host but the endpoint.
 * Errors quote only the code and the message of a response: the rest may repeat the request, with its token.
 *
 * `aws4fetch` signs the requests: it is one small file, and they can be aborted. It knows no roles, so those need a `credentials`
 * function.
 */

import { createHash, randomUUID } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { AwsClient } from 'aws4fetch';
import { isError, messageOf } from '../../../../core/kit/errors.ts';
import type { BackupCredentials } from '../../../ensemble/settings.ts';
import { monotonicMs } from '../../../kit/clock.ts';
import { throttled } from '../../../kit/log-throttle.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { BackupError } from '../directory/folder.ts';
import { Credentials, secretsOf } from './credentials.ts';
import {
  type Location,
  type LocationOptions,
  SILENCE_MS_MAX,
  STALL_MS,
  type StoredHead,
  UnreachableError,
} from './location.ts';

const HEAD = 'head';
/** An upload gets the time that its body takes at this speed. */
const BYTES_PER_MS_MIN = 32;
const RETRY_AFTER_MS = [100, 500];
/** Cloudflare R2 takes one write per second to a key, and responds to more with 429. */
const THROTTLED_MS = 1020;
/** HTTP dates have whole seconds. */
const DATE_STEP_MS = 1000;
const ENTITIES: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" };

interface BucketRequest {
  readonly method: 'GET' | 'PUT' | 'DELETE';
  /** Null: the bucket itself. */
  readonly name: string | null;
  readonly query?: Readonly<Record<string, string>>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Buffer;
}

interface BucketResponse {
  readonly status: number;
  readonly headers: Headers;
  readonly body: Buffer;
  /** The request was signed with these. */
  readonly credentials: BackupCredentials;
}

class ThrottledError extends UnreachableError {}

export class Bucket implements Location {
  readonly name: string;
  readonly traffic = { requests: 0, sentBytes: 0 };
  readonly #credentials: Credentials;
  readonly #clients = new WeakMap<BackupCredentials, AwsClient>();
  readonly #region: string;
  readonly #url: string;
  /** Empty, or ends with a slash. */
  readonly #prefix: string;
  readonly #signal: AbortSignal | undefined;
  readonly #onStall: LocationOptions['onStall'];
  readonly #warn = throttled((text) => this.#onStall?.(text), { elapsedMs: monotonicMs });
  #slowestMs = 0;
  /** Ceph matches `If-Match` only without quotes, and other stores only with them. */
  #omitsQuotes = false;
  #isThrottled = false;
  #headWrittenAtMs = Number.NEGATIVE_INFINITY;

  constructor(options: LocationOptions) {
    const { to, endpoint, region: givenRegion, env, signal } = options;
    const variable = (name: string): string | undefined => env[name]?.trim() || undefined;
    const [bucket = '', ...path] = to.slice('s3://'.length).split('/');
    const folders = path.filter((name) => name !== '');
    if (!/^[\w.-]+$/.test(bucket) || folders.some((name) => /^\.\.?$/.test(name))) {
      throw new BackupError('expected a location such as s3://bucket/shop, without credentials or a host');
    }
    const region = givenRegion ?? variable('AWS_REGION') ?? variable('AWS_DEFAULT_REGION') ?? 'us-east-1';
    this.name = to;
    this.#credentials = new Credentials(options);
    this.#region = region;
    this.#url = urlOf(bucket, region, endpoint ?? variable('AWS_ENDPOINT_URL_S3') ?? variable('AWS_ENDPOINT_URL'));
    this.#prefix = folders.map((name) => `${name}/`).join('');
    this.#signal = signal;
    this.#onStall = options.onStall;
  }

  async get(name: string): Promise<Buffer | null> {
    return (await this.#read(name))?.body ?? null;
  }

  async put(name: string, body: Buffer): Promise<void> {
    this.#accept(await this.#persist({ method: 'PUT', name, body }));
  }

  async remove(name: string): Promise<void> {
    const response = await this.#persist({ method: 'DELETE', name });
    if (!isMissing(response)) this.#accept(response);
  }

  async *list(folder: string, after?: string): AsyncGenerator<string> {
    const prefix = `${this.#prefix}${folder}/`;
    let from: BucketRequest['query'] = after === undefined ? {} : { 'start-after': this.#prefix + after };
    for (;;) {
      const query = { 'list-type': '2', prefix, ...from };
      const { body } = this.#accept(await this.#persist({ method: 'GET', name: null, query }));
      if (!body.includes('<ListBucketResult')) throw new BackupError(`${this.#url} does not respond like a bucket`);
      yield* textsOf(body, 'Key').map((key) => key.slice(this.#prefix.length));
      const [token = ''] = textsOf(body, 'NextContinuationToken');
      if (token === '' || textsOf(body, 'IsTruncated')[0] !== 'true') return;
      from = { 'continuation-token': token };
    }
  }

  async readHead(): Promise<StoredHead | null> {
    const response = await this.#read(HEAD);
    if (response === null) return null;
    const timeOf = (header: string): number => Date.parse(response.headers.get(header) ?? '');
    const ageMs = Math.max(0, timeOf('date') - timeOf('last-modified') - DATE_STEP_MS) || 0;
    return { body: response.body, tag: this.#tagOf(response), ageMs };
  }

  async replaceHead(body: Buffer, tag: string | null): Promise<string | null> {
    const waitMs = this.#headWrittenAtMs + THROTTLED_MS - monotonicMs();
    if (this.#isThrottled && waitMs > 0) await pause(waitMs, undefined, { signal: this.#signal });
    const written = await this.#replace(HEAD, body, tag);
    this.#headWrittenAtMs = monotonicMs();
    return written;
  }

  async keepsVersions(): Promise<boolean> {
    const { status, body } = await this.#persist({ method: 'GET', name: null, query: { versioning: '' } });
    if (status === 200) return textsOf(body, 'Status')[0] === 'Enabled';
    // That request needs a permission of its own, and this one does not.
    const { headers } = await this.#persist({ method: 'DELETE', name: `probe-${randomUUID()}` });
    return headers.get('x-amz-delete-marker') === 'true';
  }

  async checkConditions(): Promise<void> {
    const name = `probe-${randomUUID()}`;
    const write = (tag: string | null) => this.#replace(name, Buffer.from(randomUUID()), tag);
    try {
      const first = await write(null);
      const refusesCreate = first !== null && (await write(null)) === null;
      if (!refusesCreate || (await write(first)) === null || (await write(first)) !== null) throw this.#unconditional();
    } finally {
      await this.remove(name).catch(() => undefined);
    }
  }

  async checkWrites(): Promise<void> {
    const name = `probe-${randomUUID()}`;
    try {
      await this.put(name, Buffer.from(name));
    } finally {
      await this.remove(name).catch(() => undefined);
    }
  }

  takeSlowestMs(): number {
    const slowestMs = this.#slowestMs;
    this.#slowestMs = 0;
    return slowestMs;
  }

  /** @param body  differs from that of every other write */
  async #replace(name: string, body: Buffer, tag: string | null): Promise<string | null> {
    const bare = tag?.replaceAll('"', '') ?? null;
    const written = await this.#putIf(name, body, this.#omitsQuotes ? bare : tag);
    if (written !== null) return written;
    const stored = await this.#read(name);
    if (stored === null) return null;
    // An attempt whose response was lost makes the next one fail.
    if (stored.body.equals(body)) return this.#tagOf(stored);
    if (this.#omitsQuotes || this.#tagOf(stored) !== tag) return null;
    const unquoted = await this.#putIf(name, body, bare);
    this.#omitsQuotes = unquoted !== null;
    return unquoted;
  }

  async #putIf(name: string, body: Buffer, tag: string | null): Promise<string | null> {
    const headers = tag === null ? { 'if-none-match': '*' } : { 'if-match': tag };
    const response = await this.#persist({ method: 'PUT', name, body, headers });
    if (response.status === 501) throw this.#unconditional();
    if (response.status === 412 || isMissing(response)) return null;
    return this.#tagOf(this.#accept(response));
  }

  async #read(name: string): Promise<BucketResponse | null> {
    const response = await this.#persist({ method: 'GET', name });
    return isMissing(response) ? null : this.#accept(response);
  }

  async #persist(request: BucketRequest): Promise<BucketResponse> {
    for (const ms of RETRY_AFTER_MS) {
      try {
        const response = await this.#send(request);
        const mayHaveExpired = [400, 401, 403].includes(response.status);
        if (!mayHaveExpired || !(await raceAbort(this.#credentials.replace(response.credentials), this.#signal)))
          return response;
      } catch (error) {
        if (!(error instanceof UnreachableError)) throw error;
        await pause(error instanceof ThrottledError ? THROTTLED_MS : ms, undefined, { signal: this.#signal });
      }
    }
    return await this.#send(request);
  }

  /** @throws UnreachableError */
  async #send({ method, name, query = {}, headers, body }: BucketRequest): Promise<BucketResponse> {
    const path = name === null ? '' : (this.#prefix + name).split('/').map(encodeURIComponent).join('/');
    const search = Object.entries(query).map(([key, value]) => `${key}=${encodeURIComponent(value)}`);
    const url = `${this.#url}/${path}${search.length === 0 ? '' : `?${search.join('&')}`}`;
    // The store refuses a body that was damaged on its way.
    const hash = createHash('sha256').update(body ?? '');
    const credentials = await raceAbort(this.#credentials.get(), this.#signal);
    const signed = await this.#clientOf(credentials).sign(url, {
      method,
      headers: { ...headers, ...(body && checksumHeader(body)), 'x-amz-content-sha256': hash.digest('hex') },
    });
    // A compressed response has a weak tag, which no condition matches.
    signed.headers.set('accept-encoding', 'identity');
    this.traffic.requests += 1;
    this.traffic.sentBytes += body?.length ?? 0;
    const received = await this.#exchange(signed, body).catch((error) => {
      this.#signal?.throwIfAborted();
      const cause = isError(error) && isError(error.cause) ? error.cause : error;
      throw new UnreachableError(
        `${this.name} cannot be reached at ${this.#url}: ${hide(messageOf(cause), credentials)}`,
      );
    });
    const response = { ...received, credentials };
    if (response.status === 429) {
      this.#isThrottled = true;
      throw new ThrottledError(this.#describe(response));
    }
    if (isTemporary(response)) throw new UnreachableError(this.#describe(response));
    return response;
  }

  #clientOf(credentials: BackupCredentials): AwsClient {
    const { accessKeyId, secretAccessKey, sessionToken } = credentials;
    const keys = { accessKeyId, secretAccessKey, ...(sessionToken ? { sessionToken } : {}) };
    const client = this.#clients.getOrInsertComputed(
      credentials,
      () => new AwsClient({ ...keys, region: this.#region, service: 's3' }),
    );
    return client;
  }

  async #exchange(
    { url, method, headers }: Request,
    body: Buffer | undefined,
  ): Promise<Omit<BucketResponse, 'credentials'>> {
    this.#signal?.throwIfAborted();
    const ending = new AbortController();
    const end = (): void => ending.abort(new Error('no response in time'));
    const startMs = monotonicMs();
    const uploadMs = (body?.length ?? 0) / BYTES_PER_MS_MIN;
    const timers = [
      setTimeout(() => this.#logStall(), STALL_MS + uploadMs),
      setTimeout(end, SILENCE_MS_MAX + uploadMs),
    ];
    this.#signal?.addEventListener('abort', end);
    try {
      const response = await fetch(url, {
        method,
        headers,
        body: body ?? null,
        redirect: 'manual',
        signal: ending.signal,
      });
      const chunks: Uint8Array[] = [];
      for await (const chunk of response.body ?? []) {
        chunks.push(chunk);
        for (const timer of timers) timer.refresh();
      }
      return { status: response.status, headers: response.headers, body: Buffer.concat(chunks) };
    } finally {
      // A timer may fire a little early.
      const tookMs = ending.signal.aborted ? SILENCE_MS_MAX : monotonicMs() - startMs;
      this.#slowestMs = Math.max(this.#slowestMs, tookMs);
      for (const timer of timers) clearTimeout(timer);
      this.#signal?.removeEventListener('abort', end);
    }
  }

  #logStall(): void {
    this.#warn(`${this.name} has not responded to a request for ${STALL_MS / 1000} s, at ${this.#url}`);
  }

  #accept(response: BucketResponse): BucketResponse {
    if (response.status >= 300) throw new BackupError(this.#describe(response));
    return response;
  }

  #describe({ status, body, headers, credentials }: BucketResponse): string {
    const said = ['Code', 'Message'].flatMap((tag) => textsOf(body, tag).slice(0, 1)).join(': ');
    const region = status === 301 ? headers.get('x-amz-bucket-region') : null;
    const advice = region === null ? '' : ` (set the region to ${region})`;
    return `${this.name} responds with ${`${status} ${hide(said, credentials).slice(0, 300)}`.trim()}${advice}`;
  }

  #tagOf({ headers }: BucketResponse): string {
    const tag = headers.get('etag');
    if (tag === null) throw this.#unconditional();
    return tag;
  }

  #unconditional(): BackupError {
    const problem = `${this.name} does not support conditional writes (If-Match and If-None-Match)`;
    return new BackupError(
      `${problem}, which keep two machines from writing one backup: use another store, or a folder`,
    );
  }
}

function urlOf(bucket: string, region: string, endpoint: string | undefined): string {
  if (endpoint === undefined) {
    const host = `s3.${region}.amazonaws.com${region.startsWith('cn-') ? '.cn' : ''}`;
    // Amazon's certificates don't cover a name with dots.
    return bucket.includes('.') ? `https://${host}/${bucket}` : `https://${bucket}.${host}`;
  }
  if (!/^https?:\/\/[^@?#]+$/i.test(endpoint) || !URL.canParse(endpoint)) {
    throw new BackupError('expected an endpoint such as https://s3.example.com, without credentials');
  }
  return `${endpoint.replace(/\/+$/, '')}/${bucket}`;
}

/** A bucket with Object Lock refuses an upload without one. Only MD5 works with every store, but Node.js lacks it in FIPS mode. */
function checksumHeader(body: Buffer): Readonly<Record<string, string>> {
  const digest = (algorithm: string): string => createHash(algorithm).update(body).digest('base64');
  try {
    return { 'content-md5': digest('md5') };
  } catch {
    return { 'x-amz-checksum-sha256': digest('sha256') };
  }
}

function hide(text: string, credentials: BackupCredentials): string {
  return secretsOf(credentials).reduce((rest, secret) => rest.replaceAll(secret, '(hidden)'), text);
}

/** Amazon S3 responds with 400 to a slow upload, and with 409 to conditional writes that overlap. */
function isTemporary({ status, body }: BucketResponse): boolean {
  if (status === 400) return textsOf(body, 'Code')[0] === 'RequestTimeout';
  return (status >= 500 && status !== 501) || status === 408 || status === 409;
}

/** A missing bucket, or a 404 of some other server, must not look like an empty backup. */
function isMissing({ status, body }: BucketResponse): boolean {
  return status === 404 && textsOf(body, 'Code')[0] === 'NoSuchKey';
}

function textsOf(xml: Buffer, tag: string): string[] {
  const character = (entity: string, name: string): string =>
    name.startsWith('#') ? String.fromCodePoint(Number(name.replace('#', '0'))) : (ENTITIES[name] ?? entity);
  const found = xml.toString().matchAll(new RegExp(`<${tag}>([^<]*)</${tag}>`, 'g'));
  return [...found].map(([, text = '']) => text.replace(/&(\w+|#\d{1,6}|#x[\da-fA-F]{1,5});/g, character));
}
