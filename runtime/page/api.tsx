/** The client of the process's API: single responses and streams. A refusal is an `ApiError` with the message of the process. */

/** The process refused a request. `code` is stable, for example BAD_VERSION or NO_NODE. */
export class ApiError extends Error {
  readonly code: string | null;

  /** False if it comes from a proxy or from `app.page`, so that the process may have carried out the request. */
  readonly isResponse: boolean;

  constructor({ error, code }: { readonly error: string; readonly code: string | null }, { isResponse = true } = {}) {
    super(error);
    this.code = code;
    this.isResponse = isResponse;
  }
}

const NO_RESPONSE = 'the process is not responding';

export type Params = Readonly<Record<string, unknown>>;

/** A parameter that is sent as it was typed. Parsing it here would round 64-bit numbers. */
export class TypedJson {
  readonly text: string;

  /** @throws as `parseTyped` */
  constructor(text: string) {
    parseTyped(text);
    this.text = text;
  }
}

/** @throws SyntaxError; RangeError for a number such as 1e999, which would be stored as null */
export function parseTyped(text: string): unknown {
  return JSON.parse(text, (_, value) => {
    if (value === Infinity || value === -Infinity) throw new RangeError('A number is too large. Write it as a string.');
    return value;
  });
}

export function bodyOf(params: Params): string {
  const fields = Object.entries(params).flatMap(([name, value]) =>
    value === undefined ? [] : `"${name}":${value instanceof TypedJson ? value.text : JSON.stringify(value)}`,
  );
  return `{${fields.join(',')}}`;
}

/** @throws ApiError; TypeError if the process cannot be reached */
export async function ask<Answer>(name: string, params: Params = {}, signal?: AbortSignal): Promise<Answer> {
  const response = await post(name, params, signal);
  return await response.json();
}

/** As `ask`, for a change that counts once. @param ageMs  for a repeat: the time since the first attempt */
export async function askOnce<Answer>(name: string, params: Params, id: string, ageMs: number | null): Promise<Answer> {
  const headers = { 'idempotency-key': id, ...(ageMs !== null && { 'idempotency-age-ms': String(ageMs) }) };
  return await (await post(name, params, undefined, headers)).json();
}

/** The pieces of a streamed answer, one by one. Ends with the answer, or when the signal is aborted. @throws as `ask` */
export async function* stream<Piece>(
  name: string,
  params: Params,
  signal: AbortSignal,
  onOpen?: () => void,
): AsyncGenerator<Piece> {
  const response = await post(name, params, signal);
  onOpen?.();
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (let chunk = await reader?.read(); chunk?.value !== undefined; chunk = await reader?.read()) {
    const lines = (rest + chunk.value).split('\n');
    rest = lines.pop() ?? '';
    for (const line of lines) {
      const piece = JSON.parse(line);
      if (isProblem(piece)) throw new ApiError(piece);
      yield piece;
    }
  }
}

/** Relative to this module, because the address of a mounted page may lack its final slash. */
export function urlOf(path: string): string {
  const { origin, pathname, search } = new URL(`../${path}`, import.meta.url);
  return origin + pathname + search;
}

async function post(name: string, params: Params, signal: AbortSignal | undefined, headers = {}): Promise<Response> {
  const response = await fetch(urlOf(`api/${name}`), {
    method: 'POST',
    headers: { ...headers, 'content-type': 'application/json', 'x-requested-with': 'threadkeeper' },
    body: bodyOf(params),
    ...(signal === undefined ? {} : { signal }),
  });
  // A host or a proxy has led to its login, whose page is no response of the process.
  if (response.redirected && response.headers.get('content-type')?.includes('html'))
    throw new ApiError({ error: 'you are logged out: reload the page to log in', code: null }, { isResponse: false });
  if (response.ok) return response;
  // A proxy sends its own errors, in HTML.
  const problem: unknown = await response.json().catch(() => null);
  if (isProblem(problem)) throw new ApiError(problem, { isResponse: response.status <= 500 });
  throw new ApiError({ error: `${NO_RESPONSE} (HTTP ${response.status})`, code: null }, { isResponse: false });
}

/** `randomUUID` is missing on a page without TLS. */
export function newId(): string {
  return `page-${Array.from(crypto.getRandomValues(new Uint32Array(3)), (part) => part.toString(36)).join('')}`;
}

function isProblem(piece: unknown): piece is { readonly error: string; readonly code: string | null } {
  return typeof piece === 'object' && piece !== null && 'error' in piece && 'code' in piece && !('event' in piece);
}

/** The message to show for a failed request. */
export function wordsOf(error: unknown): string {
  if (error instanceof ApiError) return error.message;
  if (error instanceof TypeError) return NO_RESPONSE;
  if (error instanceof Error && error.name === 'TimeoutError') return `${NO_RESPONSE}. Its main thread may be blocked`;
  return error instanceof Error ? error.message : String(error);
}

/** The Stat of a znode, as in `cli --json`. */
export interface Stat {
  readonly czxid: string;
  readonly mzxid: string;
  readonly pzxid: string;
  readonly ctime: number;
  readonly mtime: number;
  readonly version: number;
  readonly cversion: number;
  readonly aversion: number;
  readonly ephemeralOwner: string;
  readonly dataLength: number;
  readonly numChildren: number;
}

export interface Acl {
  readonly scheme: string;
  readonly id: string;
  readonly perms: string;
}

export interface ZnodeValue {
  readonly stat: Stat;
  readonly data: string | null;
  readonly encoding: 'utf8' | 'base64' | null;
  readonly isCut: boolean;
}

export interface Znode extends ZnodeValue {
  readonly path: string;
  readonly acl: readonly Acl[] | null;
  /** Why a reader's schema has refused this value. */
  readonly problem?: string;
  /** Of a past moment: it has been deleted since, so it comes without its data. */
  readonly isDeleted?: true;
}

export interface Children {
  readonly stat: Stat;
  readonly total: number;
  readonly matching: number;
  readonly from: number;
  readonly children: readonly { readonly name: string; readonly stat: Stat | null }[];
  readonly lock?: LockLine | null;
}

export interface LockLine {
  readonly isElection: boolean;
  /** The holder's znode. Readers hold a lock together. */
  readonly first: Children['children'][number];
  readonly holders: number;
  readonly waiters: number;
}

export interface Mark {
  readonly zxid: string;
  readonly time: number | null;
  readonly session: string | null;
  readonly op: string | null;
}

export interface Changes {
  readonly total: number;
  readonly changes: readonly { readonly path: string; readonly type: string; readonly by: Mark }[];
}
