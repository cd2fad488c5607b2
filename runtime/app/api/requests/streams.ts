/** Turns observables into streamed responses, with a bound on what waits, and with heartbeats. */

import { largeBytesOf } from '../../../../core/kit/large-bytes.ts';
import type { Observable } from '../../../kit/rxjs.ts';
import { failureOf, HEARTBEAT_MS, type StreamPiece } from '../../calls/link/messages.ts';

/** How much an observable may have emitted that its reader has not taken. Beyond that the stream ends, and the client reports a gap. */
const WAITING_MAX = 100_000;
const WAITING_BYTES_MAX = 64 << 20;
const PIECE_MAX = 256;

/**
 * Yields an observable's emissions in batches, on demand. The first batch comes right after subscribing, and may be
 * empty.
 */
export async function* batchesOf<Item>(source: Observable<Item>, signal: AbortSignal): AsyncGenerator<readonly Item[]> {
  const waiting: { readonly item: Item; readonly bytes: number }[] = [];
  let waitingBytes = 0;
  const end: { error?: unknown; isReached: boolean } = { isReached: signal.aborted };
  let wake = (): void => {};
  const finish = (error?: unknown): void => {
    if (!end.isReached) Object.assign(end, { error, isReached: true });
    wake();
  };
  const next = (item: Item): void => {
    const isFull = waiting.length === WAITING_MAX || waitingBytes > WAITING_BYTES_MAX;
    if (isFull) finish(new Error(`the reader is ${waiting.length} events behind`));
    if (end.isReached) return;
    const bytes = largeBytesOf(item);
    waiting.push({ item, bytes });
    waitingBytes += bytes;
    wake();
  };
  const take = (): Item[] => {
    const taken = waiting.splice(0, PIECE_MAX);
    for (const { bytes } of taken) waitingBytes -= bytes;
    return taken.map(({ item }) => item);
  };
  const subscription = source.subscribe({ next, error: finish, complete: finish });
  signal.addEventListener('abort', () => finish(), { once: true });
  try {
    yield [];
    while (waiting.length > 0 || !end.isReached) {
      if (waiting.length > 0) yield take();
      else await new Promise<void>((resolve) => (wake = resolve));
    }
    if (end.error !== undefined) throw end.error;
  } finally {
    subscription.unsubscribe();
  }
}

/** Lets a client tell a quiet stream from a dead connection, and ends a stream that fails with the failure. */
export async function* withHeartbeats<Piece>(pieces: AsyncGenerator<Piece>): AsyncGenerator<StreamPiece<Piece>> {
  try {
    for (let next = pieces.next(); ; ) {
      let timer: NodeJS.Timeout | undefined;
      const result = await new Promise<IteratorResult<Piece> | null>((resolve, reject) => {
        timer = setTimeout(resolve, HEARTBEAT_MS, null).unref();
        next.then(resolve, reject);
      }).finally(() => clearTimeout(timer));
      if (result?.done === true) return;
      yield result === null ? {} : { piece: result.value };
      if (result !== null) next = pieces.next();
    }
  } catch (error) {
    yield { failure: failureOf(error) };
  } finally {
    // Not awaited: it may be waiting for the signal that the end of this stream aborts.
    pieces.return(undefined).catch(() => {});
  }
}
