/**
 * Collects garbage right after very large events. V8 lets its heap grow to a multiple of what is alive, so it would keep the copies of
 * several such events.
 */

import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

const UNCOLLECTED_BYTES_MIN = 32 << 20;
/** A collection takes time in proportion to the heap, so a large heap is collected less often. */
const HEAP_SHARE = 1 / 8;

const YOUNG_BYTES_MAX = 2 << 20;

type Collector = NodeJS.GCFunction;

let [uncollectedBytes, youngBytes] = [0, 0];
let collect: Collector | undefined = globalThis.gc;

/** Call it when this thread has dropped a copy of a large event. */
export function noteLargeGarbage(bytes: number): void {
  uncollectedBytes += bytes;
  if (uncollectedBytes < Math.max(UNCOLLECTED_BYTES_MIN, getHeapStatistics().used_heap_size * HEAP_SHARE)) return;
  collectGarbage();
}

/** Call it for each buffer of a long series. V8 would let some 60 MiB of them pile up, and this kind of collection is quick. */
export function noteYoungGarbage(bytes: number): void {
  youngBytes += bytes;
  if (youngBytes < YOUNG_BYTES_MAX) return;
  youngBytes = 0;
  collect ??= findCollector();
  collect?.({ type: 'minor' });
}

export function collectGarbage(): void {
  uncollectedBytes = 0;
  collect ??= findCollector();
  collect?.();
}

/** Undefined if another thread has reset the flag meanwhile: then the next call tries again. */
function findCollector(): Collector | undefined {
  setFlagsFromString('--expose-gc');
  try {
    return runInNewContext('globalThis.gc');
  } finally {
    // V8 rejects cached code that was compiled with other flags.
    setFlagsFromString('--no-expose-gc');
  }
}
