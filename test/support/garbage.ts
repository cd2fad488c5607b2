/** Collects garbage on demand, to see what stays. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

export function collectGarbage(): void {
  setFlagsFromString('--expose-gc');
  const collect: () => void = runInNewContext('gc');
  collect();
  // Another thread frees the dead buffers, and only the next collection waits for it.
  collect();
}

/** Bytes of the heap that each call leaves behind, on average. A first round lets the compiler and the caches settle. */
export async function bytesLeftBy(call: () => Promise<unknown>, count = 10_000): Promise<number> {
  const heapAfterRound = async (): Promise<number> => {
    for (let index = 0; index < count; index++) await call();
    // What a WeakRef has shown stays until the end of the turn.
    await nextTurn();
    collectGarbage();
    return process.memoryUsage().heapUsed;
  };
  const sizes = [await heapAfterRound(), await heapAfterRound(), await heapAfterRound()] as const;
  // A leak grows in both rounds; code that is compiled late, in one.
  return Math.min(sizes[1] - sizes[0], sizes[2] - sizes[1]) / count;
}
