/**
 * Carries requests from a broker, on a replica's thread, to the controller on the main thread, and the answers back: all requests except
 * those for the data of partitions. Frames travel unchanged.
 *
 *     to the controller     int id · string principal · string client · string host · frame
 *                           int -id: its client has disconnected
 *                           int 0 · int port · string problem: where the broker listens; -1: nowhere, and why
 *     back                  int id · byte outcome (Outcome) · answer, or why the connection has to end
 *
 * Bounds: a connection has one such request at a time, of `RELAYED_BYTES_MAX` at most.
 */

import { KafkaFormatError } from '../../../core/events/kafka/frame-reader.ts';
import { decodeRequestHeader } from '../../../core/events/kafka/frames.ts';
import { JuteReader } from '../../../core/kit/jute-reader.ts';
import type { Link } from '../../kit/bus/message-bus.ts';
import { describeError } from '../../kit/logger.ts';
import { sharedAbort } from '../../kit/shared-abort.ts';
import {
  type Answer,
  type KafkaRequest,
  RefusedRequestError,
  type RequestContext,
  type ServeRequest,
  wholeAnswer,
} from '../shared/api-handlers.ts';

const RELAYED_BYTES_MAX = 16 << 20;

const Outcome = { answer: 0, nothing: 1, refused: 2, failed: 3 } as const;

/** Where a broker listens for Kafka clients. */
export interface RelayedState {
  /** null: the port is not open. */
  readonly port: number | null;
  /** Why it is not open; null: it is. */
  readonly problem: string | null;
}

interface RelayedRequest {
  readonly resolve: (answer: Answer) => void;
  readonly reject: (error: Error) => void;
}

/** The broker's end. */
export class ControllerRelay {
  readonly #link: Link;
  readonly #pending = new Map<number, RelayedRequest>();
  #ids = 0;

  /** @param onDown  the controller is gone: requests fail from then on */
  constructor(link: Link, onDown: () => void = () => undefined) {
    this.#link = link;
    link.onFrames((bytes, start, end) => this.#onAnswer(bytes, start, end));
    link.onDown(() => {
      const pending = [...this.#pending.values()];
      this.#pending.clear();
      for (const { reject } of pending) reject(new RefusedRequestError('the process is stopping'));
      onDown();
    });
  }

  readonly serve = async ({ header, bytes, start, end }: KafkaRequest, context: RequestContext): Promise<Answer> => {
    if (end - start > RELAYED_BYTES_MAX) {
      throw new RefusedRequestError(`its request of ${end - start} bytes is too large for API key ${header.key}`);
    }
    this.#ids += 1;
    const id = this.#ids;
    const writer = this.#link.beginFrame();
    writer.writeInt(id);
    writer.writeString(context.principal);
    writer.writeString(context.clientHost);
    writer.writeString(context.brokerHost);
    writer.writeSlice(bytes, start, end);
    this.#link.endFrame();
    const onGone = (): void => this.#giveUp(id);
    context.signal.addEventListener('abort', onGone, { once: true });
    try {
      return await new Promise<Answer>((resolve, reject) => this.#pending.set(id, { resolve, reject }));
    } finally {
      context.signal.removeEventListener('abort', onGone);
    }
  };

  reportState({ port, problem }: RelayedState): void {
    const writer = this.#link.beginFrame();
    writer.writeInt(0);
    writer.writeInt(port ?? -1);
    writer.writeString(problem);
    this.#link.endFrame();
  }

  /** The client has disconnected, so the controller may stop working on the request. */
  #giveUp(id: number): void {
    const pending = this.#pending.get(id);
    if (!this.#pending.delete(id)) return;
    this.#link.beginFrame().writeInt(-id);
    this.#link.endFrame();
    pending?.resolve(null);
  }

  #onAnswer(bytes: Buffer, start: number, end: number): void {
    const id = bytes.readInt32BE(start);
    const pending = this.#pending.get(id);
    if (!this.#pending.delete(id)) return;
    const outcome = bytes[start + 4];
    const rest = bytes.subarray(start + 5, end);
    if (outcome === Outcome.answer) pending?.resolve(rest);
    else if (outcome === Outcome.nothing) pending?.resolve(null);
    else if (outcome === Outcome.refused) pending?.reject(new RefusedRequestError(rest.toString()));
    else pending?.reject(new Error(rest.toString()));
  }
}

interface RelayOptions {
  readonly broker: number;
  readonly serve: ServeRequest;
  readonly onState: (state: RelayedState) => void;
  /** The broker's thread has ended, or its port was closed. */
  readonly onDown: () => void;
}

/** The controller's end of the link to one broker. */
export function serveRelayed(link: Link, { broker, serve, onState, onDown }: RelayOptions): void {
  const underWay = new Map<number, AbortController>();
  const send = (id: number, outcome: number, body: Uint8Array): void => {
    if (!underWay.delete(id)) return;
    const writer = link.beginFrame();
    writer.writeInt(id);
    writer.writeByte(outcome);
    writer.writeBytes(body);
    link.endFrame();
  };
  const work = async (id: number, request: KafkaRequest, context: RequestContext): Promise<void> => {
    try {
      const answer = await serve(request, context);
      if (answer === null) send(id, Outcome.nothing, Buffer.alloc(0));
      else send(id, Outcome.answer, wholeAnswer(answer));
    } catch (error) {
      const isRefused = error instanceof RefusedRequestError || error instanceof KafkaFormatError;
      const [outcome, reason] = isRefused ? [Outcome.refused, error.message] : [Outcome.failed, describeError(error)];
      send(id, outcome, Buffer.from(reason));
    }
  };
  link.onFrames((bytes, start, end) => {
    const reader = new JuteReader(bytes, start, end);
    const id = reader.readInt();
    if (id === 0) {
      const port = reader.readInt();
      return onState({ port: port < 0 ? null : port, problem: reader.readString() });
    }
    if (id < 0) {
      underWay.get(-id)?.abort();
      underWay.delete(-id);
      return;
    }
    const closing = sharedAbort();
    underWay.set(id, closing);
    const principal = reader.readString();
    const clientHost = reader.readString() ?? '';
    const brokerHost = reader.readString() ?? '';
    const header = decodeRequestHeader(bytes, reader.position, end);
    const { signal } = closing;
    const context = { clientId: header.clientId, principal, clientHost, broker, brokerHost, signal };
    void work(id, { header, bytes, start: reader.position, end }, context);
  });
  link.onDown(() => {
    for (const closing of underWay.values()) closing.abort();
    underWay.clear();
    onDown();
  });
}
