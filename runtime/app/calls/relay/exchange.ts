/** The caller's side of protocol.ts: sends one request to one worker, and reads the lines of its response. */

import { setTimeout as pause } from 'node:timers/promises';
import { onAnyAbort, sharedAbort, withAnySignal } from '../../../kit/shared-abort.ts';
import type { ProcessFacts } from '../../services/health/process-facts.ts';
import type { ProcessCalls } from '../../services/processes/process-calls.ts';
import { CHUNK_CHARS, type Chunk, type Line, type RelayedRequest } from './protocol.ts';

/** Each chunk costs three writes in the ensemble, so a stream gets this long to gather its next one. */
const GATHER_MS = 100;

/**
 * It ends with `lost` if the worker has left, or this process has lost its session.
 * @throws the signal's reason; Error with the code `REFUSED` if the ensemble does not take the call
 */
export async function* exchange(
  calls: ProcessCalls,
  worker: ProcessFacts,
  request: RelayedRequest,
  signals: readonly (AbortSignal | undefined)[],
): AsyncGenerator<Line | { readonly type: 'lost' }> {
  const open = sharedAbort();
  const stopListening = onAnyAbort(signals, () => open.abort(signals.find((one) => one?.aborted)?.reason));
  const askForMore = (next: string) =>
    withAnySignal([open.signal], (until, end) => calls.call(worker, 'relayMore', next, until).finally(() => end(null)));
  try {
    open.signal.throwIfAborted();
    let unfinished = '';
    let reply = await calls.call(worker, 'relay', request, open.signal);
    // A worker responds with null once it has ended the request, because one of us has lost its session.
    while (reply.type === 'value' && reply.value !== null) {
      // It comes from relay-server.ts.
      const { text, next } = reply.value as Chunk;
      const [first, ...others] = text.split('\n');
      const lines = [unfinished + first, ...others];
      unfinished = lines.pop() ?? '';
      for (const line of lines) yield JSON.parse(line);
      if (next === null) return;
      if (text.length < CHUNK_CHARS) await pause(GATHER_MS);
      open.signal.throwIfAborted();
      reply = await askForMore(next);
    }
    open.signal.throwIfAborted();
    if (reply.type === 'failed' && calls.client.state !== 'lost')
      throw Object.assign(new Error(reply.problem), { code: 'REFUSED' });
    yield { type: 'lost' };
  } finally {
    stopListening();
    open.abort(new Error('the request has ended'));
  }
}
