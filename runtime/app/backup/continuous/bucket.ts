/**
 * An S3-compatible bucket as the location of a backup. Credentials come from the `AWS_*` variables alone, so it contacts no host but the
 * endpoint. Errors quote only the code and the message of a response: the rest may repeat the request, with its token.
 */

import { createHash, randomUUID } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { AwsClient } from 'aws4fetch';
import { messageOf } from '../../../../core/kit/errors.ts';
import { BackupError } from '../folder.ts';
import { type Location, type LocationOptions, type StoredHead, UnreachableError } from './location.ts';

const HEAD = 'head';
/** A request fails after this long without a response, plus the time for its body at `BYTES_PER_MS_MIN`. */
const SILENCE_MS_MAX = 10_000;
const BYTES_PER_MS_MIN = 32;
const RETRY_AFTER_MS = [100, 500];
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
}

export class Bucket implements Location {
  readonly name: string;
  readonly traffic = { requests: 0, sentBytes: 0 };
  readonly #client: AwsClient;
  readonly #url: string;
  /** Empty, or ends with a slash. */
  readonly #prefix: string;
  readonly #secrets: readonly string[];
  readonly #signal: AbortSignal | undefined;

  constructor({ to, endpoint, region: givenRegion, env, signal }: LocationOptions) {
    const variable = (name: string): string | undefined => env[name]?.trim() || undefined;
    const [bucket = '', ...path] = to.slice('s3://'.length).split('/');
    const folders = path.filter((name) => name !== '');
    if (!/^[\w.-]+$/.test(bucket) || folders.some((name) => /^\.\.?$/.test(name))) {
      throw new BackupError('expected a location such as s3://bucket/shop, without credentials or a host');
    }
    const [accessKeyId, secretAccessKey] = [variable('AWS_ACCESS_KEY_ID'), variable('AWS_SECRET_ACCESS_KEY')];
    if (accessKeyId === undefined || secretAccessKey === undefined) {
      throw new BackupError(`${to} needs credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY`);
    }
    const sessionToken = variable('AWS_SESSION_TOKEN');
    const region = givenRegion ?? variable('AWS_REGION') ?? variable('AWS_DEFAULT_REGION') ?? 'us-east-1';
    const token = sessionToken === undefined ? {} : { sessionToken };
    this.name = to;
    this.#client = new AwsClient({ accessKeyId, secretAccessKey, ...token, region, service: 's3' });
    this.#url = urlOf(bucket, region, endpoint ?? variable('AWS_ENDPOINT_URL_S3') ?? variable('AWS_ENDPOINT_URL'));
    this.#prefix = folders.map((name) => `${name}/`).join('');
    this.#secrets = [accessKeyId, secretAccessKey, ...Object.values(token)];
    this.#signal = signal;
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

  replaceHead(body: Buffer, tag: string | null): Promise<string | null> {
    return this.#replace(HEAD, body, tag);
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

  /** Never repeated here: after a lost response, only the caller can tell whether it was applied. */
  async #replace(name: string, body: Buffer, tag: string | null): Promise<string | null> {
    const headers = tag === null ? { 'if-none-match': '*' } : { 'if-match': tag };
    const response = await this.#send({ method: 'PUT', name, body, headers });
    if (response.status === 501) throw this.#unconditional();
    if (response.status === 412 || response.status === 409 || isMissing(response)) return null;
    return this.#tagOf(this.#accept(response));
  }

  async #read(name: string): Promise<BucketResponse | null> {
    const response = await this.#persist({ method: 'GET', name });
    return isMissing(response) ? null : this.#accept(response);
  }

  async #persist(request: BucketRequest): Promise<BucketResponse> {
    for (const ms of RETRY_AFTER_MS) {
      try {
        return await this.#send(request);
      } catch (error) {
        if (!(error instanceof UnreachableError)) throw error;
        await pause(ms, undefined, { signal: this.#signal });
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
    const signed = await this.#client.sign(url, {
      method,
      headers: { ...headers, 'x-amz-content-sha256': hash.digest('hex') },
    });
    // A compressed response has a weak tag, which no condition matches.
    signed.headers.set('accept-encoding', 'identity');
    this.traffic.requests += 1;
    this.traffic.sentBytes += body?.length ?? 0;
    const response = await this.#exchange(signed, body).catch((error) => {
      this.#signal?.throwIfAborted();
      const cause = error instanceof Error && error.cause instanceof Error ? error.cause : error;
      throw new UnreachableError(`${this.name} cannot be reached at ${this.#url}: ${this.#hide(messageOf(cause))}`);
    });
    const { status } = response;
    const isTemporary = (status >= 500 && status !== 501) || status === 408 || status === 429;
    if (isTemporary) throw new UnreachableError(this.#describe(response));
    return response;
  }

  async #exchange({ url, method, headers }: Request, body: Buffer | undefined): Promise<BucketResponse> {
    this.#signal?.throwIfAborted();
    const ending = new AbortController();
    const end = (): void => ending.abort(new Error('no response in time'));
    const timer = setTimeout(end, SILENCE_MS_MAX + (body?.length ?? 0) / BYTES_PER_MS_MIN);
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
        timer.refresh();
      }
      return { status: response.status, headers: response.headers, body: Buffer.concat(chunks) };
    } finally {
      clearTimeout(timer);
      this.#signal?.removeEventListener('abort', end);
    }
  }

  #accept(response: BucketResponse): BucketResponse {
    if (response.status >= 300) throw new BackupError(this.#describe(response));
    return response;
  }

  #describe({ status, body, headers }: BucketResponse): string {
    const said = ['Code', 'Message'].flatMap((tag) => textsOf(body, tag).slice(0, 1)).join(': ');
    const region = status === 301 ? headers.get('x-amz-bucket-region') : null;
    const advice = region === null ? '' : ` (set the region to ${region})`;
    return `${this.name} responds with ${`${status} ${this.#hide(said).slice(0, 300)}`.trim()}${advice}`;
  }

  #hide(text: string): string {
    return this.#secrets.reduce((rest, secret) => rest.replaceAll(secret, '(hidden)'), text);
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
