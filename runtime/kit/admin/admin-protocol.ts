/**
 * The protocol between the command line and a running process: lines of JSON over a local socket that only the same
 * user can open.
 *
 *     request  {"id": 1, "request": "status", "params": {…}}
 *     replies  {"id": 1, "piece": …}                                one for each piece of a streamed answer
 *              {"id": 1, "ok": true, "result": …}                   the last reply
 *              {"id": 1, "ok": false, "error": "…", "code": "…"}    or this; `id` is null for an unreadable request
 *
 * Limits: `ADMIN_LINE_MAX` bytes per line in either direction, `ADMIN_REQUESTS_MAX` requests at once per connection,
 * and `ADMIN_CONNECTIONS_MAX` connections. What exceeds them is refused with an error reply. A client that closes its
 * side cancels its requests.
 */

import { isWhole } from '../../../core/kit/properties.ts';

export type { ProcessName } from './admin-sockets.ts';

interface AdminRequest {
  /** Chosen by the client, and repeated in each reply. */
  readonly id: number;
  readonly request: string;
  readonly params: Readonly<Record<string, unknown>>;
}

export type AdminReply =
  | { readonly id: number | null; readonly piece: unknown }
  | { readonly id: number | null; readonly ok: true; readonly result: unknown }
  | { readonly id: number | null; readonly ok: false; readonly error: string; readonly code?: string };

/** In bytes. The largest event fits, even in base64, and so does a page of tasks with the largest checkpoint. */
export const ADMIN_LINE_MAX = 16 << 20;
export const ADMIN_REQUESTS_MAX = 16;
export const ADMIN_CONNECTIONS_MAX = 64;

/** @throws SyntaxError, TypeError for an invalid request */
export function parseAdminRequest(line: string): AdminRequest {
  const fields = objectIn(line);
  const { id, request, params = {} } = fields;
  if (!isWhole(id)) throw new TypeError('id: expected a whole number from 0');
  if (typeof request !== 'string') throw new TypeError('request: expected a name');
  if (!isObject(params)) throw new TypeError('params: expected an object');
  return { id, request, params };
}

/** @throws SyntaxError, TypeError for an invalid reply */
export function parseAdminReply(line: string): AdminReply {
  const fields = objectIn(line);
  const { id, ok } = fields;
  if (id !== null && !isWhole(id)) throw new TypeError('id: expected a whole number from 0, or null');
  if (ok === true) return { id, ok, result: fields.result };
  if (ok !== false) return { id, piece: fields.piece };
  const { error, code } = fields;
  return { id, ok, error: String(error), ...(typeof code === 'string' ? { code } : {}) };
}

function objectIn(line: string): Readonly<Record<string, unknown>> {
  const value: unknown = JSON.parse(line);
  if (!isObject(value)) throw new TypeError('expected a JSON object');
  return value;
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
