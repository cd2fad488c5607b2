/**
 * Collects the garbage of one of our own threads once its work has ended. V8 collects when a thread allocates, so a resting replica would
 * keep the keys and buffers of its last compaction. The main thread is the host's, and is left alone.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { isMainThread } from 'node:worker_threads';
import { allocatedBytes } from './container-garbage.ts';
import { periodicChecks } from './periodic-checks.ts';

const LOOK_MS = 1000;
/** More than a replica's young generation holds, so that an idle thread never collects. */
const GROWTH_BYTES_MIN = 8 << 20;
/** Collecting a larger heap could hold up the next request, or a replica's heartbeat, for too long. */
const HEAP_BYTES_MAX = 192 << 20;

export function collectAtRest(signal: AbortSignal, checks = periodicChecks): void {
  if (isMainThread) return;
  let leastBytes = allocatedBytes();
  const look = (): void => {
    if (!checks.isResting) return;
    const bytes = allocatedBytes();
    leastBytes = Math.min(leastBytes, bytes);
    if (bytes - leastBytes < Math.max(GROWTH_BYTES_MIN, leastBytes / 4) || bytes > HEAP_BYTES_MAX) return;
    leastBytes = bytes;
    shrinkHeap().catch(() => {}); // without an inspector, the garbage waits for the next work
  };
  checks.add(LOOK_MS, look, signal);
}

/** Unlike `collectGarbage`, it changes no flag of the process, and gives the free pages back. The session opens no port. */
async function shrinkHeap(): Promise<void> {
  const { Session } = await import('node:inspector');
  const session = new Session();
  session.connect();
  await new Promise((resolve) => session.post('HeapProfiler.collectGarbage', resolve));
  // V8 holds a lock while it responds, and a disconnect needs that lock too.
  await nextTurn();
  session.disconnect();
}
