/**
 * How a request of the API travels to a worker, over the calls between processes (services/processes/process-calls.ts).
 *
 *     relay { route, params } ─▶ the first chunk        this call stays open, and its end aborts the request
 *     relayMore <next>        ─▶ the following chunk    only for a stream, or a response that is too large for a znode
 *
 * Together, the chunks are lines of JSON. The caller may have another release, so add fields and never change them.
 */

import type { Failure, Positioned } from '../link/messages.ts';

export type Params = Readonly<Record<string, unknown>>;

export interface RelayedRequest {
  readonly route: string;
  readonly params: Params;
}

export interface Chunk {
  readonly text: string;
  /** Pass it to `relayMore`. Null for the last chunk. */
  readonly next: string | null;
}

/** A character takes up to three bytes, so this fits into a message even if it cannot be compressed. */
export const CHUNK_CHARS = 150_000;

export type Line =
  /** The response, or one piece of a stream. */
  | ({ readonly type: 'value'; readonly value?: unknown } & Positioned)
  /** `isLeaving` means that the worker stops or has lost the pipeline, which may be the cause. */
  | { readonly type: 'failure'; readonly failure: Failure; readonly isLeaving: boolean }
  /** The worker has done nothing, so another one can take the request. */
  | { readonly type: 'refusal' }
  /** The key belongs to another process. These are the ids of the owners, by partition. */
  | { readonly type: 'owners'; readonly owners: readonly (string | null)[] };
