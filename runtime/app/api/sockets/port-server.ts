/**
 * Serves the API to another thread of this process, over the message bus. It responds and closes as guest-api.ts does for other
 * processes. calls/link/port-frames.ts has the protocol.
 */

import { TransientMap } from '../../../../core/kit/transient-map.ts';
import type { AdminAnswer } from '../../../kit/admin/admin-requests.ts';
import { monotonicMs } from '../../../kit/clock.ts';
import { inEmptyContext } from '../../../kit/empty-context.ts';
import { until } from '../../../kit/race-abort.ts';
import { sharedAbort } from '../../../kit/shared-abort.ts';
import { type CallPort, FRAME, type Frame, PortFrames } from '../../calls/link/port-frames.ts';
import { describeProblem, statusOf } from '../http/api-calls.ts';
import { checkBodySize, GONE, LAST_CALLS_MS, parseParams } from '../http/api-server.ts';

export type PortRoutes = (
  name: string,
  params: Readonly<Record<string, unknown>>,
  context: { readonly signal: AbortSignal; readonly onStored: () => void },
) => AdminAnswer;

export class PortServer {
  readonly #frames: PortFrames;
  readonly #routes: PortRoutes;
  /** The calls and streams that have begun, by their ids. Each is aborted at its end. */
  readonly #open = new TransientMap<number, AbortController>();
  /** The ids of the streams among them. */
  readonly #streams = new Set<number>();
  /** Each lets a stream continue that waits until the link is writable. */
  readonly #waiting: (() => void)[] = [];
  #isClosing = false;

  constructor(end: CallPort, routes: PortRoutes) {
    this.#routes = routes;
    this.#frames = new PortFrames(end, (frame) => this.#onFrame(frame));
    this.#frames.link.onWritable(() => this.#continueStreams());
    this.#frames.link.onDown(() => {
      for (const id of [...this.#open.keys()]) this.#end(id);
      this.#continueStreams();
    });
  }

  /** Closes once the calls that have begun are answered. Later ones stay unclaimed, so the caller takes them to the next owner. */
  async close(): Promise<void> {
    const { link } = this.#frames;
    const endMs = monotonicMs() + LAST_CALLS_MS;
    this.#isClosing = true;
    await until(() => this.#open.size <= this.#streams.size, { everyMs: 1, endMs });
    // Closing this end would drop the responses that the caller has no room for yet.
    this.#frames.send(FRAME.end);
    await until(() => !link.isUp, { everyMs: 1, endMs });
    link.close();
  }

  #onFrame(frame: Frame): void {
    if (frame.type === FRAME.ping) this.#frames.send(FRAME.ping);
    else if (frame.type === FRAME.cancel) this.#end(frame.id);
    else if (!this.#isClosing && this.#frames.claim(frame.id)) void inEmptyContext(() => this.#respond(frame));
  }

  /** Never rejects. */
  async #respond({ id, head: name, body }: Frame): Promise<void> {
    const gone = sharedAbort();
    const { signal } = gone;
    const onStored = (): void => this.#frames.send(FRAME.stored, id);
    this.#open.set(id, gone);
    try {
      checkBodySize(Buffer.byteLength(body));
      const answer = this.#routes(name, parseParams(body), { signal, onStored });
      const value = await (answer.type === 'value' ? answer.value : this.#stream(id, answer.pieces, signal));
      this.#frames.send(FRAME.response, id, '200', JSON.stringify(value ?? null));
    } catch (error) {
      this.#frames.send(FRAME.response, id, String(statusOf(error)), JSON.stringify(describeProblem(error)));
    }
    this.#end(id);
  }

  /** Produces a stream only as fast as the caller reads. */
  async #stream(id: number, pieces: AsyncIterable<unknown>, signal: AbortSignal): Promise<void> {
    const { link } = this.#frames;
    const write = (value: unknown): void => this.#frames.send(FRAME.line, id, '', JSON.stringify(value));
    this.#streams.add(id);
    try {
      for await (const piece of pieces) {
        if (signal.aborted) return;
        write(piece);
        if (link.isUp && !link.writable) await new Promise<void>((resolve) => this.#waiting.push(resolve));
      }
    } catch (error) {
      // A stream that has begun is not refused: its reader connects again.
      write(describeProblem(error));
    }
  }

  #continueStreams(): void {
    for (const resume of this.#waiting.splice(0)) resume();
  }

  #end(id: number): void {
    this.#open.get(id)?.abort(GONE);
    this.#open.delete(id);
    this.#streams.delete(id);
  }
}
