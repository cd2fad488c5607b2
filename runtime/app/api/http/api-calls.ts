/**
 * The requests of a running process over HTTP. The command line sends the same requests over a local socket.
 *
 *     GET  /api                          all requests, as OpenAPI
 *     GET  /api/NAME?params={…}          for requests that change nothing
 *     POST /api/NAME       {…}           for all requests
 *
 * The answer is JSON. A stream is sent as server-sent events if `accept` asks for them, otherwise as lines of JSON.
 */

import { once } from 'node:events';
import type { ServerResponse } from 'node:http';
import { EventFormatError } from '../../../../core/events/envelope/envelope.ts';
import { RequestError } from '../../../../core/events/results/reply.ts';
import { ConfigError, isError, isOutcome, messageOf } from '../../../../core/kit/errors.ts';
import type { AdminRequests, RequestDescription } from '../../../kit/admin/admin-requests.ts';
import { readVersion } from '../../../kit/package-version.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { CALLER_HEADER, STORED_HEADER, THIS_PROCESS } from '../../calls/link/messages.ts';

/** Otherwise nginx holds the parts of a response back until its buffer is full. */
const UNBUFFERED = { 'cache-control': 'no-store', 'x-accel-buffering': 'no' };

interface ApiRules {
  readonly readOnly: boolean;
  readonly hasPassword: boolean;
}

/** @returns why a request is refused; null: it is allowed */
export function apiRefusal(
  { name, access }: Pick<RequestDescription, 'name' | 'access'>,
  method: string,
  { readOnly, hasPassword }: ApiRules,
): string | null {
  if (access === 'read') return null;
  if (method !== 'POST') return `${name} changes something: send it by POST`;
  if (readOnly) return 'this page is read-only (ensemble.ui.readOnly)';
  if (access === 'privileged' && !hasPassword) return `set ensemble.ui.password to allow ${name} from this page`;
  return null;
}

export interface ApiCall {
  readonly name: string;
  readonly params: Readonly<Record<string, unknown>>;
  readonly wantsEvents: boolean;
  readonly caller?: string | undefined;
  /** A stream waits for the client to read. */
  readonly onFull: () => void;
  /** The response has begun, and waits for the backup. */
  readonly onWaiting: () => void;
  readonly signal: AbortSignal;
}

/** Answers a call. Rejects only if nothing has been sent. */
export async function answerCall(
  response: ServerResponse,
  { name, params, wantsEvents, onFull, onWaiting, caller, signal }: ApiCall,
  { requests, host }: { readonly requests: AdminRequests<Runtime>; readonly host: Runtime },
): Promise<void> {
  const isOwnCall = response.req.headers[CALLER_HEADER] === THIS_PROCESS;
  const onStored = (): void => {
    // Only a client that has asked for it gets an early head. Another one may take the status alone as its acknowledgement.
    if (response.req.headers[STORED_HEADER] === undefined) return;
    // JSON may begin with a space, and some proxies pass a head on only with a part of the body.
    response.writeHead(200, { 'content-type': 'application/json', [STORED_HEADER]: 'yes', ...UNBUFFERED }).write(' ');
    onWaiting();
  };
  const answer = requests.answer(name, params, { host, signal, isOwnCall, onStored, caller });
  if (answer.type === 'value') {
    const value = (await answer.value) ?? null;
    if (!response.headersSent) response.writeHead(200, { 'content-type': 'application/json' });
    response.end(JSON.stringify(value));
    return;
  }
  const type = wantsEvents ? 'text/event-stream' : 'application/x-ndjson';
  response.writeHead(200, { 'content-type': type, ...UNBUFFERED });
  response.flushHeaders();
  const write = async (event: string, value: unknown): Promise<void> => {
    const text = JSON.stringify(value);
    const isFull = !response.write(wantsEvents ? `event: ${event}\ndata: ${text}\n\n` : `${text}\n`);
    if (!isFull) return;
    onFull();
    await once(response, 'drain', { signal });
  };
  try {
    for await (const piece of answer.pieces) {
      if (signal.aborted) return;
      await write('piece', piece);
    }
    if (wantsEvents) await write('end', null);
  } catch (error) {
    // The status has been sent, so the failure is the last piece.
    if (!signal.aborted) await write('problem', describeProblem(error));
  }
  response.end();
}

export interface Problem {
  readonly error: string;
  readonly code: string | null;
}

export function describeProblem(error: unknown): Problem {
  const code = isError(error) && 'code' in error && typeof error.code === 'string' ? error.code : null;
  return { error: messageOf(error), code };
}

export function statusOf(error: unknown): number {
  if (isOutcome(error, 'NO_NODE')) return 404;
  if (isOutcome(error, 'NO_AUTH')) return 403;
  if (isOutcome(error, 'BAD_VERSION', 'NODE_EXISTS', 'NOT_EMPTY')) return 409;
  const code = isError(error) && 'code' in error ? error.code : null;
  if (code === 'UNKNOWN_REQUEST') return 404;
  if (code === 'UNKNOWN_OUTCOME') return 409;
  if (error instanceof RequestError && error.reason === 'conflict') return 409;
  const isInvalid = [TypeError, RangeError, EventFormatError, ConfigError].some((kind) => error instanceof kind);
  return isInvalid || isOutcome(error, 'BAD_ARGUMENTS') ? 400 : 500;
}

/** The requests for other programs, as OpenAPI 3.1. */
export function openApi(requests: readonly RequestDescription[]): unknown {
  const answers = (type: RequestDescription['type']) => ({
    200: {
      description: type === 'value' ? 'the answer' : 'the pieces of the answer, one by one',
      content: type === 'value' ? { 'application/json': {} } : { 'text/event-stream': {}, 'application/x-ndjson': {} },
    },
    default: {
      description: 'a refusal',
      content: {
        'application/json': {
          schema: { type: 'object', properties: { error: { type: 'string' }, code: { type: ['string', 'null'] } } },
        },
      },
    },
  });
  const paths = requests.map(({ name, type, access, params }) => {
    const content = { 'application/json': { schema: params } };
    const get = {
      operationId: `get ${name}`,
      parameters: [{ name: 'params', in: 'query', content }],
      responses: answers(type),
    };
    const post = { operationId: name, requestBody: { content }, responses: answers(type) };
    return [`/api/${name}`, access === 'read' ? { get, post } : { post }];
  });
  return {
    openapi: '3.1.0',
    info: { title: 'Threadkeeper', version: readVersion() },
    paths: Object.fromEntries(paths),
  };
}
