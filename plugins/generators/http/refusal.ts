/**
 * Why the `http` generator rejects a request, and how it responds.
 */

import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http';

/** How long the rest of a refused request is read. */
const DRAIN_MS_MAX = 300_000;
/** A sender that is silent for this long in the middle of a request is disconnected. */
export const SILENCE_MS_MAX = 30_000;

/** Why a request is refused. */
export class Refusal extends Error {
  readonly status: number;
  readonly headers: OutgoingHttpHeaders;

  constructor(status: number, message: string, headers: OutgoingHttpHeaders = {}) {
    super(message);
    this.name = 'Refusal';
    this.status = status;
    this.headers = headers;
  }
}

/**
 * Closing a connection while bytes are still arriving would lose the answer. So the answer is sent at once, the rest of the body is
 * read and dropped, and then the connection closes.
 */
export function refuse(
  request: IncomingMessage,
  response: ServerResponse,
  { status, message, headers }: Refusal,
): void {
  const text = `${JSON.stringify({ error: message })}\n`;
  const length = Buffer.byteLength(text);
  response.writeHead(status, {
    ...headers,
    'content-type': 'application/json',
    'content-length': length,
    connection: 'close',
  });
  // A client that waits for "100 Continue" sends no body now, and a silent one has stopped.
  if (request.complete || request.headers.expect !== undefined || status === 408) {
    response.end(text);
    return;
  }
  response.write(text);
  const end = (): void => {
    clearTimeout(timer);
    response.end();
  };
  const timer = setTimeout(end, DRAIN_MS_MAX).unref();
  request.setTimeout(SILENCE_MS_MAX, end).once('end', end).once('close', end).resume();
}

export function noRoom(reason = 'no room at the moment'): Refusal {
  return new Refusal(503, `${reason}: send again later`, { 'retry-after': '1' });
}
