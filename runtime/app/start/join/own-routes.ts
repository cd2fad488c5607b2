/**
 * Serves the guests' routes to the owner itself, without a socket. The owner uses them for what continues with the next owner:
 * subscriptions, consumers, sessions, and calls during a stop. Its other calls take own-transport.ts.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { type AdminAnswer, AdminRequests } from '../../../kit/admin/admin-requests.ts';
import { monotonicMs } from '../../../kit/clock.ts';
import { inEmptyContext } from '../../../kit/empty-context.ts';
import { raceAbort, until } from '../../../kit/race-abort.ts';
import { sharedAbort, withAnySignal } from '../../../kit/shared-abort.ts';
import { LAST_CALLS_MS, parseParams } from '../../api/http/api-server.ts';
import { OPERATION_REQUESTS } from '../../api/requests/operation-requests.ts';
import { REMOTE_REQUESTS } from '../../api/requests/remote-requests.ts';
import { SESSION_REQUESTS } from '../../api/requests/session-requests.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { type DirectCalls, RuntimeConnectionError } from '../../calls/link/http-link.ts';

export class OwnRoutes implements DirectCalls {
  isOpen = true;
  readonly #runtime: Runtime;
  readonly #closed = sharedAbort();
  #pending = 0;
  /** Made at the first call, because most apps never need their code. */
  #requests: AdminRequests<Runtime> | null = null;

  constructor(runtime: Runtime) {
    this.#runtime = runtime;
  }

  async call(name: string, body: string, signal: AbortSignal, onStored?: () => void): Promise<string> {
    this.#pending += 1;
    try {
      // A caller that polls must not keep the event loop from running.
      await nextTurn();
      return await withAnySignal([signal, this.#closed.signal], async (until) => {
        const answer = this.#answer(name, body, until, onStored);
        if (answer.type !== 'value') throw new TypeError(`${name} responds with a stream`);
        return JSON.stringify((await raceAbort(answer.value, until)) ?? null);
      });
    } finally {
      this.#pending -= 1;
    }
  }

  async read(name: string, body: string, onLine: (line: string) => void, signal: AbortSignal): Promise<void> {
    await withAnySignal([signal, this.#closed.signal], async (until, abort) => {
      const answer = this.#answer(name, body, until);
      if (answer.type !== 'stream') throw new TypeError(`${name} responds with one value`);
      const pieces = answer.pieces[Symbol.asyncIterator]();
      try {
        for (;;) {
          const next = await raceAbort(
            inEmptyContext(() => pieces.next()),
            until,
          );
          if (next.done === true) return;
          onLine(JSON.stringify(next.value));
        }
      } finally {
        abort(new Error('the reader has gone'));
        pieces.return?.().catch(() => {});
      }
    });
  }

  /** Later calls go to the socket, where they find the next owner. */
  async close(): Promise<void> {
    this.isOpen = false;
    const endMs = monotonicMs() + LAST_CALLS_MS;
    await until(() => this.#pending === 0, { everyMs: 1, endMs });
    this.#closed.abort(new RuntimeConnectionError('CONNECTION_LOST', 'the runtime stopped during the call'));
  }

  #answer(name: string, body: string, signal: AbortSignal, onStored?: () => void): AdminAnswer {
    signal.throwIfAborted();
    const context = { host: this.#runtime, signal, isOwnCall: true, onStored };
    const requests = this.#requests ?? new AdminRequests([OPERATION_REQUESTS, REMOTE_REQUESTS, SESSION_REQUESTS]);
    this.#requests = requests;
    const answer = () => requests.answer(name, parseParams(body), context);
    // The hooks of a request see its caller's context. Other routes may serve several callers, or outlive theirs.
    return name === 'runtime.request' ? answer() : inEmptyContext(answer);
  }
}
