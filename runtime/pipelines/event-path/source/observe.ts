/** Subscribes to a generator that is an observable. It cannot wait, so its values need a buffer. */

import type { Subscribable, Subscriber } from 'rxjs';
import { Observable } from 'rxjs/internal/Observable';
import { copyOfCheckpoint, readYielded, type Yielded } from '../../../../core/events/envelope/yielded.ts';
import { NonRetryableError } from '../../../../core/events/results/failure.ts';
import type { OverflowOptions } from '../../../../core/events/scheduling/overflow.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { estimatedBytesOf } from '../../../../core/kit/large-bytes.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';

/** The buffer under `overflow: 'wait'`. Only bytes bound it, so small events count too. */
export function roomInBytes(capacityBytes: number): OverflowOptions {
  return { policy: 'fail', capacity: Infinity, capacityBytes, bytesOf: estimatedBytesOf };
}

/**
 * Resolves when the observable completes or the signal aborts. However it ends, it has unsubscribed.
 * @param take  throws if there is no room
 * @throws the error of the observable, or of `take`
 */
export async function observe(
  values: Subscribable<unknown>,
  take: (batch: Yielded) => void,
  signal: AbortSignal,
): Promise<void> {
  if (signal.aborted) return;
  let subscriber: Subscriber<unknown> | undefined;
  let isSubscribing = true;
  const stop = (): void => subscriber?.complete();
  const next = (value: unknown): void => {
    try {
      const { values, checkpoint, refused } = readYielded(value);
      take({ values: [...values], checkpoint: copyOfCheckpoint(checkpoint), refused });
    } catch (error) {
      subscriber?.error(isSubscribing ? failedInSubscribe(error) : error);
    }
  };
  // Only a subscriber can end an observable that is still inside its `subscribe`.
  const stoppable = new Observable((own) => {
    subscriber = own;
    return values.subscribe(own);
  });
  const ended = new Promise<void>((complete, reject) =>
    stoppable.subscribe({ next, error: (error) => reject(readable(error)), complete }),
  );
  isSubscribing = false;
  // After the observable's own listeners, so that it can emit what it has collected.
  signal.addEventListener('abort', stop);
  if (signal.aborted) stop();
  await ended.finally(() => signal.removeEventListener('abort', stop));
}

/** A WebSocket fails with a DOM event, which often has no message. Its URL may be a secret. */
function readable(error: unknown): unknown {
  if (!(error instanceof Event)) return error;
  const { message, reason, code } = propertiesOf(error);
  const what = `its ${error.target?.constructor.name ?? 'source'} has ended with the event "${error.type}"`;
  return [what, code, message || reason].filter(Boolean).join(': ');
}

/** Each restart would store the same first values, and fail again. */
function failedInSubscribe(error: unknown): Error {
  const fix = 'It emits its values during subscribe: yield them from an async generator, which can wait';
  return new NonRetryableError(`${messageOf(error)}. ${fix}`);
}
