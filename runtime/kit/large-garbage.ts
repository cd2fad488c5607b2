/**
 * Collects garbage right after very large events. V8 lets its heap grow to a multiple of what is alive, so it would keep the copies of
 * several such events.
 */

import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

const UNCOLLECTED_BYTES_MIN = 32 << 20;
/** A collection takes time in proportion to the heap, so a large heap is collected less often. */
const HEAP_SHARE = 1 / 8;

let uncollectedBytes = 0;
let collect: (() => void) | undefined = globalThis.gc;

/** Call it when this thread has dropped a copy of a large event. */
export function noteLargeGarbage(bytes: number): void {
  uncollectedBytes += bytes;
  if (uncollectedBytes < Math.max(UNCOLLECTED_BYTES_MIN, getHeapStatistics().used_heap_size * HEAP_SHARE)) return;
  collectGarbage();
}

export function collectGarbage(): void {
  uncollectedBytes = 0;
  collect ??= findCollector();
  collect?.();
}

/** Undefined if another thread has reset the flag meanwhile: then the next call tries again. */
function findCollector(): (() => void) | undefined {
  setFlagsFromString('--expose-gc');
  try {
    return runInNewContext('globalThis.gc');
  } finally {
    // V8 rejects cached code that was compiled with other flags.
    setFlagsFromString('--no-expose-gc');
  }
}
