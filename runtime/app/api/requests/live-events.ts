/**
 * Shows a topic that is not in the event log: new events only, without offsets, because its propagator keeps none. Publishers never
 * wait for a viewer: at most `WAITING_MAX` events or `WAITING_BYTES_MAX` are buffered. A slower viewer misses the oldest ones, and
 * learns how many.
 */

import { type CloudEvent, keyOf } from '../../../../core/events/envelope/envelope.ts';
import { largeBytesOf } from '../../../../core/kit/large-bytes.ts';
import type { TailOptions, TailProblem } from '../../../events/topics.ts';
import type { Runtime } from '../../assembly/runtime.ts';

export const WAITING_MAX = 1024;
const WAITING_BYTES_MAX = 16 << 20;

export interface LiveEvent {
  readonly type: 'event';
  readonly event: CloudEvent;
}

type LivePiece = LiveEvent | TailProblem;

/** @throws RangeError for an unknown topic, or a request for past events */
export async function* watchLive(
  host: Runtime,
  { topic, from, key, partition, follow, signal }: TailOptions & { readonly topic: string },
): AsyncGenerator<LivePiece> {
  const isPast = from !== 'end' && !(typeof from === 'object' && 'last' in from);
  if (!host.pipelines.hasTopic(topic)) throw new RangeError(`there is no topic ${topic} (events topics lists them)`);
  if (follow !== true || isPast || partition !== undefined) {
    throw new RangeError(
      `topic ${topic} is not in the event log, which keeps past events: use --follow alone to see new ones`,
    );
  }
  const buffer = new EventBuffer();
  const subscription = host.events(topic).subscribe({
    next(event) {
      if (key === undefined || keyOf(event) === key) buffer.add(event);
    },
    complete: () => buffer.end(),
  });
  const end = (): void => buffer.end();
  signal.addEventListener('abort', end, { once: true });
  if (signal.aborted) end();
  try {
    for (let piece = await buffer.next(); piece !== null; piece = await buffer.next()) yield piece;
  } finally {
    signal.removeEventListener('abort', end);
    subscription.unsubscribe();
  }
}

/** Events of one viewer that it has not read yet. */
export class EventBuffer {
  readonly #events: { readonly event: CloudEvent; readonly bytes: number }[] = [];
  #bytes = 0;
  #skipped = 0;
  #hasEnded = false;
  #wake: (() => void) | null = null;

  add(event: CloudEvent): void {
    const bytes = largeBytesOf(event);
    this.#events.push({ event, bytes });
    this.#bytes += bytes;
    while (this.#events.length > (this.#bytes > WAITING_BYTES_MAX ? 1 : WAITING_MAX)) {
      this.#shift();
      this.#skipped += 1;
    }
    this.#wake?.();
  }

  end(): void {
    this.#hasEnded = true;
    this.#wake?.();
  }

  /** Null: the end. Only one call at a time. */
  async next(): Promise<LivePiece | null> {
    while (this.#events.length === 0 && !this.#hasEnded) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
      this.#wake = null;
    }
    if (this.#skipped > 0) {
      const problem = `${this.#skipped} events were skipped: they arrived faster than they were read`;
      this.#skipped = 0;
      return { type: 'problem', problem };
    }
    const event = this.#shift();
    return event === undefined ? null : { type: 'event', event };
  }

  #shift(): CloudEvent | undefined {
    const first = this.#events.shift();
    this.#bytes -= first?.bytes ?? 0;
    return first?.event;
  }
}
