/** Turns observables into streamed responses, with a bound on what waits, and with heartbeats. */

import { largeBytesOf } from '../../../../core/kit/large-bytes.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import type { Observable } from '../../../kit/rxjs.ts';
import type { FeedBatch, FeedOutlet } from '../../../kit/shared-feeds.ts';
import { failureOf, HEARTBEAT_MS, type StreamPiece } from '../../calls/link/messages.ts';

/** How much an observable may have emitted that its reader has not taken. Beyond that the stream ends, and the client reports a gap. */
const WAITING_MAX = 100_000;
const WAITING_BYTES_MAX = 64 << 20;
const PIECE_MAX = 256;

/** What an observable has emitted, and its reader has not taken yet. */
class Backlog<Item> implements FeedOutlet {
  /** Set once nothing more is added. */
  end: { readonly error: unknown } | null = null;
  readonly #waiting: { readonly item: Item; readonly bytes: number; position?: string }[] = [];
  #bytes = 0;
  /** A position that came while no item waited. */
  #position: string | undefined;
  #wake = (): void => {};
  readonly #onTaken: (() => void)[] = [];

  get isEmpty(): boolean {
    return this.#waiting.length === 0 && this.#position === undefined;
  }

  add(item: Item): void {
    const isFull = this.#waiting.length === WAITING_MAX || this.#bytes > WAITING_BYTES_MAX;
    if (isFull) this.finish(new Error(`the reader is ${this.#waiting.length} events behind`));
    if (this.end !== null) return;
    // The reader usually takes it at once, and one item adds little to the bound.
    const bytes = this.#waiting.length === 0 ? 0 : largeBytesOf(item);
    this.#waiting.push({ item, bytes });
    this.#bytes += bytes;
    this.#wake();
  }

  readonly onPosition = (position: string): void => {
    if (this.end !== null) return;
    const last = this.#waiting.at(-1);
    if (last === undefined) this.#position = position;
    else last.position = position;
    this.#wake();
  };

  finish(error?: unknown): void {
    this.end ??= { error };
    this.#wake();
  }

  take(count: number): FeedBatch<Item> {
    const taken = this.#waiting.splice(0, count);
    const position = taken.length === 0 ? this.#position : taken.at(-1)?.position;
    this.#position = undefined;
    for (const { bytes } of taken) this.#bytes -= bytes;
    if (this.#waiting.length < PIECE_MAX) for (const resolve of this.#onTaken.splice(0)) resolve();
    return { items: taken.map(({ item }) => item), position };
  }

  async untilTaken(): Promise<void> {
    if (this.#waiting.length > 0) await new Promise<void>((resolve) => this.#onTaken.push(resolve));
  }

  untilChange(): Promise<void> {
    return new Promise((resolve) => (this.#wake = resolve));
  }
}

/**
 * Yields an observable's emissions in batches, on demand. The first batch comes right after subscribing, and is empty.
 */
export async function* batchesOf<Item>(
  open: (outlet: FeedOutlet) => Observable<Item>,
  signal: AbortSignal,
): AsyncGenerator<FeedBatch<Item>> {
  const backlog = new Backlog<Item>();
  const finish = (error?: unknown): void => backlog.finish(error);
  if (signal.aborted) finish();
  const subscription = open(backlog).subscribe({ next: (item) => backlog.add(item), error: finish, complete: finish });
  signal.addEventListener('abort', () => finish(), { once: true });
  try {
    yield backlog.take(0);
    while (!backlog.isEmpty || backlog.end === null) {
      if (backlog.isEmpty) await backlog.untilChange();
      else yield backlog.take(PIECE_MAX);
    }
    if (backlog.end.error !== undefined) throw backlog.end.error;
  } finally {
    subscription.unsubscribe();
  }
}

function messageWith<Piece>(piece: Piece): StreamPiece<Piece> {
  const { position } = propertiesOf(piece);
  return typeof position === 'string' ? { piece: { ...piece, position: undefined }, position } : { piece };
}

/** Lets a client tell a quiet stream from a dead connection, and ends a stream that fails with the failure. */
export async function* withHeartbeats<Piece>(pieces: AsyncGenerator<Piece>): AsyncGenerator<StreamPiece<Piece>> {
  try {
    for (let next = pieces.next(); ;) {
      let timer: NodeJS.Timeout | undefined;
      const result = await new Promise<IteratorResult<Piece> | null>((resolve, reject) => {
        timer = setTimeout(resolve, HEARTBEAT_MS, null).unref();
        next.then(resolve, reject);
      }).finally(() => clearTimeout(timer));
      if (result?.done === true) return;
      yield result === null ? {} : messageWith(result.value);
      if (result !== null) next = pieces.next();
    }
  } catch (error) {
    yield { failure: failureOf(error) };
  } finally {
    // Not awaited: it may be waiting for the signal that the end of this stream aborts.
    pieces.return(undefined).catch(() => {});
  }
}
