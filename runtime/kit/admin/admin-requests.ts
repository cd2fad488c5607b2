/**
 * The requests that a running process answers, by name: what each takes, and how it is answered.
 *
 * Parameters are described by fields (core/kit/fields.ts), which provide the validation, the types and the API
 * description. A response is one value or a stream of chunks. Streams are pull-based: the next chunk is requested once
 * the client's socket has taken the last one, and `signal` aborts when the client disconnects. Each group of requests
 * has its own file, and they are combined here.
 */

import { problemOf } from '../../../core/kit/config-problems.ts';
import { type Fields, type JsonSchema, object, type ValuesOf } from '../../../core/kit/fields.ts';
import type { StandardIssue } from '../../../core/kit/standard-schema.ts';

export interface AdminContext<Host> {
  /** The running process. */
  readonly host: Host;
  /** Aborted when the client disconnects or the process ends. */
  readonly signal: AbortSignal;
  /** Whether the client is the running process itself. */
  readonly isOwnCall?: boolean;
  /** The user and the address of a request to the web page. */
  readonly caller?: string | undefined;
  /** Tells the client that its change is stored, and that the response only waits for the backup. The request must not throw after it. */
  readonly onStored?: (() => void) | undefined;
}

export type AdminAnswer<Result = unknown> =
  | { readonly type: 'value'; readonly value: Promise<Result> }
  | { readonly type: 'stream'; readonly pieces: AsyncIterable<Result> };

type Params = Readonly<Record<string, unknown>>;

/**
 * What a request may do. HTTP's access rules follow from it.
 * - `read` changes nothing, so GET and a read-only page allow it.
 * - `change` needs POST, and is logged.
 * - `traffic` is a change that programs send for each event, which would flood the log.
 * - `privileged` loads code, touches files, or connects to servers that it names. It is a change that needs a password.
 */
export type Access = 'read' | 'change' | 'traffic' | 'privileged';

/** `Result` is the response, or one piece of a stream. */
export interface AdminHandler<Host, Result = unknown, Type = AdminAnswer['type']> {
  readonly type: Type;
  readonly access: Access;
  readonly shape: Fields;
  /** @throws TypeError for parameters that are wrong, before anything is done */
  readonly answer: (params: Params, context: AdminContext<Host>) => AdminAnswer<Result>;
}

export type AdminRequestGroup<Host> = Readonly<Record<string, AdminHandler<Host>>>;

/** A request that is answered by one value. */
export function answered<Host, Shape extends Fields, Result>(
  access: Access,
  shape: Shape,
  answer: (params: ValuesOf<Shape>, context: AdminContext<Host>) => Result,
): AdminHandler<Host, Awaited<Result>, 'value'> {
  return {
    type: 'value',
    access,
    shape,
    answer: (params, context) => {
      const read = readParams(shape, params);
      // Deferred, so that what it throws at once is a rejection too.
      return { type: 'value', value: Promise.resolve().then(() => Promise.resolve(answer(read, context))) };
    },
  };
}

/** A request that is answered by a stream of pieces. */
export function streamed<Host, Shape extends Fields, Result>(
  access: Access,
  shape: Shape,
  pieces: (params: ValuesOf<Shape>, context: AdminContext<Host>) => AsyncIterable<Result>,
): AdminHandler<Host, Result, 'stream'> {
  return {
    type: 'stream',
    access,
    shape,
    answer: (params, context) => ({ type: 'stream', pieces: pieces(readParams(shape, params), context) }),
  };
}

const PROBLEMS_MAX = 10;

/** @throws TypeError that names the wrong parameters */
export function readParams<Shape extends Fields>(shape: Shape, params: Params): ValuesOf<Shape> {
  const issues: StandardIssue[] = [];
  const read = object(shape).read(params, [], issues);
  if (read !== undefined && issues.length === 0) return read;
  const problems = issues.slice(0, PROBLEMS_MAX).map((issue) => {
    const { key, expected, found } = problemOf(issue, '');
    return `${key.slice(0, 200)}: expected ${expected}${found === null ? '' : `, found ${found.slice(0, 100)}`}`;
  });
  if (issues.length > PROBLEMS_MAX) problems.push('and more');
  throw new TypeError(problems.join('; '));
}

class UnknownRequestError extends Error {
  readonly code = 'UNKNOWN_REQUEST';

  constructor(name: string, known: Iterable<string>) {
    super(
      `unknown request ${JSON.stringify(name.slice(0, 100))} (known: ${[...known].join(', ')}): is the running process another version?`,
    );
    this.name = 'UnknownRequestError';
  }
}

/** What a request takes and how it answers, for other programs. */
export interface RequestDescription {
  readonly name: string;
  readonly type: AdminAnswer['type'];
  readonly access: Access;
  readonly params: JsonSchema;
}

export class AdminRequests<Host> {
  readonly #handlers = new Map<string, AdminHandler<Host>>();

  constructor(groups: readonly AdminRequestGroup<Host>[]) {
    for (const [name, handler] of groups.flatMap((group) => Object.entries(group))) {
      if (this.#handlers.has(name)) throw new Error(`two groups answer the request ${name}`);
      this.#handlers.set(name, handler);
    }
  }

  /** An unknown request counts as a change. */
  accessOf(name: string): Access {
    return this.#handlers.get(name)?.access ?? 'change';
  }

  /** By name. */
  describe(): readonly RequestDescription[] {
    return [...this.#handlers]
      .map(([name, { type, access, shape }]) => ({
        name,
        type,
        access,
        params: object(shape).schema?.(() => ({})) ?? {},
      }))
      .sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  /** @throws UnknownRequestError; TypeError for parameters that are wrong */
  answer(name: string, params: Params, context: AdminContext<Host>): AdminAnswer {
    const handler = this.#handlers.get(name);
    if (handler === undefined) throw new UnknownRequestError(name, this.#handlers.keys());
    return handler.answer(params, context);
  }
}
